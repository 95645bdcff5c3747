import { createHash } from 'node:crypto'
import { ANONYMOUS, type Principal } from '../../base/access.ts'
import type { HttpRoute, JsonSchema } from '../../base/http-route.ts'
import type { IdempotencyKey } from '../../base/idempotency-key.ts'
import { httpProblem } from './problem.ts'

const KEY = /^[\x20-\x7e]{1,255}$/

/** The header as the description of the API tells it. */
export const IDEMPOTENCY_KEY: JsonSchema = {
  type: 'string',
  pattern: KEY.source,
  description:
    'A unique key that makes retries safe. A retry with the same key within 24 hours returns the first response without repeating the change.',
}

/** The parts of a request that its Idempotency-Key stands for. */
interface KeyedRequest {
  readonly url: string
  readonly body: unknown
  readonly headers: Readonly<Record<string, unknown>>
}

/**
 * The Idempotency-Key of a request, by which it is known when it comes again; null: it has none, or changes nothing.
 * @throws ProblemError where the route would carry it out again
 */
export function idempotencyOf(
  route: HttpRoute,
  { url, body, headers }: KeyedRequest,
  principal: Principal,
): IdempotencyKey | null {
  const key = headers['idempotency-key']
  if (key === undefined || route.method === 'GET') return null
  if (route.isDecidedOnce !== true)
    throw httpProblem(
      'bad-request',
      `${route.method} ${route.path} does not support Idempotency-Key: remove the header (retries are not deduplicated)`,
    )
  if (typeof key !== 'string' || !KEY.test(key))
    throw httpProblem('bad-request', 'Idempotency-Key must be 1 to 255 printable ASCII characters')
  // An answer may have secrets in it: nobody else is given it.
  const sender = principal === ANONYMOUS ? [] : [principal.name]
  const request = JSON.stringify([route.method, url, body, ...sender])
  return { key, requestHash: createHash('sha256').update(request).digest('base64url') }
}
