import {
  RUN_MESSAGES_TOPIC,
  RUNS_TOPIC,
  WEBHOOK_CALLS_TOPIC,
} from '../../../model/formats/service-records.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { Effect, EffectRecord, ServiceContext } from '../../../state-machine/service/service-machine.ts'

/**
 * Returns the effect (output record) that writes a record to a topic on behalf of `owner`, or an error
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
