/** An HTTP response with its parsed JSON body. */
export interface HttpReply {
  readonly status: number
  /** Null if the body was empty. */
  readonly body: unknown
}

interface RequestOptions {
  readonly body?: object
  readonly headers?: Readonly<Record<string, string>>
}

/** Sends one request for a path under /v1 to a broker of its choice. Resolves to null if no valid response arrives. */
export type SendRequest = (
  method: string,
  path: string,
  options?: RequestOptions,
) => Promise<HttpReply | null>

export const RESPONSE_TIMEOUT_MS = 10_000

/**
 * Requests a path under /v1 from `address` (host:port or USER:PASSWORD@host:port). Resolves to null if no
 * valid response arrives.
 */
export async function httpRequest(
  address: string,
  method: string,
  path: string,
  { body, headers = {} }: RequestOptions = {},
): Promise<HttpReply | null> {
  const [host, user] = address.split('@').reverse()
  const login = user === undefined ? {} : { authorization: `Basic ${Buffer.from(user).toString('base64')}` }
  const type = body === undefined ? {} : { 'content-type': 'application/json' }
  try {
    const response = await fetch(`http://${host}/v1/${path}`, {
      method,
      headers: { ...login, ...type, ...headers },
      signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS),
      ...(body !== undefined && { body: JSON.stringify(body) }),
    })
    const text = await response.text()
    return { status: response.status, body: text === '' ? null : JSON.parse(text) }
  } catch {
    return null
  }
}

/** Returns a sender that picks a random address for each request. */
export function toAnyBroker(addresses: readonly string[], random = Math.random): SendRequest {
  return (method, path, options) => httpRequest(randomAddress(addresses, random), method, path, options)
}

export function randomAddress(addresses: readonly string[], random: () => number): string {
  return addresses[Math.floor(random() * addresses.length)]!
}
