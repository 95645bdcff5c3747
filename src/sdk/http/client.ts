/**
 * A typed client for the Millrace HTTP API, for Node.js and browsers: `import { createClient } from
 * 'millrace/client'`.
 */
import createFetchClient, { type ClientOptions } from 'openapi-fetch'
import type { Paths, Problem } from './generated/paths.ts'
import type { HttpClient } from './http-client.ts'
import { HttpProblemError } from './http-problem-error.ts'

export type * from './generated/paths.ts'
export type { HttpClient } from './http-client.ts'
export { type ClientTime, type LockHandle, type LockOptions, withLock } from './with-lock.ts'
export { HttpProblemError }

/**
 * Credentials: a username and password, or a bearer token (a JWT or an API key). A token function is called
 * before each request.
 */
type HttpCredentials =
  | { readonly username: string; readonly password: string }
  | { readonly token: string | (() => string | Promise<string>) }

/**
 * Creates a typed client for the HTTP API of the broker at `baseUrl`. Pass `''` in a page that the broker
 * serves.
 *
 * `login` sets the credentials. All other options, such as `headers` and `fetch`, go to openapi-fetch.
 */
export function createClient(
  baseUrl = 'http://127.0.0.1:9644',
  { login, ...options }: Omit<ClientOptions, 'baseUrl'> & { readonly login?: HttpCredentials } = {},
): HttpClient {
  const client = createFetchClient<Paths>({ ...options, baseUrl })
  if (login !== undefined)
    client.use({
      async onRequest({ request }) {
        request.headers.set('authorization', await authorizationHeader(login))
      },
    })
  client.use({
    onRequest({ params }) {
      // URL parsing resolves these segments even if they are escaped, so the request would reach another route.
      for (const [name, value] of Object.entries(params.path ?? {}))
        if (value === '.' || value === '..')
          throw new URIError(`the ${name} '${value}' cannot be part of a URL: use another name`)
    },
    async onResponse({ response }) {
      if (!response.ok) throw new HttpProblemError(await readProblem(response), response)
    },
  })
  return client as unknown as HttpClient
}

/** Returns the Authorization header value: Basic with UTF-8 (RFC 7617) or Bearer (RFC 6750). */
async function authorizationHeader(login: HttpCredentials): Promise<string> {
  if ('token' in login) return `Bearer ${typeof login.token === 'string' ? login.token : await login.token()}`
  const bytes = new TextEncoder().encode(`${login.username}:${login.password}`)
  return `Basic ${btoa(String.fromCharCode(...bytes))}`
}

/**
 * Reads the RFC 9457 problem details of an error response. Builds them from the status if the body is not
 * JSON, as from a proxy.
 */
async function readProblem(response: Response): Promise<Problem> {
  const { status, statusText } = response
  const text = await response.clone().text()
  const isJson = response.headers.get('content-type')?.includes('json') === true
  const body = isJson
    ? await response
        .clone()
        .json()
        .catch(() => ({}))
    : {}
  return { type: 'about:blank', title: statusText, status, detail: text.slice(0, 200), ...(body as object) }
}
