import { beforeEach, describe, expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../../test/support/memory-access-store.ts'
import { scramKeys } from '../../../../test/support/scram-user.ts'
import { throughCodecs } from '../../../../test/support/through-codecs.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { IncomingResponseOf, OutgoingRequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { saltPassword } from '../../../protocol/scram/keys.ts'
import { PasswordChecks } from '../../../security/users/password-checks.ts'
import { UserAccounts } from '../../../security/users/user-accounts.ts'
import { scramUserHandlers } from './scram-users.ts'

const {
  NONE,
  DUPLICATE_RESOURCE,
  POLICY_VIOLATION,
  RESOURCE_NOT_FOUND,
  UNACCEPTABLE_CREDENTIAL,
  UNSUPPORTED_SASL_MECHANISM,
} = ERROR_CODES

const SALT = Buffer.from('0123456789abcdef')

let store: MemoryAccessStore
let accounts: UserAccounts

beforeEach(async () => {
  store = new MemoryAccessStore()
  accounts = new UserAccounts(
    store,
    new PasswordChecks(Buffer.alloc(32)),
    () => Buffer.alloc(32),
    Buffer.alloc,
  )
  await accounts.change([{ user: 'alice', keys: [['SCRAM-SHA-256', await scramKeys('secret')]] }])
})

function describeUsers(
  ...names: string[]
): Promise<IncomingResponseOf<'DescribeUserScramCredentials'>['results']> {
  return describeThem(names.map((name) => ({ name })))
}

async function describeThem(
  users: { readonly name: string }[] | null,
): Promise<IncomingResponseOf<'DescribeUserScramCredentials'>['results']> {
  const handlers = scramUserHandlers({ accounts, environment: new ManualEnvironment() })
  const name = 'DescribeUserScramCredentials'
  const { errorCode, results } = await throughCodecs(handlers[name], name, 0, { users })
  expect(errorCode).toBe(NONE)
  return results
}

async function alter(
  request: Partial<OutgoingRequestOf<'AlterUserScramCredentials'>>,
): Promise<(readonly [string, number])[]> {
  const handlers = scramUserHandlers({ accounts, environment: new ManualEnvironment() })
  const name = 'AlterUserScramCredentials'
  const whole = { deletions: [], upsertions: [], ...request }
  const { results } = await throughCodecs(handlers[name], name, 0, whole)
  return results.map(({ user, errorCode }) => [user, errorCode])
}

function upsertion(name: string, change: object = {}) {
  return { name, mechanism: 1, iterations: 4096, salt: SALT, saltedPassword: Buffer.from('p'), ...change }
}

describe('users with passwords', () => {
  it('are told with their mechanisms and iterations, and nothing of their keys', async () => {
    const credentialInfos = [{ mechanism: 1, iterations: 4096 }]
    const alice = { user: 'alice', errorCode: NONE, errorMessage: null, credentialInfos }
    expect(await describeThem(null)).toEqual([alice])
    expect(await describeThem([])).toEqual([alice])
    const results = await describeUsers('bob', 'alice', 'bob', 'carol', '')
    expect(results.map(({ user, errorCode }) => [user, errorCode])).toEqual([
      ['bob', DUPLICATE_RESOURCE],
      ['alice', NONE],
      ['carol', RESOURCE_NOT_FOUND],
      ['', RESOURCE_NOT_FOUND],
    ])
  })

  it('are made and changed by a hashed password, by which they then log in', async () => {
    const saltedPassword = await saltPassword('SCRAM-SHA-512', 'new', SALT, 8192)
    const strong = { mechanism: 2, iterations: 8192, saltedPassword }
    expect(await alter({ upsertions: [upsertion('bob', strong)] })).toEqual([['bob', NONE]])
    expect(await accounts.isPassword('bob', 'new', 'host')).toBe(true)
    const [bob] = await describeUsers('bob')
    expect(bob!.credentialInfos).toEqual([{ mechanism: 2, iterations: 8192 }])
  })

  it('are deleted one mechanism after the other', async () => {
    await alter({ upsertions: [upsertion('alice', { mechanism: 2 })] })
    const deletion = (mechanism: number) => ({ deletions: [{ name: 'alice', mechanism }] })
    expect(await alter(deletion(1))).toEqual([['alice', NONE]])
    expect(await alter(deletion(1))).toEqual([['alice', RESOURCE_NOT_FOUND]])
    expect((await describeUsers('alice'))[0]!.credentialInfos).toEqual([{ mechanism: 2, iterations: 4096 }])
    expect(await alter(deletion(2))).toEqual([['alice', NONE]])
    expect(await describeThem(null)).toEqual([])
  })

  it('are refused for what is wrong with them, once each, while others are changed', async () => {
    const results = await alter({
      deletions: [
        { name: 'gone', mechanism: 1 },
        { name: 'odd', mechanism: 9 },
        { name: '', mechanism: 1 },
        { name: 'alice', mechanism: 1 },
      ],
      upsertions: [
        upsertion('fine'),
        upsertion('twice'),
        upsertion('twice', { mechanism: 2 }),
        upsertion('sha-1', { mechanism: 0 }),
        upsertion('few', { iterations: 4095 }),
        upsertion('many', { iterations: 16_385 }),
        upsertion('empty', { saltedPassword: Buffer.alloc(0) }),
        upsertion('alice'),
      ],
    })
    expect(results).toEqual([
      ['gone', RESOURCE_NOT_FOUND],
      ['odd', UNSUPPORTED_SASL_MECHANISM],
      ['', UNACCEPTABLE_CREDENTIAL],
      ['alice', DUPLICATE_RESOURCE],
      ['fine', NONE],
      ['twice', DUPLICATE_RESOURCE],
      ['sha-1', UNSUPPORTED_SASL_MECHANISM],
      ['few', UNACCEPTABLE_CREDENTIAL],
      ['many', UNACCEPTABLE_CREDENTIAL],
      ['empty', UNACCEPTABLE_CREDENTIAL],
    ])
    expect([...accounts.names()]).toEqual(['alice', 'fine'])
  })

  it('hear it when the metadata do not take them', async () => {
    store.refusal = 'no room'
    expect(await alter({ upsertions: [upsertion('bob')] })).toEqual([['bob', POLICY_VIOLATION]])
  })

  it('have an answer with a name of any length', async () => {
    const [result] = await describeUsers('n'.repeat(32_767))
    expect(result!.errorMessage!.length).toBeLessThan(300)
  })
})
