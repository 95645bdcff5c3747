import { describe, expect, it } from 'vitest'
import { throughCodecs, versionsOf } from '../../../../test/support/clients/call-handler-via-codecs.ts'
import { MemoryAccessStore } from '../../../../test/support/fakes/memory-access-store.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { ALLOW_ALL_AUTHORIZER, ANONYMOUS } from '../../../model/security/access-control.ts'
import type { IncomingResponseOf, OutgoingRequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { PasswordVerifier } from '../../../security/users/password-verifier.ts'
import { UserAccounts } from '../../../security/users/user-accounts.ts'
import type { Handler } from '../../net/handler.ts'
import { type SecurityApi, securityHandlers } from './handlers.ts'

const { DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, ILLEGAL_SASL_STATE, SECURITY_DISABLED } = ERROR_CODES

const accounts = new UserAccounts(
  new MemoryAccessStore(),
  new PasswordVerifier(Buffer.alloc(32)),
  () => Buffer.alloc(32),
  Buffer.alloc,
)
const handlers = securityHandlers({
  accounts,
  acls: null,
  tokens: null,
  authorizer: ALLOW_ALL_AUTHORIZER,
  environment: new ManualEnvironment(),
})

function sendRequest<Name extends SecurityApi>(
  name: Name,
  version: number,
  request: OutgoingRequestOf<Name>,
): Promise<IncomingResponseOf<Name>> {
  return throughCodecs(handlers[name] as Handler<Name>, name, version, request, {
    principal: ANONYMOUS,
  })
}

async function expectAtEveryVersion<Name extends SecurityApi>(
  name: Name,
  request: OutgoingRequestOf<Name>,
  expected: object,
): Promise<void> {
  for (const version of versionsOf(name))
    expect(await sendRequest(name, version, request), `${name} ${version}`).toMatchObject(expected)
}

const filter = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 3,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
}

describe('a broker without an authorizer', () => {
  it('returns SECURITY_DISABLED from the ACL APIs, like Kafka', async () => {
    const { resourceTypeFilter, ...rest } = filter
    await expectAtEveryVersion('DescribeAcls', filter, { errorCode: SECURITY_DISABLED, resources: [] })
    const rule = { ...rest, resourceType: 2, resourceName: 't', principal: 'User:a', host: '*' }
    const creation = { ...rule, resourcePatternType: 3, operation: 3, permissionType: 3 }
    const disabled = { errorCode: SECURITY_DISABLED }
    await expectAtEveryVersion(
      'CreateAcls',
      { creations: [creation, creation] },
      { results: [disabled, disabled] },
    )
    await expectAtEveryVersion('CreateAcls', { creations: [] }, { results: [] })
    const filterResult = { ...disabled, matchingAcls: [] }
    await expectAtEveryVersion('DeleteAcls', { filters: [filter] }, { filterResults: [filterResult] })
  })
})

describe('a listener without authentication', () => {
  it('returns ILLEGAL_SASL_STATE and offers no mechanisms', async () => {
    await expectAtEveryVersion(
      'SaslHandshake',
      { mechanism: 'PLAIN' },
      { errorCode: ILLEGAL_SASL_STATE, mechanisms: [] },
    )
    await expectAtEveryVersion(
      'SaslAuthenticate',
      { authBytes: Buffer.from('a') },
      { errorCode: ILLEGAL_SASL_STATE, authBytes: Buffer.alloc(0) },
    )
  })

  it('rejects all delegation token requests', async () => {
    const errorCode = DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
    const owner = { ownerPrincipalType: '', ownerPrincipalName: '' }
    await expectAtEveryVersion(
      'CreateDelegationToken',
      { ...owner, renewers: [], maxLifetimeMs: -1 },
      { errorCode, principalType: 'User', principalName: 'ANONYMOUS', expiryTimestampMs: -1, tokenId: '' },
    )
    const hmac = Buffer.from('x')
    await expectAtEveryVersion(
      'RenewDelegationToken',
      { hmac, renewPeriodMs: 1 },
      { errorCode, expiryTimestampMs: -1 },
    )
    await expectAtEveryVersion(
      'ExpireDelegationToken',
      { hmac, expiryTimePeriodMs: 1 },
      { errorCode, expiryTimestampMs: -1 },
    )
    for (const owners of [null, []])
      await expectAtEveryVersion('DescribeDelegationToken', { owners }, { errorCode, tokens: [] })
  })
})
