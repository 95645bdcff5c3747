import type { Fence } from '../../base/fence.ts'
import { problemOf } from '../../base/http-problem.ts'
import type { HttpAnswer } from '../../base/http-route.ts'
import type { FenceRefusal } from './seen-tokens.ts'

const OUT_OF_DATE = { name: 'fence-stale', status: 409, title: 'Stale fencing token' }
const UNKNOWN = { name: 'fence-unknown', status: 503, title: 'Fencing token cannot be verified' }
const NEVER_GIVEN = {
  name: 'fence-never-issued',
  status: 409,
  title: 'Fencing token was never issued',
}

/** The answer to a request under a token that is larger than any by which its lock was given. */
export function neverGivenProblem({ lock, token }: Fence): HttpAnswer {
  return problemOf(NEVER_GIVEN, `fencing token ${token} was never issued for lock ${lock}`)
}

/** The answer to a request that was not carried out because of the lock that it names. */
export function fenceProblem({ refusedFence: { lock, token }, oldest }: FenceRefusal): HttpAnswer {
  if (oldest === null)
    return {
      ...problemOf(UNKNOWN, `the state of lock ${lock} is temporarily unavailable: retry shortly`),
      headers: { 'retry-after': '1' },
    }
  return problemOf(
    OUT_OF_DATE,
    `fencing token ${token} for lock ${lock} is stale: the oldest valid token is ${oldest}`,
  )
}
