import { median } from '../../test/support/checkers/statistics.ts'
import { escapeXml } from './chart.ts'
import type { MeasuredRow } from './comparison.ts'
import type { Chart } from './published-rows.ts'
import { formatNumber, formatSide, isSaturated, type Side } from './table.ts'

const WIDTH = 830
const BARS_LEFT = 240
const BAR_WIDTH_MAX = 330
const BAR_HEIGHT = 14
const LINE_HEIGHT = 16
const GROUP_GAP = 10
const STYLE =
  'text{font:12px system-ui,sans-serif;fill:#3b424a}.b{font-weight:600}.title{font-weight:600;font-size:15px}' +
  '.ours{color:#0b62c4}.cached{color:#7db8f5}.theirs{color:#9aa4af}rect{fill:currentColor}' +
  '.saturated{fill:none;stroke:currentColor;stroke-dasharray:3 2}' +
  '@media(prefers-color-scheme:dark){text{fill:#c3ccd5}.ours{color:#6cb0ff}.cached{color:#2f6bb3}.theirs{color:#656c76}}'
const SATURATED_NOTE =
  'Saturated: the broker fell behind, or the machine had no idle CPU. Do not compare such a figure.'
const SKIPPED_NOTE = 'Skipped: no broker could carry this load on this machine.'

interface Bar {
  readonly name: string
  readonly style: Side | 'cached'
  readonly row: MeasuredRow
  readonly side: Side
}

/**
 * Draws a group of bars for each charted measure. Bars start at zero, and each group has its own scale. A row of
 * `cachedRows` adds a bar to the group that has its label.
 */
export function barChartSvg(
  { title, notes, names }: Chart,
  rows: readonly MeasuredRow[],
  cachedRows: readonly MeasuredRow[],
): string {
  const marks = [`<text x="0" y="${LINE_HEIGHT}" class="title">${escapeXml(title)}</text>`]
  let y = LINE_HEIGHT + 4
  const addLines = (lines: readonly string[]): void => {
    for (const line of lines) {
      y += LINE_HEIGHT
      marks.push(`<text x="0" y="${y}">${escapeXml(line)}</text>`)
    }
  }
  addLines(notes)
  y += LINE_HEIGHT
  const groups = rows.filter(({ isCharted }) => isCharted).map((row) => barsOf(names, row, cachedRows))
  for (const bars of groups) {
    marks.push(...groupMarks(bars, y))
    y += bars.length * LINE_HEIGHT + GROUP_GAP
  }
  if (groups.flat().some(({ row, side }) => isSaturated(row, side))) addLines([SATURATED_NOTE])
  if (groups.flat().some(({ row }) => row.skipReasons !== undefined)) addLines([SKIPPED_NOTE])
  const height = y + 6
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" width="${WIDTH}" height="${height}" role="img">`,
    `<title>${escapeXml(title)}</title><style>${STYLE}</style>`,
    ...marks,
    '</svg>\n',
  ].join('\n')
}

function barsOf(names: Chart['names'], row: MeasuredRow, cachedRows: readonly MeasuredRow[]): Bar[] {
  const bars: Bar[] = [{ name: names?.ours ?? 'Millrace', style: 'ours', row, side: 'ours' }]
  const cached = cachedRows.find(({ label }) => label === row.label)
  if (cached !== undefined)
    bars.push({ name: 'Millrace, no fsync', style: 'cached', row: cached, side: 'ours' })
  bars.push({ name: names?.theirs ?? 'Kafka', style: 'theirs', row, side: 'theirs' })
  return bars
}

function groupMarks(bars: readonly Bar[], top: number): string[] {
  const { label, better, unit } = bars[0]!.row
  const medianOf = ({ row, side }: Bar): number => median(row[side]) || 0
  const largest = Math.max(...bars.map(medianOf))
  const format = (values: readonly number[]): string => `${formatNumber(median(values))} ${unit}`
  const barMarks = bars.map((bar, index) => {
    const { name, style, row, side } = bar
    const y = top + index * LINE_HEIGHT
    const width = largest === 0 ? 0 : Math.round((BAR_WIDTH_MAX * medianOf(bar)) / largest)
    const classes = isSaturated(row, side) ? `${style} saturated` : style
    return (
      `<rect x="${BARS_LEFT}" y="${y}" width="${width}" height="${BAR_HEIGHT}" class="${classes}"/>` +
      `<text x="${BARS_LEFT + width + 6}" y="${y + 11}">${name}: ${formatSide(row, side, format)}</text>`
    )
  })
  return [
    `<text x="0" y="${top + 11}" class="b">${escapeXml(label)}</text>`,
    `<text x="0" y="${top + 11 + LINE_HEIGHT}">${better} is better</text>`,
    ...barMarks,
  ]
}
