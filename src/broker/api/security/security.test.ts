import { describe, expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../../test/support/memory-access-store.ts'
import { throughCodecs, versionsOf } from '../../../../test/support/through-codecs.ts'
import { ANONYMOUS, EVERYTHING } from '../../../base/access.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { IncomingResponseOf, OutgoingRequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { PasswordChecks } from '../../../security/users/password-checks.ts'
import { UserAccounts } from '../../../security/users/user-accounts.ts'
import type { Handler } from '../../net/handler.ts'
import { type SecurityApi, securityHandlers } from './handlers.ts'

const { DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, ILLEGAL_SASL_STATE, SECURITY_DISABLED } = ERROR_CODES

const accounts = new UserAccounts(
  new MemoryAccessStore(),
  new PasswordChecks(Buffer.alloc(32)),
  () => Buffer.alloc(32),
  Buffer.alloc,
)
const handlers = securityHandlers({
  accounts,
  rules: null,
  tokens: null,
  authorizer: EVERYTHING,
  environment: new ManualEnvironment(),
})

function ask<Name extends SecurityApi>(
  name: Name,
  version: number,
  request: OutgoingRequestOf<Name>,
): Promise<IncomingResponseOf<Name>> {
  return throughCodecs(handlers[name] as Handler<Name>, name, version, request, {
    principal: ANONYMOUS,
  })
}

/** Asks at every version, and expects this of each answer. */
async function expectAtAll<Name extends SecurityApi>(
  name: Name,
  request: OutgoingRequestOf<Name>,
  expected: object,
): Promise<void> {
  for (const version of versionsOf(name))
    expect(await ask(name, version, request), `${name} ${version}`).toMatchObject(expected)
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
  it('says so of every rule, as Kafka does', async () => {
    const { resourceTypeFilter, ...rest } = filter
    await expectAtAll('DescribeAcls', filter, { errorCode: SECURITY_DISABLED, resources: [] })
    const rule = { ...rest, resourceType: 2, resourceName: 't', principal: 'User:a', host: '*' }
    const creation = { ...rule, resourcePatternType: 3, operation: 3, permissionType: 3 }
    const disabled = { errorCode: SECURITY_DISABLED }
    await expectAtAll('CreateAcls', { creations: [creation, creation] }, { results: [disabled, disabled] })
    await expectAtAll('CreateAcls', { creations: [] }, { results: [] })
    const answered = { ...disabled, matchingAcls: [] }
    await expectAtAll('DeleteAcls', { filters: [filter] }, { filterResults: [answered] })
  })
})

describe('a listener without authentication', () => {
  it('is in the wrong state for it, and offers no mechanism', async () => {
    await expectAtAll(
      'SaslHandshake',
      { mechanism: 'PLAIN' },
      { errorCode: ILLEGAL_SASL_STATE, mechanisms: [] },
    )
    await expectAtAll(
      'SaslAuthenticate',
      { authBytes: Buffer.from('a') },
      { errorCode: ILLEGAL_SASL_STATE, authBytes: Buffer.alloc(0) },
    )
  })

  it('gives no delegation tokens and takes none', async () => {
    const errorCode = DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
    const owner = { ownerPrincipalType: '', ownerPrincipalName: '' }
    await expectAtAll(
      'CreateDelegationToken',
      { ...owner, renewers: [], maxLifetimeMs: -1 },
      { errorCode, principalType: 'User', principalName: 'ANONYMOUS', expiryTimestampMs: -1, tokenId: '' },
    )
    const hmac = Buffer.from('x')
    await expectAtAll(
      'RenewDelegationToken',
      { hmac, renewPeriodMs: 1 },
      { errorCode, expiryTimestampMs: -1 },
    )
    await expectAtAll(
      'ExpireDelegationToken',
      { hmac, expiryTimePeriodMs: 1 },
      { errorCode, expiryTimestampMs: -1 },
    )
    for (const owners of [null, []])
      await expectAtAll('DescribeDelegationToken', { owners }, { errorCode, tokens: [] })
  })
})
