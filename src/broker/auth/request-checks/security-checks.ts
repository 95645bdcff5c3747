import { standardError } from '../../../protocol/error-codes.ts'
import { passThrough, type RequestChecks, requireClusterPermission } from './request-check.ts'

/** The authorization checks for the ACL, SCRAM credential, delegation token and SASL APIs. */
export const SECURITY_CHECKS = {
  DescribeAcls: requireClusterPermission('describe'),
  CreateAcls: requireClusterPermission('alter', (errorCode, { creations }) => ({
    results: creations.map(() => standardError(errorCode)),
  })),
  DeleteAcls: requireClusterPermission('alter', (errorCode, { filters }) => ({
    filterResults: filters.map(() => ({ ...standardError(errorCode), matchingAcls: [] })),
  })),
  DescribeUserScramCredentials: requireClusterPermission('describe', (errorCode, { users }) => ({
    ...standardError(errorCode),
    results: (users ?? []).map(() => ({ ...standardError(errorCode), user: '', credentialInfos: [] })),
  })),
  AlterUserScramCredentials: requireClusterPermission('alter', (errorCode, { deletions, upsertions }) => ({
    results: [...new Set([...deletions, ...upsertions].map(({ name }) => name))].map((user) => ({
      ...standardError(errorCode),
      user,
    })),
  })),
  // Access to a token depends on its owner as well as on ACLs, so the handlers authorize these requests.
  CreateDelegationToken: passThrough(),
  RenewDelegationToken: passThrough(),
  ExpireDelegationToken: passThrough(),
  DescribeDelegationToken: passThrough(),
  SaslHandshake: passThrough(),
  SaslAuthenticate: passThrough(),
} satisfies RequestChecks
