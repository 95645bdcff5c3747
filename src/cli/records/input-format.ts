import { parseJson } from '../../base/exact-json.ts'
import type { Mutable } from '../../base/mutable.ts'
import { recordFromJson } from '../../kafka-client/json-record.ts'
import type { OutgoingRecord, RecordHeader } from '../../kafka-client/record.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import { type BinaryEncoding, type FormatPart, parseFormatString } from './format-string.ts'

/** Parses one input line. Throws a `CliError` that names `lineNumber` if the line is invalid. */
export type LineParser = (line: Buffer, lineNumber: number) => OutgoingRecord

const TOKENS = 'kvpTh'
/** Matches the digits of an encoded field. Hex may start with `0x`, or with `\x` as in psql's output. */
const ENCODED = { hex: /^(?:0x|\\x)?([\da-f]*)$/i, base64: /^([\w+/-]*)={0,2}$/ }

interface Field {
  readonly token: string
  readonly encoding: BinaryEncoding | null
  /**
   * The bytes that terminate this field of a `produce --format` input line, or null if the field extends to
   * the end of the line.
   */
  readonly delimiter: Buffer | null
}

/**
 * Compiles a `produce --format` string into a function that parses an input line into a record.
 *
 * The tokens are %k (key), %v (value), %p (partition), %T (timestamp in ms) and %h (headers as
 * `name=value,…`). Each field ends at the literal that follows it, or at the end of the line. `%k{hex}` and
 * `%v{base64}` decode binary data.
 * @throws CliError if the format is invalid. The returned function throws CliError if a line does not match.
 */
export function compileInputFormat(format: string): LineParser {
  const parts = parseFormatString(format.replace(/\\n$/, ''), TOKENS)
  const prefix = Buffer.isBuffer(parts[0]) ? parts[0] : Buffer.alloc(0)
  const fields = toFields(parts)
  return (line, lineNumber) => {
    const fail = (reason: string): never => {
      throw new CliError(`input line ${lineNumber} ${reason}`)
    }
    if (prefix.length > 0 && !line.subarray(0, prefix.length).equals(prefix))
      fail(`does not start with '${prefix}', which --format requires`)
    const record: Mutable<OutgoingRecord> = { key: null, value: null, headers: [] }
    let position = prefix.length
    for (const { token, encoding, delimiter } of fields) {
      const next = delimiter === null ? line.length : line.indexOf(needleOf(delimiter), position)
      if (next < 0) return fail(`has no '${delimiter}' after %${token}, which --format requires`)
      const bytes = line.subarray(position, next)
      setField(record, token, decodeField(bytes, encoding, fail), fail)
      position = next + (delimiter?.length ?? 0)
    }
    if (position < line.length) fail('has extra text after the end of the --format pattern')
    return record
  }
}

/** Returns a separator in the form that `Buffer.indexOf` finds fastest. */
export const needleOf = (separator: Buffer) => (separator.length === 1 ? separator[0]! : separator)

function toFields(parts: readonly FormatPart[]): Field[] {
  const fields: Field[] = []
  for (const [index, part] of parts.entries()) {
    if (Buffer.isBuffer(part)) continue
    const next = parts[index + 1]
    if (next !== undefined && !Buffer.isBuffer(next))
      throw usageError(`--format needs a separator between %${part.token} and %${next.token}`)
    if (fields.some(({ token }) => token === part.token))
      throw usageError(`--format contains %${part.token} more than once`)
    fields.push({ ...part, delimiter: next ?? null })
  }
  if (fields.length === 0) throw usageError('--format must contain at least one of %k %v %p %T %h')
  return fields
}

function decodeField(
  bytes: Buffer,
  encoding: BinaryEncoding | null,
  fail: (reason: string) => never,
): Buffer {
  if (encoding === null) return bytes
  const text = bytes.toString('latin1').trim()
  // Buffer.from ignores or stops at an invalid character.
  const digits = ENCODED[encoding].exec(text)?.[1]
  if (digits === undefined || (encoding === 'hex' ? digits.length % 2 : digits.length % 4) === 1)
    return fail(`has '${text.slice(0, 40)}', which is not valid ${encoding}`)
  return Buffer.from(digits, encoding)
}

function setField(
  record: Mutable<OutgoingRecord>,
  token: string,
  bytes: Buffer,
  fail: (reason: string) => never,
): void {
  if (token === 'k') record.key = bytes
  else if (token === 'v') record.value = bytes
  else if (token === 'h') record.headers = parseHeaders(bytes.toString(), fail)
  else if (/^\d{1,15}$/.test(bytes.toString()))
    record[token === 'p' ? 'partition' : 'timestampMs'] = Number(bytes.toString())
  else fail(`has '${bytes}' for %${token}, which must be a non-negative integer`)
}

function parseHeaders(text: string, fail: (reason: string) => never): RecordHeader[] {
  if (text === '') return []
  return text.split(',').map((pair) => {
    const equals = pair.indexOf('=')
    if (equals <= 0) return fail(`has an invalid header '${pair}': expected name=value`)
    return { key: pair.slice(0, equals), value: Buffer.from(pair.slice(equals + 1)) }
  })
}

/**
 * Parses a record from a line in the format of `consume --json`.
 * @throws CliError with the line number if the line is invalid
 */
export function parseJsonRecordLine(line: Buffer, lineNumber: number): OutgoingRecord {
  const fail = (reason: string): never => {
    throw new CliError(`input line ${lineNumber} ${reason}`)
  }
  let parsed: unknown
  try {
    parsed = parseJson(line.toString('utf8'))
  } catch (error) {
    fail(error instanceof RangeError ? `is invalid: ${error.message}` : 'is not valid JSON')
  }
  return recordFromJson(parsed, fail)
}
