import {
  clientProof,
  ITERATIONS_MIN,
  isSame,
  type ScramMechanism,
  saltPassword,
  serverKeyOf,
  serverSignature,
} from './keys.ts'
import {
  type ClientFirst,
  clientFinalWithoutProof,
  clientFirst,
  readServerFinal,
  readServerFirst,
} from './messages.ts'

/** The most times that a server may have a client hash its password: it is a second's work or two. */
const ITERATIONS_MAX = 1_000_000

/** A server that does not keep to SCRAM, or does not know the password. */
export class ScramError extends Error {
  override readonly name = 'ScramError'
}

/**
 * A user's password at a client. What it is with the salt that servers have of it is kept, so that only the first connection pays for
 * the hashing.
 */
export class ScramPassword {
  readonly mechanism: ScramMechanism
  readonly #password: string
  #salted: { readonly of: string; readonly result: Promise<Buffer> } | null = null

  constructor(mechanism: ScramMechanism, password: string) {
    this.mechanism = mechanism
    this.#password = password
  }

  /** The salted password. */
  salted(salt: Buffer, iterations: number): Promise<Buffer> {
    const of = `${iterations} ${salt.toString('base64')}`
    if (this.#salted?.of !== of) {
      this.#salted = { of, result: saltPassword(this.mechanism, this.#password, salt, iterations) }
    }
    return this.#salted.result
  }
}

/** The options of one login. */
interface ScramLogin {
  /** The name of the user, or the id of a delegation token, whose password is its HMAC in base64. */
  readonly user: string
  readonly password: ScramPassword
  /** Printable ASCII without commas, never used before: 18 random bytes in base64 will do. */
  readonly nonce: string
  readonly isToken?: boolean
}

/**
 * A client's side of one login by SCRAM: `first` is sent, then the answer of `answer` to the server's first message, and the server's
 * last one goes to `check`. Errors: ScramError, after which the server is not to be trusted.
 */
export class ScramClient {
  /** The first message. */
  readonly first: Buffer
  readonly #login: ScramLogin
  readonly #first: ClientFirst
  #signature: Buffer | null = null

  constructor(login: ScramLogin) {
    this.#login = login
    this.#first = clientFirst(login.user, login.nonce, login.isToken ?? false)
    this.first = Buffer.from(this.#first.header + this.#first.bare)
  }

  /** The answer to the server's first message. */
  async answer(message: Buffer): Promise<Buffer> {
    const serverText = message.toString()
    const { password, nonce } = this.#login
    const server = readServerFirst(message)
    if (server === null) throw new ScramError("the server's SCRAM response is malformed")
    if (!server.nonce.startsWith(nonce) || server.nonce.length === nonce.length)
      throw new ScramError("the server's SCRAM nonce does not match the client's")
    if (server.iterations < ITERATIONS_MIN || server.iterations > ITERATIONS_MAX)
      throw new ScramError(
        `the server requested ${server.iterations} SCRAM iterations, outside the allowed range of ${ITERATIONS_MIN} to ${ITERATIONS_MAX}`,
      )
    const salted = await password.salted(server.salt, server.iterations)
    const withoutProof = clientFinalWithoutProof(this.#first.header, server.nonce)
    const authMessage = `${this.#first.bare},${serverText},${withoutProof}`
    const { mechanism } = password
    this.#signature = serverSignature(mechanism, serverKeyOf(mechanism, salted), authMessage)
    const proof = clientProof(mechanism, salted, authMessage)
    return Buffer.from(`${withoutProof},p=${proof.toString('base64')}`)
  }

  /** Checks that the server knows the password too, by its last message. */
  check(message: Buffer): void {
    const signature = readServerFinal(message)
    if (this.#signature === null || signature === null || !isSame(signature, this.#signature))
      throw new ScramError("the server's SCRAM signature is invalid")
  }
}
