import { tryOrNull } from '../../base/errors.ts'
import { parseDateTime } from '../../base/rfc3339.ts'
import { expectedDuration, parseDuration, readDurationMs } from '../../base/units.ts'
import type { StartPosition } from '../../kafka-client/topic-partition.ts'
import { usageError } from './cli-error.ts'

/** A date with an optional time and UTC offset. `Date.parse` would also guess the meaning of CST and other words. */
const ISO_TIME = /^\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?)? ?(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?)?$/i

/** Formats a duration for display: `350ms`, `12.3s`, `4m05s`, `3h20m`, `2d4h`. */
export function formatDuration(durationMs: number): string {
  if (durationMs < 1_000) return `${Math.round(durationMs)}ms`
  // Avoid rounding up to "60.0s".
  if (durationMs < 59_950) return `${(durationMs / 1_000).toFixed(1)}s`
  const seconds = Math.max(60, Math.floor(durationMs / 1_000))
  const minutes = Math.floor(seconds / 60)
  if (minutes < 60) return `${minutes}m${String(seconds % 60).padStart(2, '0')}s`
  const hours = Math.floor(minutes / 60)
  if (hours < 24) return `${hours}h${String(minutes % 60).padStart(2, '0')}m`
  return `${Math.floor(hours / 24)}d${hours % 24}h`
}

/**
 * Parses a position in a partition: `beginning`, `end`, an offset, `+5` from the beginning, `-5` from the
 * end, `@MILLISECONDS`, `@SECONDS` (up to ten digits), an ISO 8601 time, or a duration before `nowMs`.
 * @throws CliError that names `option` if the position is invalid
 */
export function parsePosition(input: string, nowMs: number, option = '--from'): StartPosition {
  // Accept rpk's syntax (@2026-01-31, @-1h). The @ is significant only before a plain number.
  const text = /^@\D|^@\d+\D/.test(input) ? input.slice(1).replace(/^-/, '') : input
  if (text === 'beginning' || text === 'earliest' || text === 'start') return { kind: 'earliest' }
  if (text === 'end' || text === 'latest') return { kind: 'latest' }
  if (/^\d{1,16}$/.test(text)) return { kind: 'offset', offset: Number(text) }
  if (/^\+\d{1,15}$/.test(text)) return { kind: 'earliest', shift: Number(text) }
  if (/^-\d{1,15}$/.test(text)) return { kind: 'latest', shift: Number(text) }
  if (/^@\d{1,15}$/.test(text)) return { kind: 'timestamp', timestampMs: parseUnixTimeMs(text.slice(1)) }
  const agoMs = parseAgo(text, option)
  if (agoMs !== null) return { kind: 'timestamp', timestampMs: Math.max(0, nowMs - agoMs) }
  const timestampMs = parseIsoTime(text, option)
  if (timestampMs !== null) return { kind: 'timestamp', timestampMs }
  throw usageError(
    `invalid ${option} '${input}': expected beginning, end, an offset, -5 (5 before the end), a duration ago (1h), a time (2026-01-31T12:00:00Z) or @MILLISECONDS`,
  )
}

/**
 * Parses an ISO 8601 date or time. Returns null if the text is neither.
 * @throws CliError if the time has no UTC offset and local time is not UTC, because other tools differ on that
 */
export function parseIsoTime(text: string, option: string): number | null {
  const match = ISO_TIME.exec(text)
  const ms = match && parseDateTime(text)
  if (ms === null || match![1] !== undefined) return ms
  const utcMs = Date.parse(`${text.trim()}Z`)
  if (ms === utcMs) return ms
  throw usageError(
    `invalid ${option} '${text}': it could mean ${formatTimestamp(ms)} (local time) or ${formatTimestamp(utcMs)}; add Z or a UTC offset`,
  )
}

/**
 * Parses a time option that is given as a duration before now. Returns null if the text has another form.
 * @throws CliError that names `option` if the duration is ambiguous
 */
export function parseAgo(text: string, option: string): number | null {
  const isDuration = readDurationMs(text.replace(',', '.').replace('M', 'm')) ?? readDurationMs(text)
  return isDuration === null ? null : parseDurationOption(option, text)
}

/**
 * Parses a Unix time. Up to ten digits are read as seconds, because as milliseconds they would be a date in
 * 1970.
 */
function parseUnixTimeMs(digits: string): number {
  return digits.length <= 10 ? Number(digits) * 1_000 : Number(digits)
}

/**
 * Splits a kcat- or rpk-style range (`10-20`, `10:20`, `:20`, `10:end`, `@2h:1h`) into its inclusive start
 * and exclusive end. Returns null if the text is a single position.
 */
export function splitRange(text: string): readonly [from: string, until: string] | null {
  const offsets = /^(\d+)[:-](\d+|end)$/.exec(text) ?? /^():(\d+|end)$/.exec(text)
  const times = /^(@.+):(@.+)$/.exec(text) ?? /^(@[^:]+):(.+)$/.exec(text)
  if (offsets !== null) return [offsets[1] === '' ? 'beginning' : offsets[1]!, offsets[2]!]
  if (times === null || Number.isFinite(Date.parse(text.slice(1)))) return null
  const [, from, until] = times
  return [from!, until === 'end' || until!.startsWith('@') ? until! : `@${until}`]
}

/**
 * Formats a Unix timestamp as ISO 8601. Falls back to the raw number if it is not a valid date, because
 * records can carry any timestamp.
 */
export function formatTimestamp(timestampMs: number): string {
  const time = new Date(timestampMs)
  return Number.isNaN(time.getTime()) ? String(timestampMs) : time.toISOString()
}

/**
 * Parses the value of a duration option into milliseconds. Returns null if the option is absent.
 * @throws CliError that names `option` if the value is invalid or too short
 */
export function parseDurationOption(
  option: string,
  text: string | undefined,
  durationMsMin = 0,
): number | null {
  if (text === undefined) return null
  const durationMs = tryOrNull(() => parseDuration(text))
  if (durationMs !== null && durationMs >= durationMsMin) return durationMs
  const expected = durationMs === null ? expectedDuration(text) : `at least ${durationMsMin}ms`
  throw usageError(`invalid ${option} '${text}': expected ${expected}`)
}
