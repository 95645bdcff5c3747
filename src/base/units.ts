/**
 * The spelling of durations and sizes in every flag, field, config and form; see docs/reference/units.md. The
 * console bundles this file, so it imports nothing.
 */

/** The length of each unit that a duration can have. */
export const UNIT_MS = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const

const TEXT_LENGTH_MAX = 64
const DURATION_PART = /(\d+(?:\.\d+)?) ?(ms|min|[smhdw]) ?/giy
/** An ISO 8601 duration without years and months, which have no fixed length. */
const ISO_DURATION = /^P(\d+W)?(\d+D)?(?:T(?=\d)(\d+H)?(\d+M)?([\d.]+S)?)?$/
const MINUTES_OR_MONTHS = /^([\d.]+) ?M(?![a-zA-Z])/
const SIZE = /^(\d+(?:\.\d+)?) ?(?:([KMGTP])(i)?)?B?(?:\/s)?$/i
const BITS_OR_BYTES = /^([\d.]+ ?[KMGTP])b/

/** Multiplies without the error of binary fractions, which makes 1.1 * 1000 more than 1100. */
function scale(count: string, unit: number): number {
  const product = Number(count) * unit
  return Number.isInteger(product) ? product : Number(product.toPrecision(15))
}

/**
 * Returns the milliseconds in a duration such as `90s`, `1h30m`, `1.5 h` or `PT30S`, which may include a fraction.
 * Returns null if the text is invalid or ambiguous.
 */
export function readDurationMs(input: string): number | null {
  const trimmed = input.trim()
  if (trimmed.length > TEXT_LENGTH_MAX || MINUTES_OR_MONTHS.test(trimmed)) return null
  const text = ISO_DURATION.exec(trimmed)?.slice(1).join('') ?? trimmed
  let totalMs = 0
  let end = 0
  for (let part = DURATION_PART.exec(text); part !== null; part = DURATION_PART.exec(text)) {
    const unit = part[2]!.length === 3 ? 'm' : (part[2]!.toLowerCase() as keyof typeof UNIT_MS)
    totalMs += scale(part[1]!, UNIT_MS[unit])
    end = DURATION_PART.lastIndex
  }
  return end > 0 && end === text.length && totalMs <= Number.MAX_SAFE_INTEGER ? totalMs : null
}

/** Describes a valid duration after "expected" or "must be". Adds both readings of `text` if it is ambiguous. */
export function expectedDuration(text: string): string {
  const ms = readDurationMs(text)
  const count = MINUTES_OR_MONTHS.exec(text.trim())?.[1]
  const readings =
    (count && `minutes (${count}m) or months (${scale(count, 30)}d)`) ||
    (/^\d{1,16}(\.\d{1,9})?$/.test(text) && `${text}s or ${text}ms`) ||
    (ms !== null && !Number.isInteger(ms) && `${Math.floor(ms)}ms or ${Math.ceil(ms)}ms`)
  return withReadings('a duration such as 500ms, 30s or 1h30m', text, readings)
}

function withReadings(expected: string, text: string, readings: string | false | undefined): string {
  if (text.length > TEXT_LENGTH_MAX) return expected
  const found = /^\d+,\d/.test(text) ? `${text.replace(',', '.')} or ${text.replaceAll(',', '')}` : readings
  return found ? `${expected}; ${text} could mean ${found}` : expected
}

/**
 * Parses a duration into whole milliseconds.
 * @throws RangeError with a message for the user
 */
export function parseDuration(text: string): number {
  const ms = readDurationMs(text)
  if (ms !== null && Number.isInteger(ms)) return ms
  throw new RangeError(`expected ${expectedDuration(text)}`)
}

/** Formats whole milliseconds exactly and in one unit, such as `90m`. Every release can read this form. */
export function exactDuration(ms: number): string {
  const unit =
    ms === 0 ? 's' : ((['d', 'h', 'm', 's'] as const).find((each) => ms % UNIT_MS[each] === 0) ?? 'ms')
  return `${ms / UNIT_MS[unit]}${unit}`
}

/** Formats bytes exactly, such as `40MiB` or `20MB`. */
export function exactSize(bytes: number): string {
  const unit =
    ['GiB', 'GB', 'MiB', 'MB', 'KiB', 'kB'].find((each) => bytes % parseSize(`1${each}`) === 0) ?? 'B'
  return `${bytes / parseSize(`1${unit}`)}${unit}`
}

/**
 * Parses a size or a rate into bytes: `1024`, `20MB` (powers of 1000), `1.5 GiB` (powers of 1024) or `20MB/s`. A
 * multiple of a larger unit, such as `1.1KiB`, is rounded to a byte, so that a printed size is valid.
 * @throws RangeError with a message for the user
 */
export function parseSize(input: string): number {
  const text = input.trim()
  const [, count, prefix, binary] = SIZE.exec(text) ?? []
  const power = prefix === undefined ? 0 : 'KMGTP'.indexOf(prefix.toUpperCase()) + 1
  const exact = Number(count) * (binary ? 1024 : 1000) ** power
  const bytes = power > 0 && exact >= 1 ? Math.round(exact) : exact
  const amount = BITS_OR_BYTES.exec(text)?.[1]
  if (Number.isSafeInteger(bytes) && amount === undefined) return bytes
  const readings = amount && `bytes (${amount}B) or bits (an eighth of that)`
  throw new RangeError(
    `expected ${withReadings('a size in whole bytes, such as 1024, 20MB or 1GiB', text, readings)}`,
  )
}

const CONFIG_UNITS = { ms: 'ms', seconds: 's', minutes: 'm', hours: 'h' } as const

/** Returns the unit of a config or quota, which its name determines, or null if it is neither a duration nor a size. */
export function unitOfConfig(name: string): keyof typeof CONFIG_UNITS | 'bytes' | null {
  if (/\bbytes\b|(buffer|receive)\.size$|throttled\.rate$|byte_rate$/.test(name)) return 'bytes'
  return (/\.(ms|seconds|minutes|hours)$/.exec(name)?.[1] as keyof typeof CONFIG_UNITS | undefined) ?? null
}

/**
 * Converts a config value such as `7d` or `1GiB` to the plain number that Kafka's protocol and tools use. Returns
 * any other value unchanged.
 * @throws RangeError that names the config
 */
export function toBaseUnit(name: string, text: string): string {
  const unit = unitOfConfig(name)
  if (unit === null || !/^\s*P?T?\d/.test(text) || !Number.isNaN(Number(text))) return text
  try {
    const value = unit === 'bytes' ? parseSize(text) : parseDuration(text) / UNIT_MS[CONFIG_UNITS[unit]]
    if (Number.isInteger(value)) return String(value)
    throw new RangeError(`expected whole ${unit}, such as ${Math.floor(value)} or ${Math.ceil(value)}`)
  } catch (error) {
    throw new RangeError(`Invalid value ${text} for configuration ${name}: ${(error as Error).message}`)
  }
}
