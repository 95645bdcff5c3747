import { problemsOf } from '../../base/http-problem.ts'

/** The answer for a problem with delayed records. */
export const problem = problemsOf({
  'bad-request': { status: 400, title: 'Invalid request' },
  'not-found': { status: 404, title: 'Delay topic or delayed record not found' },
  'not-ready': { status: 503, title: 'Delayed records are temporarily unavailable' },
})
