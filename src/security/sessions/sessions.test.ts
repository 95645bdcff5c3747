import { expect, test } from 'vitest'
import { scramKeys } from '../../../test/support/data/scram-keys.ts'
import { MemoryAccessStore } from '../../../test/support/fakes/memory-access-store.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Principal } from '../../model/security/access-control.ts'
import { ApiKeys } from '../api-keys/api-keys.ts'
import { PasswordVerifier } from '../users/password-verifier.ts'
import { UserAccounts } from '../users/user-accounts.ts'
import { Sessions } from './sessions.ts'

const lifetimeMs = 60_000
const CONFIGURED_USER = { name: 'ann', scope: null }

function fixture() {
  const store = new MemoryAccessStore()
  const environment = new ManualEnvironment()
  const secret = Buffer.alloc(32)
  const accounts = new UserAccounts(store, new PasswordVerifier(secret), () => secret, Buffer.alloc)
  const shared = { store, environment, accounts, apiKeys: new ApiKeys(store, environment), lifetimeMs }
  const withdrawnKeys = new Set<string>()
  const tokens = { findSigningKey: async (id: string) => ({ id, isWithdrawn: () => withdrawnKeys.has(id) }) }
  const restart = (password?: string) =>
    new Sessions({ ...shared, tokens, clusterId: 'c', configuredPassword: () => password })
  const sessions = restart('configured')
  async function signIn(login: Principal): Promise<string> {
    const created = await sessions.create(login)
    if (typeof created === 'string') throw new Error(created)
    return created.setCookie.split(';')[0]!
  }
  return { ...shared, sessions, restart, signIn, withdrawnKeys }
}

test('a session ends with its lifetime or its JWT, and the next sign-in removes it', async () => {
  const { sessions, signIn, environment, store } = fixture()
  const jwt = { ...CONFIGURED_USER, expiresMs: environment.wallMs() + 1_000 }
  const cookies = [await signIn(jwt), await signIn(CONFIGURED_USER)]
  const validity = () =>
    Promise.all(cookies.map(async (cookie) => (await sessions.principalOf(`a=b; ${cookie}`)) !== null))
  expect(await validity()).toEqual([true, true])
  await environment.advance(1_000)
  expect(await validity()).toEqual([false, true])
  await environment.advance(lifetimeMs - 1_000)
  expect(await validity()).toEqual([false, false])
  const secret = (await signIn(CONFIGURED_USER)).split('=')[1]!
  const stored = [...store.entries('session')].map(([id, entry]) => [id, ...entry].join())
  expect(stored).toEqual([expect.not.stringContaining(secret)])
})

test("a session ends when its JWT's signing key is withdrawn", async () => {
  const { sessions, signIn, restart, withdrawnKeys } = fixture()
  const cookie = await signIn({ ...CONFIGURED_USER, expiresMs: 2 ** 50, signingKeyId: 'leaked' })
  expect(await sessions.principalOf(cookie)).not.toBeNull()
  withdrawnKeys.add('leaked')
  expect([await sessions.principalOf(cookie), await restart().principalOf(cookie)]).toEqual([null, null])
})

test.each(['second', null])('a session ends when the stored password becomes %s', async (next) => {
  const { sessions, signIn, accounts, restart } = fixture()
  const setPassword = async (password: string | null) =>
    accounts.change([
      { user: 'ann', keys: [['SCRAM-SHA-256', password === null ? null : await scramKeys(password)]] },
    ])
  await setPassword('first')
  const login = accounts.passwordSession('ann').principal
  const cookie = await signIn(login)
  const principal = (await sessions.principalOf(cookie))!
  expect((await restart().principalOf(cookie))?.name).toBe('ann')
  await setPassword(next)
  expect(principal.isRevoked!()).toBe(true)
  expect(await restart().principalOf(cookie)).toBeNull()
  expect(await sessions.principalOf(await signIn(login))).toBeNull()
})

test('a session ends when its password in sasl.jaas.config changes or is removed', async () => {
  const { signIn, restart } = fixture()
  const cookie = await signIn(CONFIGURED_USER)
  expect((await restart('configured').principalOf(cookie))?.name).toBe('ann')
  expect([await restart('other').principalOf(cookie), await restart().principalOf(cookie)]).toEqual([
    null,
    null,
  ])
})

test("the 51st session ends the user's oldest session of the same kind", async () => {
  const { sessions, signIn } = fixture()
  const cookies = [
    await signIn({ ...CONFIGURED_USER, expiresMs: 2 ** 50 }),
    await signIn({ name: 'bob', scope: null }),
  ]
  cookies.push(...(await Promise.all(Array.from({ length: 51 }, () => signIn(CONFIGURED_USER)))))
  const principals = await Promise.all(cookies.map((each) => sessions.principalOf(each)))
  expect(cookies.filter((_, index) => principals[index] === null)).toEqual([cookies[2]])
})

test('a cluster with 10,000 sessions rejects a sign-in until one expires', async () => {
  const { signIn, store, environment } = fixture()
  const fields = [['expires', String(environment.wallMs() + 1)]] as const
  await store.change(Array.from({ length: 10_000 }, (_, id) => ({ table: 'session', name: `${id}`, fields })))
  await expect(signIn(CONFIGURED_USER)).rejects.toThrow('limit of 10000 sessions')
  await environment.advance(1)
  await signIn(CONFIGURED_USER)
})
