import type { HttpResponse } from '../../endpoint/http-route.ts'
import { authenticateHeader } from '../../model/security/authorization-header.ts'
import type { ListenerAuth } from '../../model/security/permissions.ts'
import type { Exchange } from './exchange.ts'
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
 * Authenticates a request before its body is read, by its Authorization header or a session cookie, and sets its
 * principal. Resolves to an error response, or to null on success. The listener must have an authenticator.
 */
export async function authenticate(
  exchange: Exchange,
  { security, isPortal = false }: { readonly security: ListenerAuth; readonly isPortal?: boolean },
  allowsSignedOut = false,
): Promise<HttpResponse | null> {
  const { headers } = exchange
  const { slot } = exchange.connection
  if (headers['authorization'] === undefined && CONSOLE_HEADER in headers && !isPortal)
    return authenticateSession(exchange, security, allowsSignedOut)
  const login = authenticateHeader(headers['authorization'], security.authenticator!, slot.host)
  const user = await slot.unlessClosed(login)
  if (typeof user !== 'object') {
    if (isPortal) return INVALID_LINK
    return user === 'missing'
      ? unauthorizedResponse(CREDENTIALS_REQUIRED, headers)
      : invalidCredentialsResponse(headers)
  }
  exchange.principal = user
  return null
}

async function authenticateSession(
  exchange: Exchange,
  security: ListenerAuth,
  allowsSignedOut: boolean,
): Promise<HttpResponse | null> {
  const { headers, method } = exchange
  const user = (await security.verifySession?.(headers['cookie'] ?? '')) ?? null
  if (user === null) return allowsSignedOut ? null : unauthorizedResponse(SESSION_REQUIRED, headers)
  // `OriginGuard` has already rejected every foreign origin.
  const isRead = (method === 'GET' || method === 'HEAD') && headers['upgrade']?.toLowerCase() !== 'websocket'
  if (headers['origin'] === undefined && !isRead)
    return gatewayProblemResponse('cross-origin', 'a change with a session cookie requires the Origin header')
  exchange.principal = user
  return null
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
