type OptionValue = string | number | boolean | null | undefined | readonly (string | number)[]

/** The characters that single quotes do not protect. In fish, a backslash escapes a quote or backslash. */
const UNQUOTABLE = /'|(?!\n)\p{Cc}|\\(?=['\\\p{Cc}]|$)/gu

/**
 * Returns a `millrace` command line, quoted for a POSIX shell. Omits options that are empty or false, and
 * repeats an option for each element of an array.
 * @example cliCommand('lock acquire', ['nightly job'], { ttl: '30s' })
 */
export function cliCommand(
  command: string,
  operands: readonly (string | number)[] = [],
  options: Readonly<Record<string, OptionValue>> = {},
): string {
  const flags = Object.entries(options).flatMap(([name, values]) =>
    [values ?? []].flat().flatMap((value) => {
      if (value === false || value === '') return []
      // As a separate word, a value such as `-b` would be read as a global option.
      const separator = String(value).startsWith('-') ? '=' : ' '
      return value === true ? `--${name}` : `--${name}${separator}${shellQuote(value)}`
    }),
  )
  const words = operands.map(shellQuote)
  const looksLikeOption = operands.some((operand) => String(operand).startsWith('-'))
  return ['millrace', command, ...(looksLikeOption ? [...flags, '--', ...words] : [...words, ...flags])].join(
    ' ',
  )
}

/**
 * Quotes one argument for a POSIX shell, if it needs quotes. A terminal acts on a pasted control character such
 * as Ctrl-C even within quotes, so `printf` produces those. A NUL, which no argument can hold, becomes U+FFFD.
 */
export function shellQuote(value: string | number): string {
  const text = String(value).replaceAll('\0', '\ufffd')
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text)) return text
  return `'${text.replace(UNQUOTABLE, (character) => `'${escapeCharacter(character)}'`)}'`
}

function escapeCharacter(character: string): string {
  if (character === "'" || character === '\\') return `\\${character}`
  const bytes = Array.from(new TextEncoder().encode(character), (byte) => `\\${byte.toString(8)}`)
  return `"$(printf '${bytes.join('')}')"`
}
