import { beforeEach, expect, it } from 'vitest'
import { scramKeys } from '../../../test/support/data/scram-keys.ts'
import { MemoryAccessStore } from '../../../test/support/fakes/memory-access-store.ts'
import { SCRAM_MECHANISMS } from '../../protocol/scram/keys.ts'
import {
  ensureBootstrapUsers,
  formatBootstrapUsers,
  parseBootstrapPresets,
  parseBootstrapUsers,
} from './bootstrap-users.ts'
import { PasswordVerifier } from './password-verifier.ts'
import { UserAccounts, type UserChange } from './user-accounts.ts'

let store: MemoryAccessStore
let accounts: UserAccounts
let users: readonly UserChange[]
beforeEach(async () => {
  store = new MemoryAccessStore()
  accounts = new UserAccounts(
    store,
    new PasswordVerifier(Buffer.alloc(32)),
    () => Buffer.alloc(32, 1),
    Buffer.alloc,
  )
  users = [
    { user: 'the admin;=%', keys: [['SCRAM-SHA-512', await scramKeys('a', 'SCRAM-SHA-512')]] },
    {
      user: 'bob',
      keys: [
        ['SCRAM-SHA-256', await scramKeys('b')],
        ['SCRAM-SHA-512', await scramKeys('b', 'SCRAM-SHA-512')],
      ],
    },
  ]
})

it('round-trips the initial users through their text format', () => {
  expect(parseBootstrapUsers(formatBootstrapUsers(users))).toEqual(users)
  for (const wrong of ['', 'a', 'a=PLAIN:x', 'a=SCRAM-SHA-256:1:2', '%zz=SCRAM-SHA-256:1:2:3:4'])
    expect(parseBootstrapUsers(wrong)).toBe(null)
})

it('creates the initial users in a cluster without users', async () => {
  expect(await ensureBootstrapUsers(users, accounts, store, '1')).toBe(null)
  expect([...accounts.names()]).toEqual(['the admin;=%', 'bob'])
  expect(await accounts.verifyPassword('the admin;=%', 'a', 'host')).toBe(true)
  for (const mechanism of SCRAM_MECHANISMS) expect(accounts.keysOf('bob', mechanism)).not.toBe(null)
})

it('creates no users if it discovers existing ones while catching up on metadata', async () => {
  store.subscribe((_table, name) => {
    if (name === 'mark') void store.change([{ table: 'user', name: 'eve', fields: [['SCRAM-SHA-256', 'x']] }])
  })
  expect(await ensureBootstrapUsers(users, accounts, store, '1')).toBe(null)
  expect([...accounts.names()]).toEqual(['eve'])
})

it('does not recreate the initial users after they are deleted', async () => {
  const deleteAll = () =>
    accounts.change(
      users.map(({ user, keys }) => ({ user, keys: keys.map(([mechanism]) => [mechanism, null]) })),
    )
  await ensureBootstrapUsers(users, accounts, store, '1')
  await deleteAll()
  expect(await ensureBootstrapUsers(users, accounts, store, '2')).toBe(null)
  expect([...accounts.names()]).toEqual([])
})

it('does not create the initial users after the existing users are deleted', async () => {
  await store.change([{ table: 'user', name: 'eve', fields: [['SCRAM-SHA-256', 'x']] }])
  await ensureBootstrapUsers(users, accounts, store, '1')
  await store.change([{ table: 'user', name: 'eve', fields: [['SCRAM-SHA-256', null]] }])
  await ensureBootstrapUsers(users, accounts, store, '2')
  expect([...accounts.names()]).toEqual([])
})

it('returns the reason if the metadata write is rejected', async () => {
  store.rejection = 'not now'
  expect(await ensureBootstrapUsers(users, accounts, store, '1')).toBe('not now')
})

it('rejects a user name that is not percent-encoded UTF-8', () => {
  const key = Buffer.alloc(32).toString('base64')
  const credential = `SCRAM-SHA-256:4096:${key}:${key}:${key}`
  expect(parseBootstrapUsers(`%41=${credential}`)).toMatchObject([{ user: 'A' }])
  for (const name of ['%ff', '%4']) expect(parseBootstrapUsers(`${name}=${credential}`)).toBeNull()
})

const METRICS_ACL = 'cluster|literal|User:bob|*|kafka-cluster'

it('stores the ACLs of the presets before the initial users, and only once', async () => {
  const acls = parseBootstrapPresets(['bob:metrics'], users)!
  const tables: string[] = []
  store.subscribe((table) => tables.push(table))
  expect(await ensureBootstrapUsers(users, accounts, store, '1', acls)).toBe(null)
  expect(tables.filter((table) => table !== 'cluster-key')).toEqual(['rules', 'user', 'user'])
  expect([...store.entries('rules').keys()]).toEqual([METRICS_ACL])

  await store.change([{ table: 'rules', name: METRICS_ACL, fields: [['allow|describe', null]] }])
  await ensureBootstrapUsers(users, accounts, store, '2', acls)
  expect(store.entries('rules').size).toBe(0)
})

it('grants no preset in a cluster that already has a user', async () => {
  await store.change([{ table: 'user', name: 'bob', fields: [['SCRAM-SHA-256', 'x']] }])
  await ensureBootstrapUsers(users, accounts, store, '1', parseBootstrapPresets(['bob:backup'], users)!)
  expect(store.entries('rules').size).toBe(0)
})

it('rejects an unknown preset, and a preset for a user that is not an initial user', () => {
  for (const item of ['bob', 'bob:undefined', 'bob:root', 'eve:metrics', '*:metrics'])
    expect(parseBootstrapPresets([item], [...users, { user: '*', keys: [] }])).toBe(null)
})
