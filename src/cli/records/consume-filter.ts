import type { ConsumedRecord } from '../../sdk/kafka/record.ts'
import { messageOf, usageError } from '../common/cli-error.ts'

/** Tests a record key, value or header value against a search pattern. Null never matches. */
type BytesFilter = (bytes: Buffer | null) => boolean

/** The options that select records for `consume`. */
interface RecordFilterOptions {
  readonly key?: string
  readonly value?: string
  readonly header?: readonly (readonly [string, string])[]
}

/**
 * Builds the record predicate for `consume --key`, `--value` and `--header`, or returns null if none is set.
 * Each option is a substring or a regular expression in slashes (`/^a.*b$/i`), and all must match.
 */
export function createConsumeFilter(
  options: RecordFilterOptions,
): ((record: ConsumedRecord) => boolean) | null {
  const key = options.key === undefined ? null : createBytesFilter(options.key, '--key')
  const value = options.value === undefined ? null : createBytesFilter(options.value, '--value')
  const headers = (options.header ?? []).map(
    ([name, text]) => [name, createBytesFilter(text, '--header')] as const,
  )
  if (key === null && value === null && headers.length === 0) return null
  return (record) =>
    (key === null || key(record.key)) &&
    (value === null || value(record.value)) &&
    headers.every(([name, filter]) =>
      record.headers.some((header) => header.key === name && filter(header.value)),
    )
}

function createBytesFilter(text: string, option: string): BytesFilter {
  const [, pattern, flags] = /^\/(.+)\/([imsu]*)$/s.exec(text) ?? []
  if (pattern === undefined) {
    const substring = Buffer.from(text)
    return (bytes) => bytes?.includes(substring) === true
  }
  try {
    const expression = new RegExp(pattern, flags)
    return (bytes) => bytes !== null && expression.test(bytes.toString('utf8'))
  } catch (error) {
    throw usageError(`invalid ${option} pattern: ${messageOf(error)}`)
  }
}
