import { RUN_MESSAGES_TOPIC, RUNS_TOPIC } from '../../../model/formats/runs-topic.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../../model/formats/scheduled-webhook-records.ts'
import type { Owner } from '../../../model/security/owner.ts'
import { routeOrCreateTopic, routeOrWait } from '../../../state-machine/service/outbox/placeholder-routes.ts'
import {
  type Effect,
  type EffectRecord,
  NO_CHANGE,
  type ServiceContext,
  type ServiceDecision,
} from '../../../state-machine/service/service-machine.ts'

/** The header of a dead letter that holds the error message, as in Kafka Connect. */
export const ERROR_HEADER = '__connect.errors.exception.message'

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
  return { target: routeOrWait(topic, record, owner, context), records: [record], user: owner?.name }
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
  if (topic === RUNS_TOPIC || topic === RUN_MESSAGES_TOPIC || topic === WEBHOOK_CALLS_TOPIC)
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
  owner: Owner | undefined,
  context: ServiceContext,
): ServiceDecision<never, never, never> {
  return topic === undefined ? NO_CHANGE : routeOrCreateTopic(topic, record, owner, context)
}
