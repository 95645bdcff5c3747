import { parseArgs } from 'node:util'

/** A mistake on the command line. The runner prints the message and exits with code 2. */
export class UsageError extends Error {}

export interface Option<Value> {
  readonly help: string
  /** Stands for the value in the help text. Empty for a flag. */
  readonly placeholder: string
  readonly fallback: Value
  /** Describes the valid values in an error message. */
  readonly expected: string
  /** Returns undefined if the input is invalid. */
  readonly parse: (input: string) => Value | undefined
}

export type Options = Readonly<Record<string, Option<unknown>>>
export type Values<Declared extends Options> = {
  readonly [Name in keyof Declared]: Declared[Name]['fallback']
}

/** Declares an option. Without a default, its value may be undefined. */
interface OptionType<Value> {
  (help: string): Option<Value | undefined>
  (help: string, fallback: Value): Option<Value>
}

function optionType<Value>(placeholder: string, expected: string, parse: Option<Value>['parse']) {
  return ((help: string, fallback?: Value) => ({
    help,
    placeholder,
    fallback,
    expected,
    parse,
  })) as OptionType<Value>
}

const numberIf = (isValid: (value: number) => boolean) => (input: string) =>
  /^[\d.]/.test(input) && isValid(Number(input)) ? Number(input) : undefined

export const flag = (help: string) => optionType<boolean>('', 'no value', () => true)(help, false)
export const text = optionType<string>('TEXT', 'text', (input) => input)
export const integer = optionType<number>('N', 'a non-negative integer', numberIf(Number.isSafeInteger))
export const decimal = optionType<number>('N', 'a non-negative number', numberIf(Number.isFinite))

/** The option `--untimed` of a harness whose pass criteria include speed. */
export const untimed = flag('check only for errors and not for speed, so that the machine need not be idle')

export function oneOf<const Name extends string>(names: readonly Name[]): OptionType<Name> {
  return optionType<Name>('NAME', `one of ${names.join(', ')}`, (input) =>
    names.find((name) => name === input),
  )
}

export function listOf<const Name extends string>(names: readonly Name[]): OptionType<Name[]> {
  return optionType<Name[]>('LIST', `none, or a comma-separated list of ${names.join(', ')}`, (input) => {
    const items = (input === 'none' ? [] : input.split(',')) as Name[]
    return items.every((item) => names.includes(item)) ? items : undefined
  })
}

/** Parses a command line, or throws a `UsageError`. If an option is repeated, its last value applies. */
export function parseOptions<Declared extends Options>(
  declared: Declared,
  args: readonly string[],
): Values<Declared> {
  const entries = Object.entries(declared)
  const options = Object.fromEntries(
    entries.map(([name, { placeholder }]) => [
      name,
      { type: placeholder === '' ? 'boolean' : 'string' } as const,
    ]),
  )
  try {
    const { values } = parseArgs({ args: [...args], options })
    const parsed = entries.map(([name, { fallback, expected, parse }]) => {
      if (values[name] === undefined) return [name, fallback]
      const value = parse(String(values[name]))
      if (value === undefined) throw new Error(`invalid --${name} '${values[name]}': expected ${expected}`)
      return [name, value]
    })
    return Object.fromEntries(parsed)
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}

/** The help text of the options, with their defaults and choices. */
export function describeOptions(declared: Options): string {
  const rows = Object.entries(declared).map(([name, { help, placeholder, fallback, expected }]) => {
    const choices = ['NAME', 'LIST'].includes(placeholder) ? `\n${expected}` : ''
    const suffix = fallback || fallback === 0 ? ` (default: ${fallback})` : ''
    return helpRow(`--${name} ${placeholder}`, `${help}${suffix}${choices}`)
  })
  return rows.join('\n')
}

export function helpRow(term: string, description: string): string {
  return `  ${term.padEnd(20)}${description.replaceAll('\n', `\n${' '.repeat(22)}`)}`
}
