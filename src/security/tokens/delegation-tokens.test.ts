import { beforeEach, describe, expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/fakes/memory-access-store.ts'
import { promisesSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { deriveScramKeys, saltPassword } from '../../protocol/scram/keys.ts'
import { DelegationTokens } from './delegation-tokens.ts'
import type { DelegationToken } from './token-entry.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const SETTINGS = { secret: 'secret', expiryMs: DAY_MS, lifetimeMsMax: 7 * DAY_MS, sweepIntervalMs: HOUR_MS }
const REQUEST = { owner: 'alice', requester: 'alice', renewers: ['bob'], lifetimeMs: -1 }

let store: MemoryAccessStore
let environment: ManualEnvironment
let tokens: DelegationTokens

beforeEach(() => {
  store = new MemoryAccessStore()
  environment = new ManualEnvironment()
  tokens = new DelegationTokens(store, SETTINGS, environment)
})

async function createToken(overrides: Partial<typeof REQUEST> = {}): Promise<DelegationToken> {
  const token = await tokens.create({ ...REQUEST, ...overrides })
  if (typeof token === 'string') throw new Error(token)
  return token
}

describe('delegation token', () => {
  it('authenticates its owner on every broker as soon as it is created', async () => {
    const { id, expiresMs } = await createToken()
    const password = tokens.hmacOf(id).toString('base64')
    for (const broker of [tokens, new DelegationTokens(store, SETTINGS, environment)])
      for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const) {
        const login = broker.credentialOf(id, mechanism)
        expect(login).toMatchObject({ owner: 'alice', expiresMs })
        const { salt, iterations } = login!.keys
        const salted = await saltPassword(mechanism, password, salt, iterations)
        expect(login!.keys).toEqual(deriveScramKeys(mechanism, salted, salt, iterations))
      }
  })

  it('is not created if the credential of its creator is revoked while the request is queued', async () => {
    let isRevoked = false
    const created = tokens.create(REQUEST, { name: 'alice', scope: null, isRevoked: () => isRevoked })
    isRevoked = true
    expect(await created).toBe('revoked')
    expect([...tokens.all()]).toEqual([])
  })

  it('never has an ID that looks like a command-line flag', async () => {
    environment.randomBytes = (count) => Buffer.alloc(count, 0xf8)
    expect((await createToken()).id).toMatch(/^\w[\w-]{21}$/)
  })

  it('expires after a day and can be renewed up to its maximum lifetime', async () => {
    const nowMs = environment.wallMs()
    expect(await createToken()).toMatchObject({
      issuedMs: nowMs,
      expiresMs: nowMs + DAY_MS,
      maxTimestampMs: nowMs + 7 * DAY_MS,
    })
    expect(await createToken({ lifetimeMs: 30 * DAY_MS })).toMatchObject({
      maxTimestampMs: nowMs + 7 * DAY_MS,
    })
    const { id, maxTimestampMs } = await createToken({ lifetimeMs: 30 * HOUR_MS })
    const hmac = tokens.hmacOf(id)
    environment.advance(HOUR_MS)
    expect(await tokens.renew(hmac, 'bob', 2 * HOUR_MS)).toBe(nowMs + 3 * HOUR_MS)
    for (const periodMs of [-1, 0, 25 * HOUR_MS, Number.MAX_SAFE_INTEGER])
      expect(await tokens.renew(hmac, 'alice', periodMs)).toBe(nowMs + 25 * HOUR_MS)
    environment.advance(10 * HOUR_MS)
    expect(await tokens.renew(hmac, 'alice', -1)).toBe(maxTimestampMs)
  })

  it('cannot be used or renewed after it expires', async () => {
    const { id } = await createToken()
    environment.advance(DAY_MS - 1)
    expect(tokens.credentialOf(id, 'SCRAM-SHA-256')).not.toBeNull()
    environment.advance(1)
    expect(tokens.credentialOf(id, 'SCRAM-SHA-256')).toBeNull()
    expect(await tokens.renew(tokens.hmacOf(id), 'alice', -1)).toBe('expired')
  })

  it('can be renewed or expired only by its owner and renewers', async () => {
    const { id } = await createToken()
    expect(await tokens.renew(tokens.hmacOf(id), 'carol', -1)).toBe('owner-mismatch')
    expect(await tokens.expire(tokens.hmacOf(id), 'carol', -1)).toBe('owner-mismatch')
    expect(await tokens.renew(Buffer.from('guessed'), 'alice', -1)).toBe('unknown')
  })

  it('is deleted when it is expired with a negative period', async () => {
    const { id } = await createToken()
    expect(await tokens.expire(tokens.hmacOf(id), 'alice', -1)).toBe(environment.wallMs())
    expect([...tokens.all()]).toEqual([])
    expect(store.entries('delegation-token').size).toBe(0)
    expect(await tokens.expire(tokens.hmacOf(id), 'alice', -1)).toBe('unknown')
  })

  it('is stored without its HMAC', async () => {
    const { id } = await createToken()
    const stored = JSON.stringify([...store.entries('delegation-token').get(id)!])
    const hmac = tokens.hmacOf(id)
    for (const encoding of ['base64', 'base64url', 'hex'] as const)
      expect(stored).not.toContain(hmac.toString(encoding))
  })
})

it('purges expired tokens, except those that another broker may have just renewed', async () => {
  const { id } = await createToken()
  await createToken({ lifetimeMs: HOUR_MS / 2 })
  environment.advance(HOUR_MS)
  expect([...tokens.all()].map((token) => token.id)).toEqual([id])
  environment.advance(DAY_MS - HOUR_MS)
  expect([...tokens.all()]).toHaveLength(1)
  environment.advance(HOUR_MS)
  expect([...tokens.all()]).toEqual([])
  tokens.close()
  expect(environment.pendingTimers).toBe(0)
})

it("deletes a user's tokens with the user", async () => {
  const user = (value: string | null) =>
    store.change([{ table: 'user', name: 'alice', fields: [['SCRAM-SHA-256', value]] }])
  await user('keys')
  await createToken()
  const other = await createToken({ owner: 'carol' })
  await user('other keys')
  expect([...tokens.all()]).toHaveLength(2)
  await user(null)
  expect([...tokens.all()].map(({ id }) => id)).toEqual([other.id])
})

it('ignores and purges the partial entry left by a renewal that races with a deletion', async () => {
  const { id } = await createToken()
  const hmac = tokens.hmacOf(id)
  await tokens.expire(hmac, 'alice', -1)
  await store.change([
    { table: 'delegation-token', name: id, fields: [['expires', String(environment.wallMs())]] },
  ])
  expect([...tokens.all()]).toEqual([])
  expect(tokens.credentialOf(id, 'SCRAM-SHA-256')).toBeNull()
  expect(await tokens.renew(hmac, 'alice', -1)).toBe('unknown')
  environment.advance(HOUR_MS)
  expect(store.entries('delegation-token').size).toBe(0)
})

it('returns unavailable if the metadata write is rejected', async () => {
  const { id } = await createToken()
  store.rejection = 'not now'
  expect(await tokens.create(REQUEST)).toBe('unavailable')
  expect(await tokens.renew(tokens.hmacOf(id), 'alice', -1)).toBe('unavailable')
  expect(await tokens.expire(tokens.hmacOf(id), 'alice', -1)).toBe('unavailable')
})

it('does not purge an expired token while the expiry clock lags the wall clock', async () => {
  await createToken()
  Object.assign(environment, { expiryMs: () => 0 })
  environment.advance(30 * DAY_MS)
  await promisesSettled()
  expect(store.entries('delegation-token').size).toBe(1)
})
