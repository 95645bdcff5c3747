import { defineProblems, type ProblemResponse } from '../../../endpoint/http-problem.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import { replyUnwrapper } from '../../../state-machine/service/requests/crud-routes.ts'
import { rejectionMessages } from '../../../state-machine/service/requests/rejection-messages.ts'

const REJECTION_MESSAGES = rejectionMessages(
  'schedules and jobs',
  'the scheduler is overloaded with runs that are waiting to be written to their target topics',
)

/** Builds an RFC 9457 error response for the scheduler API. */
export const schedulerProblem = defineProblems({
  'not-found': { status: 404, title: 'Schedule not found' },
  'invalid-target': { status: 409, title: 'Cannot write to the target or dead-letter topic' },
  'owner-denied': { status: 409, title: 'The schedule is paused because its owner lacks a permission' },
  'already-running': { status: 409, title: 'A run or backfill of the schedule is already in progress' },
  'too-many-workers': { status: 503, title: 'Too many workers are waiting' },
  'dependency-conflict': { status: 409, title: 'Schedule dependency conflict' },
  'too-many-schedules': { status: 409, title: 'Too many schedules' },
  'queue-not-found': { status: 404, title: 'Queue not found' },
  'job-not-found': { status: 404, title: 'Job not found' },
  'job-state-conflict': { status: 409, title: "The job's state does not allow this operation" },
  'payload-too-large': { status: 413, title: 'The job payload is too large' },
  'too-many-queues': { status: 409, title: 'Too many queues' },
  'too-many-jobs': { status: 409, title: 'Too many jobs' },
  'not-ready': { status: 503, title: 'The scheduler is temporarily unavailable' },
})

/** Returns the 503 response for a request that the scheduler's state machine could not accept. */
export function schedulerUnavailableProblem({ rejected }: Rejected): ProblemResponse {
  return schedulerProblem('not-ready', `${REJECTION_MESSAGES[rejected]}: try again`)
}

/** Returns the scheduler's reply, or ends the HTTP request with 503 if the scheduler is unavailable. */
export const unwrap = replyUnwrapper(schedulerUnavailableProblem)
