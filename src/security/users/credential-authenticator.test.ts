import { expect, it } from 'vitest'
import { scramKeys } from '../../../test/support/data/scram-keys.ts'
import { MemoryAccessStore } from '../../../test/support/fakes/memory-access-store.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { CredentialAuthenticator } from './credential-authenticator.ts'
import { PasswordVerifier } from './password-verifier.ts'
import { UserAccounts } from './user-accounts.ts'

const SHA_256 = 'SCRAM-SHA-256'

it('invalidates a principal when its user is deleted or its token expires', async () => {
  const environment = new ManualEnvironment()
  const users = new Set(['ann'])
  const authenticator = new CredentialAuthenticator({
    environment,
    passwords: {
      verifyPassword: () => true,
      passwordSession: (name) => ({
        principal: { name, scope: null, isRevoked: () => !users.has(name) },
        expiresMs: null,
        isTokenAuthenticated: false,
      }),
    },
    apiKeys: { principalOf: () => null },
    tokens: {
      validate: async () => ({ isValid: true, user: 'bob', expiresMs: environment.wallMs() + 1_000 }),
    },
    onRejected: async () => {},
  })
  const ann = await authenticator.verifyPassword('ann', 'x', 'host')
  const bob = await authenticator.verifyToken('a.b.c', 'host')
  const areInvalid = (): unknown[] => [ann?.isRevoked?.(), bob?.isRevoked?.()]
  expect(areInvalid()).toEqual([false, false])
  environment.advance(1_000)
  expect(areInvalid()).toEqual([false, true])
  users.delete('ann')
  expect(areInvalid()).toEqual([true, true])
})

it('does not revive a principal when its user is deleted and recreated', async () => {
  const secret = Buffer.alloc(32)
  const accounts = new UserAccounts(
    new MemoryAccessStore(),
    new PasswordVerifier(secret),
    () => secret,
    Buffer.alloc,
  )
  const setPassword = async (password: string) =>
    accounts.change([{ user: 'ann', keys: [[SHA_256, await scramKeys(password)]] }])
  const authenticator = new CredentialAuthenticator({
    environment: new ManualEnvironment(),
    passwords: accounts,
    apiKeys: { principalOf: () => null },
    tokens: null,
    onRejected: async () => {},
  })
  await setPassword('first')
  const first = await authenticator.verifyPassword('ann', 'first', 'host')
  expect(first?.isRevoked?.()).toBe(false)
  await setPassword('second')
  expect(first?.isRevoked?.()).toBe(true)
  await accounts.change([{ user: 'ann', keys: [[SHA_256, null]] }])
  await setPassword('first')
  const later = await authenticator.verifyPassword('ann', 'first', 'host')
  expect([first?.isRevoked?.(), later?.isRevoked?.()]).toEqual([true, false])
})
