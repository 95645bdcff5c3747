import {
  createProblemResponse,
  ProblemError,
  type ProblemKind,
  type ProblemResponse,
} from '../../endpoint/http-problem.ts'
import { MEMORY_LIMIT_NAME } from '../admission/client-slot.ts'

/**
 * The gateway's error types. Each name is part of the RFC 9457 `type` URI, which clients use to distinguish
 * errors.
 */
export type ProblemName = keyof typeof PROBLEMS

/** The HTTP status and title of each problem type. */
const PROBLEMS = {
  'already-exists': [409, 'Resource already exists'],
  'bad-request': [400, 'Invalid request'],
  'body-too-large': [413, 'Request body too large'],
  'cluster-fenced': [503, 'The cluster is fenced'],
  conflict: [409, 'Not possible in the current state'],
  'directory-failed': [503, 'Data directory failed'],
  'cross-origin': [403, 'Cross-origin request blocked'],
  'fence-unconfirmed': [503, 'Not all brokers have confirmed the fence'],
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
  'read-only': [403, 'The console is read-only'],
  'record-rejected': [422, 'Record rejected by the topic'],
  'shutting-down': [503, 'Broker shutting down'],
  'limit-reached': [503, 'Listener limit reached'],
  'quota-exceeded': [429, 'Client quota exceeded'],
  'too-many-waiting': [503, 'Too many long-polling requests'],
  unavailable: [503, 'Partition temporarily unavailable'],
  'unknown-topic': [404, 'Unknown topic or partition'],
  'unsupported-media-type': [415, 'Unsupported media type'],
} as const

/** Returns the gateway's RFC 9457 problem types, for the API reference. */
export function gatewayProblems(): readonly ProblemKind[] {
  return Object.entries(PROBLEMS).map(([name, [status, title]]) => ({ name, status, title }))
}

/** Builds an RFC 9457 problem response. `extensions` holds additional fields for the body. */
export function gatewayProblemResponse(
  problem: ProblemName,
  detail: string,
  extensions: object = {},
): ProblemResponse {
  const [status, title] = PROBLEMS[problem]
  return createProblemResponse({ name: problem, status, title }, detail, extensions)
}

/** Creates an error that a route handler throws to respond with the given RFC 9457 problem. */
export function httpProblemError(problem: ProblemName, detail: string): ProblemError {
  return new ProblemError(gatewayProblemResponse(problem, detail))
}

/**
 * Builds the 503 response for a request that exceeds a listener limit. The status is not 429, because rate
 * limit checks return that.
 */
export function limitReachedResponse(
  reason: string,
  limit: string,
  problem: ProblemName = 'limit-reached',
): ProblemResponse {
  const response = gatewayProblemResponse(problem, `${reason} (${limit}): retry later, or raise that limit`, {
    limit,
  })
  return { ...response, headers: { 'retry-after': '1' } }
}

/** The response of a route whose components have not started yet. */
export const STILL_STARTING = gatewayProblemResponse(
  'not-ready',
  'the broker is still starting; retry shortly',
)

/** The response to a request of a user who is at the limit of request memory. */
export const MEMORY_LIMIT_RESPONSE = limitReachedResponse(
  'too many requests are in progress',
  MEMORY_LIMIT_NAME,
)
