import { recordFromJson } from '../../sdk/kafka/json-record.ts'
import type { OutgoingRecord } from '../../sdk/kafka/record.ts'
import { CliError } from '../common/cli-error.ts'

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
    parsed = JSON.parse(line.toString('utf8'))
  } catch {
    fail('is not valid JSON')
  }
  return recordFromJson(parsed, fail)
}
