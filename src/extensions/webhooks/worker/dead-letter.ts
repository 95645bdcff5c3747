import type { Uuid } from '../../../base/uuid.ts'
import {
  CONNECT_PREFIX,
  isFailureHeader,
  REDRIVE_COUNT_HEADER,
  RETRY_TIMESTAMP,
} from '../../../model/formats/dead-letter-headers.ts'
import { WEBHOOK_ENDPOINT_HEADER, WEBHOOK_ID_HEADER } from '../../../model/formats/service-records.ts'
import type { Keyring } from '../../../model/security/keyring.ts'
import { headerText, textHeader } from '../../../protocol/record-fields.ts'
import type { StoredRecord } from '../../../protocol/records.ts'
import type { EffectRecord, SourceRecord } from '../../../state-machine/service/service-machine.ts'
import { messageIdOf } from '../message/message-id.ts'
import type { AttemptOutcome } from './attempt-record.ts'
import { signForRedrive } from './broker-headers.ts'

/**
 * Builds the dead letter for a record that a webhook could not deliver. It has Kafka Connect's error headers,
 * and signed headers that route it to only this webhook if it is republished.
 */
export function webhookDeadLetter(
  record: SourceRecord,
  id: string,
  outcome: AttemptOutcome,
  keyring: Keyring,
): EffectRecord {
  const { source, topic, offset, key, value, headers } = record
  const webhook = `webhook ${id}`
  const reason = 'error' in outcome ? outcome.error : `HTTP status ${outcome.status}`
  const addedHeaders: Readonly<Record<string, string>> = {
    [WEBHOOK_ID_HEADER]: messageIdOf(record),
    [WEBHOOK_ENDPOINT_HEADER]: id,
    [RETRY_TIMESTAMP]: String(record.timestamp),
    [`${CONNECT_PREFIX}topic`]: topic,
    [`${CONNECT_PREFIX}partition`]: String(source.partition),
    [`${CONNECT_PREFIX}offset`]: String(offset),
    [`${CONNECT_PREFIX}connector.name`]: webhook,
    [`${CONNECT_PREFIX}exception.message`]: `${webhook}: ${reason}`,
  }
  const added = Object.entries(addedHeaders).map(([name, text]) => textHeader(name, text))
  const kept = headers.filter((header) => !Object.hasOwn(addedHeaders, header.key))
  return { key, value, headers: signForRedrive({ ...record, headers: [...kept, ...added] }, keyring) }
}

/**
 * Returns the record from which `webhookDeadLetter` built a dead letter, at its original position and with a higher
 * redrive count. Returns null unless the dead letter names the webhook `id`, and a topic for which `topicIdOf`
 * returns an ID. Any writer of the dead-letter topic can forge that: see `isSigned`.
 */
export function restoreDeadLetter(
  letter: StoredRecord,
  id: string,
  topicIdOf: (topic: string) => Uuid | undefined,
): SourceRecord | null {
  if (headerText(letter.headers, WEBHOOK_ENDPOINT_HEADER) !== id) return null
  const numberOf = (name: string, fallback: number): number => {
    const text = headerText(letter.headers, name) ?? ''
    return /^\d{1,15}$/.test(text) ? Number(text) : fallback
  }
  const topic = headerText(letter.headers, `${CONNECT_PREFIX}topic`) ?? ''
  const topicId = topicIdOf(topic)
  if (topicId === undefined) return null
  const kept = letter.headers.filter(({ key }) => !isFailureHeader(key) && key !== REDRIVE_COUNT_HEADER)
  return {
    ...letter,
    topic,
    source: { topicId, partition: numberOf(`${CONNECT_PREFIX}partition`, 0) },
    offset: numberOf(`${CONNECT_PREFIX}offset`, 0),
    timestamp: numberOf(RETRY_TIMESTAMP, letter.timestamp),
    headers: [...kept, textHeader(REDRIVE_COUNT_HEADER, numberOf(REDRIVE_COUNT_HEADER, 0) + 1)],
  }
}
