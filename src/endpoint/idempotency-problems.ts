import { createProblemResponse, type ProblemKind, type ProblemResponse } from './http-problem.ts'

/**
 * Why a request with an Idempotency-Key was rejected.
 * - `reused`: the key was used for a different request.
 * - `in-progress`: the first request has not finished.
 * - `response-lost`: the first request ran, but the broker failed before it replied, or evicted the reply.
 * - `superseded`: the key's slot was already used with a higher sequence number.
 * - `too-many`: there is no memory to store the reply.
 */
export type IdempotencyErrorCode = 'reused' | 'in-progress' | 'response-lost' | 'superseded' | 'too-many'

interface IdempotencyProblem extends Omit<ProblemKind, 'name'> {
  readonly detail: string
}

/** The HTTP problem of each idempotency error. */
export const IDEMPOTENCY_PROBLEMS: Readonly<Record<IdempotencyErrorCode, IdempotencyProblem>> = {
  reused: {
    status: 422,
    title: 'Idempotency-Key already used',
    detail: 'this Idempotency-Key was used for a different request: use a new key for each request',
  },
  'in-progress': {
    status: 409,
    title: 'Request with this Idempotency-Key in progress',
    detail: 'the first request with this Idempotency-Key has not finished yet: retry shortly',
  },
  'response-lost': {
    status: 409,
    title: 'Response for this Idempotency-Key lost',
    detail:
      'the broker applied some or all of the first request with this Idempotency-Key, but no longer has the response: check the current state, then send any remaining changes with a new Idempotency-Key',
  },
  superseded: {
    status: 409,
    title: 'Idempotency-Key superseded',
    detail:
      'the slot of this Idempotency-Key was already used with a higher sequence number: send one request at a time per slot',
  },
  'too-many': {
    status: 503,
    title: 'Too many idempotency keys',
    detail: 'raise service.memory.bytes, or retry when older keys have expired after 24 hours',
  },
}

/** Returns the HTTP error response for a request that was rejected because of its Idempotency-Key. */
export function createIdempotencyProblem(
  code: IdempotencyErrorCode,
  detail = IDEMPOTENCY_PROBLEMS[code].detail,
  extensions: object = {},
): ProblemResponse {
  const { status, title } = IDEMPOTENCY_PROBLEMS[code]
  return createProblemResponse({ name: `idempotency-key-${code}`, status, title }, detail, extensions)
}
