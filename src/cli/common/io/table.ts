/** The title and formatting of a column in a text table. */
export interface TableColumn {
  readonly title: string
  /** Whether the column holds numbers, which are right-aligned and never truncated. */
  readonly numeric?: boolean
  /**
   * Whether the column identifies the row. It is truncated only if truncating the other columns is not
   * enough.
   */
  readonly name?: boolean
}

const GAP = '  '
const WIDTH_MIN = 8

/**
 * Renders a text table that ends with a newline. If the terminal width `options.columns` is not null, the
 * widest text columns are truncated with '…' until the table fits.
 */
export function renderTable(
  header: readonly TableColumn[],
  rows: readonly (readonly (string | number)[])[],
  options: { columns: number | null; colour: boolean },
): string {
  const cells = rows.map((row) => row.map((value) => escapeControlChars(String(value))))
  const widths = header.map((column, index) =>
    cells.reduce((max, row) => Math.max(max, row[index]?.length ?? 0), column.title.length),
  )
  if (options.columns !== null) shrinkToFit(widths, header, options.columns)
  const formatRow = (values: readonly string[]): string =>
    values
      .map((value, index) => pad(value, widths[index]!, header[index]?.numeric === true))
      .join(GAP)
      .trimEnd()
  const title = formatRow(header.map((column) => column.title))
  const head = options.colour ? `\x1b[1m${title}\x1b[22m` : title
  return `${[head, ...cells.map(formatRow)].join('\n')}\n`
}

function shrinkToFit(widths: number[], header: readonly TableColumn[], columns: number): void {
  const total = (): number => widths.reduce((sum, width) => sum + width, GAP.length * (widths.length - 1))
  for (const isName of [false, true]) {
    const shrinkable = widths.flatMap((_, index) => {
      const { numeric, name } = header[index]!
      return numeric !== true && (name === true) === isName ? [index] : []
    })
    while (total() > columns) {
      const widest = shrinkable
        .filter((index) => widths[index]! > WIDTH_MIN)
        .reduce((best, index) => (best < 0 || widths[index]! > widths[best]! ? index : best), -1)
      if (widest < 0) break
      widths[widest]!--
    }
  }
}

function pad(value: string, width: number, numeric: boolean): string {
  if (value.length > width) return `${value.slice(0, width - 1)}…`
  return numeric ? value.padStart(width) : value.padEnd(width)
}

/**
 * Replaces control characters with hex escapes, so that untrusted names and values cannot control the
 * terminal.
 */
export function escapeControlChars(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
  return text.replace(/[\u0000-\u001f\u007f-\u009f]/g, (character) => {
    return `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`
  })
}
