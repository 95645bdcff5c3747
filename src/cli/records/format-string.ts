import { InvalidArgumentError } from 'commander'
import { CliError, usageError } from '../common/cli-error.ts'

/** Text encodings for binary record keys and values. */
const ENCODINGS = ['hex', 'base64'] as const
export type BinaryEncoding = (typeof ENCODINGS)[number]

/** One element of a `--format` string: literal bytes, or a token such as `%k`. */
export type FormatPart = Buffer | { readonly token: string; readonly encoding: BinaryEncoding | null }

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', '0': '\0', '\\': '\\' }

/**
 * Splits a `--format` string into literals and tokens such as `%k` or `%v{hex}`. Resolves `%%` and the
 * escapes `\n`, `\r`, `\t`, `\0`, `\\` and `\xHH`.
 * @throws CliError if a token's letter is not in `tokens`
 */
export function parseFormatString(format: string, tokens: string): FormatPart[] {
  const parts: FormatPart[] = []
  let literal: Buffer[] = []
  const flushLiteral = (): void => {
    if (literal.length > 0) parts.push(Buffer.concat(literal))
    literal = []
  }
  for (let index = 0; index < format.length; index++) {
    const character = String.fromCodePoint(format.codePointAt(index)!)
    const next = format[index + 1] ?? ''
    if (character === '%' && next !== '%') {
      if (next === '' || !tokens.includes(next)) throw unknownTokenError(next, tokens)
      const encoding = ENCODINGS.find((name) => format.startsWith(`{${name}}`, index + 2)) ?? null
      flushLiteral()
      parts.push({ token: next, encoding })
      index += 1 + (encoding === null ? 0 : encoding.length + 2)
    } else if (character === '%') {
      literal.push(Buffer.from('%'))
      index++
    } else if (character === '\\' && next === 'x' && /^[0-9a-f]{2}/i.test(format.slice(index + 2))) {
      literal.push(Buffer.from(format.slice(index + 2, index + 4), 'hex'))
      index += 3
    } else if (character === '\\' && Object.hasOwn(ESCAPES, next)) {
      literal.push(Buffer.from(ESCAPES[next]!))
      index++
    } else {
      literal.push(Buffer.from(character))
      index += character.length - 1
    }
  }
  flushLiteral()
  return parts
}

function unknownTokenError(name: string, tokens: string): CliError {
  const validTokens = [...tokens].map((token) => `%${token}`).join(' ')
  return usageError(`unknown token '%${name}' in --format: valid tokens are ${validTokens} %%`)
}

/** Returns a parser for the `--format` option that accepts the strings for which `compile` does not throw. */
export function formatOptionParser(compile: (format: string) => unknown): (text: string) => string {
  return (text) => {
    try {
      compile(text)
      return text
    } catch (error) {
      throw error instanceof CliError ? new InvalidArgumentError(error.message) : error
    }
  }
}
