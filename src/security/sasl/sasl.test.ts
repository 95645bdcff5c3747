import { beforeEach, describe, expect, it } from 'vitest'
import { scramKeys } from '../../../test/support/data/scram-keys.ts'
import { MemoryAccessStore } from '../../../test/support/fakes/memory-access-store.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ScramClient, ScramPassword } from '../../protocol/scram/client.ts'
import { clientProof, type ScramMechanism, saltPassword } from '../../protocol/scram/keys.ts'
import { clientFinalWithoutProof, parseServerFirst } from '../../protocol/scram/messages.ts'
import { PasswordVerifier } from '../users/password-verifier.ts'
import { UserAccounts } from '../users/user-accounts.ts'
import type { SaslMechanism, SaslStep } from './mechanism.ts'
import { plainMechanism } from './plain.ts'
import { scramMechanism, type TokenCredential } from './scram.ts'

const CLIENT = { clientHost: '127.0.0.1', channelBinding: Buffer.alloc(0) }
const SHA_256 = 'SCRAM-SHA-256'
const INVALID =
  'Authentication failed during authentication due to invalid credentials with SASL mechanism SCRAM-SHA-256'
const OTHER_ID = 'Authentication failed: Client requested an authorization id that is different from username'

let accounts: UserAccounts
let server: SaslMechanism
const tokens = new Map<string, TokenCredential>()

beforeEach(async () => {
  const environment = new ManualEnvironment()
  const randomBytes = (count: number): Buffer => environment.randomBytes(count)
  const secret = randomBytes(32)
  accounts = new UserAccounts(
    new MemoryAccessStore(),
    new PasswordVerifier(secret),
    () => secret,
    Buffer.alloc,
  )
  await accounts.change([{ user: 'alice', keys: [[SHA_256, await scramKeys('secret')]] }])
  tokens.clear()
  server = scramMechanism(SHA_256, { users: accounts, tokens: (id) => tokens.get(id) ?? null, randomBytes })
})

describe('PLAIN', () => {
  const authenticate = async (text: string): Promise<SaslStep> =>
    plainMechanism(accounts)
      .createExchange(CLIENT)
      .respond(Buffer.from(text.replaceAll('|', '\0')))

  it('authenticates a user by password', async () => {
    const principal = { name: 'alice', scope: null, isRevoked: expect.any(Function) }
    const credential = { user: 'alice', keys: expect.any(String) }
    const session = {
      principal: { ...principal, credential },
      expiresMs: null,
      isTokenAuthenticated: false,
      isRevoked: expect.any(Function),
    }
    for (const text of ['|alice|secret', 'alice|alice|secret'])
      expect(await authenticate(text)).toEqual({ kind: 'authenticated', bytes: Buffer.alloc(0), session })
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
  ])("rejects %s with Kafka's error message", async (text, message) => {
    expect(await authenticate(text)).toEqual({ kind: 'rejected', message })
  })
})

/** Runs a SCRAM exchange and returns the server's last response. */
async function login(
  user: string,
  password: string,
  options: { isToken?: boolean; mechanism?: ScramMechanism; between?: () => Promise<unknown> } = {},
): Promise<SaslStep> {
  const { isToken = false, mechanism = SHA_256, between } = options
  const client = new ScramClient({
    user,
    password: new ScramPassword(mechanism, password),
    nonce: 'abc',
    isToken,
  })
  const exchange = server.createExchange(CLIENT)
  const challenge = await exchange.respond(client.firstMessage)
  if (challenge.kind !== 'challenge') return challenge
  const clientFinal = await client.respond(challenge.bytes)
  await between?.()
  const step = await exchange.respond(clientFinal)
  if (step.kind === 'authenticated') client.verifyServerFinal(step.bytes)
  return step
}

describe('SCRAM', () => {
  it('authenticates a user and returns a valid server signature', async () => {
    expect(await login('alice', 'secret')).toMatchObject({
      kind: 'authenticated',
      session: { principal: { name: 'alice', scope: null }, expiresMs: null, isTokenAuthenticated: false },
    })
  })

  it('rejects a wrong password and an unknown user identically', async () => {
    const rejected = { kind: 'rejected', message: INVALID }
    expect(await login('alice', 'wrong')).toEqual(rejected)
    expect(await login('bob', 'secret')).toEqual(rejected)
    expect(await login('alice', 'secret', { isToken: true })).toEqual(rejected)
  })

  it('invalidates the principal when the user is deleted, as PLAIN does', async () => {
    const plain = plainMechanism(accounts).createExchange(CLIENT)
    const steps = [await login('alice', 'secret'), await plain.respond(Buffer.from('\0alice\0secret'))]
    const areRevoked = () => steps.map((step) => 'session' in step && step.session.principal.isRevoked?.())
    expect(areRevoked()).toEqual([false, false])
    await accounts.change([{ user: 'alice', keys: [[SHA_256, null]] }])
    expect(areRevoked()).toEqual([true, true])
  })

  it('rejects a user who is deleted during the exchange', async () => {
    const between = (): Promise<unknown> => accounts.change([{ user: 'alice', keys: [[SHA_256, null]] }])
    expect(await login('alice', 'secret', { between })).toEqual({ kind: 'rejected', message: INVALID })
  })

  it('authenticates the owner of a delegation token while the token is valid', async () => {
    const isRevoked = () => false
    tokens.set('token-1', { keys: await scramKeys('hmac'), owner: 'alice', expiresMs: 7, isRevoked })
    const session = {
      principal: { name: 'alice', scope: null, isRevoked },
      expiresMs: 7,
      isTokenAuthenticated: true,
    }
    expect(await login('token-1', 'hmac', { isToken: true })).toMatchObject({
      kind: 'authenticated',
      session,
    })
    const rejected = { kind: 'rejected', message: INVALID }
    expect(await login('token-1', 'hmac')).toEqual(rejected)
    expect(await login('token-1', 'wrong', { isToken: true })).toEqual(rejected)
    const between = async (): Promise<unknown> => tokens.clear()
    expect(await login('token-1', 'hmac', { isToken: true, between })).toEqual(rejected)
  })

  it('rejects a malformed client-first message or a mismatched authorization ID', () => {
    const sendFirst = (text: string): unknown => server.createExchange(CLIENT).respond(Buffer.from(text))
    for (const text of ['', 'y,,n=alice,r=abc', 'n,,n=alice'])
      expect(sendFirst(text), text).toEqual({ kind: 'rejected', message: INVALID })
    for (const user of ['alice', 'unknown'])
      expect(sendFirst(`n,a=bob,n=${user},r=abc`)).toEqual({ kind: 'rejected', message: OTHER_ID })
    expect(sendFirst('n,a=alice,n=alice,r=abc')).toMatchObject({ kind: 'challenge' })
  })
})

describe('SCRAM client-final message', () => {
  /** Sends a client-final message with a valid proof, but a modified nonce or GS2 header. */
  async function finish(nonceOf: (fullNonce: string) => string, header = 'n,,'): Promise<SaslStep> {
    const exchange = server.createExchange(CLIENT)
    const challenge = await exchange.respond(Buffer.from('n,,n=alice,r=abc'))
    if (challenge.kind !== 'challenge') return challenge
    const { nonce, salt, iterations } = parseServerFirst(challenge.bytes)!
    const withoutProof = clientFinalWithoutProof(header, nonceOf(nonce))
    const salted = await saltPassword(SHA_256, 'secret', salt, iterations)
    const proof = clientProof(SHA_256, salted, `n=alice,r=abc,${challenge.bytes},${withoutProof}`)
    return exchange.respond(Buffer.from(`${withoutProof},p=${proof.toString('base64')}`))
  }

  it('accepts the full nonce, even with the client nonce repeated as in old librdkafka versions', async () => {
    expect(await finish((fullNonce) => fullNonce)).toMatchObject({ kind: 'authenticated' })
    expect(await finish((fullNonce) => `abc${fullNonce}`)).toMatchObject({ kind: 'authenticated' })
  })

  it('rejects any other nonce (CVE-2024-56128) or a changed GS2 header', async () => {
    const rejected = { kind: 'rejected', message: INVALID }
    const mutations = [
      (fullNonce: string) => fullNonce.slice(0, -1),
      (fullNonce: string) => fullNonce.slice(3),
      (fullNonce: string) => `x${fullNonce}`,
      (fullNonce: string) => `abcabc${fullNonce}`,
      () => 'abc',
    ]
    for (const mutate of mutations) expect(await finish(mutate), String(mutate)).toEqual(rejected)
    expect(await finish((fullNonce) => fullNonce, 'y,,')).toEqual(rejected)
  })
})
