import { bytesToJson } from '../../kafka-client/json-record.ts'
import {
  batchBaseOffset,
  batchBaseSequence,
  batchBaseTimestamp,
  batchBytes,
  batchCompression,
  batchCrc,
  batchHasLogAppendTime,
  batchIsControl,
  batchIsTransactional,
  batchLastOffset,
  batchLastSequence,
  batchLeaderEpoch,
  batchMaxTimestamp,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
} from '../../protocol/record-batch.ts'
import type { DecodedRecord } from '../../protocol/records.ts'
import type { DumpedBatch } from '../../storage/inspection/batch-dump.ts'
import { escapeControlChars } from '../common/io/table.ts'

/** Reads a record batch header into the fields that docs/reference/cli.md documents for `log dump`. */
export function readBatchFields({ buffer, position, filePosition, isValid }: DumpedBatch) {
  return {
    position: filePosition,
    bytes: batchBytes(buffer, position),
    baseOffset: batchBaseOffset(buffer, position),
    lastOffset: batchLastOffset(buffer, position),
    records: batchRecordCount(buffer, position),
    leaderEpoch: batchLeaderEpoch(buffer, position),
    producerId: batchProducerId(buffer, position),
    producerEpoch: batchProducerEpoch(buffer, position),
    baseSequence: batchBaseSequence(buffer, position),
    lastSequence: batchLastSequence(buffer, position),
    compression: batchCompression(buffer, position),
    transactional: batchIsTransactional(buffer, position),
    control: batchIsControl(buffer, position),
    logAppendTime: batchHasLogAppendTime(buffer, position),
    baseTimestamp: batchBaseTimestamp(buffer, position),
    maxTimestamp: batchMaxTimestamp(buffer, position),
    crc: batchCrc(buffer, position),
    valid: isValid,
  }
}

/** The fields of a batch in the output of `log dump`. */
type BatchFields = ReturnType<typeof readBatchFields>

/** Formats a record batch header as one line. Omits the producer and compression if the batch has none. */
export function formatBatchLine(batch: BatchFields): string {
  const parts = [
    `offsets ${batch.baseOffset}-${batch.lastOffset}`,
    `position ${batch.position}`,
    `bytes ${batch.bytes}`,
    `records ${batch.records}`,
    `epoch ${batch.leaderEpoch}`,
    `time ${formatTime(batch.maxTimestamp)}${batch.logAppendTime ? ' (append)' : ''}`,
  ]
  if (batch.producerId >= 0)
    parts.push(
      `producer ${batch.producerId} epoch ${batch.producerEpoch} sequence ${batch.baseSequence}-${batch.lastSequence}`,
    )
  if (batch.compression !== 'none') parts.push(String(batch.compression))
  if (batch.transactional) parts.push('transactional')
  if (batch.control) parts.push('control')
  parts.push(`crc ${batch.crc.toString(16).padStart(8, '0')}${batch.valid ? '' : ' INVALID'}`)
  return parts.join('  ')
}

/** Formats a record as one indented line of `log dump` output. */
export function formatRecordLine({ offset, timestamp, key, value, headers }: DecodedRecord): string {
  const parts = [
    `offset ${offset}`,
    `time ${formatTime(timestamp)}`,
    `key ${formatPayload(key)}`,
    `value ${formatPayload(value)}`,
  ]
  if (headers.length > 0)
    parts.push(
      `headers ${headers.map((header) => `${escapeControlChars(header.key)}=${formatPayload(header.value)}`).join(',')}`,
    )
  return `    ${parts.join('  ')}`
}

/** Converts a record to its `log dump --json` output. */
export function dumpedRecordToJson({ offset, timestamp, key, value, headers }: DecodedRecord) {
  return {
    offset,
    timestamp,
    key: bytesToJson(key, false),
    value: bytesToJson(value, false),
    headers: headers.map((header) => ({ key: header.key, value: bytesToJson(header.value, false) })),
  }
}

/**
 * Returns `commit` or `abort` for a transaction marker, based on the type in the record key (rule E12). Other
 * control types are shown by number.
 */
export function formatControlRecord({ key }: DecodedRecord): string {
  const type = key !== null && key.length >= 4 ? key.readInt16BE(2) : -1
  return type === 0 ? 'abort' : type === 1 ? 'commit' : `control type ${type}`
}

function formatPayload(bytes: Buffer | null): string {
  if (bytes === null) return 'null'
  const text = bytesToJson(bytes, false)
  return typeof text === 'string' ? escapeControlChars(text) : `base64:${bytes.toString('base64')}`
}

function formatTime(timestampMs: number): string {
  return timestampMs < 0 || timestampMs > 8.64e15 ? String(timestampMs) : new Date(timestampMs).toISOString()
}
