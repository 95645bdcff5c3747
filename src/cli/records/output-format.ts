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
 * Compiles a kcat-style `consume --format` string into a function that formats records. Its next call
 * overwrites the returned buffer. A null key or value prints nothing.
 * - %t, %p, %o: topic, partition, offset
 * - %k, %v (or %s): key, value; append `{hex}` or `{base64}` to encode them
 * - %K, %S: key and value size in bytes, or -1 if null
 * - %h: headers as `name=value,…`
 * - %T, %d: timestamp in ms, and in ISO 8601
 * - %i: number of printed records, including this one
 * - %%, `\n`, `\r`, `\t`, `\0`, `\\`, `\xHH`: escapes
 */
export function compileOutputFormat(format: string): (records: readonly PrintedRecord[]) => Buffer {
  let printedCount = 0
  const parts = parseFormatString(format, `${Object.keys(TOKENS).join('')}i`).map((part): Part => {
    if (Buffer.isBuffer(part)) return part
    return part.token === 'i' ? () => String(printedCount) : withEncoding(TOKENS[part.token]!, part.encoding)
  })
  let output = Buffer.alloc(0)
  return (records) => {
    let end = 0
    for (const record of records) {
      printedCount++
      for (const part of parts) {
        const piece = typeof part === 'function' ? part(record) : part
        if (piece === null) continue
        const endMax = end + (typeof piece === 'string' ? 3 * piece.length : piece.length)
        if (endMax > output.length) output = Buffer.concat([output], 2 * endMax)
        end = append(output, end, piece)
      }
    }
    return output.subarray(0, end)
  }
}

/** Writes a piece and returns its end. For a few ASCII characters, a loop is faster than a call to Node.js. */
function append(output: Buffer, position: number, piece: string | Buffer): number {
  if (typeof piece === 'string') {
    for (let index = 0; index < piece.length; index++) {
      const code = piece.charCodeAt(index)
      if (code >= 0x80 || piece.length > 32) return position + output.write(piece, position)
      output[position + index] = code
    }
  } else if (piece.length === 1) output[position] = piece[0]!
  else output.set(piece, position)
  return position + piece.length
}

type TokenFormatter = (record: PrintedRecord) => string | Buffer | null

function withEncoding(token: TokenFormatter, encoding: BinaryEncoding | null): TokenFormatter {
  if (encoding === null) return token
  return (record) => {
    const bytes = token(record)
    return Buffer.isBuffer(bytes) ? bytes.toString(encoding) : bytes
  }
}
