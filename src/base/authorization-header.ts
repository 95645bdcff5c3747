import type { Authenticator, Principal } from './access.ts'

const FORM = /^(basic|bearer) +([A-Za-z0-9._~+/-]+=*)$/i
const MISSING = Promise.resolve('missing' as const)

/**
 * The user whom a header `authorization` shows, by Basic (RFC 7617) or Bearer (RFC 6750); 'wrong': that counts for nobody, 'missing': it
 * says nothing that could be looked at.
 */
export function userOf(
  header: string | undefined,
  authenticator: Authenticator,
  clientHost: string,
): Promise<Principal | 'wrong' | 'missing'> {
  const [, scheme, credentials] = FORM.exec(header ?? '') ?? []
  if (scheme === undefined) return MISSING
  // An async function would retain the header while a failed login is delayed.
  if (scheme.toLowerCase() === 'bearer') return authenticator.byToken(credentials!, clientHost).then(orWrong)
  const text = Buffer.from(credentials!, 'base64').toString()
  const colon = text.indexOf(':')
  if (colon < 0) return MISSING
  return authenticator.byPassword(text.slice(0, colon), text.slice(colon + 1), clientHost).then(orWrong)
}

function orWrong(user: Principal | null): Principal | 'wrong' {
  return user ?? 'wrong'
}
