import { beforeEach, describe, expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/memory-access-store.ts'
import { scramKeys } from '../../../test/support/scram-user.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ApiKeys } from '../api-keys/api-keys.ts'
import { ConfiguredUsers } from './configured-users.ts'
import { keysText, withAccountId } from './keys-text.ts'
import { PasswordChecks } from './password-checks.ts'
import { UserAccounts } from './user-accounts.ts'

const SHA_256 = 'SCRAM-SHA-256'
const SHA_512 = 'SCRAM-SHA-512'

let store: MemoryAccessStore
let accounts: UserAccounts

/** Accounts of a broker that has just started. */
function newAccounts(): UserAccounts {
  return new UserAccounts(store, new PasswordChecks(Buffer.alloc(32)), () => Buffer.alloc(32), Buffer.alloc)
}

beforeEach(() => {
  store = new MemoryAccessStore()
  accounts = newAccounts()
})

describe('a user', () => {
  it('has keys for each mechanism, which are found again', async () => {
    const short = await scramKeys('one')
    const long = await scramKeys('two', SHA_512)
    const change = {
      user: 'alice',
      keys: [
        [SHA_256, short],
        [SHA_512, long],
      ],
    } as const
    expect(await accounts.change([change])).toEqual([null])
    expect([...accounts.names()]).toEqual(['alice'])
    expect(accounts.keysOf('alice', SHA_256)).toEqual(short)
    expect(newAccounts().keysOf('alice', SHA_512)).toEqual(long)
    await accounts.change([{ user: 'alice', keys: [[SHA_256, null]] }])
    expect(accounts.keysOf('alice', SHA_256)).toBeNull()
    await accounts.change([{ user: 'alice', keys: [[SHA_512, null]] }])
    expect([...accounts.names()]).toEqual([])
  })

  it('is let in by its password, at once when that was seen before, and not by an old one', async () => {
    await accounts.change([{ user: 'alice', keys: [[SHA_512, await scramKeys('old', SHA_512)]] }])
    expect(accounts.isPassword('alice', 'old', 'host')).toBeInstanceOf(Promise)
    expect(await accounts.isPassword('alice', 'old', 'host')).toBe(true)
    expect(accounts.isPassword('alice', 'old', 'host')).toBe(true)
    expect(await accounts.isPassword('alice', 'new', 'host')).toBe(false)
    expect(await accounts.isPassword('bob', 'old', 'host')).toBe(false)
    await accounts.change([{ user: 'alice', keys: [[SHA_512, await scramKeys('new', SHA_512)]] }])
    expect(await accounts.isPassword('alice', 'old', 'host')).toBe(false)
    expect(await accounts.isPassword('alice', 'new', 'host')).toBe(true)
  })

  it('takes its API keys along when it is deleted, also if nothing can be changed just then', async () => {
    let isLast = false
    store.subscribe((table) => {
      if (isLast && table === 'user') store.refusal = 'nobody leads'
    })
    const keys = new ApiKeys(store, new ManualEnvironment())
    for (const user of ['alice', 'bob']) {
      const [short, long] = [await scramKeys('one'), await scramKeys('two', SHA_512)]
      const both = [[SHA_256, short] as const, [SHA_512, long] as const]
      await accounts.change([{ user, keys: both }])
    }
    const terms = { description: '', lifetimeMs: null, scope: null }
    const made = [
      await keys.create({ ...terms, owner: 'alice' }),
      await keys.create({ ...terms, owner: 'bob' }),
    ]
    const owners = () => made.map((one) => keys.principalOf((one as { readonly key: string }).key)?.name)
    await accounts.change([{ user: 'alice', keys: [[SHA_256, null]] }])
    expect(owners()).toEqual(['alice', 'bob'])
    isLast = true
    expect(await accounts.change([{ user: 'alice', keys: [[SHA_512, null]] }])).toEqual([null])
    expect(owners()).toEqual([undefined, 'bob'])
  })

  it('is not let in when it was deleted while its password was hashed', async () => {
    await accounts.change([{ user: 'alice', keys: [[SHA_256, await scramKeys('secret')]] }])
    const isRight = accounts.isPassword('alice', 'secret', 'host')
    await accounts.change([{ user: 'alice', keys: [[SHA_256, null]] }])
    expect(await isRight).toBe(false)
  })

  it('loses its sessions if a metadata snapshot replaces it with a new user of the same name', async () => {
    await accounts.change([{ user: 'alice', keys: [[SHA_256, await scramKeys('first')]] }])
    const session = accounts.scramSession('alice', SHA_256)
    const keys = await scramKeys('second')
    await accounts.change([{ user: 'alice', keys: [[SHA_256, keys]] }])
    expect(session.isRevoked!()).toBe(false)
    const texts = [[SHA_256, withAccountId(keysText(keys), 'another')]] as const
    await store.change([{ table: 'user', name: 'alice', texts }])
    expect(session.isRevoked!()).toBe(true)
    expect(accounts.scramSession('alice', SHA_256).isRevoked!()).toBe(false)
  })

  it('hears why it can not be changed', async () => {
    store.refusal = 'no room'
    expect(await accounts.change([{ user: 'alice', keys: [[SHA_256, null]] }])).toEqual(['no room'])
  })
})

describe('somebody who is no user', () => {
  it('has the same keys at each time and on every broker, which look like those of others', async () => {
    const salt = Buffer.from('1a2b3c4d5e6f7g8h9i0jklmno')
    await accounts.change([{ user: 'alice', keys: [[SHA_256, await scramKeys('x', SHA_256, 8192, salt)]] }])
    const decoy = accounts.keysOrDecoy('bob', SHA_256)
    expect(decoy.iterations).toBe(8192)
    expect(decoy.salt.toString()).toMatch(/^[0-9a-z]{25}$/)
    expect(decoy.storedKey).toHaveLength(32)
    expect(newAccounts().keysOrDecoy('bob', SHA_256)).toEqual(decoy)
    expect(accounts.keysOrDecoy('bobby', SHA_256).salt).not.toEqual(decoy.salt)
    expect(accounts.keysOrDecoy('bob', SHA_512)).toMatchObject({ iterations: 4096 })
  })
})

describe('users of the configuration', () => {
  it('are let in beside those of the cluster', async () => {
    await accounts.change([{ user: 'alice', keys: [[SHA_256, await scramKeys('one')]] }])
    const line = 'PlainLoginModule required username="admin" password="x" user_alice="two" user_bob="three";'
    const users = new ConfiguredUsers(line, accounts, Buffer.alloc(32))
    expect(users.isPassword('alice', 'two', 'host')).toBe(true)
    expect(await users.isPassword('alice', 'one', 'host')).toBe(true)
    expect(await users.isPassword('bob', 'two', 'host')).toBe(false)
    expect(await users.isPassword('admin', 'x', 'host')).toBe(false)
  })
})
