import { beforeEach, describe, expect, it } from 'vitest'
import { throughCodecs, versionsOf } from '../../../../test/support/clients/call-handler-via-codecs.ts'
import { MemoryAccessStore } from '../../../../test/support/fakes/memory-access-store.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { ANONYMOUS, type Operation } from '../../../model/security/access-control.ts'
import { API_TABLE, type IncomingResponseOf, type OutgoingRequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { DelegationTokens } from '../../../security/tokens/delegation-tokens.ts'
import type { ConnectionInfo, Handler, HandlersFor } from '../../net/handler.ts'
import { type DelegationTokenApi, delegationTokenHandlers } from './delegation-tokens.ts'

const HOUR_MS = 3_600_000
const SETTINGS = {
  secret: 's',
  expiryMs: 24 * HOUR_MS,
  lifetimeMsMax: 168 * HOUR_MS,
  sweepIntervalMs: HOUR_MS,
}
const CREATE_REQUEST = { ownerPrincipalType: null, ownerPrincipalName: null, renewers: [], maxLifetimeMs: -1 }

/** The permissions that the stub authorizer grants. */
let permissions: readonly (readonly [user: string, operation: Operation, name: string])[]
let environment: ManualEnvironment
let handlers: HandlersFor<DelegationTokenApi>

beforeEach(() => {
  permissions = []
  environment = new ManualEnvironment()
  handlers = delegationTokenHandlers({
    environment,
    tokens: new DelegationTokens(new MemoryAccessStore(), SETTINGS, environment),
    authorizer: {
      allows: ({ principal }, operation, _, name) =>
        permissions.some(
          (permission) =>
            permission[0] === principal.name && permission[1] === operation && permission[2] === name,
        ),
      allowsAny: () => false,
    },
  })
})

function sendRequest<Name extends DelegationTokenApi>(
  user: string | Partial<ConnectionInfo>,
  name: Name,
  request: OutgoingRequestOf<Name>,
  version = API_TABLE[name].versionMax,
): Promise<IncomingResponseOf<Name>> {
  const connection =
    typeof user === 'string' ? { principal: { name: user, scope: null }, isTokenAuthenticated: false } : user
  return throughCodecs(handlers[name] as Handler<Name>, name, version, request, connection)
}

async function tokenOwnersVisibleTo(
  user: string,
  owners: readonly string[] | null = null,
): Promise<string[]> {
  const named = owners?.map((principalName) => ({ principalType: 'User', principalName })) ?? null
  const { tokens } = await sendRequest(user, 'DescribeDelegationToken', { owners: named })
  return tokens.map(({ principalName }) => principalName)
}

describe('a delegation token', () => {
  it('can be created and described at every version', async () => {
    for (const version of versionsOf('CreateDelegationToken')) {
      const owner = { ownerPrincipalType: '', ownerPrincipalName: '' }
      const created = await sendRequest(
        'alice',
        'CreateDelegationToken',
        { ...CREATE_REQUEST, ...owner },
        version,
      )
      expect(created).toMatchObject({ errorCode: 0, principalType: 'User', principalName: 'alice' })
      expect(created.tokenId).toMatch(/^[\w-]{22}$/)
      expect(created.hmac).toHaveLength(64)
      const { tokens } = await sendRequest('alice', 'DescribeDelegationToken', { owners: null }, version)
      expect(tokens.find(({ tokenId }) => tokenId === created.tokenId)).toMatchObject({
        hmac: created.hmac,
        expiryTimestamp: created.expiryTimestampMs,
        maxTimestamp: created.maxTimestampMs,
      })
    }
  })

  it('cannot be created or described by a user who was deleted while connected', async () => {
    await sendRequest('alice', 'CreateDelegationToken', CREATE_REQUEST)
    const deleted = {
      principal: { name: 'alice', scope: null, isRevoked: () => true },
      isTokenAuthenticated: false,
    }
    const errorCode = ERROR_CODES.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
    expect(await sendRequest(deleted, 'CreateDelegationToken', CREATE_REQUEST)).toMatchObject({ errorCode })
    expect(await sendRequest(deleted, 'DescribeDelegationToken', { owners: null })).toMatchObject({
      errorCode,
      tokens: [],
    })
  })

  it('is unavailable to anonymous and token-authenticated clients', async () => {
    const errorCode = ERROR_CODES.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED
    const byToken = { principal: { name: 'alice', scope: null }, isTokenAuthenticated: true }
    for (const client of [{ principal: ANONYMOUS, isTokenAuthenticated: false }, byToken]) {
      const created = await sendRequest(client, 'CreateDelegationToken', CREATE_REQUEST)
      expect(created).toMatchObject({ errorCode, tokenId: '', expiryTimestampMs: -1 })
      expect(await sendRequest(client, 'DescribeDelegationToken', { owners: null })).toMatchObject({
        errorCode,
      })
      const hmac = Buffer.alloc(64)
      expect(await sendRequest(client, 'RenewDelegationToken', { hmac, renewPeriodMs: -1 })).toMatchObject({
        errorCode,
      })
    }
  })

  it('can be created for another user only with the create-tokens permission', async () => {
    const request = { ...CREATE_REQUEST, ownerPrincipalType: 'User', ownerPrincipalName: 'alice' }
    expect(await sendRequest('bob', 'CreateDelegationToken', request)).toMatchObject({
      errorCode: ERROR_CODES.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
      principalName: 'alice',
      tokenRequesterPrincipalName: 'bob',
    })
    permissions = [['bob', 'create-tokens', 'User:alice']]
    expect(await sendRequest('bob', 'CreateDelegationToken', request)).toMatchObject({
      errorCode: 0,
      principalName: 'alice',
    })
  })

  it('accepts only User principals as renewers', async () => {
    const renewers = [{ principalType: 'Group', principalName: 'ops' }]
    expect(
      await sendRequest('alice', 'CreateDelegationToken', { ...CREATE_REQUEST, renewers }),
    ).toMatchObject({
      errorCode: ERROR_CODES.INVALID_PRINCIPAL_TYPE,
    })
  })

  it('is renewed and expired with the same error codes as in Kafka', async () => {
    const { hmac, expiryTimestampMs } = await sendRequest('alice', 'CreateDelegationToken', CREATE_REQUEST)
    const renew = (user: string, bytes = hmac) =>
      sendRequest(user, 'RenewDelegationToken', { hmac: bytes, renewPeriodMs: 1e15 })
    expect(await renew('alice')).toMatchObject({ errorCode: 0, expiryTimestampMs })
    const rejection = (errorCode: number) => ({ errorCode, expiryTimestampMs: -1 })
    expect(await renew('bob')).toMatchObject(rejection(ERROR_CODES.DELEGATION_TOKEN_OWNER_MISMATCH))
    expect(await renew('alice', Buffer.alloc(64))).toMatchObject(
      rejection(ERROR_CODES.DELEGATION_TOKEN_NOT_FOUND),
    )
    const expire = (expiryTimePeriodMs: number, user = 'alice') =>
      sendRequest(user, 'ExpireDelegationToken', { hmac, expiryTimePeriodMs })
    expect(await expire(0)).toMatchObject({ errorCode: 0, expiryTimestampMs: environment.wallMs() })
    for (const user of ['alice', 'bob'])
      expect(await renew(user)).toMatchObject(rejection(ERROR_CODES.DELEGATION_TOKEN_EXPIRED))
    expect(await expire(1000)).toMatchObject(rejection(ERROR_CODES.DELEGATION_TOKEN_EXPIRED))
    for (const periodMs of [1000, -1])
      expect(await expire(periodMs, 'bob')).toMatchObject(
        rejection(ERROR_CODES.DELEGATION_TOKEN_OWNER_MISMATCH),
      )
    expect(await expire(-1)).toMatchObject({ errorCode: 0 })
    expect(await expire(-1)).toMatchObject(rejection(ERROR_CODES.DELEGATION_TOKEN_NOT_FOUND))
  })

  it('can be described but not renewed by a requester who is not the owner', async () => {
    permissions = [['bob', 'create-tokens', 'User:alice']]
    const request = { ...CREATE_REQUEST, ownerPrincipalType: 'User', ownerPrincipalName: 'alice' }
    const { hmac } = await sendRequest('bob', 'CreateDelegationToken', request)
    permissions = []
    expect(await tokenOwnersVisibleTo('bob')).toEqual(['alice'])
    expect(await tokenOwnersVisibleTo('alice', ['bob'])).toEqual(['alice'])
    expect(await sendRequest('bob', 'RenewDelegationToken', { hmac, renewPeriodMs: -1 })).toMatchObject({
      errorCode: ERROR_CODES.DELEGATION_TOKEN_OWNER_MISMATCH,
    })
    const owners = [{ principalType: 'Group', principalName: 'alice' }]
    expect((await sendRequest('alice', 'DescribeDelegationToken', { owners })).tokens).toEqual([])
  })

  it('is visible to its owner, its renewers and authorized users', async () => {
    const renewers = [{ principalType: 'User', principalName: 'bob' }]
    const { tokenId } = await sendRequest('alice', 'CreateDelegationToken', { ...CREATE_REQUEST, renewers })
    await sendRequest('carol', 'CreateDelegationToken', CREATE_REQUEST)
    expect(await tokenOwnersVisibleTo('alice')).toEqual(['alice'])
    expect(await tokenOwnersVisibleTo('bob')).toEqual(['alice'])
    expect(await tokenOwnersVisibleTo('carol', ['alice'])).toEqual([])
    expect(await tokenOwnersVisibleTo('alice', [])).toEqual([])
    expect(await tokenOwnersVisibleTo('dave')).toEqual([])
    permissions = [['dave', 'describe', tokenId]]
    expect(await tokenOwnersVisibleTo('dave')).toEqual(['alice'])
    permissions = [['dave', 'describe-tokens', 'User:carol']]
    expect(await tokenOwnersVisibleTo('dave')).toEqual(['carol'])
    expect(await tokenOwnersVisibleTo('dave', ['alice'])).toEqual([])
  })
})

it('returns DELEGATION_TOKEN_AUTH_DISABLED if no token secret is configured', async () => {
  const authorizer = { allows: () => true, allowsAny: () => true }
  handlers = delegationTokenHandlers({ tokens: null, authorizer, environment })
  const errorCode = ERROR_CODES.DELEGATION_TOKEN_AUTH_DISABLED
  expect(await sendRequest('alice', 'CreateDelegationToken', CREATE_REQUEST)).toMatchObject({
    errorCode,
    principalName: 'alice',
  })
  expect(await sendRequest('alice', 'DescribeDelegationToken', { owners: null })).toMatchObject({ errorCode })
})
