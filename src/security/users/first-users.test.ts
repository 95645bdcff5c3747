import { beforeEach, expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/memory-access-store.ts'
import { scramKeys } from '../../../test/support/scram-user.ts'
import { SCRAM_MECHANISMS } from '../../protocol/scram/keys.ts'
import { ensureFirstUsers, firstUsersText, readFirstUsers } from './first-users.ts'
import { PasswordChecks } from './password-checks.ts'
import { UserAccounts, type UserChange } from './user-accounts.ts'

let store: MemoryAccessStore
let accounts: UserAccounts
let users: readonly UserChange[]
beforeEach(async () => {
  store = new MemoryAccessStore()
  accounts = new UserAccounts(
    store,
    new PasswordChecks(Buffer.alloc(32)),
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

it('the first users are written as text and read again', () => {
  expect(readFirstUsers(firstUsersText(users))).toEqual(users)
  for (const wrong of ['', 'a', 'a=PLAIN:x', 'a=SCRAM-SHA-256:1:2', '%zz=SCRAM-SHA-256:1:2:3:4'])
    expect(readFirstUsers(wrong)).toBe(null)
})

it('a cluster without users is given them, and they can log in', async () => {
  expect(await ensureFirstUsers(users, accounts, store, '1')).toBe(null)
  expect([...accounts.names()]).toEqual(['the admin;=%', 'bob'])
  expect(await accounts.isPassword('the admin;=%', 'a', 'host')).toBe(true)
  for (const mechanism of SCRAM_MECHANISMS) expect(accounts.keysOf('bob', mechanism)).not.toBe(null)
})

it('a cluster that has users keeps them, also where this broker hears of them only now', async () => {
  store.subscribe((_table, name) => {
    if (name === 'mark') void store.change([{ table: 'user', name: 'eve', texts: [['SCRAM-SHA-256', 'x']] }])
  })
  expect(await ensureFirstUsers(users, accounts, store, '1')).toBe(null)
  expect([...accounts.names()]).toEqual(['eve'])
})

it('a cluster whose users were all deleted is not given the first ones again', async () => {
  const deleteAll = () =>
    accounts.change(
      users.map(({ user, keys }) => ({ user, keys: keys.map(([mechanism]) => [mechanism, null]) })),
    )
  await ensureFirstUsers(users, accounts, store, '1')
  await deleteAll()
  expect(await ensureFirstUsers(users, accounts, store, '2')).toBe(null)
  expect([...accounts.names()]).toEqual([])
})

it('a cluster that had users of its own is not given others when these are gone', async () => {
  await store.change([{ table: 'user', name: 'eve', texts: [['SCRAM-SHA-256', 'x']] }])
  await ensureFirstUsers(users, accounts, store, '1')
  await store.change([{ table: 'user', name: 'eve', texts: [['SCRAM-SHA-256', null]] }])
  await ensureFirstUsers(users, accounts, store, '2')
  expect([...accounts.names()]).toEqual([])
})

it('the reason is told where nothing can be written', async () => {
  store.refusal = 'not now'
  expect(await ensureFirstUsers(users, accounts, store, '1')).toBe('not now')
})
