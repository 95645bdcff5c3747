import { beforeEach, describe, expect, it } from 'vitest'
import { scramKeys } from '../../../test/support/data/scram-keys.ts'
import { MemoryAccessStore } from '../../../test/support/fakes/memory-access-store.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ApiKeys } from '../api-keys/api-keys.ts'
import { JaasUsers } from './jaas-users.ts'
import { PasswordVerifier } from './password-verifier.ts'
import { encodeScramKeys, withAccountId } from './scram-keys-codec.ts'
import { UserAccounts } from './user-accounts.ts'

const SHA_256 = 'SCRAM-SHA-256'
const SHA_512 = 'SCRAM-SHA-512'

let store: MemoryAccessStore
let accounts: UserAccounts

/** Loads the accounts from the store, as a newly started broker does. */
function newAccounts(): UserAccounts {
  return new UserAccounts(store, new PasswordVerifier(Buffer.alloc(32)), () => Buffer.alloc(32), Buffer.alloc)
}

beforeEach(() => {
  store = new MemoryAccessStore()
  accounts = newAccounts()
})

describe('user account', () => {
  it('stores separate credentials for each SCRAM mechanism', async () => {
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

  it('caches a verified password and rejects it after a password change', async () => {
    await accounts.change([{ user: 'alice', keys: [[SHA_512, await scramKeys('old', SHA_512)]] }])
    expect(accounts.verifyPassword('alice', 'old', 'host')).toBeInstanceOf(Promise)
    expect(await accounts.verifyPassword('alice', 'old', 'host')).toBe(true)
    expect(accounts.verifyPassword('alice', 'old', 'host')).toBe(true)
    expect(await accounts.verifyPassword('alice', 'new', 'host')).toBe(false)
    expect(await accounts.verifyPassword('bob', 'old', 'host')).toBe(false)
    await accounts.change([{ user: 'alice', keys: [[SHA_512, await scramKeys('new', SHA_512)]] }])
    expect(await accounts.verifyPassword('alice', 'old', 'host')).toBe(false)
    expect(await accounts.verifyPassword('alice', 'new', 'host')).toBe(true)
  })

  it('is deleted together with its API keys, even if later metadata writes fail', async () => {
    let isLast = false
    store.subscribe((table) => {
      if (isLast && table === 'user') store.rejection = 'nobody leads'
    })
    const keys = new ApiKeys(store, new ManualEnvironment())
    for (const user of ['alice', 'bob']) {
      const short = await scramKeys('one')
      const long = await scramKeys('two', SHA_512)
      const both = [[SHA_256, short] as const, [SHA_512, long] as const]
      await accounts.change([{ user, keys: both }])
    }
    const options = { description: '', lifetimeMs: null, scope: null }
    const created = [
      await keys.create({ ...options, owner: 'alice' }),
      await keys.create({ ...options, owner: 'bob' }),
    ]
    const owners = () => created.map((one) => keys.principalOf((one as { readonly key: string }).key)?.name)
    await accounts.change([{ user: 'alice', keys: [[SHA_256, null]] }])
    expect(owners()).toEqual(['alice', 'bob'])
    isLast = true
    expect(await accounts.change([{ user: 'alice', keys: [[SHA_512, null]] }])).toEqual([null])
    expect(owners()).toEqual([undefined, 'bob'])
  })

  it('rejects a login if it is deleted while the password is being hashed', async () => {
    await accounts.change([{ user: 'alice', keys: [[SHA_256, await scramKeys('secret')]] }])
    const isMatch = accounts.verifyPassword('alice', 'secret', 'host')
    await accounts.change([{ user: 'alice', keys: [[SHA_256, null]] }])
    expect(await isMatch).toBe(false)
  })

  it('loses its sessions if a metadata snapshot replaces it with a new user of the same name', async () => {
    await accounts.change([{ user: 'alice', keys: [[SHA_256, await scramKeys('first')]] }])
    const keys = await scramKeys('second')
    await accounts.change([{ user: 'alice', keys: [[SHA_256, keys]] }])
    const session = accounts.passwordSession('alice')
    expect(session.isRevoked!()).toBe(false)
    const texts = [[SHA_256, withAccountId(encodeScramKeys(keys), 'another')]] as const
    await store.change([{ table: 'user', name: 'alice', fields: texts }])
    expect(session.isRevoked!()).toBe(true)
    expect(accounts.passwordSession('alice').isRevoked!()).toBe(false)
  })

  it('returns the reason for a rejected change', async () => {
    store.rejection = 'no room'
    expect(await accounts.change([{ user: 'alice', keys: [[SHA_256, null]] }])).toEqual(['no room'])
  })
})

describe('unknown user', () => {
  it('gets realistic decoy credentials that are stable across calls and brokers', async () => {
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

describe('users from the JAAS config', () => {
  it('can authenticate alongside the users stored in the cluster', async () => {
    await accounts.change([{ user: 'alice', keys: [[SHA_256, await scramKeys('one')]] }])
    const line = 'PlainLoginModule required username="admin" password="x" user_alice="two" user_bob="three";'
    const users = new JaasUsers(line, accounts, Buffer.alloc(32))
    expect(users.verifyPassword('alice', 'two', 'host')).toBe(true)
    expect(await users.verifyPassword('alice', 'one', 'host')).toBe(true)
    expect(await users.verifyPassword('bob', 'two', 'host')).toBe(false)
    expect(await users.verifyPassword('admin', 'x', 'host')).toBe(false)
  })
})
