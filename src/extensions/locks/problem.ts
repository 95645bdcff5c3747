import { problemsOf } from '../../base/http-problem.ts'
import type { HttpAnswer } from '../../base/http-route.ts'
import type { Refused } from '../../machine/answers.ts'
import { refusalTexts } from '../../machine/system/refusal-texts.ts'

const REFUSALS = refusalTexts('locks', 'the lock service is overloaded with requests')

/** The answer for a problem with locks. */
export const problem = problemsOf({
  'bad-request': { status: 400, title: 'Invalid request' },
  'lock-held': { status: 409, title: 'The lock is held by another client' },
  'lock-lost': { status: 409, title: 'The fencing token does not hold the lock' },
  'too-many-locks': { status: 503, title: 'Too many locks or waiting requests' },
  'not-ready': { status: 503, title: 'The lock service is temporarily unavailable' },
})

/** The answer where a machine could not be asked. */
export function refusedProblem({ refused }: Refused): HttpAnswer {
  return problem('not-ready', `${REFUSALS[refused]}: try again`)
}
