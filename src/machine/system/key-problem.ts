import { type ProblemKind, problemOf } from '../../base/http-problem.ts'
import type { HttpAnswer } from '../../base/http-route.ts'
import type { KeyRefusal } from './kept-answers.ts'

interface KeyProblem extends ProblemKind {
  readonly detail: string
}

const PROBLEMS: Readonly<Record<KeyRefusal['keyFault'], KeyProblem>> = {
  reused: {
    name: 'idempotency-key-reused',
    status: 422,
    title: 'Idempotency-Key already used',
    detail: 'this Idempotency-Key was used for a different request: use a new key for each request',
  },
  'under-way': {
    name: 'idempotency-key-in-progress',
    status: 409,
    title: 'Request with this Idempotency-Key in progress',
    detail: 'the first request with this Idempotency-Key has not finished yet: retry shortly',
  },
  'answer-lost': {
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

/** The answer to a request whose Idempotency-Key kept it from being decided. */
export function keyProblem({ keyFault, limit }: KeyRefusal): HttpAnswer {
  const { detail, ...kind } = PROBLEMS[keyFault]
  return problemOf(kind, limit === undefined ? detail : `cannot store the response: ${limit}: ${detail}`)
}

export function isKeyRefusal(reply: unknown): reply is KeyRefusal {
  return typeof reply === 'object' && reply !== null && 'keyFault' in reply
}
