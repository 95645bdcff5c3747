import type { ConsumedRecord } from '../../kafka-client/record.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import { type BinaryEncoding, parseFormatString } from './format-string.ts'

/** The record fields that a `consume --format` string can print. */
type PrintedRecord = Omit<ConsumedRecord, 'leaderEpoch'>

type Part = Buffer | TokenFormatter

const TOKENS: Readonly<Record<string, TokenFormatter>> = {
  t: (record) => record.topic,
  p: (record) => String(record.partition),
  o: (record) => String(record.offset),
  k: (record) => record.key,
  v: (record) => record.value,
  s: (record) => record.value,
  K: (record) => String(record.key?.length ?? -1),
  S: (record) => String(record.value?.length ?? -1),
  T: (record) => String(record.timestampMs),
  d: (record) => formatTimestamp(record.timestampMs),
  h: (record) => record.headers.map(({ key, value }) => `${key}=${value ?? 'NULL'}`).join(','),
}

/**
 * Compiles a kcat-style `consume --format` string into a function that formats a record. A null key or value
 * prints nothing.
 * - %t, %p, %o: topic, partition, offset
 * - %k, %v (or %s): key, value; append `{hex}` or `{base64}` to encode them
 * - %K, %S: key and value size in bytes, or -1 if null
 * - %h: headers as `name=value,…`
 * - %T, %d: timestamp in ms, and in ISO 8601
 * - %i: number of printed records, including this one
 * - %%, `\n`, `\r`, `\t`, `\0`, `\\`, `\xHH`: escapes
 */
export function compileOutputFormat(format: string): (record: PrintedRecord) => Buffer {
  let printedCount = 0
  const parts = parseFormatString(format, `${Object.keys(TOKENS).join('')}i`).map((part): Part => {
    if (Buffer.isBuffer(part)) return part
    return part.token === 'i' ? () => String(printedCount) : withEncoding(TOKENS[part.token]!, part.encoding)
  })
  return (record) => {
    printedCount++
    const pieces = parts.map((part) => (typeof part === 'function' ? part(record) : part))
    return Buffer.concat(
      pieces.map((piece) => (typeof piece === 'string' ? Buffer.from(piece) : (piece ?? EMPTY))),
    )
  }
}

type TokenFormatter = (record: PrintedRecord) => string | Buffer | null

function withEncoding(token: TokenFormatter, encoding: BinaryEncoding | null): TokenFormatter {
  if (encoding === null) return token
  return (record) => {
    const bytes = token(record)
    return Buffer.isBuffer(bytes) ? bytes.toString(encoding) : bytes
  }
}

const EMPTY = Buffer.alloc(0)
