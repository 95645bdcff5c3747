import { signal } from '@preact/signals'
import { createClient, HttpProblemError } from '../../../sdk/javascript/src/client.ts'
import { type IdempotencyHeader, once } from '../lib/bulk.ts'
import { type Query, useQuery } from '../lib/use-query.ts'
import type { Missed } from '../webhooks/missed-notice.tsx'
import { TOKEN } from './link.ts'

/** The tenant and the limits of the link that opened the portal. */
export interface Link {
  readonly tenant: string
  readonly expires_at: string
  /** The event types that the application offers. If empty, the customer can enter any. */
  readonly event_types: readonly string[]
  readonly endpoints_max: number
  /** The server's time, which orders the changes of all browsers. */
  readonly now_ms: number
}

/** A tenant's webhook, as the portal's API returns it. */
export interface Endpoint {
  readonly id: string
  /** The ETag. */
  readonly version: string
  readonly url: string
  /** Whether the application has set custom headers or TLS settings, which a URL with another origin removes. */
  readonly has_credentials: boolean
  readonly description: string
  /** The subscribed event types. Empty means all. */
  readonly event_types: readonly string[]
  readonly status: 'active' | 'paused' | 'disabled'
  readonly reason: 'paused' | 'gone' | 'failing' | 'dead_letters_full' | 'unavailable' | null
  readonly failing_since: string | null
  readonly throttled_until: string | null
  readonly missed: Missed | null
  /** The messages that wait to be sent or retried. More may wait that the server has not read yet. Null if unknown. */
  readonly waiting: number | null
  /** When the last rotated secret stops signing. Null if only the current secret signs. */
  readonly old_secret_expires: string | null
}

/** Whether the server has rejected the link's token. */
export const isLinkRejected = signal(false)

type Method = 'GET' | 'POST' | 'PUT' | 'DELETE'

interface CallOptions {
  readonly query?: object
  readonly header?: object
  readonly body?: object
  readonly signal?: AbortSignal
}

// The portal's routes are not in the OpenAPI document, so the client has no types for them.
const client = createClient(new URL('api', location.href).href, {
  // With the console's header, a 401 response never opens the browser's password dialog.
  headers: { authorization: `Bearer ${TOKEN}`, 'millrace-console': '1' },
}) as unknown as Record<Method, (path: string, init: object) => Promise<{ data: never }>>

/** Sends a request to the portal's API. Replaces error messages that only an operator could act on. */
export async function call<Data>(
  method: Method,
  segments: readonly string[],
  { query, header, ...init }: CallOptions = {},
): Promise<{ data: Data }> {
  try {
    return await client[method](`/${segments.map(encodeURIComponent).join('/')}`, {
      ...init,
      params: { query, header },
    })
  } catch (cause) {
    if (!(cause instanceof HttpProblemError))
      throw new Error('The server is not responding. Check your connection.', { cause })
    if (cause.status === 401) isLinkRejected.value = true
    if (cause.status < 500) throw cause
    throw new Error('The service is temporarily unavailable. Try again in a moment.', { cause })
  }
}

/** Returns the header that makes a retry safe. The server keeps only the response to a tenant's latest change. */
export async function slotOf(header: IdempotencyHeader): Promise<IdempotencyHeader> {
  const { data } = await once(header, () => call<Link>('GET', ['link']))
  return { 'Idempotency-Key': `millrace-slot:portal:${data.now_ms}` }
}

/** A `useQuery` for one GET request to the portal's API. With null `segments`, it loads nothing. */
export function usePortal<Data>(
  segments: readonly string[] | null,
  query: object = {},
  options?: Parameters<typeof useQuery>[2],
): Query<Data> {
  return useQuery(
    segments && [segments, query],
    (signal) => call<Data>('GET', segments!, { query, signal }),
    options,
  )
}
