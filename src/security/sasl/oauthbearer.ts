import type { JwtChecks } from '../jwt/jwt-checks.ts'
import type { SaslExchange, SaslMechanism, SaslStep } from './mechanism.ts'
import { invalidCredentials, refused } from './refusals.ts'

/** The parts of a client's first message. */
interface TokenMessage {
  /** The user as whom the client wants to act; null: as itself. */
  readonly authorizationId: string | null
  readonly token: string
}

const SEPARATOR = '\x01'
const HEADER = /^n,(?:a=((?:[^\0=,]|=2C|=3D)+))?,$/
const PAIR = /^([A-Za-z]+)=([\x20-\x7e\t\r\n]+)$/
const BEARER = /^bearer +([-_~+/.A-Za-z0-9]+=*)$/i
const TOKEN_PAIR = 'auth'
/** Tokens have 64 KiB at most. */
const MESSAGE_BYTES_MAX = 96 * 1024
const NO_BYTES = Buffer.alloc(0)
const NAME = 'OAUTHBEARER'

/**
 * OAUTHBEARER (RFC 7628): a client shows a token that says who it is.
 *
 *     client   n,[a=AUTHZID], ^A auth=Bearer TOKEN ^A [KEY=VALUE ^A …] ^A
 *
 * A refused token is told in a challenge, which the client acknowledges before it hears the end of it.
 */
export class OauthBearerMechanism implements SaslMechanism {
  readonly name = NAME
  readonly #checks: Pick<JwtChecks, 'check'>

  constructor(checks: Pick<JwtChecks, 'check'>) {
    this.#checks = checks
  }

  begin(): SaslExchange {
    let refusal: string | null = null
    return {
      respond: (message) => {
        if (refusal !== null) return refused(refusal)
        const read = readTokenMessage(message)
        if (read === null) return invalidCredentials(NAME)
        return this.#check(read, (status) => {
          refusal = JSON.stringify({ status })
          return { kind: 'challenge', bytes: Buffer.from(refusal) }
        })
      },
    }
  }

  async #check(
    { authorizationId, token }: TokenMessage,
    refuse: (status: string) => SaslStep,
  ): Promise<SaslStep> {
    const verdict = await this.#checks.check(token)
    if (!verdict.isValid) return refuse(verdict.status)
    const { user, expiresMs } = verdict
    if (authorizationId !== null && authorizationId !== user)
      return refused(
        `Authentication failed: Client requested an authorization id (${authorizationId}) that is different from the token's principal name (${user})`,
      )
    const session = { principal: { name: user, scope: null, expiresMs }, expiresMs, isByToken: false }
    return { kind: 'authenticated', bytes: NO_BYTES, session }
  }
}

/** null: it can't be read, or has no token. */
function readTokenMessage(message: Buffer): TokenMessage | null {
  if (message.length > MESSAGE_BYTES_MAX) return null
  const [first, ...rest] = message.toString().split(SEPARATOR)
  const header = HEADER.exec(first!)
  // Two separators stand at the end, one behind the last pair and one behind all.
  if (header === null || rest.pop() !== '' || rest.pop() !== '') return null
  const pairs = rest.map((pair) => PAIR.exec(pair))
  const tokens = pairs.filter((pair) => pair?.[1] === TOKEN_PAIR)
  const token = tokens.length === 1 ? BEARER.exec(tokens[0]![2]!)?.[1] : undefined
  if (token === undefined || pairs.includes(null)) return null
  const authorizationId = header[1]?.replaceAll('=2C', ',').replaceAll('=3D', '=') ?? null
  return { authorizationId, token }
}
