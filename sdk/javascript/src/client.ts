/** The entry point of `millrace-client` in browsers. On Node.js, node-client.ts adds to it. */
import createFetchClient, { type ClientOptions } from 'openapi-fetch'
import { authorizationHeader, type HttpCredentials } from './credentials.ts'
import type { Paths, Problem } from './generated/paths.ts'
import type { HttpClient } from './http-client.ts'
import { HttpProblemError } from './http-problem-error.ts'
import { parseJson, stringifyJson } from './json.ts'

export type * as Http from './generated/paths.ts'
export type * from './generated/paths.ts'
export type { HttpClient } from './http-client.ts'
export { HttpProblemError }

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
  const client = createFetchClient<Paths>({
    bodySerializer: (body) => stringifyJson(body, 'body'),
    ...options,
    baseUrl,
  })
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
  const exact = (['GET', 'PUT', 'PATCH', 'POST', 'DELETE'] as const).map((method) => [
    method,
    // openapi-fetch has no option for another JSON parser.
    async (path: string, init: { readonly parseAs?: string } = {}) => {
      const isJson = (init.parseAs ?? 'json') === 'json'
      const send = client[method] as (path: string, init: object) => Promise<{ data?: string }>
      const result = await send(path, isJson ? { ...init, parseAs: 'text' } : init)
      return isJson ? { ...result, data: result.data ? parseJson(result.data) : undefined } : result
    },
  ])
  return { ...client, ...Object.fromEntries(exact) }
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
