import { UNIT_MS } from '../../base/units.ts'

const EXACT = new Intl.NumberFormat('en-US', { maximumFractionDigits: 2 })
const COMPACT = new Intl.NumberFormat('en-US', { notation: 'compact', maximumSignificantDigits: 3 })
const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']

/** Adds thousands separators. A decimal string keeps all of its integer digits. */
export function formatNumber(value: number | bigint | string): string {
  return EXACT.format(value as number)
}

/** Formats an optional number. Tables and stats show a dash for the result null. */
export function ifKnown(value: number | undefined, format: (value: number) => string): string | null {
  return value === undefined ? null : format(value)
}

/** Formats an `archived_bytes` field. Returns null for a topic that is not tiered. */
export function formatArchivedBytes(bytes: number | null | undefined): string | null {
  return bytes === null ? 'unknown' : ifKnown(bytes, formatBytes)
}

/** Rounds a rate or an estimate to three digits, such as "12.3K". */
export function formatCompact(value: number): string {
  return COMPACT.format(value)
}

/** Returns a count with its noun, such as "1 topic" or "2 topics". */
export function formatCount(count: number, noun: string, plural = `${noun}s`): string {
  return `${formatNumber(count)} ${count === 1 ? noun : plural}`
}

/** Formats a size in binary units, such as "1.5 MiB". */
export function formatBytes(bytes: number): string {
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), BYTE_UNITS.length - 1)
  return `${Number((bytes / 1024 ** power).toFixed(1))} ${BYTE_UNITS[power]}`
}

/** Rounds a duration to its largest unit, such as "1.5 h". */
export function formatDuration(durationMs: number): string {
  const unit = (['d', 'h', 'm', 's'] as const).find((each) => durationMs >= UNIT_MS[each]) ?? 'ms'
  const count = durationMs / UNIT_MS[unit]
  return `${Number(count.toFixed(count < 1 ? 2 : count < 10 ? 1 : 0))} ${unit === 'm' ? 'min' : unit}`
}

/** Replaces control, bidirectional and zero-width characters with their code points. Keeps tabs and newlines. */
export function revealControls(text: string): string {
  return text.replace(
    /(?![\t\n])[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\u2060\ufeff]/gu,
    (character) => `‹U+${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}›`,
  )
}

/**
 * Returns the text that the user must type to confirm a deletion: the resource's name if there is only one
 * and it is easy to type, or else a count such as "2 topics".
 */
export function confirmationOf(names: readonly string[], noun: string): string {
  return names.length === 1 && /^[!-~]{1,249}$/.test(names[0]!) ? names[0]! : formatCount(names.length, noun)
}
