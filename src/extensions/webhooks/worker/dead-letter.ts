import { CONNECT_PREFIX } from '../../../model/formats/dead-letter-headers.ts'
import {
  WEBHOOK_ENDPOINT_HEADER,
  WEBHOOK_ID_HEADER,
} from '../../../model/formats/scheduled-webhook-records.ts'
import type { Keyring } from '../../../model/security/keyring.ts'
import { textHeader } from '../../../protocol/record-fields.ts'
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
