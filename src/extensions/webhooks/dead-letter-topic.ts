import type { EffectRecord } from '../../machine/system/system-machine.ts'
import { WEBHOOK_CALLS_TOPIC, WEBHOOK_HEADER } from '../../protocol/webhook-calls.ts'
import type { Definition } from './definition.ts'

/** Ends the name of the topic for what is given up, where a webhook names none. */
const SUFFIX = '.dlq'
/** The prefix of Kafka Connect's dead-letter headers. */
export const CONNECT = '__connect.errors.'

/** The dead-letter topic for records of `source`. Calls from schedules use that of the first topic, which the owner may write to. */
export function letterTopic(
  { dead_letter: topic, topics }: Pick<Definition, 'topics' | 'dead_letter'>,
  source: string,
): string {
  return topic ?? (source === WEBHOOK_CALLS_TOPIC ? topics[0] : source) + SUFFIX
}

/** Returns the webhook and the source topic that a dead letter names, or null if the record is not a dead letter. */
export function originOfLetter({
  headers = [],
}: EffectRecord): { readonly id: string; readonly topic: string } | null {
  const id = headers.find(({ key }) => key === WEBHOOK_HEADER)
  const topic = headers.find(({ key }) => key === `${CONNECT}topic`)
  return id === undefined || topic === undefined ? null : { id: String(id.value), topic: String(topic.value) }
}
