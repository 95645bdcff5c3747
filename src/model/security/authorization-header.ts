import type { Authenticator, Principal } from './access-control.ts'

const HEADER_PATTERN = /^(basic|bearer) +([A-Za-z0-9._~+/-]+=*)$/i
const MISSING = Promise.resolve('missing' as const)

/**
 * Authenticates an HTTP `Authorization` header with the Basic (RFC 7617) or Bearer (RFC 6750) scheme.
 * Resolves to 'wrong' if the credentials are invalid, and to 'missing' if the header is absent or malformed.
 */
export function authenticateHeader(
  header: string | undefined,
  authenticator: Authenticator,
  clientHost: string,
): Promise<Principal | 'wrong' | 'missing'> {
  const [, scheme, credentials] = HEADER_PATTERN.exec(header ?? '') ?? []
  if (scheme === undefined) return MISSING
  // An async function would retain the header while a failed login is delayed.
  if (scheme.toLowerCase() === 'bearer')
    return authenticator.verifyToken(credentials!, clientHost).then(principalOrWrong)
  const text = Buffer.from(credentials!, 'base64').toString()
  const colon = text.indexOf(':')
  if (colon < 0) return MISSING
  return authenticator
    .verifyPassword(text.slice(0, colon), text.slice(colon + 1), clientHost)
    .then(principalOrWrong)
}

function principalOrWrong(user: Principal | null): Principal | 'wrong' {
  return user ?? 'wrong'
}
