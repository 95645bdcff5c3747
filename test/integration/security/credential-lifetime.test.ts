import { expect, onTestFinished, test } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { MetadataSecurityStore } from '../../../src/broker/auth/metadata-security-store.ts'
import { WRITE_FENCE_ENTRY } from '../../../src/broker/metadata/write-fence.ts'
import type { Principal } from '../../../src/model/security/access-control.ts'
import { ApiKeys } from '../../../src/security/api-keys/api-keys.ts'
import { logInWithPassword } from '../../../src/security/sasl/plain.ts'
import { DelegationTokens } from '../../../src/security/tokens/delegation-tokens.ts'
import { applyConfiguredUsers } from '../../../src/security/users/configured-users.ts'
import { PasswordVerifier } from '../../../src/security/users/password-verifier.ts'
import { UserAccounts } from '../../../src/security/users/user-accounts.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { scramKeys } from '../../support/data/scram-keys.ts'
import { MemoryMachineLog } from '../../support/fakes/memory-state-machine-log.ts'
import { startMetadataNode } from '../../support/fixtures/metadata-fixture.ts'

const SHA_256 = 'SCRAM-SHA-256'
const DAY_MS = 86_400_000
const REJECTED = 'The user was deleted, its password was changed or its session ended during the request'

/** The users, API keys and delegation tokens of a controller that has the users ann and admin. */
async function controller() {
  const environment = new ManualEnvironment()
  const metadata = await startMetadataNode(new MemoryMachineLog(), {}, 1, environment)
  const tables = new MetadataSecurityStore(metadata)
  const secret = Buffer.alloc(32)
  const accounts = new UserAccounts(tables, new PasswordVerifier(secret), () => secret, Buffer.alloc)
  const setPassword = async (user: string, password: string | null) =>
    accounts.change([{ user, keys: [[SHA_256, password === null ? null : await scramKeys(password)]] }])
  await setPassword('ann', 'first')
  await setPassword('admin', 'first')
  const keys = new ApiKeys(tables, environment)
  const settings = { secret: 's', expiryMs: DAY_MS, lifetimeMsMax: 7 * DAY_MS, sweepIntervalMs: DAY_MS }
  const tokens = new DelegationTokens(tables, settings, environment)
  return {
    environment,
    metadata,
    accounts,
    tables,
    keys,
    tokens,
    setPassword,
    login: (user: string) => accounts.passwordSession(user).principal,
    createKey: (creator: Principal, lifetimeMs: number | null = null) =>
      keys.create({ owner: 'ann', description: '', scope: null, lifetimeMs }, creator),
    createToken: (creator: Principal) =>
      tokens.create({ owner: 'ann', requester: creator.name, renewers: [], lifetimeMs: 0 }, creator),
  }
}

test('an API key or delegation token expires no later than the login that created it', async () => {
  const { environment, createKey, createToken } = await controller()
  const expiresMs = environment.wallMs() + 6_000
  const jwt = { name: 'ann', scope: null, expiresMs }
  expect(await createKey(jwt)).toMatchObject({ metadata: { expiresMs } })
  expect(await createKey(jwt, DAY_MS)).toMatchObject({ metadata: { expiresMs } })
  expect(await createKey(jwt, 1_000)).toMatchObject({ metadata: { expiresMs: expiresMs - 5_000 } })
  expect(await createToken(jwt)).toMatchObject({ expiresMs, maxTimestampMs: expiresMs })
})

test.each([null, 'second'])(
  'the controller rejects credentials from an old login (password: %s)',
  async (next) => {
    const { login, setPassword, createKey, createToken } = await controller()
    const ann = login('ann')
    await setPassword('ann', next)
    expect(await createKey(ann)).toContain('expired or were revoked')
    // A broker with stale metadata does not know of the change, and submits the key.
    expect(await createKey({ ...ann, isRevoked: () => false })).toBe(REJECTED)
    expect(await createToken({ ...ann, isRevoked: () => false })).toBe('unavailable')
  },
)

test('a key for another user is rejected if that user is deleted first', async () => {
  const { login, setPassword, createKey } = await controller()
  const [created] = await Promise.all([createKey(login('admin')), setPassword('ann', null)])
  expect(created).toBe(REJECTED)
})

test.each([
  ['ann', 0],
  ['admin', 1],
])('deleting %s removes dependent credentials in the same change', async (name, keyCount) => {
  const { login, tables, createKey, createToken } = await controller()
  await createKey(login('admin'))
  await createToken(login('admin'))
  // This is the deletion as a broker with stale metadata submits it.
  await tables.change([{ table: 'user', name, fields: [[SHA_256, null]] }])
  expect([tables.entries('api-key').size, tables.entries('delegation-token').size]).toEqual([keyCount, 0])
})

test.each([
  ['ann', 'ann', SHA_256, [0, 0]],
  ['ann', 'ann', 'SCRAM-SHA-512', [1, 1]],
  ['admin', 'ann', SHA_256, [1, 1]],
  ['admin', 'admin', SHA_256, [1, 0]],
])(
  "if %s issued ann's key and token, new keys of %s for %s leave %j",
  async (creator, name, mechanism, counts) => {
    const { login, tables, createKey, createToken } = await controller()
    await createKey(login(creator))
    await createToken(login(creator))
    await tables.change([{ table: 'user', name, fields: [[mechanism, 'new keys']] }])
    expect([tables.entries('api-key').size, tables.entries('delegation-token').size]).toEqual(counts)
  },
)

test('a login fails if the password changes just after it was verified', async () => {
  const { accounts, setPassword } = await controller()
  const passwords = {
    passwordSession: (user: string) => accounts.passwordSession(user),
    verifyPassword: () => setPassword('ann', 'second').then(() => true),
  }
  expect(await logInWithPassword(passwords, 'ann', 'first', 'host')).toBeNull()
})

test.each([
  ['nothing changes', 1, ['first'], ['own', 'issued', 'token']],
  ['another listener adds a password', 1, ['first', 'second'], ['own', 'issued', 'token']],
  ['a new broker lacks the user', 3, [], ['own', 'issued', 'token']],
  ['the password changes', 1, ['second'], ['issued']],
  ['a new broker has another password', 3, ['second'], ['issued']],
  ['the user is removed', 1, [], []],
  ['the only broker of a restored cluster has a new ID and lacks the user', 4, [], []],
])('a configured user keeps the right credentials if %s', async (_, nodeId, passwords, expected) => {
  const { environment, tables, keys, tokens, login } = await controller()
  const start = (id: number, all: readonly string[]) =>
    applyConfiguredUsers(
      [['metrics', 'm'], ...all.map((password) => ['bob', password] as const)],
      id,
      tables,
      environment,
      nodeId === 4 ? [4] : [1, 2, nodeId],
    )
  const bob = { name: 'bob', scope: null }
  const createKey = (description: string, creator: Principal) =>
    keys.create({ owner: 'bob', description, scope: null, lifetimeMs: null }, creator)
  const remaining = () => [
    ...keys.list().map(({ description }) => description),
    ...Array.from(tables.entries('delegation-token'), () => 'token'),
  ]
  for (const id of [1, 2]) await start(id, ['first'])
  await createKey('own', bob)
  await createKey('issued', login('admin'))
  await tokens.create({ owner: 'bob', requester: 'bob', renewers: [], lifetimeMs: 0 }, bob)
  expect(await start(nodeId, passwords)).toBeNull()
  expect(remaining()).toEqual(expected)
  if (expected.includes('own')) return
  // In a rolling restart, broker 2 still accepts the old password.
  await createKey('late', bob)
  await start(2, passwords)
  expect(remaining()).toEqual(expected)
})

test('a restart with another password in sasl.jaas.config ends an API key and a session for good', async () => {
  const withPassword = (password: string) => ({
    'sasl.jaas.config': `PlainLoginModule required user_bob="${password}";`,
  })
  const broker = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,HTTP:SASL_PLAINTEXT',
    ...withPassword('first'),
  })
  onTestFinished(() => broker.stop())
  const headers = { authorization: `Basic ${btoa('bob:first')}`, 'content-type': 'application/json' }
  const created = await fetch(`${broker.httpUrl}/v1/api-keys`, { method: 'POST', headers, body: '{}' })
  const { key } = (await created.json()) as { key: string }
  const session = await fetch(`${broker.httpUrl}/v1/sessions`, {
    method: 'POST',
    headers: { authorization: headers.authorization },
  })
  const logins = [
    { authorization: `Bearer ${key}` },
    { cookie: session.headers.get('set-cookie')!.split(';')[0]!, 'millrace-console': '1' },
  ]
  const statuses: number[] = []
  for (const password of ['first', 'second', 'first']) {
    await broker.restart(withPassword(password))
    for (const login of logins)
      statuses.push((await fetch(`${broker.httpUrl}/v1/topics`, { headers: login })).status)
  }
  expect(statuses).toEqual([200, 200, 401, 401, 401, 401])
})

test('a broker of a fenced cluster can start with another configured password', async () => {
  const { environment, metadata, tables, keys, createKey } = await controller()
  const start = (password: string) => applyConfiguredUsers([['ann', password]], 1, tables, environment, [1])
  await start('first')
  await createKey({ name: 'ann', scope: null })
  const fence = {
    id: 'a',
    reason: '',
    sinceMs: 0,
    isConfirmed: true,
    isReplaced: false,
    allowsLinks: false,
    excludedBrokers: [],
  }
  const changes = [{ name: '0', operation: 'set', value: JSON.stringify(fence) }] as const
  await metadata.submit({
    kind: 'alter-configs',
    validateOnly: false,
    alterations: [{ resource: 'cluster', name: WRITE_FENCE_ENTRY, replace: true, changes }],
  })
  expect(await keys.revoke(keys.list()[0]!.id)).toContain('fenced')
  expect(await start('second')).toBeNull()
  expect(keys.list()).toEqual([])
})
