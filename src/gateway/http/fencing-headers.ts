import type { HttpRoute } from '../../endpoint/http-route.ts'
import type { JsonSchema } from '../../endpoint/json-schemas.ts'
import { type Fence, LOCK_NAME } from '../../model/broker/fencing-token.ts'
import { httpProblemError } from './problem.ts'

/** A fencing token has at most 15 digits, so that it is a safe integer. */
const TOKEN_PATTERN = /^[1-9][0-9]{0,14}$/

/** The OpenAPI schemas of the `Fence-Lock` and `Fence-Token` request headers. */
export const FENCE_HEADERS: Readonly<Record<string, JsonSchema>> = {
  'Fence-Lock': {
    type: 'string',
    pattern: LOCK_NAME.source,
    description:
      'The name of a distributed lock that guards this change. The request is rejected with 409 if the fencing token in your `Fence-Token` header is stale.',
  },
  'Fence-Token': {
    type: 'integer',
    minimum: 1,
    description:
      'The fencing token that you received when you acquired the lock named in the `Fence-Lock` header.',
  },
}

/**
 * Returns the lock name and fencing token that guard a request, or null if it has no fencing headers or is a
 * GET.
 * @throws ProblemError if the headers are malformed or the route does not support fencing
 */
export function parseFencingHeaders(
  route: HttpRoute,
  headers: Readonly<Record<string, unknown>>,
): Fence | null {
  const { 'fence-lock': lock, 'fence-token': token } = headers
  if ((lock === undefined && token === undefined) || route.method === 'GET') return null
  if (route.isIdempotent !== true || route.rejectsFencing === true)
    throw httpProblemError(
      'bad-request',
      `${route.method} ${route.path} does not support fencing: remove the Fence-Lock and Fence-Token headers`,
    )
  if (
    typeof lock !== 'string' ||
    !LOCK_NAME.test(lock) ||
    typeof token !== 'string' ||
    !TOKEN_PATTERN.test(token)
  )
    throw httpProblemError(
      'bad-request',
      'invalid fencing headers: set Fence-Lock to a lock name and Fence-Token to its fencing token (a positive integer)',
    )
  return { lock, token: Number(token) }
}
