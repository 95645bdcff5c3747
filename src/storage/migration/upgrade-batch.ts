import { Packr } from 'msgpackr'
import {
  BATCH_HEADER_BYTES,
  isBatchCrcValid,
  readBatchHeader,
  writeBatchHeader,
} from '../../protocol/record-batch.ts'
import { RecordCursor } from '../../protocol/record-cursor.ts'
import { writeVarint } from '../../protocol/records.ts'

/** The size of a row in the `attempts` of a `jobs` event. It ends with the hashes of the error's type and message. */
const OLD_ATTEMPT_BYTES = 22
const NEW_ATTEMPT_BYTES = 24
const TYPE_HASH_POSITION = 16
const MESSAGE_HASH_POSITION = 20
/** The deduplication window of a queue that sets none, in format 12. */
const OLD_DEDUPLICATION_WINDOW_MS = 300_000

const packr = new Packr({ useRecords: false })

/** The functions that convert the value of a record, by topic. */
const UPGRADES = new Map<string, (value: Buffer) => Buffer>([
  ['__millrace_metadata', upgradeMetadataRecord],
  ['__millrace_jobs', upgradeJobsRecord],
])

/** Returns whether the records of a topic differ between format 12 and format 13. */
export function needsUpgrade(topic: string): boolean {
  return UPGRADES.has(topic)
}

/**
 * Converts a format 12 batch of a topic that `needsUpgrade`. Offsets, timestamps and epochs stay the same. The header must
 * be valid. A batch with a wrong CRC is returned as it is, so that its reader still detects the corruption.
 */
export function upgradeBatch(topic: string, batch: Buffer): Buffer {
  if (!isBatchCrcValid(batch, 0)) return batch
  const parts = [batch.subarray(0, BATCH_HEADER_BYTES)]
  for (const cursor = new RecordCursor(batch); cursor.next(); ) {
    const { recordPosition, recordEnd, valuePosition, valueLength, headerCount } = cursor
    // The service runtime marks its own records with a header.
    if (headerCount > 0 || valueLength <= 0) {
      parts.push(batch.subarray(recordPosition, recordEnd))
      continue
    }
    const value = UPGRADES.get(topic)!(batch.subarray(valuePosition, valuePosition + valueLength))
    let bodyPosition = recordPosition + 1
    while (batch[bodyPosition - 1]! >= 0x80) bodyPosition++
    // tidy: allow buffer-concat: a migration is not on the data path
    const body = Buffer.concat([
      batch.subarray(bodyPosition, valuePosition - varint(valueLength).length),
      varint(value.length),
      value,
      batch.subarray(valuePosition + valueLength, recordEnd),
    ])
    parts.push(varint(body.length), body)
  }
  // tidy: allow buffer-concat: a migration is not on the data path
  const upgraded = Buffer.concat(parts)
  writeBatchHeader(upgraded, 0, upgraded.length, readBatchHeader(batch, 0))
  return upgraded
}

function varint(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(5)
  return bytes.subarray(0, writeVarint(bytes, 0, value))
}

/** Sets the format version, and drops a topic config that format 13 does not have. */
function upgradeMetadataRecord(value: Buffer): Buffer {
  const [, event, replicaTable] = packr.unpack(value)
  for (const field of event.resource === undefined || event.resource === 'topic'
    ? ['configs', 'changes']
    : [])
    event[field] &&= event[field].filter(([name]: [string]) => name !== 'mirror.upstream')
  return packr.pack([13, event, replicaTable])
}

function upgradeJobsRecord(value: Buffer): Buffer {
  const event = packr.unpack(value)
  if (event.kind === 'jobs' && event.attempts)
    return packr.pack({ ...event, attempts: widenAttempts(event.attempts) })
  if (event.kind !== 'queue-saved') return value
  const { retention_ms, retention_jobs } = event.queue.settings
  // In format 12, these two settings also apply to failed jobs.
  const settings = {
    ...(retention_ms !== undefined && { failed_retention_ms: retention_ms }),
    ...(retention_jobs !== undefined && { failed_retention_jobs: retention_jobs }),
    deduplication_window_ms: OLD_DEDUPLICATION_WINDOW_MS,
    ...event.queue.settings,
  }
  return packr.pack({ ...event, queue: { ...event.queue, settings, receiptScope: '' } })
}

/** Format 12 has a 16-bit hash of the message alone. The hash of format 13 must also tell error types apart. */
function widenAttempts(rows: Buffer): Buffer {
  const widened = Buffer.alloc((rows.length / OLD_ATTEMPT_BYTES) * NEW_ATTEMPT_BYTES)
  for (let from = 0, to = 0; from < rows.length; from += OLD_ATTEMPT_BYTES, to += NEW_ATTEMPT_BYTES) {
    rows.copy(widened, to, from, from + MESSAGE_HASH_POSITION)
    const hash = rows.readInt32BE(from + TYPE_HASH_POSITION) ^ rows.readUInt16BE(from + MESSAGE_HASH_POSITION)
    widened.writeInt32BE(hash, to + MESSAGE_HASH_POSITION)
  }
  return widened
}
