import { CliError, EXIT_NOT_FOUND } from '../cli-error.ts'
import type { SnakeCaseOnly } from '../io/json-output.ts'
import { formatFields, type Output } from '../io/output.ts'
import { escapeControlChars } from '../io/table.ts'

/**
 * Implements `describe` for a resource whose list entry has all its fields.
 * @throws CliError if `entry` is undefined
 */
export function describeListed<Entry extends object>(
  output: Output,
  heading: string,
  entry: (Entry & SnakeCaseOnly<Entry>) | undefined,
): Promise<void> {
  if (entry === undefined) throw new CliError(`${heading} does not exist`, EXIT_NOT_FOUND)
  const fields = Object.entries(entry).map(([name, value]) => [
    name,
    typeof value === 'string' ? escapeControlChars(value) : value,
  ])
  return output.data<Entry>(entry, formatFields(heading, Object.fromEntries(fields)))
}
