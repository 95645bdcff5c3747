import type { ProblemResponse } from '../../endpoint/http-problem.ts'
import { type ClientError, InvalidOperationError, KafkaError } from '../../kafka-client/client-error.ts'
import type { ErrorName } from '../../protocol/error-codes.ts'
import { UnwritableError } from '../../protocol/writer.ts'
import { kafkaErrorResponse, PROBLEM_BY_KAFKA_ERROR } from '../http/kafka-error-response.ts'
import type { ProblemName } from '../http/problem.ts'

/**
 * Maps Kafka error names to the admin API's RFC 9457 problem types. An unlisted error is `unavailable` if it
 * is retriable, and otherwise a `conflict`.
 */
const PROBLEMS: Readonly<Record<string, ProblemName>> = {
  ...PROBLEM_BY_KAFKA_ERROR,
  GROUP_ID_NOT_FOUND: 'not-found',
  TRANSACTIONAL_ID_NOT_FOUND: 'not-found',
  RESOURCE_NOT_FOUND: 'not-found',
  BROKER_ID_NOT_REGISTERED: 'not-found',
  TOPIC_ALREADY_EXISTS: 'already-exists',
  INVALID_REQUEST: 'bad-request',
  INVALID_CONFIG: 'bad-request',
  INVALID_PARTITIONS: 'bad-request',
  INVALID_REPLICATION_FACTOR: 'bad-request',
  INVALID_REPLICA_ASSIGNMENT: 'bad-request',
  INVALID_GROUP_ID: 'bad-request',
  INVALID_COMMIT_OFFSET_SIZE: 'bad-request',
  INVALID_TRANSACTION_TIMEOUT: 'bad-request',
  INVALID_UPDATE_VERSION: 'bad-request',
  INVALID_REGULAR_EXPRESSION: 'bad-request',
  INVALID_PRINCIPAL_TYPE: 'bad-request',
  OFFSET_METADATA_TOO_LARGE: 'bad-request',
  DUPLICATE_RESOURCE: 'bad-request',
  UNACCEPTABLE_CREDENTIAL: 'bad-request',
  UNSUPPORTED_SASL_MECHANISM: 'bad-request',
  POLICY_VIOLATION: 'bad-request',
  TOPIC_DELETION_DISABLED: 'not-enabled',
  SECURITY_DISABLED: 'not-enabled',
  THROTTLING_QUOTA_EXCEEDED: 'quota-exceeded',
  ELECTION_NOT_NEEDED: 'conflict',
  UNKNOWN_SERVER_ERROR: 'internal',
} satisfies Partial<Record<ErrorName, ProblemName>>

/**
 * Converts a `ClientError` to an RFC 9457 problem, with the name of a Kafka error in `kafka_error`. Rethrows
 * any other error.
 */
export function adminErrorResponse(error: unknown): ProblemResponse {
  return kafkaErrorResponse(
    error,
    error instanceof KafkaError ? { kafka_error: error.name } : {},
    problemNameOf,
  )
}

function problemNameOf(error: ClientError): ProblemName {
  if (error instanceof KafkaError)
    return PROBLEMS[error.name] ?? (error.retriable ? 'unavailable' : 'conflict')
  return error instanceof InvalidOperationError || error.cause instanceof UnwritableError
    ? 'bad-request'
    : 'unavailable'
}
