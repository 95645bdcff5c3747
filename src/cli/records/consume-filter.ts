import { messageOf } from '../../base/errors.ts'
import {
  type BytesFilter,
  containing,
  createRecordFilter,
  type RecordConditions,
} from '../../kafka-client/search/record-filter.ts'
import { usageError } from '../common/cli-error.ts'

/**
 * Builds the record predicate for the filter options of `consume`, or returns null if none is set. Each
 * pattern is a substring or a regular expression in slashes (`/^a.*b$/i`), and all must match.
 */
export function createConsumeFilter(options: RecordConditions) {
  const filter = createRecordFilter(options, createBytesFilter)
  if (typeof filter === 'string') throw usageError(filter)
  return filter
}

function createBytesFilter(text: string, option: string): BytesFilter {
  const [, pattern, flags] = /^\/(.+)\/([imsu]*)$/s.exec(text) ?? []
  if (pattern === undefined) return containing(text)
  try {
    const expression = new RegExp(pattern, flags)
    return (bytes) => bytes !== null && expression.test(bytes.toString('utf8'))
  } catch (error) {
    throw usageError(`invalid --${option} pattern: ${messageOf(error)}`)
  }
}
