import { SerialQueue } from '../../base/serial-queue.ts'
import {
  clientProof,
  constantTimeEquals,
  SCRAM_ITERATIONS_MIN,
  type ScramMechanism,
  saltPassword,
  serverKeyOf,
  serverSignature,
} from './keys.ts'
import {
  type ClientFirst,
  clientFinalWithoutProof,
  createClientFirst,
  parseServerFinal,
  parseServerFirst,
} from './messages.ts'

/** Maximum PBKDF2 iteration count that the client accepts from a server. Kafka allows a quarter of it. */
const ITERATIONS_MAX = 65_536
/** Maximum number of PBKDF2 runs that wait. The brokers of a cluster send the same salt, so they share one. */
const PENDING_MAX = 8

/** Thrown if the server violates the SCRAM protocol or cannot prove that it has the user's credentials. */
export class ScramError extends Error {
  override readonly name = 'ScramError'
}

/**
 * A client's SCRAM password. Caches the salted password, so that only the first connection pays for PBKDF2.
 */
export class ScramPassword {
  readonly mechanism: ScramMechanism
  readonly #password: string
  /** A server that sends a new salt on each connection must not occupy the threads that do file I/O. */
  readonly #turns = new SerialQueue()
  #pendingCount = 0
  #cached: { readonly cacheKey: string; readonly result: Promise<Buffer> } | null = null

  constructor(mechanism: ScramMechanism, password: string) {
    this.mechanism = mechanism
    this.#password = password
  }

  /** Returns the salted password, from the cache if the salt and iteration count are unchanged. */
  salted(salt: Buffer, iterations: number): Promise<Buffer> {
    const cacheKey = `${iterations} ${salt.toString('base64')}`
    if (this.#cached?.cacheKey !== cacheKey) {
      if (this.#pendingCount >= PENDING_MAX)
        return Promise.reject(new ScramError('the servers sent too many different SCRAM salts'))
      this.#pendingCount++
      const result = this.#turns.run(() =>
        saltPassword(this.mechanism, this.#password, salt, iterations).finally(() => this.#pendingCount--),
      )
      this.#cached = { cacheKey, result }
    }
    return this.#cached.result
  }
}

/** The inputs of one SCRAM authentication. */
interface ScramClientOptions {
  /** The user name, or a delegation token's ID. A token's password is its HMAC in base64. */
  readonly user: string
  readonly password: ScramPassword
  /** A fresh nonce of printable ASCII without commas, for example 18 random bytes in base64. */
  readonly nonce: string
  readonly isToken?: boolean
}

/**
 * The client side of one SCRAM exchange. Send `firstMessage`, pass the server's reply to `respond` and send
 * the result, then pass the final reply to `verifyServerFinal`. After a ScramError, the server must not be
 * trusted.
 */
export class ScramClient {
  /** The SCRAM client-first message. */
  readonly firstMessage: Buffer
  readonly #options: ScramClientOptions
  readonly #clientFirst: ClientFirst
  #expectedSignature: Buffer | null = null

  constructor(options: ScramClientOptions) {
    this.#options = options
    this.#clientFirst = createClientFirst(options.user, options.nonce, options.isToken ?? false)
    this.firstMessage = Buffer.from(this.#clientFirst.header + this.#clientFirst.bare)
  }

  /**
   * Validates the server-first message and returns the client-final message.
   * @throws ScramError
   */
  async respond(message: Buffer): Promise<Buffer> {
    const serverText = message.toString()
    const { password, nonce } = this.#options
    const server = parseServerFirst(message)
    if (server === null) throw new ScramError("the server's SCRAM response is malformed")
    if (!server.nonce.startsWith(nonce) || server.nonce.length === nonce.length)
      throw new ScramError("the server's SCRAM nonce does not match the client's")
    if (server.iterations < SCRAM_ITERATIONS_MIN || server.iterations > ITERATIONS_MAX)
      throw new ScramError(
        `the server requested ${server.iterations} SCRAM iterations, outside the allowed range of ${SCRAM_ITERATIONS_MIN} to ${ITERATIONS_MAX}`,
      )
    const salted = await password.salted(server.salt, server.iterations)
    const withoutProof = clientFinalWithoutProof(this.#clientFirst.header, server.nonce)
    const authMessage = `${this.#clientFirst.bare},${serverText},${withoutProof}`
    const { mechanism } = password
    this.#expectedSignature = serverSignature(mechanism, serverKeyOf(mechanism, salted), authMessage)
    const proof = clientProof(mechanism, salted, authMessage)
    return Buffer.from(`${withoutProof},p=${proof.toString('base64')}`)
  }

  /**
   * Verifies the signature in the server-final message, which proves that the server has the user's
   * credentials.
   * @throws ScramError
   */
  verifyServerFinal(message: Buffer): void {
    const signature = parseServerFinal(message)
    if (
      this.#expectedSignature === null ||
      signature === null ||
      !constantTimeEquals(signature, this.#expectedSignature)
    )
      throw new ScramError("the server's SCRAM signature is invalid")
  }
}
