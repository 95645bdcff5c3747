import { createProblemResponse, type ProblemKind } from '../../extensions/api/http-problem.ts'
import type { HttpResponse } from '../../extensions/api/http-route.ts'
import type { IdempotencyRejection } from './idempotency-store.ts'

interface IdempotencyProblem extends ProblemKind {
  readonly detail: string
}

const PROBLEMS: Readonly<Record<IdempotencyRejection['idempotencyError'], IdempotencyProblem>> = {
  reused: {
    name: 'idempotency-key-reused',
    status: 422,
    title: 'Idempotency-Key already used',
    detail: 'this Idempotency-Key was used for a different request: use a new key for each request',
  },
  'in-progress': {
    name: 'idempotency-key-in-progress',
    status: 409,
    title: 'Request with this Idempotency-Key in progress',
    detail: 'the first request with this Idempotency-Key has not finished yet: retry shortly',
  },
  'response-lost': {
    name: 'idempotency-key-response-lost',
    status: 409,
    title: 'Response for this Idempotency-Key lost',
    detail:
      'the broker failed after applying some or all of the first request with this Idempotency-Key: check the current state, then send any remaining changes with a new Idempotency-Key',
  },
  'too-many': {
    name: 'idempotency-key-too-many',
    status: 503,
    title: 'Too many idempotency keys',
    detail:
      'stored responses expire after 24 hours; retry later, or send the request without an Idempotency-Key',
  },
}

/** Returns the HTTP error response for a request that was rejected because of its Idempotency-Key. */
export function idempotencyProblem({ idempotencyError, limit }: IdempotencyRejection): HttpResponse {
  const { detail, ...kind } = PROBLEMS[idempotencyError]
  return createProblemResponse(
    kind,
    limit === undefined ? detail : `cannot store the response: ${limit}: ${detail}`,
  )
}

export function isIdempotencyRejection(reply: unknown): reply is IdempotencyRejection {
  return typeof reply === 'object' && reply !== null && 'idempotencyError' in reply
}
