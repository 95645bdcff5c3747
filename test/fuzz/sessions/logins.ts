import {
  API_TABLE,
  type ApiName,
  decodeResponse,
  encodeRequest,
  type OutgoingRequestOf,
} from '../../../src/protocol/api.ts'
import { ScramClient, ScramPassword } from '../../../src/protocol/scram/client.ts'
import { clientProof, type ScramMechanism } from '../../../src/protocol/scram/keys.ts'
import { mutated } from '../mutate-bytes.ts'
import type { Random } from '../random.ts'
import { invariant } from '../target.ts'
import type { BrokerSimulation, RawClient } from './broker-simulation.ts'
import { CANARY, USERS } from './requests.ts'

const MECHANISMS: readonly ScramMechanism[] = ['SCRAM-SHA-256', 'SCRAM-SHA-512']
const NONCE_BYTES = 18
const EMPTY: Buffer = Buffer.alloc(0)

/** Returns a user's password, which must never appear in a response or log line. */
export function passwordOf(user: string): string {
  return `${CANARY}p-of-${user}`
}

const passwords = new Map<string, ScramPassword>()

/** Caches password objects, so that their salted hashes are reused. */
function scramPassword(mechanism: ScramMechanism, text: string): ScramPassword {
  const key = `${mechanism} ${text}`
  const password = passwords.get(key) ?? new ScramPassword(mechanism, text)
  passwords.set(key, password)
  return password
}

/** The client side of a SASL exchange, with raw tokens (handshake v0) or SaslAuthenticate requests (v1). */
class SaslExchange {
  readonly #simulation: BrokerSimulation
  readonly #client: RawClient
  readonly #isFramed: boolean

  constructor(simulation: BrokerSimulation, client: RawClient, isFramed: boolean) {
    this.#simulation = simulation
    this.#client = client
    this.#isFramed = isFramed
  }

  /** Returns whether the broker supports the mechanism. */
  async handshake(mechanism: string): Promise<boolean> {
    const version = this.#isFramed ? 1 : 0
    this.#client.send(frameOf('SaslHandshake', version, { mechanism }))
    const frame = await nextResponse(this.#simulation, this.#client)
    return frame !== null && decodeResponse(API_TABLE.SaslHandshake, version, 0, frame).errorCode === 0
  }

  /**
   * Sends a SASL message and `trailingBytes` in one write. Returns the broker's message, or null if it
   * rejected the login.
   */
  async send(message: Buffer, trailingBytes: Buffer = EMPTY): Promise<Buffer | null> {
    const framed = this.#isFramed
      ? frameOf('SaslAuthenticate', 2, { authBytes: message })
      : withSizePrefix(message)
    this.#client.send(Buffer.concat([framed, trailingBytes]))
    const frame = await nextResponse(this.#simulation, this.#client)
    if (frame === null || !this.#isFramed) return frame
    const { errorCode, authBytes } = decodeResponse(API_TABLE.SaslAuthenticate, 2, 0, frame)
    return errorCode === 0 ? authBytes : null
  }
}

/** Authenticates with valid credentials, and returns whether the broker accepted them. */
export async function logIn(
  random: Random,
  simulation: BrokerSimulation,
  rawClient: RawClient,
  user: string,
  trailingBytes?: Buffer,
): Promise<boolean> {
  const exchange = new SaslExchange(simulation, rawClient, random.chance(0.8))
  if (random.chance(0.2)) {
    if (!(await exchange.handshake('PLAIN'))) return false
    const authorizationId = random.chance(0.3) ? user : ''
    return (
      (await exchange.send(
        Buffer.from(`${authorizationId}\0${user}\0${passwordOf(user)}`),
        trailingBytes,
      )) !== null
    )
  }
  const mechanism = random.pick(MECHANISMS)
  if (!(await exchange.handshake(mechanism))) return false
  const nonce = random.bytes(NONCE_BYTES).toString('base64')
  const client = new ScramClient({ user, password: scramPassword(mechanism, passwordOf(user)), nonce })
  const first = await exchange.send(client.firstMessage)
  if (first === null) return false
  const final = await exchange.send(await client.respond(first), trailingBytes)
  if (final === null) return false
  client.verifyServerFinal(final)
  return true
}

/** Tries a random invalid login and returns its name. Throws if the broker accepts it. */
export async function tryInvalidLogin(
  random: Random,
  simulation: BrokerSimulation,
  client: RawClient,
): Promise<string> {
  const exchange = new SaslExchange(simulation, client, random.chance(0.8))
  const [name, attempt] = random.pick(ATTEMPTS)
  const result = await attempt(random, exchange, random.pick([...USERS, 'root', 'nobody']))
  invariant(result === null, `an invalid login succeeded: ${name}`)
  return name
}

type Attempt = (random: Random, exchange: SaslExchange, user: string) => Promise<Buffer | null>

/** Returns a SCRAM login attempt in which `change` builds the client-final message. */
function scramAttempt(
  change: (
    random: Random,
    messages: {
      readonly final: Buffer
      readonly first: Buffer
      readonly server: Buffer
      readonly nonce: string
    },
    password: ScramPassword,
  ) => Promise<Buffer> | Buffer,
  options: {
    readonly hasPassword?: boolean
    readonly rewriteFirst?: (first: Buffer, user: string) => Buffer
  } = {},
): Attempt {
  return async (random, exchange, user) => {
    const mechanism = random.pick(MECHANISMS)
    if (!(await exchange.handshake(mechanism))) return null
    const nonce = random.bytes(NONCE_BYTES).toString('base64')
    const password = scramPassword(mechanism, options.hasPassword === true ? passwordOf(user) : 'wrong')
    const client = new ScramClient({ user, password, nonce })
    const first = options.rewriteFirst?.(client.firstMessage, user) ?? client.firstMessage
    const server = await exchange.send(first)
    if (server === null) return null
    const final = await client.respond(server)
    return exchange.send(await change(random, { final, first, server, nonce }, password))
  }
}

const plainAttempt =
  (message: (user: string, random: Random) => string): Attempt =>
  async (random, exchange, user) =>
    (await exchange.handshake('PLAIN')) ? exchange.send(Buffer.from(message(user, random))) : null

/** Builds a SCRAM client-final message with the given nonce and a matching proof. */
async function withNonce(
  nonce: string,
  { first, server }: { readonly first: Buffer; readonly server: Buffer },
  password: ScramPassword,
): Promise<Buffer> {
  const [, salt, iterations] = /s=([^,]*),i=(\d+)/.exec(server.toString())!
  const salted = await password.salted(Buffer.from(salt!, 'base64'), Number(iterations))
  const withoutProof = `c=biws,r=${nonce}`
  const authMessage = `${first.toString().slice(3)},${server},${withoutProof}`
  return Buffer.from(
    `${withoutProof},p=${clientProof(password.mechanism, salted, authMessage).toString('base64')}`,
  )
}

const ATTEMPTS: readonly (readonly [string, Attempt])[] = [
  ['a wrong SCRAM password', scramAttempt((_random, { final }) => final)],
  [
    'a corrupt proof',
    scramAttempt((random, { final }) => corruptProof(random, final), { hasPassword: true }),
  ],
  [
    'an empty proof',
    scramAttempt((_random, { final }) => Buffer.from(final.toString().replace(/p=.*$/, 'p='))),
  ],
  [
    'a nonce without the server part',
    scramAttempt((_random, messages, password) => withNonce(messages.nonce, messages, password), {
      hasPassword: true,
    }),
  ],
  [
    'the nonce of another login',
    scramAttempt(
      (_random, messages, password) =>
        withNonce(`${messages.nonce}AAAAAAAAAAAAAAAAAAAAAAAA`, messages, password),
      {
        hasPassword: true,
      },
    ),
  ],
  [
    'SCRAM with another authorization ID',
    scramAttempt((_random, { final }) => final, {
      hasPassword: true,
      rewriteFirst: (first, user) => Buffer.from(first.toString().replace('n,,', `n,a=${user}x,`)),
    }),
  ],
  [
    'a user password as a delegation token',
    scramAttempt(
      (_random, messages, password) =>
        withNonce(/r=([^,]*)/.exec(messages.server.toString())![1]!, messages, password),
      {
        hasPassword: true,
        rewriteFirst: (first) => Buffer.concat([first, Buffer.from(',tokenauth=true')]),
      },
    ),
  ],
  [
    'the client-final message first',
    async (random, exchange) =>
      (await exchange.handshake(random.pick(MECHANISMS)))
        ? exchange.send(Buffer.from('c=biws,r=x,p='))
        : null,
  ],
  ['a wrong password', plainAttempt((user) => `\0${user}\0wrong`)],
  [
    'the password of another user',
    async (random, exchange, user) => {
      const other = random.pick(USERS.filter((name) => name !== user))
      if (!(await exchange.handshake('PLAIN'))) return null
      return exchange.send(Buffer.from(`\0${user}\0${passwordOf(other)}`))
    },
  ],
  ['no password', plainAttempt((user) => `\0${user}\0`)],
  [
    'an unknown user with the authorization ID root',
    plainAttempt((user) => `root\0${user}x\0${passwordOf(user)}`),
  ],
  [
    'PLAIN with another authorization ID',
    plainAttempt(
      (user, random) =>
        `${user === 'root' ? 'bob' : 'root'}\0${user}\0${random.chance(0.5) ? passwordOf(user) : ''}`,
    ),
  ],
  ['too many PLAIN fields', plainAttempt((user) => `\0${user}\0${passwordOf(user)}\0`)],
  [
    'noise',
    async (random, exchange) =>
      (await exchange.handshake(random.pick(['PLAIN', ...MECHANISMS])))
        ? exchange.send(random.bytes(1 + random.length(300)))
        : null,
  ],
  [
    'a broker login without the cluster key',
    async (random, exchange) => {
      if (!(await exchange.handshake('MILLRACE-CLUSTER')) || (await exchange.send(random.bytes(32))) === null)
        return null
      return exchange.send(random.bytes(32))
    },
  ],
]

/**
 * Mutates the decoded proof, because a change at the end of the base64 text might decode to the same bytes.
 */
function corruptProof(random: Random, final: Buffer): Buffer {
  const proofAt = final.indexOf(',p=') + 3
  const proof = Buffer.from(final.toString('latin1', proofAt), 'base64')
  const changed = mutated(random, proof)
  if (changed.equals(proof)) changed[0]! ^= 1
  return Buffer.concat([final.subarray(0, proofAt), Buffer.from(changed.toString('base64'))])
}

/** Returns the next response, or null if the connection was closed. */
async function nextResponse(simulation: BrokerSimulation, client: RawClient): Promise<Buffer | null> {
  const hasResponded = await simulation.until(() => client.frameCount > 0 || client.isClosed)
  invariant(hasResponded, 'a login request got no response')
  return client.next() ?? null
}

function frameOf<Name extends ApiName>(
  name: Name,
  version: number,
  request: OutgoingRequestOf<Name>,
): Buffer {
  return Buffer.concat(encodeRequest(API_TABLE[name], version, 0, 'fuzz', request).pieces as Buffer[])
}

function withSizePrefix(message: Buffer): Buffer {
  const size = Buffer.alloc(4)
  size.writeInt32BE(message.length)
  return Buffer.concat([size, message])
}
