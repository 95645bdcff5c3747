/**
 * Declarative config definitions, like Kafka's ConfigDef. Each gives an option's type, default and
 * description. Parsing, responses to clients and the documentation all use the same definition.
 */

export type OptionType = keyof ParsedTypes

/** The optional attributes of a config definition. */
export interface OptionDetails {
  /** The inclusive bounds of a numeric option. */
  readonly min?: number
  readonly max?: number
  /** The allowed values, or the allowed elements of a list. */
  readonly oneOf?: readonly string[]
  /** Whether `oneOf` is case-insensitive. */
  readonly ignoreCase?: boolean
  /** Validates a value that parsed successfully. Returns an error message, or null if the value is valid. */
  readonly check?: (text: string) => string | null
  /** Whether the value can be changed while the broker runs. */
  readonly dynamic?: boolean
  /**
   * `broker` if each broker may have its own value, as for an address, a path or a limit that follows its hardware.
   * Otherwise, `millrace cluster health` warns if the brokers of a cluster differ in this option (ADR 138).
   */
  readonly scope?: 'broker'
  /**
   * Returns the part of a valid value that must be the same on all brokers, whatever the scope. Null stands for an
   * unset option.
   */
  readonly sharedPart?: (text: string) => string | null
  /**
   * Why the option is accepted and reported but has no effect in Millrace. Absent if the option takes effect.
   */
  readonly ignoredReason?: string
  /** Whether the option is specific to Millrace and does not exist in Kafka. */
  readonly isMillraceOnly?: boolean
  /** Describes how the option deliberately differs from Kafka's. */
  readonly kafkaDifference?: string
}

/** The definition of one config option. */
export interface OptionDefinition<
  Type extends OptionType = OptionType,
  Default extends string | null = string | null,
> extends OptionDetails {
  readonly type: Type
  /** The default value as text, or null if there is none. */
  readonly default: Default
  readonly doc: string
}

interface ParsedTypes {
  readonly boolean: boolean
  readonly short: number
  readonly int: number
  readonly long: number
  readonly double: number
  readonly string: string
  readonly list: readonly string[]
  readonly class: string
  readonly password: string
}

export type OptionTable = Readonly<Record<string, OptionDefinition>>

/** The type of an option's parsed value. It includes null only if the option has no default. */
export type OptionValue<Definition extends OptionDefinition> =
  | ParsedTypes[Definition['type']]
  | (Definition['default'] extends string ? never : null)

export type OptionValues<Table extends OptionTable> = {
  readonly [Name in keyof Table]: OptionValue<Table[Name]>
}

function optionFactory<const Type extends OptionType>(type: Type) {
  return <const Default extends string | null>(
    defaultValue: Default,
    doc: string,
    details: OptionDetails = {},
  ): OptionDefinition<Type, Default> => ({ type, default: defaultValue, doc, ...details })
}

export const boolean = optionFactory('boolean')
export const short = optionFactory('short')
export const int = optionFactory('int')
/** Defines a 64-bit integer option. Parsed values are clamped to the safe integer range, ±(2^53 - 1). */
export const long = optionFactory('long')
export const double = optionFactory('double')
export const string = optionFactory('string')
export const list = optionFactory('list')
export const className = optionFactory('class')
export const password = optionFactory('password')

/** Marks all options of a table as specific to Millrace. */
export function millraceOnly<Table extends OptionTable>(table: Table): Table {
  const entries = Object.entries(table).map(([name, option]) => [name, { ...option, isMillraceOnly: true }])
  return Object.fromEntries(entries)
}

/**
 * Returns 'honoured' if an option takes effect, or 'accepted' if it is only reported for Kafka compatibility.
 */
export function optionSupport(definition: OptionDefinition): 'honoured' | 'accepted' {
  return definition.ignoredReason === undefined ? 'honoured' : 'accepted'
}

/** Thrown when broker settings are invalid. `errors` has one message for each problem found. */
export class OptionsError extends Error {
  override readonly name = 'OptionsError'
  readonly errors: readonly string[]

  constructor(errors: readonly string[]) {
    super(errors.join('; '))
    this.errors = errors
  }
}

type ParseResult<Value> = { readonly value: Value } | { readonly error: string }

const INTEGER_RANGES = {
  short: [-32768n, 32767n],
  int: [-2147483648n, 2147483647n],
  long: [-(2n ** 63n), 2n ** 63n - 1n],
} as const

const INTEGER_DIGITS_MAX = 20
const DOUBLE_TEXT = /^[+-]?(\d+\.?\d*([eE][+-]?\d+)?|\.\d+([eE][+-]?\d+)?)$/

/** The maximum length of a config value, in characters. */
const OPTION_TEXT_MAX = 64 * 1024

/**
 * Splits a comma-separated list, trims the elements and removes duplicates. Blank text gives an empty list.
 */
export function splitList(text: string): string[] {
  const trimmed = text.trim()
  return trimmed === '' ? [] : [...new Set(trimmed.split(',').map((element) => element.trim()))]
}

/**
 * Parses and validates a config value. On failure, returns an error message that names the option and the
 * value.
 */
export function parseOption<Definition extends OptionDefinition>(
  name: string,
  definition: Definition,
  text: string,
): ParseResult<OptionValue<Definition>> {
  const invalid = (reason: string): { error: string } => ({
    error: `Invalid value ${definition.type === 'password' ? '[hidden]' : text} for configuration ${name}: ${reason}`,
  })
  if (text.length > OPTION_TEXT_MAX)
    return { error: `Invalid value for configuration ${name}: longer than ${OPTION_TEXT_MAX} characters` }
  const parsed = parseText(definition, text)
  if ('error' in parsed) return invalid(parsed.error)
  const error = validateValue(definition, parsed.value) ?? definition.check?.(text) ?? null
  return error === null ? { value: parsed.value as OptionValue<Definition> } : invalid(error)
}

/**
 * Formats a value as Kafka's DescribeConfigs returns it: `TRUE` as `true`, `+010` as `10`, `0.50` as `0.5`
 * and `a, b` as `a,b`. Text that does not parse is returned unchanged.
 */
export function canonicalText(definition: OptionDefinition, text: string): string {
  const parsed = parseText(definition, text)
  if ('error' in parsed) return text
  const { value } = parsed
  if (typeof value !== 'number') return String(value)
  // The parsed value of a long is clipped to 2^53, so the digits come from the text.
  return definition.type === 'double' ? javaDoubleText(value) : String(BigInt(text))
}

/** Formats a number like Java's `Double.toString`: `1.0`, `0.5`, `1.0E-4`. */
function javaDoubleText(value: number): string {
  if (!Number.isFinite(value)) return String(value)
  const size = Math.abs(value)
  const isPlain = size === 0 || (size >= 1e-3 && size < 1e7)
  const [digits = '', exponent] = (isPlain ? String(value) : value.toExponential()).split('e')
  return `${digits.includes('.') ? digits : `${digits}.0`}${isPlain ? '' : `E${Number(exponent)}`}`
}

function parseText(definition: OptionDefinition, text: string): ParseResult<ParsedTypes[OptionType]> {
  const trimmed = text.trim()
  switch (definition.type) {
    case 'boolean': {
      const lower = trimmed.toLowerCase()
      if (lower === 'true' || lower === 'false') return { value: lower === 'true' }
      return { error: 'Expected value to be either true or false' }
    }
    case 'short':
    case 'int':
    case 'long': {
      const integer = parseInteger(trimmed, definition.type)
      return integer === null
        ? { error: `Not a number of type ${definition.type.toUpperCase()}` }
        : { value: integer }
    }
    case 'double':
      return DOUBLE_TEXT.test(trimmed) ? { value: Number(trimmed) } : { error: 'Not a number of type DOUBLE' }
    case 'list':
      return { value: splitList(text) }
    case 'string':
    case 'class':
    case 'password':
      return { value: trimmed }
  }
}

function parseInteger(text: string, type: 'short' | 'int' | 'long'): number | null {
  if (text.length > INTEGER_DIGITS_MAX || !/^[+-]?\d+$/.test(text)) return null
  const integer = BigInt(text.startsWith('+') ? text.slice(1) : text)
  const [lowest, highest] = INTEGER_RANGES[type]
  if (integer < lowest || integer > highest) return null
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Number(integer)))
}

function validateValue(definition: OptionDefinition, value: ParsedTypes[OptionType]): string | null {
  if (typeof value === 'number') {
    if (definition.min !== undefined && value < definition.min)
      return `Value must be at least ${definition.min}`
    if (definition.max !== undefined && value > definition.max)
      return `Value must be no more than ${definition.max}`
    return null
  }
  if (typeof value === 'boolean') return null
  if (typeof value !== 'string' && value.includes('')) return 'Values of a list must not be empty'
  const allowed = definition.oneOf
  if (allowed === undefined) return null
  const foldCase = (text: string): string => (definition.ignoreCase === true ? text.toLowerCase() : text)
  const known = new Set(allowed.map(foldCase))
  const elements = typeof value === 'string' ? [value] : value
  if (elements.every((element) => known.has(foldCase(element)))) return null
  return `${typeof value === 'string' ? 'String' : 'Every element'} must be one of: ${allowed.join(', ')}`
}

/**
 * Returns up to `count` names from `known` that resemble `name`, closest first, for "did you mean" hints. By
 * default, the edit distance is limited to a third of the name's length, but at least 2. For a short name the limit is 1.
 */
export function nearestNames(name: string, known: Iterable<string>, count = 3, editsMax?: number): string[] {
  const input = name.slice(0, 200).toLowerCase()
  const distanceMax =
    editsMax ?? (input.length < SHORT_NAME_LENGTH ? 1 : Math.max(2, Math.floor(input.length / 3)))
  const matches: { name: string; distance: number }[] = []
  for (const candidate of known) {
    const distance = editDistance(input, candidate.toLowerCase(), distanceMax)
    if (distance <= distanceMax) matches.push({ name: candidate, distance })
  }
  matches.sort((a, b) => a.distance - b.distance || (a.name < b.name ? -1 : 1))
  return matches.slice(0, count).map((entry) => entry.name)
}

/** Names shorter than this get suggestions only within one edit, because two edits give an unrelated name. */
const SHORT_NAME_LENGTH = 5

/** Returns the error message for an unknown config name, with suggestions of similar names. */
export function unknownOptionMessage(name: string, known: Iterable<string>): string {
  const names = [...known]
  const similar = nearestNames(name, names)
  // Group configs are client settings with a prefix, which is too long to count as a typo.
  const prefixed = names.filter((candidate) => candidate.slice(candidate.indexOf('.') + 1) === name)
  const matches = prefixed.length > 0 ? prefixed : similar
  const hint = matches.length === 0 ? '' : `; did you mean ${matches.join(' or ')}?`
  return `Unknown configuration ${name}${hint}`
}

/**
 * Returns the number of substitutions, deletions, insertions and adjacent swaps between two strings. Stops
 * early with Infinity once the result must exceed `distanceMax`, because each name is compared with hundreds
 * of others.
 */
function editDistance(from: string, to: string, distanceMax: number): number {
  if (Math.abs(from.length - to.length) > distanceMax) return Number.POSITIVE_INFINITY
  let secondPrevious: number[] = []
  let previous = Array.from({ length: to.length + 1 }, (_, index) => index)
  for (let row = 1; row <= from.length; row++) {
    const current = [row]
    for (let column = 1; column <= to.length; column++) {
      const substitution = previous[column - 1]! + (from[row - 1] === to[column - 1] ? 0 : 1)
      let distance = Math.min(substitution, previous[column]! + 1, current[column - 1]! + 1)
      if (from[row - 1] === to[column - 2] && from[row - 2] === to[column - 1])
        distance = Math.min(distance, secondPrevious[column - 2]! + 1)
      current.push(distance)
    }
    if (Math.min(...current, ...previous) > distanceMax) return Number.POSITIVE_INFINITY
    secondPrevious = previous
    previous = current
  }
  return previous[to.length]!
}
