import { OptionsError } from '../../base/options.ts'
import { LINE_END } from '../../base/text.ts'

/** The maximum length of a properties file, in characters. */
const PROPERTIES_LENGTH_MAX = 1024 * 1024

const ESCAPES: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' }

/** One setting of a properties file. */
interface Property {
  readonly name: string
  readonly value: string
  /** The 1-based number of the line on which the property starts. */
  readonly line: number
}

/**
 * Parses the java.util.Properties syntax of Kafka's server.properties. Supports `name=value`, `name:value`
 * and `name value` lines, comments that start with # or !, continuation lines, and the escapes `\n`, `\t`,
 * `\r`, `\f` and `\uXXXX`. Values are trimmed, as Kafka's ConfigDef trims them.
 *
 * Returns the entries in file order, including repeated names, for which the caller should use the last
 * value.
 * @throws OptionsError if the text is too large or has an invalid escape.
 */
export function parsePropertyEntries(text: string): Property[] {
  if (text.length > PROPERTIES_LENGTH_MAX)
    throw new OptionsError([
      `the properties file is too large: the limit is ${PROPERTIES_LENGTH_MAX} characters`,
    ])
  return [...logicalLines(text)].map(({ text: line, number }) => {
    const nameEnd = nameEndOf(line)
    const separator = /^[ \t\f]*[=:]?[ \t\f]*/.exec(line.slice(nameEnd))![0]
    return {
      name: decodeEscapes(line.slice(0, nameEnd), number),
      value: decodeEscapes(line.slice(nameEnd + separator.length), number).trim(),
      line: number,
    }
  })
}

/**
 * Parses a Java properties file, such as Kafka's `server.properties`, into a map. If a name is repeated, its
 * last value wins. Throws `OptionsError` if the text is too large or has an invalid escape.
 */
export function parseProperties(text: string): Map<string, string> {
  return new Map(parsePropertyEntries(text).map(({ name, value }) => [name, value]))
}

interface LogicalLine {
  readonly text: string
  /** The 1-based line number. For a line with continuations, this is the number of its first line. */
  readonly number: number
}

function* logicalLines(text: string): Generator<LogicalLine> {
  let joined: LogicalLine | null = null
  for (const [index, raw] of text.split(LINE_END).entries()) {
    const line = raw.replace(/^[ \t\f]+/, '')
    if (joined === null && (line === '' || line[0] === '#' || line[0] === '!')) continue
    const number: number = joined?.number ?? index + 1
    const combined: string = (joined?.text ?? '') + line
    if (/(^|[^\\])(\\\\)*\\$/.test(line)) joined = { text: combined.slice(0, -1), number }
    else {
      joined = null
      if (combined !== '') yield { text: combined, number }
    }
  }
  if (joined !== null && joined.text !== '') yield joined
}

function nameEndOf(line: string): number {
  for (let position = 0; position < line.length; position++) {
    const character = line[position]!
    if (character === '\\') position++
    else if (character === '=' || character === ':' || /[ \t\f]/.test(character)) return position
  }
  return line.length
}

function decodeEscapes(text: string, line: number): string {
  return text.replace(/\\(u[0-9a-fA-F]{4}|.?)/g, (match, code: string) => {
    if (code.length === 5) return String.fromCharCode(Number.parseInt(code.slice(1), 16))
    if (code === 'u')
      throw new OptionsError([`line ${line}: ${match} must be followed by four hexadecimal digits`])
    return ESCAPES[code] ?? code
  })
}
