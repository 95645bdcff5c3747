/**
 * Credentials: a username and password, or a bearer token (a JWT or an API key). A token function is called
 * before each request.
 */
export type HttpCredentials =
  | { readonly username: string; readonly password: string }
  | { readonly token: string | (() => string | Promise<string>) }

/** Returns the Authorization header value: Basic with UTF-8 (RFC 7617) or Bearer (RFC 6750). */
export async function authorizationHeader(login: HttpCredentials): Promise<string> {
  if ('token' in login) return `Bearer ${typeof login.token === 'string' ? login.token : await login.token()}`
  const bytes = new TextEncoder().encode(`${login.username}:${login.password}`)
  return `Basic ${btoa(String.fromCharCode(...bytes))}`
}
