import type { IncomingResponseOf } from '../../protocol/api.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { ClientError, ConnectionError, KafkaError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { RequestFields } from '../connection/connection.ts'

const TIMEOUT_MS = 30_000

type ChangeApi =
  | 'CreateTopics'
  | 'DeleteTopics'
  | 'CreatePartitions'
  | 'ElectLeaders'
  | 'AlterPartitionReassignments'

/**
 * Sends a non-idempotent request to the controller. Retries only if it cannot have been applied: it was never
 * sent, or the broker returned NOT_CONTROLLER.
 * @throws UnknownOutcomeError if the request was sent but no response arrived
 */
export async function sendAtMostOnce<Name extends ChangeApi>(
  cluster: Cluster,
  api: Name,
  body: RequestFields<Name>,
): Promise<IncomingResponseOf<Name>> {
  return cluster.withRetries({}, async () => {
    try {
      const response = await cluster.sendToController(api, { ...body, timeoutMs: TIMEOUT_MS })
      if (resultsOf(response).some(({ errorCode }) => errorCode === ERROR_CODES.NOT_CONTROLLER))
        throw new KafkaError(ERROR_CODES.NOT_CONTROLLER, 'reach the controller')
      return response
    } catch (error) {
      const isUnsent = error instanceof ConnectionError && !error.sent
      const isRejected = error instanceof KafkaError
      if (error instanceof ClientError && error.retriable && !isUnsent && !isRejected)
        throw new UnknownOutcomeError(error)
      throw error
    }
  })
}

/** Returns the parts of a response that can carry NOT_CONTROLLER. */
function resultsOf(response: IncomingResponseOf<ChangeApi>): readonly { readonly errorCode: number }[] {
  if ('errorCode' in response) return [response]
  if ('topics' in response) return response.topics
  return 'results' in response ? response.results : response.responses
}

/** Thrown if a request was sent but no response arrived, so it may or may not have been applied. */
class UnknownOutcomeError extends ClientError {
  override readonly name = 'UncertainError'
  readonly retriable = false

  constructor(cause: ClientError) {
    super(`${cause.message}; the change may or may not have been applied, so check before retrying`, {
      cause,
    })
  }
}
