import type { JwtValidator } from '../jwt/jwt-validator.ts'
import {
  invalidCredentials,
  type SaslExchange,
  type SaslMechanism,
  type SaslStep,
  saslRejection,
} from './mechanism.ts'

/** The parsed initial client response of SASL/OAUTHBEARER. */
interface TokenMessage {
  /** The user that the client requests to act as, or null for the token's own user. */
  readonly authorizationId: string | null
  readonly token: string
}

const SEPARATOR = '\x01'
const HEADER = /^n,(?:a=((?:[^\0=,]|=2C|=3D)+))?,$/
const PAIR = /^([A-Za-z]+)=([\x20-\x7e\t\r\n]+)$/
const BEARER = /^bearer +([-_~+/.A-Za-z0-9]+=*)$/i
const AUTH_KEY = 'auth'
/** The maximum message size, which allows for a token of up to 64 KiB. */
const MESSAGE_BYTES_MAX = 96 * 1024
const NO_BYTES = Buffer.alloc(0)
const NAME = 'OAUTHBEARER'

/**
 * SASL/OAUTHBEARER (RFC 7628), in which the client authenticates with a bearer token:
 *
 *     client   n,[a=AUTHZID], ^A auth=Bearer TOKEN ^A [KEY=VALUE ^A …] ^A
 *
 * If the token is invalid, the server sends the error as a challenge. The exchange fails after the client
 * acknowledges it.
 */
export function oauthBearerMechanism(validator: Pick<JwtValidator, 'validate'>): SaslMechanism {
  return { name: NAME, createExchange: () => createExchange(validator) }
}

function createExchange(validator: Pick<JwtValidator, 'validate'>): SaslExchange {
  let errorJson: string | null = null
  async function authenticate({ authorizationId, token }: TokenMessage): Promise<SaslStep> {
    const result = await validator.validate(token)
    if (!result.isValid) {
      errorJson = JSON.stringify({ status: result.status })
      return { kind: 'challenge', bytes: Buffer.from(errorJson) }
    }
    const { user, expiresMs, signingKey } = result
    if (authorizationId !== null && authorizationId !== user)
      return saslRejection(
        `Authentication failed: Client requested an authorization id (${authorizationId}) that is different from the token's principal name (${user})`,
      )
    const revocation = signingKey && { isRevoked: signingKey.isWithdrawn }
    const session = {
      principal: { name: user, scope: null, expiresMs, ...revocation },
      expiresMs,
      isTokenAuthenticated: false,
      ...revocation,
    }
    return { kind: 'authenticated', bytes: NO_BYTES, session }
  }
  return {
    respond(message) {
      if (errorJson !== null) return saslRejection(errorJson)
      const parsed = readTokenMessage(message)
      return parsed === null ? invalidCredentials(NAME) : authenticate(parsed)
    },
  }
}

/** Parses the client's first message. Returns null if it is malformed or has no token. */
function readTokenMessage(message: Buffer): TokenMessage | null {
  if (message.length > MESSAGE_BYTES_MAX) return null
  const [first, ...rest] = message.toString().split(SEPARATOR)
  const header = HEADER.exec(first!)
  // The message ends with two separators: one ends the last pair, and one ends the message.
  if (header === null || rest.pop() !== '' || rest.pop() !== '') return null
  const pairs = rest.map((pair) => PAIR.exec(pair))
  const tokens = pairs.filter((pair) => pair?.[1] === AUTH_KEY)
  const token = tokens.length === 1 ? BEARER.exec(tokens[0]![2]!)?.[1] : undefined
  if (token === undefined || pairs.includes(null)) return null
  const authorizationId = header[1]?.replaceAll('=2C', ',').replaceAll('=3D', '=') ?? null
  return { authorizationId, token }
}
