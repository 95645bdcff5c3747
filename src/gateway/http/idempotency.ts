import { createHash } from 'node:crypto'
import type { HttpRoute } from '../../endpoint/http-route.ts'
import type { IdempotencyKey } from '../../endpoint/idempotency-key.ts'
import type { JsonSchema } from '../../endpoint/json-schemas.ts'
import { ANONYMOUS, type Principal } from '../../model/security/access-control.ts'
import { httpProblemError } from './problem.ts'

const KEY_PATTERN = /^[\x20-\x7e]{1,255}$/

/** The OpenAPI schema of the `Idempotency-Key` request header. */
export const IDEMPOTENCY_KEY_SCHEMA: JsonSchema = {
  type: 'string',
  pattern: KEY_PATTERN.source,
  description:
    'A unique key that makes retries safe. A retry with the same key within 24 hours returns the first response without repeating the change.',
}

/** The parts of an HTTP request needed to read its Idempotency-Key and compute its hash. */
interface KeyedRequest {
  readonly url: string
  /** The parsed body, or its bytes if it contains raw JSON. */
  readonly body: unknown
  readonly headers: Readonly<Record<string, unknown>>
}

/**
 * Returns the Idempotency-Key and a hash of the request, which together identify a retry. Returns null if the
 * header is absent or the request is a GET.
 * @throws ProblemError if the key is malformed or the route does not deduplicate retries
 */
export function parseIdempotencyKey(
  route: HttpRoute,
  { url, body, headers }: KeyedRequest,
  principal: Principal,
): IdempotencyKey | null {
  const key = headers['idempotency-key']
  if (key === undefined || route.method === 'GET') return null
  if (route.isIdempotent !== true)
    throw httpProblemError(
      'bad-request',
      `${route.method} ${route.path} does not support Idempotency-Key: remove the header (retries are not deduplicated)`,
    )
  if (typeof key !== 'string' || !KEY_PATTERN.test(key))
    throw httpProblemError('bad-request', 'Idempotency-Key must be 1 to 255 printable ASCII characters')
  // The hash includes the user, because a stored response may contain secrets and must not be replayed to
  // another user.
  const sender = principal === ANONYMOUS ? [] : [principal.name]
  const isRaw = body instanceof Uint8Array
  const hash = createHash('sha256').update(
    JSON.stringify([route.method, url, isRaw ? null : body, ...sender]),
  )
  if (isRaw) hash.update(body)
  return { key, requestHash: hash.digest('base64url') }
}
