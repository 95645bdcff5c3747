import { beforeEach, describe, expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/memory-access-store.ts'
import { promisesSettled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { saltPassword, scramKeysOf } from '../../protocol/scram/keys.ts'
import { DelegationTokens } from './delegation-tokens.ts'
import type { DelegationToken } from './token-entry.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const SETTINGS = { secret: 'secret', expiryMs: DAY_MS, lifetimeMsMax: 7 * DAY_MS, sweepMs: HOUR_MS }
const ORDER = { owner: 'alice', requester: 'alice', renewers: ['bob'], lifetimeMs: -1 }

let store: MemoryAccessStore
let environment: ManualEnvironment
let tokens: DelegationTokens

beforeEach(() => {
  store = new MemoryAccessStore()
  environment = new ManualEnvironment()
  tokens = new DelegationTokens(store, SETTINGS, environment)
})

async function made(order: Partial<typeof ORDER> = {}): Promise<DelegationToken> {
  const token = await tokens.create({ ...ORDER, ...order })
  if (typeof token === 'string') throw new Error(token)
  return token
}

describe('a delegation token', () => {
  it('is a password for its owner as soon as it was made, on every broker', async () => {
    const { id, expiresMs } = await made()
    const password = tokens.hmacOf(id).toString('base64')
    for (const broker of [tokens, new DelegationTokens(store, SETTINGS, environment)])
      for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'] as const) {
        const login = broker.loginToken(id, mechanism)
        expect(login).toMatchObject({ owner: 'alice', expiresMs })
        const { salt, iterations } = login!.keys
        const salted = await saltPassword(mechanism, password, salt, iterations)
        expect(login!.keys).toEqual(scramKeysOf(mechanism, salted, salt, iterations))
      }
  })

  it('has an id that no command takes for an option', async () => {
    environment.randomBytes = (count) => Buffer.alloc(count, 0xf8)
    expect((await made()).id).toMatch(/^\w[\w-]{21}$/)
  })

  it('lives for a day until it is renewed, and never beyond its end', async () => {
    const nowMs = environment.wallMs()
    expect(await made()).toMatchObject({
      issuedMs: nowMs,
      expiresMs: nowMs + DAY_MS,
      endsMs: nowMs + 7 * DAY_MS,
    })
    expect(await made({ lifetimeMs: 30 * DAY_MS })).toMatchObject({ endsMs: nowMs + 7 * DAY_MS })
    const { id, endsMs } = await made({ lifetimeMs: 30 * HOUR_MS })
    const hmac = tokens.hmacOf(id)
    environment.advance(HOUR_MS)
    expect(await tokens.renew(hmac, 'bob', 2 * HOUR_MS)).toBe(nowMs + 3 * HOUR_MS)
    for (const periodMs of [-1, 0, 25 * HOUR_MS, Number.MAX_SAFE_INTEGER])
      expect(await tokens.renew(hmac, 'alice', periodMs)).toBe(nowMs + 25 * HOUR_MS)
    environment.advance(10 * HOUR_MS)
    expect(await tokens.renew(hmac, 'alice', -1)).toBe(endsMs)
  })

  it('lets nobody in and is not renewed once it has expired', async () => {
    const { id } = await made()
    environment.advance(DAY_MS - 1)
    expect(tokens.loginToken(id, 'SCRAM-SHA-256')).not.toBeNull()
    environment.advance(1)
    expect(tokens.loginToken(id, 'SCRAM-SHA-256')).toBeNull()
    expect(await tokens.renew(tokens.hmacOf(id), 'alice', -1)).toBe('expired')
  })

  it('is changed by its owner and renewers alone', async () => {
    const { id } = await made()
    expect(await tokens.renew(tokens.hmacOf(id), 'carol', -1)).toBe('not-theirs')
    expect(await tokens.expire(tokens.hmacOf(id), 'carol', -1)).toBe('not-theirs')
    expect(await tokens.renew(Buffer.from('guessed'), 'alice', -1)).toBe('unknown')
  })

  it('is gone at once when it is made to expire', async () => {
    const { id } = await made()
    expect(await tokens.expire(tokens.hmacOf(id), 'alice', -1)).toBe(environment.wallMs())
    expect([...tokens.all()]).toEqual([])
    expect(store.entries('delegation-token').size).toBe(0)
    expect(await tokens.expire(tokens.hmacOf(id), 'alice', -1)).toBe('unknown')
  })

  it('leaves nothing in the tables by which somebody could be its owner', async () => {
    const { id } = await made()
    const kept = JSON.stringify([...store.entries('delegation-token').get(id)!])
    const hmac = tokens.hmacOf(id)
    for (const encoding of ['base64', 'base64url', 'hex'] as const)
      expect(kept).not.toContain(hmac.toString(encoding))
  })
})

it('expired tokens are removed, though not those that another broker may have renewed', async () => {
  const { id } = await made()
  await made({ lifetimeMs: HOUR_MS / 2 })
  environment.advance(HOUR_MS)
  expect([...tokens.all()].map((token) => token.id)).toEqual([id])
  environment.advance(DAY_MS - HOUR_MS)
  expect([...tokens.all()]).toHaveLength(1)
  environment.advance(HOUR_MS)
  expect([...tokens.all()]).toEqual([])
  tokens.close()
  expect(environment.pendingTimers).toBe(0)
})

it('the tokens of a user are gone with the user', async () => {
  const user = (value: string | null) =>
    store.change([{ table: 'user', name: 'alice', texts: [['SCRAM-SHA-256', value]] }])
  await user('keys')
  await made()
  const other = await made({ owner: 'carol' })
  await user('other keys')
  expect([...tokens.all()]).toHaveLength(2)
  await user(null)
  expect([...tokens.all()].map(({ id }) => id)).toEqual([other.id])
})

it('the rest of a token that was removed while it was renewed counts as none, and is removed too', async () => {
  const { id } = await made()
  const hmac = tokens.hmacOf(id)
  await tokens.expire(hmac, 'alice', -1)
  await store.change([
    { table: 'delegation-token', name: id, texts: [['expires', String(environment.wallMs())]] },
  ])
  expect([...tokens.all()]).toEqual([])
  expect(tokens.loginToken(id, 'SCRAM-SHA-256')).toBeNull()
  expect(await tokens.renew(hmac, 'alice', -1)).toBe('unknown')
  environment.advance(HOUR_MS)
  expect(store.entries('delegation-token').size).toBe(0)
})

it('a refused change of the metadata is told', async () => {
  const { id } = await made()
  store.refusal = 'not now'
  expect(await tokens.create(ORDER)).toBe('unavailable')
  expect(await tokens.renew(tokens.hmacOf(id), 'alice', -1)).toBe('unavailable')
  expect(await tokens.expire(tokens.hmacOf(id), 'alice', -1)).toBe('unavailable')
})

it('does not purge an expired token while the expiry time is held back', async () => {
  await made()
  Object.assign(environment, { expiryMs: () => 0 })
  environment.advance(30 * DAY_MS)
  await promisesSettled()
  expect(store.entries('delegation-token').size).toBe(1)
})
