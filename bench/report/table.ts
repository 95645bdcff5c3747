import { median } from '../../test/support/checkers/statistics.ts'
import { checkTargets, isComparable, ratioOf } from './performance-targets.ts'
import type { Figures, Row, Section, Target } from './result.ts'

/** Millrace or the reference, as the name of its values in a row. */
export type Side = 'ours' | 'theirs'

/** Number of leading table columns that are left-aligned text: the metric's name and unit. */
const TEXT_COLUMNS = 2

/** Formats a section as table cells, starting with the header: median, range, ratio, target and result. */
export function sectionCells({ reference, rows }: Section): string[][] {
  const hasTargets = rows.some(({ bars }) => bars !== undefined)
  const head = ['', 'unit', 'Millrace']
  if (reference !== null) head.push(reference, 'ratio')
  if (hasTargets) head.push('target', 'met')
  return [head, ...rows.map((row) => rowCells(row, reference !== null, hasTargets))]
}

function rowCells(row: Row, isCompared: boolean, hasTargets: boolean): string[] {
  const cells = [row.what, row.unit, formatSide(row, 'ours')]
  if (isCompared) {
    const ratio = ratioOf(row)
    cells.push(
      formatSide(row, 'theirs'),
      isComparable(row) && Number.isFinite(ratio) ? formatNumber(ratio) : '-',
    )
  }
  if (hasTargets) {
    const results = checkTargets(row)
    cells.push(
      results.map(({ target }) => formatTarget(target, row.unit)).join('; '),
      results.map(({ met }) => (met === null ? 'not measured' : met ? 'met' : 'NOT MET')).join('; '),
    )
  }
  return cells
}

function formatTarget({ of, atLeast, atMost }: Target, unit: string): string {
  const subject = of === 'value' ? '' : `${of} `
  const limit = atLeast === undefined ? `≤ ${atMost}` : `≥ ${atLeast}`
  return `${subject}${limit}${of === 'ratio' || unit === '' ? '' : ` ${unit}`}`
}

export function isSaturated(figures: Figures, side: Side): boolean {
  return (side === 'ours' ? figures.isOursSaturated : figures.isTheirsSaturated) === true
}

/** Formats the values of one side of a row, with the mark "saturated" or "skipped" if one applies. */
export function formatSide(figures: Figures, side: Side, format = formatSamples): string {
  if (figures.skipReasons !== undefined) return 'skipped'
  const text = format(figures[side] ?? [])
  return isSaturated(figures, side) ? `${text}, saturated` : text
}

function formatSamples(values: readonly number[]): string {
  if (values.length === 0) return '-'
  if (values.length === 1) return formatNumber(values[0]!)
  return `${formatNumber(median(values))} (${formatNumber(Math.min(...values))} to ${formatNumber(Math.max(...values))})`
}

export function formatNumber(value: number): string {
  const size = Math.abs(value)
  if (size >= 100 || value === 0) return value.toFixed(0)
  if (size >= 10) return value.toFixed(1)
  return value.toFixed(size >= 0.1 ? 2 : 3)
}

/** Formats a plain-text table with left-aligned labels and right-aligned numbers. */
export function textTable(rows: readonly (readonly string[])[]): string {
  const widths = columnWidths(rows, 0)
  return rows.map((row) => padded(row, widths).join('  ').trimEnd()).join('\n')
}

/** Rows as the lines of a Markdown table. */
export function markdownTable(rows: readonly (readonly string[])[]): string[] {
  const widths = columnWidths(rows, 3)
  const line = (row: readonly string[]): string => `| ${padded(row, widths).join(' | ')} |`
  const rule = widths.map((width, column) =>
    column < TEXT_COLUMNS ? '-'.repeat(width) : `${'-'.repeat(width - 1)}:`,
  )
  const [head, ...body] = rows
  return [line(head!), `| ${rule.join(' | ')} |`, ...body.map(line)]
}

function columnWidths(rows: readonly (readonly string[])[], widthMin: number): number[] {
  return rows[0]!.map((_, column) => Math.max(widthMin, ...rows.map((row) => row[column]!.length)))
}

function padded(row: readonly string[], widths: readonly number[]): string[] {
  return row.map((cell, column) =>
    column < TEXT_COLUMNS ? cell.padEnd(widths[column]!) : cell.padStart(widths[column]!),
  )
}
