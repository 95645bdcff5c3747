import {
  createProblemResponse,
  PERMISSION_DENIED,
  type ProblemResponse,
} from '../../endpoint/http-problem.ts'
import { ClientError, InvalidOperationError, KafkaError } from '../../kafka-client/client-error.ts'
import { WRITE_FENCED_MESSAGE } from '../../model/broker/write-fence.ts'
import { gatewayProblemResponse, type ProblemName } from './problem.ts'

/**
 * Maps Kafka error names to HTTP problem types. Unlisted errors are transient or internal to the broker, and
 * map to `unavailable`.
 */
export const PROBLEM_BY_KAFKA_ERROR: Readonly<Record<string, ProblemName>> = {
  UNKNOWN_TOPIC_OR_PARTITION: 'unknown-topic',
  INVALID_TOPIC_EXCEPTION: 'bad-request',
  MESSAGE_TOO_LARGE: 'body-too-large',
  RECORD_LIST_TOO_LARGE: 'body-too-large',
  INVALID_RECORD: 'record-rejected',
  INVALID_TIMESTAMP: 'record-rejected',
  POLICY_VIOLATION: 'record-rejected',
  OFFSET_OUT_OF_RANGE: 'offset-out-of-range',
}

/**
 * Converts an error from the gateway's Kafka client to an RFC 9457 problem response. Rethrows anything that
 * is not a `ClientError`.
 */
export function kafkaErrorResponse(
  error: unknown,
  extensions: object = {},
  nameOf = problemNameOf,
): ProblemResponse {
  if (!(error instanceof ClientError)) throw error
  if (error instanceof KafkaError && error.name.endsWith('_AUTHORIZATION_FAILED'))
    return createProblemResponse(PERMISSION_DENIED, error.message, extensions)
  // POLICY_VIOLATION has other causes too, for which the request itself is at fault.
  const name = error.message.includes(WRITE_FENCED_MESSAGE) ? 'cluster-fenced' : nameOf(error)
  const response = gatewayProblemResponse(name, error.message, extensions)
  return response.status === 503 ? { ...response, headers: { 'retry-after': '1' } } : response
}

function problemNameOf(error: ClientError): ProblemName {
  if (error instanceof KafkaError) return PROBLEM_BY_KAFKA_ERROR[error.name] ?? 'unavailable'
  return error instanceof InvalidOperationError ? 'unknown-topic' : 'unavailable'
}
