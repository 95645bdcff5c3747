import { recordOfJson } from '../src/client/json-record.ts'
import type { OutgoingRecord } from '../src/client/record.ts'
import { CliError } from './exit-code.ts'

/** Parses a record out of a line as `consume --json` prints it. Throws CliError with the number of the line. */
export function recordOfLine(line: Buffer, number: number): OutgoingRecord {
  const fail = (what: string): never => {
    throw new CliError(`input line ${number} ${what}`)
  }
  let parsed: unknown
  try {
    parsed = JSON.parse(line.toString('utf8'))
  } catch {
    fail('is not valid JSON')
  }
  return recordOfJson(parsed, fail)
}
