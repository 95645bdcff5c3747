import { type Uuid, uuidToString } from '../../base/uuid.ts'
import { groupCodec } from '../../broker/coordinator/groups/group-codec.ts'
import { transactionCodec } from '../../broker/coordinator/transactions/transaction-codec.ts'
import { METADATA_TOPIC } from '../../broker/metadata/internal-topics.ts'
import { metadataEventCodec } from '../../broker/metadata/metadata-codec.ts'
import type { MetadataEvent } from '../../broker/metadata/metadata-event.ts'
import { MetadataRecordError } from '../../broker/metadata/metadata-record-error.ts'
import { bytesToJson } from '../../kafka-client/json-record.ts'
import { MalformedError } from '../../protocol/reader.ts'
import type { DecodedRecord } from '../../protocol/records.ts'
import type { EventCodec } from '../../state-machine/state-machine.ts'
import { toSnakeCase } from '../common/io/json-output.ts'

/** The record codec of each internal topic. */
const CODECS: Readonly<Record<string, EventCodec<unknown>>> = {
  __consumer_offsets: groupCodec as EventCodec<unknown>,
  __transaction_state: transactionCodec as EventCodec<unknown>,
  [METADATA_TOPIC]: metadataEventCodec as EventCodec<unknown>,
}
/** Names of event fields that hold a 16-byte UUID. */
const ID_FIELDS = new Set(['id', 'topicId', 'incarnation', 'directoryId'])

/** Matches the names of access control entries whose values are credentials, or would allow guessing them. */
const SECRET_ENTRY_PATTERN = /^(?:user|delegation-token|api-key|cluster-key):/
const HIDDEN = '(hidden)'

/** Returns whether a topic's records contain secrets and must never be printed as raw bytes. */
export function topicHasSecrets(topic: string): boolean {
  return topic === METADATA_TOPIC
}

/**
 * Decodes a record of an internal topic and redacts its secrets. Returns null for other topics and for record
 * types unknown to this version.
 */
export function decodeInternalRecord(
  topic: string,
  { key, value }: DecodedRecord,
): Record<string, unknown> | null {
  const codec = Object.hasOwn(CODECS, topic) ? CODECS[topic] : undefined
  if (codec === undefined) return null
  try {
    const event = codec.decode(key, value)
    const fields = toJsonValue(topicHasSecrets(topic) ? redactSecrets(event as MetadataEvent) : event, '')
    return toSnakeCase(fields) as Record<string, unknown> | null
  } catch (error) {
    if (error instanceof MalformedError || error instanceof MetadataRecordError)
      return { error: error.message }
    throw error
  }
}

function redactSecrets(event: MetadataEvent): MetadataEvent {
  if (
    event.kind !== 'configs-changed' ||
    event.resource !== 'access' ||
    !SECRET_ENTRY_PATTERN.test(event.name)
  )
    return event
  const changes = event.changes.map(([name, value]) => [name, value === null ? null : HIDDEN] as const)
  return { ...event, changes }
}

/** Recursively converts UUIDs, buffers and maps to JSON-serializable values. */
function toJsonValue(value: unknown, name: string): unknown {
  if (typeof value === 'string' && value.length === 16 && ID_FIELDS.has(name))
    return uuidToString(value as Uuid)
  if (typeof value !== 'object' || value === null) return value
  if (Buffer.isBuffer(value)) return bytesToJson(value, false)
  if (value instanceof Map) return [...value].map((entry) => toJsonValue(entry, ''))
  if (Array.isArray(value)) return value.map((element) => toJsonValue(element, ''))
  return Object.fromEntries(Object.entries(value).map(([key, member]) => [key, toJsonValue(member, key)]))
}
