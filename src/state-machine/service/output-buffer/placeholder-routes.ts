import type { Uuid } from '../../../base/uuid.ts'
import { partitionOfKey } from '../../partition-of-key.ts'
import { type Actor, SERVICE_ACTOR } from '../service-access.ts'
import type { EffectRecord, PartitionId, ServiceContext, ServiceDecision } from '../service-machine.ts'

/** Topic IDs that no topic has. Internal topics have their own, so that a user's records cannot block them. */
const USER_PLACEHOLDER_ID = 'millrace-waiting' as Uuid
/** Records wait under this ID until their internal topic is created. */
export const INTERNAL_PLACEHOLDER_ID = 'millrace-service' as Uuid
/** Waiting records are hashed by topic into this many queues, so a topic that cannot be created blocks few others. */
const PLACEHOLDER_PARTITION_COUNT = 1_000

/**
 * Chooses the partition for a record. If the topic is missing or access is denied, returns a placeholder under which
 * the record waits in the output buffer: it comes back through `OutputCapability.undeliverable`. The records
 * for an internal topic stay in order, because they use the placeholder until no earlier record waits under
 * it.
 */
export function routeOrWait(
  topic: string,
  record: EffectRecord,
  actor: Actor,
  context: ServiceContext,
): PartitionId {
  const isInternal = actor === SERVICE_ACTOR
  const placeholder = {
    topicId: isInternal ? INTERNAL_PLACEHOLDER_ID : USER_PLACEHOLDER_ID,
    partition: partitionOfKey(topic, PLACEHOLDER_PARTITION_COUNT),
  }
  if (isInternal && context.hasPendingEffects(placeholder)) return placeholder
  const route = context.routeOf(topic, record, actor)
  return typeof route === 'object' ? route : placeholder
}

/** Routes an undeliverable record to a topic, or requests the topic's creation if it does not exist. */
export function routeOrCreateTopic(
  topic: string,
  record: EffectRecord,
  actor: Actor,
  context: ServiceContext,
): ServiceDecision<never, never, never> {
  const target = context.routeOf(topic, record, actor)
  const user = actor === SERVICE_ACTOR ? undefined : actor?.name
  return typeof target === 'object'
    ? { events: [], effects: [{ target, records: [record], user }] }
    : { events: [], missingTopic: { name: topic, actor } }
}
