import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { normalizeAddress } from '../../base/normalize-address.ts'
import { certificatePrincipal } from '../../base/tls-termination-types.ts'
import type { HttpResponse } from '../../endpoint/http-route.ts'
import { ANONYMOUS, type Principal } from '../../model/security/access-control.ts'
import { authenticateHeader } from '../../model/security/authorization-header.ts'
import type { ListenerAuth } from '../../model/security/permissions.ts'
import type { ClientSlot } from '../admission/client-slot.ts'
import { gatewayProblemResponse } from './problem.ts'

/** The WWW-Authenticate header. Browsers that support both schemes use the first. */
const CHALLENGE = 'Basic realm="millrace", charset="UTF-8", Bearer realm="millrace"'

/** Marks the console's requests. A page of another origin cannot send it, because the listener has no CORS. */
const CONSOLE_HEADER = 'millrace-console'

const SESSION_REQUIRED = 'you are not signed in, or your session has ended: sign in again'
const CREDENTIALS_REQUIRED =
  'send an Authorization header with a username and password (Basic), or with a JWT or API key (Bearer)'
const INVALID_CREDENTIALS = 'the username, password, token or API key is invalid, expired or revoked'
const INVALID_LINK = {
  ...gatewayProblemResponse(
    'not-authenticated',
    'the link is invalid, expired or revoked: request a new one',
  ),
  headers: { 'www-authenticate': 'Bearer realm="webhooks"' },
}

/**
 * Authenticates HTTP clients, either per request by the Authorization header or a session cookie, or per
 * connection by a TLS client certificate.
 */
export class HttpAuthentication {
  readonly security: ListenerAuth
  readonly #principals = new WeakMap<IncomingMessage | Socket, Principal>()
  readonly #isPortal: boolean

  constructor(security: ListenerAuth, isPortal = false) {
    this.#isPortal = isPortal
    this.security = security
  }

  /** Associates a connection with the user named in its client certificate. */
  setCertificateUser(socket: Socket, user: string): void {
    this.#principals.set(socket, certificatePrincipal(user, socket))
  }

  /**
   * Authenticates a request before its body is read. Resolves to a 401 response, or to null on success.
   * Returns null synchronously if the listener has no authenticator.
   */
  authenticate(
    request: IncomingMessage,
    slot: ClientSlot,
    allowsSignedOut = false,
  ): null | Promise<HttpResponse | null> {
    const { authenticator } = this.security
    if (authenticator === null) return null
    const { headers } = request
    if (headers.authorization === undefined && CONSOLE_HEADER in headers && !this.#isPortal)
      return this.#authenticateSession(request, allowsSignedOut)
    const clientHost = normalizeAddress(request.socket.remoteAddress)
    return slot
      .unlessClosed(authenticateHeader(headers.authorization, authenticator, clientHost))
      .then((user) => {
        if (typeof user !== 'object') {
          if (this.#isPortal) return INVALID_LINK
          return user === 'missing'
            ? unauthorizedResponse(CREDENTIALS_REQUIRED, headers)
            : invalidCredentialsResponse(headers)
        }
        this.#principals.set(request, user)
        return null
      })
  }

  async #authenticateSession(
    request: IncomingMessage,
    allowsSignedOut: boolean,
  ): Promise<HttpResponse | null> {
    const { headers, method } = request
    const user = (await this.security.verifySession?.(headers.cookie ?? '')) ?? null
    if (user === null) return allowsSignedOut ? null : unauthorizedResponse(SESSION_REQUIRED, headers)
    // `OriginGuard` has already rejected every foreign origin.
    if (headers.origin === undefined && method !== 'GET' && method !== 'HEAD')
      return gatewayProblemResponse(
        'cross-origin',
        'a change with a session cookie requires the Origin header',
      )
    this.#principals.set(request, user)
    return null
  }

  /** Returns the principal of a request that passed `authenticate`. */
  principalOf(request: IncomingMessage): Principal {
    return this.#principals.get(request) ?? this.#principals.get(request.socket) ?? ANONYMOUS
  }
}

/** Returns the 401 response for credentials that are invalid, expired or revoked. */
export function invalidCredentialsResponse(requestHeaders: object = {}): HttpResponse {
  return unauthorizedResponse(INVALID_CREDENTIALS, requestHeaders)
}

function unauthorizedResponse(detail: string, requestHeaders: object): HttpResponse {
  const response = gatewayProblemResponse('not-authenticated', detail)
  // A Basic challenge would open the browser's own password dialog over the console.
  const challenge = CONSOLE_HEADER in requestHeaders ? 'Bearer realm="millrace"' : CHALLENGE
  return { ...response, headers: { 'www-authenticate': challenge } }
}
