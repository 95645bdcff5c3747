import { NOT_ALLOWED, problemOf } from '../../base/http-problem.ts'
import type { HttpAnswer } from '../../base/http-route.ts'
import { ClientError, KafkaError, RefusedError } from '../../client/client-error.ts'
import { type ProblemName, problemAnswer } from './problem.ts'

/** The problems that answers of brokers are, by Kafka's names. All others are passing, or the broker's own. */
const PROBLEM_OF_ERROR: Readonly<Record<string, ProblemName>> = {
  UNKNOWN_TOPIC_OR_PARTITION: 'unknown-topic',
  INVALID_TOPIC_EXCEPTION: 'bad-request',
  MESSAGE_TOO_LARGE: 'body-too-large',
  RECORD_LIST_TOO_LARGE: 'body-too-large',
  INVALID_RECORD: 'record-rejected',
  INVALID_TIMESTAMP: 'record-rejected',
  POLICY_VIOLATION: 'record-rejected',
  OFFSET_OUT_OF_RANGE: 'offset-out-of-range',
}

/** The problem that an error of the client is to whoever asks over HTTP. Any other error is thrown again. */
export function clientProblem(error: unknown, more: object = {}): HttpAnswer {
  if (!(error instanceof ClientError)) throw error
  if (error instanceof KafkaError && error.name.endsWith('_AUTHORIZATION_FAILED'))
    return problemOf(NOT_ALLOWED, error.message, more)
  const answer = problemAnswer(nameOf(error), error.message, more)
  return answer.status === 503 ? { ...answer, headers: { 'retry-after': '1' } } : answer
}

function nameOf(error: ClientError): ProblemName {
  if (error instanceof KafkaError) return PROBLEM_OF_ERROR[error.name] ?? 'unavailable'
  return error instanceof RefusedError ? 'unknown-topic' : 'unavailable'
}
