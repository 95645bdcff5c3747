import { problemsOf } from '../../base/http-problem.ts'
import type { HttpAnswer } from '../../base/http-route.ts'
import type { Refused } from '../../machine/answers.ts'
import { refusalTexts } from '../../machine/system/refusal-texts.ts'

const REFUSALS = refusalTexts(
  'schedules',
  'the scheduler is overloaded with runs that are waiting to be written to their target topics',
)

/** The answer for a problem with schedules. */
export const problem = problemsOf({
  'bad-request': { status: 400, title: 'Invalid request' },
  'not-found': { status: 404, title: 'Schedule not found' },
  'invalid-target': { status: 409, title: 'Cannot write to the target (topic or webhook) of the schedule' },
  'owner-denied': { status: 409, title: 'The schedule is paused because its owner lacks a permission' },
  'already-running': { status: 409, title: 'A run or backfill of the schedule is already in progress' },
  'run-lost': { status: 409, title: 'The lease on the schedule run was lost' },
  'too-many-workers': { status: 503, title: 'Too many workers are waiting for schedule runs' },
  'dependency-conflict': { status: 409, title: 'Schedule dependency conflict' },
  'too-many-schedules': { status: 409, title: 'Too many schedules' },
  'not-ready': { status: 503, title: 'The scheduler is temporarily unavailable' },
})

/** The answer where the machine could not be asked. */
export function refusedProblem({ refused }: Refused): HttpAnswer {
  return problem('not-ready', `${REFUSALS[refused]}: try again`)
}
