import {
  REDRIVE_IN_PLACE_LEVEL,
  REDRIVE_LETTERS_MAX,
  type RedeliveryResult,
} from '../../model/broker/redrive.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { apiError, invalidRequest } from '../../protocol/error-codes.ts'
import { releaseLevelOf } from '../metadata/features.ts'
import type { HandlersFor } from '../net/handler.ts'
import { NO_EPOCH } from '../partition/replica.ts'
import type { BrokerComponents } from './broker-components.ts'

const SUCCESS = { errorCode: 0, errorMessage: null }
const NONE_SKIPPED = { skipped: [], reason: '' }
const UNAVAILABLE = apiError(
  'NOT_LEADER_OR_FOLLOWER',
  'A partition or service is unavailable; retry the request',
)
const NAME_LENGTH_MAX = 1_000

/** Creates the handlers of the private APIs with which a redrive reaches only the reader that failed. */
export function createRedriveHandlers(
  { metadata, registry, services, shareDelivery }: BrokerComponents,
  hasAuthorizer: boolean,
): HandlersFor<'RedriveDeadLetters' | 'ListTopicServices'> {
  async function redeliver(
    request: RequestOf<'RedriveDeadLetters'>,
    user: string,
  ): Promise<RedeliveryResult> {
    if (releaseLevelOf(metadata.image) < REDRIVE_IN_PLACE_LEVEL)
      return {
        reason:
          "the cluster's upgrade is not finalized: run 'millrace cluster features --upgrade', or choose a destination with --to",
      }
    if (!request.isShareGroup) return services.redeliver('webhooks', request)
    const partition = registry.get(request.topic, request.partition)
    const deadLetterTopic = metadata.image.topics.get(request.deadLetterTopic)
    if (partition?.replica.checkLeader(NO_EPOCH) !== 0 || deadLetterTopic === undefined) return 'unavailable'
    return (await shareDelivery.open()).redeliver(
      request,
      partition,
      deadLetterTopic.id,
      hasAuthorizer ? user : null,
    )
  }
  return {
    async RedriveDeadLetters(request, { connection }) {
      const { name, letters } = request
      if (letters.length > REDRIVE_LETTERS_MAX || name.length > NAME_LENGTH_MAX)
        return {
          ...NONE_SKIPPED,
          ...invalidRequest(
            `A request can have at most ${REDRIVE_LETTERS_MAX} dead letters, and a name of ${NAME_LENGTH_MAX} characters`,
          ),
        }
      const result = await redeliver(request, connection.principal.name)
      if (typeof result === 'string')
        return { ...NONE_SKIPPED, ...(result === 'accepted' ? SUCCESS : UNAVAILABLE) }
      const { reason, skipped = letters.map(({ offset }) => offset) } = result
      return { ...SUCCESS, reason, skipped: [...skipped] }
    },
    async ListTopicServices({ topic }) {
      const names = await services.servicesReading(topic)
      return { ...(names === null ? UNAVAILABLE : SUCCESS), services: names ?? [] }
    },
  }
}
