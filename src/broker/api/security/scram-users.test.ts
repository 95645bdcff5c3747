import { beforeEach, describe, expect, it } from 'vitest'
import { throughCodecs } from '../../../../test/support/clients/call-handler-via-codecs.ts'
import { scramKeys } from '../../../../test/support/data/scram-keys.ts'
import { MemoryAccessStore } from '../../../../test/support/fakes/memory-access-store.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { IncomingResponseOf, OutgoingRequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { saltPassword } from '../../../protocol/scram/keys.ts'
import { PasswordVerifier } from '../../../security/users/password-verifier.ts'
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
    new PasswordVerifier(Buffer.alloc(32)),
    () => Buffer.alloc(32),
    Buffer.alloc,
  )
  await accounts.change([{ user: 'alice', keys: [['SCRAM-SHA-256', await scramKeys('secret')]] }])
})

function describeUsers(
  ...names: string[]
): Promise<IncomingResponseOf<'DescribeUserScramCredentials'>['results']> {
  return describeCredentials(names.map((name) => ({ name })))
}

async function describeCredentials(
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
  const fullRequest = { deletions: [], upsertions: [], ...request }
  const { results } = await throughCodecs(handlers[name], name, 0, fullRequest)
  return results.map(({ user, errorCode }) => [user, errorCode])
}

function upsertion(name: string, change: object = {}) {
  return { name, mechanism: 1, iterations: 4096, salt: SALT, saltedPassword: Buffer.from('p'), ...change }
}

describe('SCRAM credential APIs', () => {
  it('describe mechanisms and iterations, but never keys', async () => {
    const credentialInfos = [{ mechanism: 1, iterations: 4096 }]
    const alice = { user: 'alice', errorCode: NONE, errorMessage: null, credentialInfos }
    expect(await describeCredentials(null)).toEqual([alice])
    expect(await describeCredentials([])).toEqual([alice])
    const results = await describeUsers('bob', 'alice', 'bob', 'carol', '')
    expect(results.map(({ user, errorCode }) => [user, errorCode])).toEqual([
      ['bob', DUPLICATE_RESOURCE],
      ['alice', NONE],
      ['carol', RESOURCE_NOT_FOUND],
      ['', RESOURCE_NOT_FOUND],
    ])
  })

  it('create a user who can authenticate from a salted password', async () => {
    const saltedPassword = await saltPassword('SCRAM-SHA-512', 'new', SALT, 8192)
    const strong = { mechanism: 2, iterations: 8192, saltedPassword }
    expect(await alter({ upsertions: [upsertion('bob', strong)] })).toEqual([['bob', NONE]])
    expect(await accounts.verifyPassword('bob', 'new', 'host')).toBe(true)
    const [bob] = await describeUsers('bob')
    expect(bob!.credentialInfos).toEqual([{ mechanism: 2, iterations: 8192 }])
  })

  it('delete credentials per mechanism', async () => {
    await alter({ upsertions: [upsertion('alice', { mechanism: 2 })] })
    const deletion = (mechanism: number) => ({ deletions: [{ name: 'alice', mechanism }] })
    expect(await alter(deletion(1))).toEqual([['alice', NONE]])
    expect(await alter(deletion(1))).toEqual([['alice', RESOURCE_NOT_FOUND]])
    expect((await describeUsers('alice'))[0]!.credentialInfos).toEqual([{ mechanism: 2, iterations: 4096 }])
    expect(await alter(deletion(2))).toEqual([['alice', NONE]])
    expect(await describeCredentials(null)).toEqual([])
  })

  it('return one error per invalid user and apply the valid changes', async () => {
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
        upsertion('twice'),
        upsertion('half'),
        upsertion('half', { mechanism: 2, iterations: 1 }),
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
      ['half', UNACCEPTABLE_CREDENTIAL],
      ['sha-1', UNSUPPORTED_SASL_MECHANISM],
      ['few', UNACCEPTABLE_CREDENTIAL],
      ['many', UNACCEPTABLE_CREDENTIAL],
      ['empty', UNACCEPTABLE_CREDENTIAL],
    ])
    expect([...accounts.names()]).toEqual(['alice', 'fine'])
  })

  it('return POLICY_VIOLATION if the store rejects the change', async () => {
    store.rejection = 'no room'
    expect(await alter({ upsertions: [upsertion('bob')] })).toEqual([['bob', POLICY_VIOLATION]])
  })

  it('truncate a long user name in the error message', async () => {
    const [result] = await describeUsers('n'.repeat(32_767))
    expect(result!.errorMessage!.length).toBeLessThan(300)
  })
})
