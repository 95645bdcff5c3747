import { errorMessage } from '../../../protocol/error-codes.ts'
import {
  defaultAlterUserScramCredentialsResponse,
  defaultCreateAclsResponse,
  defaultDeleteAclsResponse,
  defaultDescribeAclsResponse,
  defaultDescribeUserScramCredentialsResponse,
} from '../../../protocol/generated/index.ts'
import { passThrough, type RequestChecks, requireClusterPermission, topLevelError } from './request-check.ts'

/** Returns the response fields for an error code, with Kafka's standard message. */
export function errorCodeAndMessage(errorCode: number) {
  return { errorCode, errorMessage: errorMessage(errorCode) }
}

/** The authorization checks for the ACL, SCRAM credential, delegation token and SASL APIs. */
export const SECURITY_CHECKS = {
  DescribeAcls: requireClusterPermission('describe', topLevelError(defaultDescribeAclsResponse)),
  CreateAcls: requireClusterPermission('alter', (errorCode, { creations }) => ({
    ...defaultCreateAclsResponse(),
    results: creations.map(() => errorCodeAndMessage(errorCode)),
  })),
  DeleteAcls: requireClusterPermission('alter', (errorCode, { filters }) => ({
    ...defaultDeleteAclsResponse(),
    filterResults: filters.map(() => ({ ...errorCodeAndMessage(errorCode), matchingAcls: [] })),
  })),
  DescribeUserScramCredentials: requireClusterPermission('describe', (errorCode, { users }) => ({
    ...defaultDescribeUserScramCredentialsResponse(),
    ...errorCodeAndMessage(errorCode),
    results: (users ?? []).map(() => ({ ...errorCodeAndMessage(errorCode), user: '', credentialInfos: [] })),
  })),
  AlterUserScramCredentials: requireClusterPermission('alter', (errorCode, { deletions, upsertions }) => ({
    ...defaultAlterUserScramCredentialsResponse(),
    results: [...new Set([...deletions, ...upsertions].map(({ name }) => name))].map((user) => ({
      ...errorCodeAndMessage(errorCode),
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
