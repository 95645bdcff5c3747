import type { Uuid } from '../../../base/uuid.ts'
import { RUNS_TOPIC } from '../../../model/formats/runs-topic.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../../model/formats/scheduled-webhook-records.ts'
import type { Owner } from '../../../model/security/owner.ts'
import { partitionOfKey } from '../../../state-machine/partition-of-key.ts'
import { type Actor, SERVICE_ACTOR } from '../../../state-machine/service/service-access.ts'
import {
  type Effect,
  type EffectRecord,
  NO_CHANGE,
  type ServiceContext,
} from '../../../state-machine/service/service-machine.ts'
import type { JobDecision } from './job-decision.ts'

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

/**
 * Returns the effect (outbox entry) that writes a record to a topic on behalf of `owner`, or an error
 * message.
 */
export function topicEffect(
  topic: string,
  record: EffectRecord,
  owner: Owner | undefined,
  context: ServiceContext,
): Effect | string {
  if (topic === RUNS_TOPIC || topic === WEBHOOK_CALLS_TOPIC)
    return `target topic ${topic} is internal, so only brokers can write to it`
  const route = context.routeOf(topic, record, owner)
  if (typeof route === 'object') return { target: route, records: [record], user: owner?.name }
  if (route === 'denied') return `the schedule's owner may not write to topic ${topic}`
  return route === 'no-topic'
    ? `target topic ${topic} does not exist`
    : `target topic ${topic} requires a record key`
}

/** Discards a dead letter only if a client has deleted its schedule or queue, or removed `dead_letter`. */
export function rerouteDeadLetter(
  topic: string | undefined,
  record: EffectRecord,
  owner: Actor,
  context: ServiceContext,
): JobDecision {
  return topic === undefined ? NO_CHANGE : routeOrCreateTopic(topic, record, owner, context)
}

/** Routes a record to a topic, or requests the topic's creation if it does not exist. */
export function routeOrCreateTopic(
  topic: string,
  record: EffectRecord,
  actor: Actor,
  context: ServiceContext,
): JobDecision {
  const target = context.routeOf(topic, record, actor)
  const user = actor === SERVICE_ACTOR ? undefined : actor?.name
  return typeof target === 'object'
    ? { events: [], effects: [{ target, records: [record], user }] }
    : { events: [], missingTopic: { name: topic, actor } }
}
