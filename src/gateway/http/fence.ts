import { type Fence, LOCK_NAME } from '../../base/fence.ts'
import type { HttpRoute, JsonSchema } from '../../base/http-route.ts'
import { httpProblem } from './problem.ts'

/** So many digits are exact. */
const TOKEN = /^[1-9][0-9]{0,14}$/

/** The headers as the description of the API tells them. */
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
 * The lock under which a request wants to change something; null: it names none, or changes nothing.
 * @throws ProblemError where the headers are malformed, or the route would not heed them
 */
export function fenceOf(route: HttpRoute, headers: Readonly<Record<string, unknown>>): Fence | null {
  const { 'fence-lock': lock, 'fence-token': token } = headers
  if ((lock === undefined && token === undefined) || route.method === 'GET') return null
  if (route.isDecidedOnce !== true)
    throw httpProblem(
      'bad-request',
      `${route.method} ${route.path} does not support fencing: remove the Fence-Lock and Fence-Token headers`,
    )
  if (typeof lock !== 'string' || !LOCK_NAME.test(lock) || typeof token !== 'string' || !TOKEN.test(token))
    throw httpProblem(
      'bad-request',
      'invalid fencing headers: set Fence-Lock to a lock name and Fence-Token to its fencing token (a positive integer)',
    )
  return { lock, token: Number(token) }
}
