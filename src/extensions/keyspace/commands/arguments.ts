import { parseDatabase } from '../../../endpoint/resp-database.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { CommandError } from './command.ts'
import { type Integer, parseInteger } from './numbers.ts'

export const SYNTAX_ERROR = new CommandError('ERR syntax error')
export const NO_SUCH_KEY = new CommandError('ERR no such key')
export const OVERFLOW = new CommandError('ERR increment or decrement would overflow')
export const NOT_A_FLOAT = 'ERR value is not a valid float'
const NOT_AN_INTEGER = 'ERR value is not an integer or out of range'
const KEYWORD_LENGTH_MAX = 32

export function arityError(name: ByteString): CommandError {
  return new CommandError(`ERR wrong number of arguments for '${keyword(name)}' command`)
}

/** Returns the name of a command or option in lower case, or an empty string if the argument cannot be one. */
export function keyword(text: ByteString | undefined): string {
  return text === undefined || text.length > KEYWORD_LENGTH_MAX ? '' : text.toLowerCase()
}

/** Parses a 64-bit integer, or throws `error` as a `CommandError`. */
export function toInteger(text: ByteString, error = NOT_AN_INTEGER): Integer {
  const value = parseInteger(text)
  if (value === undefined) throw new CommandError(error)
  return value
}

/** Parses a 64-bit integer that need not be exact above 2^53, such as an index. */
export function toNumber(text: ByteString): number {
  return Number(toInteger(text))
}

/** Parses an integer that must not be negative. */
export function toCount(text: ByteString, error = 'ERR value is out of range, must be positive'): number {
  const value = parseInteger(text) ?? -1
  if (value < 0) throw new CommandError(error)
  return Number(value)
}

/** Parses the index of a database. */
export function toDatabase(text: ByteString): number {
  const database = parseDatabase(text)
  if (typeof database !== 'number') throw new CommandError(database.error)
  return database
}

/** Converts inclusive indexes, which count from the end if negative, to a range within `size`. */
export function indexRange(first: number, last: number, size: number): [start: number, end: number] {
  const start = Math.max(first < 0 ? size + first : first, 0)
  const end = Math.min((last < 0 ? size + last : last) + 1, size)
  return start < end ? [start, end] : [0, 0]
}

/** Calls `test` for each item, and returns how many calls returned true. */
export function countIf(items: readonly ByteString[], test: (item: ByteString) => boolean): number {
  let count = 0
  for (const item of items) if (test(item)) count++
  return count
}
