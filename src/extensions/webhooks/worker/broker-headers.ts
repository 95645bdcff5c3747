import { createHash } from 'node:crypto'
import { isFailureHeader, REDRIVE_COUNT_HEADER } from '../../../model/formats/dead-letter-headers.ts'
import { WEBHOOK_CALLS_TOPIC, WEBHOOK_ENDPOINT_HEADER } from '../../../model/formats/service-records.ts'
import type { Keyring } from '../../../model/security/keyring.ts'
import { contentBytes, headerText, RECORD_HEADERS_MAX, textHeader } from '../../../protocol/record-fields.ts'
import type { RecordHeader } from '../../../protocol/records.ts'
import type { SourceRecord } from '../../../state-machine/service/service-machine.ts'
import { MESSAGE_ID_HEADERS } from '../message/message-id.ts'

/** The header that proves that a broker addressed a redriven record to one webhook. */
const SIGNATURE_HEADER = 'webhook-redrive-signature'
/** Matches the message IDs that brokers assign to records and to schedule runs. Both are predictable. */
const BROKER_MESSAGE_ID = /^msg_[0-9A-Za-z]{22}_|@\d{4}-\d\d-\d\dT[\d:]{8}~/
const PRODUCER_ID_SUFFIX = '+producer'
/** Hashing much larger headers would block the event loop. */
const SIGNED_HEADER_BYTES_MAX = 1024 * 1024

/**
 * Returns the headers of a dead letter, preceded by a signature of the record that a redrive will make of it.
 * Without a secrets key there is no signature, and the record cannot be redriven to only its webhook.
 */
export function signForRedrive(letter: SourceRecord, keyring: Keyring): readonly RecordHeader[] {
  const headers = letter.headers.filter(({ key }) => key !== SIGNATURE_HEADER)
  if (keyring.keyIds.length === 0 || !isSignable(headers)) return headers
  const redriven = { ...letter, headers: headers.filter(({ key }) => !isFailureHeader(key)) }
  return [textHeader(SIGNATURE_HEADER, keyring.encrypt('', signedContent(redriven))), ...headers]
}

/**
 * Returns a record as webhooks may act on it (ADR 71). A producer's `webhook-endpoint` header is removed, because
 * it would hide the record from other webhooks. A producer's message ID in the broker's format gets a suffix,
 * because the receiver would drop the record that really has that ID as a duplicate.
 */
export function withoutForgedHeaders(record: SourceRecord, keyring: Keyring): SourceRecord {
  const { topic, headers } = record
  if (topic === WEBHOOK_CALLS_TOPIC || !headers.some(isBrokerHeader) || isSigned(record, keyring))
    return record
  return {
    ...record,
    headers: headers
      .filter(({ key }) => key !== WEBHOOK_ENDPOINT_HEADER)
      .map((header) =>
        isBrokerHeader(header) ? textHeader(header.key, `${header.value}${PRODUCER_ID_SUFFIX}`) : header,
      ),
  }
}

/** Returns the message ID that receivers get for a record whose producer chose `id`. */
export function deliveredMessageId(id: string): string {
  return BROKER_MESSAGE_ID.test(id) ? id + PRODUCER_ID_SUFFIX : id
}

function isBrokerHeader({ key, value }: RecordHeader): boolean {
  return (
    key === WEBHOOK_ENDPOINT_HEADER ||
    (MESSAGE_ID_HEADERS.includes(key) && BROKER_MESSAGE_ID.test(String(value)))
  )
}

function isSignable(headers: readonly RecordHeader[]): boolean {
  return headers.length <= RECORD_HEADERS_MAX && contentBytes({ headers }) <= SIGNED_HEADER_BYTES_MAX
}

/** Returns whether a record is a redriven dead letter that a broker of this cluster has signed. */
export function isSigned(record: SourceRecord, keyring: Keyring): boolean {
  if (!isSignable(record.headers)) return false
  const [signature, ...headers] = record.headers
  // The redrive count changes after signing, so it must have no room for other content.
  const count = headerText(headers, REDRIVE_COUNT_HEADER) ?? ''
  if (signature?.key !== SIGNATURE_HEADER || !/^-?\d{1,16}$/.test(count)) return false
  if (headers.findIndex(({ key }) => key === REDRIVE_COUNT_HEADER) !== headers.length - 1) return false
  return keyring.decrypt(String(signature.value), signedContent({ ...record, headers })) !== null
}

/** Returns a digest of a record's topic, key, value and headers, as an encryption context. */
function signedContent({ topic, key, value, headers }: SourceRecord): string {
  const signed = headers.filter((header) => header.key !== REDRIVE_COUNT_HEADER)
  const fields = signed.map((header) => [header.key, header.value?.toString('base64')])
  const hash = createHash('sha256').update(JSON.stringify([topic, key?.length, value?.length, fields]))
  return `redrive ${hash
    .update(key ?? '')
    .update(value ?? '')
    .digest('base64')}`
}
