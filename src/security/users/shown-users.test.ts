import { expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/memory-access-store.ts'
import { scramKeys } from '../../../test/support/scram-user.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { PasswordChecks } from './password-checks.ts'
import { ShownUsers } from './shown-users.ts'
import { UserAccounts } from './user-accounts.ts'

const SHA_256 = 'SCRAM-SHA-256'

it('whoever was let in is so for as long as their user or token is there', async () => {
  const environment = new ManualEnvironment()
  const users = new Set(['ann'])
  const shown = new ShownUsers({
    environment,
    passwords: {
      isPassword: () => true,
      passwordSession: (name) => ({
        principal: { name, scope: null, isOver: () => !users.has(name) },
        expiresMs: null,
        isByToken: false,
      }),
    },
    apiKeys: { principalOf: () => null },
    tokens: {
      check: async () => ({ isValid: true, user: 'bob', expiresMs: environment.wallMs() + 1_000 }),
    },
    refused: async () => {},
  })
  const ann = await shown.byPassword('ann', 'x', 'host')
  const bob = await shown.byToken('a.b.c', 'host')
  const areOver = (): unknown[] => [ann?.isOver?.(), bob?.isOver?.()]
  expect(areOver()).toEqual([false, false])
  environment.advance(1_000)
  expect(areOver()).toEqual([false, true])
  users.delete('ann')
  expect(areOver()).toEqual([true, true])
})

it('whoever was let in as a deleted user is not so again as a later one of the name', async () => {
  const secret = Buffer.alloc(32)
  const accounts = new UserAccounts(
    new MemoryAccessStore(),
    new PasswordChecks(secret),
    () => secret,
    Buffer.alloc,
  )
  const give = async (password: string) =>
    accounts.change([{ user: 'ann', keys: [[SHA_256, await scramKeys(password)]] }])
  const shown = new ShownUsers({
    environment: new ManualEnvironment(),
    passwords: accounts,
    apiKeys: { principalOf: () => null },
    tokens: null,
    refused: async () => {},
  })
  await give('first')
  const first = await shown.byPassword('ann', 'first', 'host')
  expect(first?.isOver?.()).toBe(false)
  await give('second')
  expect(first?.isOver?.()).toBe(true)
  await accounts.change([{ user: 'ann', keys: [[SHA_256, null]] }])
  await give('first')
  const later = await shown.byPassword('ann', 'first', 'host')
  expect([first?.isOver?.(), later?.isOver?.()]).toEqual([true, false])
})
