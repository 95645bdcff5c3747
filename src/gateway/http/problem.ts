import { ProblemError, type ProblemKind, problemOf } from '../../base/http-problem.ts'
import type { HttpAnswer } from '../../base/http-route.ts'

/** The kinds of problem with a request, or with us. Part of each problem's type, so that programs can tell them apart. */
export type ProblemName =
  | 'bad-request'
  | 'body-too-large'
  | 'directory-failed'
  | 'cross-origin'
  | 'internal'
  | 'method-not-allowed'
  | 'snapshot-unavailable'
  | 'not-authenticated'
  | 'not-enabled'
  | 'not-found'
  | 'not-ready'
  | 'offset-out-of-range'
  | 'host-not-allowed'
  | 'profile-running'
  | 'record-rejected'
  | 'shutting-down'
  | 'limit-reached'
  | 'quota-exceeded'
  | 'too-many-waiting'
  | 'unavailable'
  | 'unknown-topic'
  | 'unsupported-media-type'

const PROBLEMS: { readonly [Name in ProblemName]: readonly [status: number, title: string] } = {
  'bad-request': [400, 'Invalid request'],
  'body-too-large': [413, 'Request body too large'],
  'directory-failed': [503, 'Data directory failed'],
  'cross-origin': [403, 'Cross-origin request blocked'],
  internal: [500, 'Internal broker error'],
  'method-not-allowed': [405, 'Method not allowed'],
  'snapshot-unavailable': [503, 'Cannot create a backup snapshot'],
  'not-authenticated': [401, 'Authentication required'],
  'not-enabled': [403, 'Feature not enabled'],
  'not-found': [404, 'Not found'],
  'not-ready': [503, 'Broker not ready'],
  'offset-out-of-range': [416, 'Offset out of range'],
  'host-not-allowed': [403, 'Host name not allowed'],
  'profile-running': [409, 'Profile already in progress'],
  'record-rejected': [422, 'Record rejected by the topic'],
  'shutting-down': [503, 'Broker shutting down'],
  'limit-reached': [503, 'Listener limit reached'],
  'quota-exceeded': [429, 'Client quota exceeded'],
  'too-many-waiting': [503, 'Too many long-polling requests'],
  unavailable: [503, 'Partition temporarily unavailable'],
  'unknown-topic': [404, 'Unknown topic or partition'],
  'unsupported-media-type': [415, 'Unsupported media type'],
}

/** The gateway's own problem types, for the API reference. */
export function gatewayProblems(): readonly ProblemKind[] {
  return Object.entries(PROBLEMS).map(([name, [status, title]]) => ({ name, status, title }))
}

/** The answer for a problem. `more`: members of its own. */
export function problemAnswer(problem: ProblemName, detail: string, more: object = {}): HttpAnswer {
  const [status, title] = PROBLEMS[problem]
  return problemOf({ name: problem, status, title }, detail, more)
}

/** The error that a route throws where it has nothing better to say. */
export function httpProblem(problem: ProblemName, detail: string): ProblemError {
  return new ProblemError(problemAnswer(problem, detail))
}

/** The response to a request that exceeds a limit of the listener. It is not 429, which a rate limit check returns. */
export function limitReached(
  what: string,
  limit: string,
  problem: ProblemName = 'limit-reached',
): HttpAnswer {
  const answer = problemAnswer(problem, `${what} (${limit}): retry later, or raise that limit`, { limit })
  return { ...answer, headers: { 'retry-after': '1' } }
}
