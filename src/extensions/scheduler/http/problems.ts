import { defineProblems, type ProblemResponse } from '../../../endpoint/http-problem.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'

const REJECTION_MESSAGES = rejectionMessages(
  'schedules',
  'the scheduler is overloaded with runs that are waiting to be written to their target topics',
)

/** Builds an RFC 9457 error response for the scheduler API. */
export const schedulerProblem = defineProblems({
  'not-found': { status: 404, title: 'Schedule not found' },
  'invalid-target': { status: 409, title: "The schedule's target is unusable" },
  'owner-denied': { status: 409, title: 'The schedule is paused because its owner lacks a permission' },
  'already-running': { status: 409, title: 'A run or backfill of the schedule is already in progress' },
  'dependency-conflict': { status: 409, title: 'Schedule dependency conflict' },
  'too-many-schedules': { status: 409, title: 'Too many schedules' },
  'not-ready': { status: 503, title: 'The scheduler is temporarily unavailable' },
})

/** Returns the 503 response for a request that the scheduler's state machine could not accept. */
export function schedulerUnavailableProblem({ rejected }: Rejected): ProblemResponse {
  return schedulerProblem('not-ready', `${REJECTION_MESSAGES[rejected]}: try again`)
}
