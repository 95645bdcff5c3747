type OptionValue = string | number | boolean | null | undefined | readonly (string | number)[]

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
      return value === true ? `--${name}` : `--${name} ${shellQuote(value)}`
    }),
  )
  const words = operands.map(shellQuote)
  const looksLikeOption = operands.some((operand) => String(operand).startsWith('-'))
  return ['millrace', command, ...(looksLikeOption ? [...flags, '--', ...words] : [...words, ...flags])].join(
    ' ',
  )
}

/** Quotes one argument for a POSIX shell, if it needs quotes. */
export function shellQuote(value: string | number): string {
  const text = String(value)
  return /^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}
