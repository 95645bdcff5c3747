import { defineProblems } from '../../api/http-problem.ts'

/** Builds an RFC 9457 error response for the delayed records API. */
export const delayedProblem = defineProblems({
  'bad-request': { status: 400, title: 'Invalid request' },
  'not-found': { status: 404, title: 'Delay topic or delayed record not found' },
  'not-ready': { status: 503, title: 'Delayed records are temporarily unavailable' },
})
