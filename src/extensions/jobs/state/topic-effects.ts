import type { Uuid } from '../../../base/uuid.ts'
import type { Owner } from '../../../model/security/owner.ts'
import { partitionOfKey } from '../../../state-machine/partition-of-key.ts'
import type { Effect, EffectRecord, ServiceContext } from '../../../state-machine/service/service-machine.ts'

/** The header of a dead letter that holds the error message, as in Kafka Connect. */
export const ERROR_HEADER = '__connect.errors.exception.message'

/**
 * A placeholder ID that no topic has. Dead letters addressed to it wait in the outbox, and are rerouted once
 * their topic is created.
 */
const PLACEHOLDER_ID = 'millrace-letters' as Uuid
/**
 * Waiting dead letters are hashed by topic into this many outbox queues, so a topic that cannot be created
 * blocks few others.
 */
const PLACEHOLDER_PARTITION_COUNT = 1_000

/**
 * Returns the effect (outbox entry) that writes the dead letter of a job or schedule run on behalf of `owner`.
 * The record waits in the outbox while the topic is missing or access is denied.
 */
export function deadLetterEffect(
  topic: string,
  record: EffectRecord,
  owner: Owner | undefined,
  context: ServiceContext,
): Effect {
  const route = context.routeOf(topic, record, owner)
  const placeholder = {
    topicId: PLACEHOLDER_ID,
    partition: partitionOfKey(topic, PLACEHOLDER_PARTITION_COUNT),
  }
  return { target: typeof route === 'object' ? route : placeholder, records: [record], user: owner?.name }
}
