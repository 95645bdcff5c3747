import type { EffectRecord, SourceRecord } from '../../machine/system/system-machine.ts'
import type { RecordHeader } from '../../protocol/records.ts'
import { WEBHOOK_HEADER, WEBHOOK_ID_HEADER } from '../../protocol/webhook-calls.ts'
import type { AttemptOutcome } from './attempt-record.ts'
import { CONNECT } from './dead-letter-topic.ts'
import { messageIdOf } from './message/message-id.ts'

/** A record that was given up, with the headers by which Kafka Connect tells why, and those by which it comes back to this webhook alone. */
export function deadLetter(record: SourceRecord, id: string, outcome: AttemptOutcome): EffectRecord {
  const { source, topic, offset, key, value, headers } = record
  const webhook = `webhook ${id}`
  const reason = 'fault' in outcome ? outcome.fault : `HTTP status ${outcome.status}`
  const told: Readonly<Record<string, string>> = {
    [WEBHOOK_ID_HEADER]: messageIdOf(source.topicId, source.partition, offset, headers),
    [WEBHOOK_HEADER]: id,
    [`${CONNECT}topic`]: topic,
    [`${CONNECT}partition`]: String(source.partition),
    [`${CONNECT}offset`]: String(offset),
    [`${CONNECT}connector.name`]: webhook,
    [`${CONNECT}exception.message`]: `${webhook}: ${reason}`,
  }
  return {
    key,
    value,
    headers: [
      ...headers.filter((header) => !(header.key in told)),
      ...Object.entries(told).map(([name, text]): RecordHeader => ({ key: name, value: Buffer.from(text) })),
    ],
  }
}
