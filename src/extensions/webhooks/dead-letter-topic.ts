import type { EffectRecord } from '../../machine/system/system-machine.ts'
import { WEBHOOK_HEADER } from '../../protocol/webhook-calls.ts'
import type { Definition } from './definition.ts'

/** Ends the name of the topic for what is given up, where a webhook names none. */
const SUFFIX = '.dlq'
/** The prefix of Kafka Connect's dead-letter headers. */
export const CONNECT = '__connect.errors.'

export function letterTopic({ dead_letter: topic }: Definition, source: string): string {
  return topic ?? source + SUFFIX
}

/** Returns the webhook and the source topic that a dead letter names, or null if the record is not a dead letter. */
export function originOfLetter({
  headers = [],
}: EffectRecord): { readonly id: string; readonly topic: string } | null {
  const id = headers.find(({ key }) => key === WEBHOOK_HEADER)
  const topic = headers.find(({ key }) => key === `${CONNECT}topic`)
  return id === undefined || topic === undefined ? null : { id: String(id.value), topic: String(topic.value) }
}
