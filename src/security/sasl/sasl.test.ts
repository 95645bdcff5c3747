import { beforeEach, describe, expect, it } from 'vitest'
import { MemoryAccessStore } from '../../../test/support/memory-access-store.ts'
import { scramKeys } from '../../../test/support/scram-user.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ScramClient, ScramPassword } from '../../protocol/scram/client.ts'
import { clientProof, type ScramMechanism, saltPassword } from '../../protocol/scram/keys.ts'
import { clientFinalWithoutProof, readServerFirst } from '../../protocol/scram/messages.ts'
import { PasswordChecks } from '../users/password-checks.ts'
import { UserAccounts } from '../users/user-accounts.ts'
import type { SaslStep } from './mechanism.ts'
import { PlainMechanism } from './plain.ts'
import { type LoginToken, ScramServer } from './scram.ts'

const SHA_256 = 'SCRAM-SHA-256'
const INVALID =
  'Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256'
const OTHER_ID = 'Authentication failed: Client requested an authorization id that is different from username'

let accounts: UserAccounts
let server: ScramServer
const tokens = new Map<string, LoginToken>()

beforeEach(async () => {
  const environment = new ManualEnvironment()
  const randomBytes = (count: number): Buffer => environment.randomBytes(count)
  const secret = randomBytes(32)
  accounts = new UserAccounts(new MemoryAccessStore(), new PasswordChecks(secret), () => secret, Buffer.alloc)
  await accounts.change([{ user: 'alice', keys: [[SHA_256, await scramKeys('secret')]] }])
  tokens.clear()
  server = new ScramServer(SHA_256, { users: accounts, tokens: (id) => tokens.get(id) ?? null, randomBytes })
})

describe('PLAIN', () => {
  const say = async (text: string): Promise<SaslStep> =>
    new PlainMechanism(accounts)
      .begin({ clientHost: 'host', channelBinding: Buffer.alloc(0) })
      .respond(Buffer.from(text.replaceAll('|', '\0')))

  it('lets a user in by its password', async () => {
    const principal = { name: 'alice', scope: null, isOver: expect.any(Function) }
    const credential = { user: 'alice', mechanism: 'SCRAM-SHA-256', keys: expect.any(String) }
    const session = {
      principal: { ...principal, credential },
      expiresMs: null,
      isByToken: false,
      isRevoked: expect.any(Function),
    }
    for (const text of ['|alice|secret', 'alice|alice|secret'])
      expect(await say(text)).toEqual({ kind: 'authenticated', bytes: Buffer.alloc(0), session })
  })

  it.each([
    ['|alice|wrong', 'Authentication failed: Invalid username or password'],
    ['|bob|secret', 'Authentication failed: Invalid username or password'],
    ['bob|alice|secret', OTHER_ID],
    ['bob|alice|wrong', 'Authentication failed: Invalid username or password'],
    ['||secret', 'Authentication failed: username not specified'],
    ['|alice|', 'Authentication failed: password not specified'],
    ['', 'Invalid SASL/PLAIN response: expected 3 tokens, got 1'],
    ['alice|secret', 'Invalid SASL/PLAIN response: expected 3 tokens, got 2'],
    ['|alice|secret|', 'Invalid SASL/PLAIN response: expected 3 tokens, got 4'],
  ])('refuses %s in words of Kafka', async (text, message) => {
    expect(await say(text)).toEqual({ kind: 'refused', message })
  })
})

/** Logs in as a client does, and returns the last answer. */
async function login(
  user: string,
  password: string,
  change: { isToken?: boolean; mechanism?: ScramMechanism; between?: () => Promise<unknown> } = {},
): Promise<SaslStep> {
  const { isToken = false, mechanism = SHA_256, between } = change
  const client = new ScramClient({
    user,
    password: new ScramPassword(mechanism, password),
    nonce: 'abc',
    isToken,
  })
  const exchange = server.begin()
  const challenge = await exchange.respond(client.first)
  if (challenge.kind !== 'challenge') return challenge
  const answer = await client.answer(challenge.bytes)
  await between?.()
  const step = await exchange.respond(answer)
  if (step.kind === 'authenticated') client.check(step.bytes)
  return step
}

describe('SCRAM', () => {
  it('lets a user in by its password, and shows that it knows it', async () => {
    expect(await login('alice', 'secret')).toMatchObject({
      kind: 'authenticated',
      session: { principal: { name: 'alice', scope: null }, expiresMs: null, isByToken: false },
    })
  })

  it('refuses a wrong password and an unknown user at the same step in the same words', async () => {
    const refused = { kind: 'refused', message: INVALID }
    expect(await login('alice', 'wrong')).toEqual(refused)
    expect(await login('bob', 'secret')).toEqual(refused)
    expect(await login('alice', 'secret', { isToken: true })).toEqual(refused)
  })

  it('knows later whether the user was deleted, as PLAIN does', async () => {
    const plain = new PlainMechanism(accounts).begin({ clientHost: 'host', channelBinding: Buffer.alloc(0) })
    const steps = [await login('alice', 'secret'), await plain.respond(Buffer.from('\0alice\0secret'))]
    const areOver = () => steps.map((step) => 'session' in step && step.session.principal.isOver?.())
    expect(areOver()).toEqual([false, false])
    await accounts.change([{ user: 'alice', keys: [[SHA_256, null]] }])
    expect(areOver()).toEqual([true, true])
  })

  it('refuses a user that was deleted meanwhile', async () => {
    const between = (): Promise<unknown> => accounts.change([{ user: 'alice', keys: [[SHA_256, null]] }])
    expect(await login('alice', 'secret', { between })).toEqual({ kind: 'refused', message: INVALID })
  })

  it('lets the owner of a delegation token in for as long as the token lasts', async () => {
    tokens.set('token-1', { keys: await scramKeys('hmac'), owner: 'alice', expiresMs: 7 })
    const session = { principal: { name: 'alice', scope: null }, expiresMs: 7, isByToken: true }
    expect(await login('token-1', 'hmac', { isToken: true })).toMatchObject({
      kind: 'authenticated',
      session,
    })
    const refused = { kind: 'refused', message: INVALID }
    expect(await login('token-1', 'hmac')).toEqual(refused)
    expect(await login('token-1', 'wrong', { isToken: true })).toEqual(refused)
    const between = async (): Promise<unknown> => tokens.clear()
    expect(await login('token-1', 'hmac', { isToken: true, between })).toEqual(refused)
  })

  it('refuses a first message that is none, and one that names another user', () => {
    const begin = (text: string): unknown => server.begin().respond(Buffer.from(text))
    for (const text of ['', 'y,,n=alice,r=abc', 'n,,n=alice'])
      expect(begin(text), text).toEqual({ kind: 'refused', message: INVALID })
    for (const user of ['alice', 'unknown'])
      expect(begin(`n,a=bob,n=${user},r=abc`)).toEqual({ kind: 'refused', message: OTHER_ID })
    expect(begin('n,a=alice,n=alice,r=abc')).toMatchObject({ kind: 'challenge' })
  })
})

describe('the last message of a client of SCRAM', () => {
  /** Signs a last message with a changed nonce and header, as only somebody can who knows the password. */
  async function finish(nonceOf: (whole: string) => string, header = 'n,,'): Promise<SaslStep> {
    const exchange = server.begin()
    const challenge = await exchange.respond(Buffer.from('n,,n=alice,r=abc'))
    if (challenge.kind !== 'challenge') return challenge
    const { nonce, salt, iterations } = readServerFirst(challenge.bytes)!
    const withoutProof = clientFinalWithoutProof(header, nonceOf(nonce))
    const salted = await saltPassword(SHA_256, 'secret', salt, iterations)
    const proof = clientProof(SHA_256, salted, `n=alice,r=abc,${challenge.bytes},${withoutProof}`)
    return exchange.respond(Buffer.from(`${withoutProof},p=${proof.toString('base64')}`))
  }

  it('has the whole nonce, before which old clients of librdkafka say their own again', async () => {
    expect(await finish((whole) => whole)).toMatchObject({ kind: 'authenticated' })
    expect(await finish((whole) => `abc${whole}`)).toMatchObject({ kind: 'authenticated' })
  })

  it('is refused with any other nonce (CVE-2024-56128), or with a header that was not sent', async () => {
    const refused = { kind: 'refused', message: INVALID }
    const others = [
      (whole: string) => whole.slice(0, -1),
      (whole: string) => whole.slice(3),
      (whole: string) => `x${whole}`,
      (whole: string) => `abcabc${whole}`,
      () => 'abc',
    ]
    for (const other of others) expect(await finish(other), String(other)).toEqual(refused)
    expect(await finish((whole) => whole, 'y,,')).toEqual(refused)
  })
})
