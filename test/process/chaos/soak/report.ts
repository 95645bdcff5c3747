import { groupBy } from '../../../../src/base/collections.ts'
import {
  MEASURE_NAMES,
  MEASURES,
  type MeasureName,
  ruleOf,
  type Sample,
  SURVIVOR,
  type Trend,
} from './measures.ts'

const PANEL = { width: 440, height: 170, left: 48, right: 16, top: 30, bottom: 26 }
const LEGEND_HEIGHT = 34
const STYLE =
  'text{font:12px system-ui,sans-serif;fill:#3b424a}.title{font-weight:600}.grid{stroke:#d0d7de}' +
  'polyline{fill:none;stroke-width:1}.b1{stroke:#0b62c4;stroke-width:2.2}.b2{stroke:#c2410c}' +
  '.b3{stroke:#15803d;stroke-dasharray:4 2}@media(prefers-color-scheme:dark){text{fill:#c3ccd5}' +
  '.grid{stroke:#3d444d}.b1{stroke:#6cb0ff}.b2{stroke:#ff9e64}.b3{stroke:#6ee7a0}}'

const format = (value: number): string => String(Number(value.toFixed(value < 100 ? 1 : 0)))

export const CSV_HEADER = `minute,broker,${MEASURE_NAMES}\n`

export function csvRow(sample: Sample): string {
  return `${sample.minute.toFixed(2)},${sample.broker},${MEASURE_NAMES.map((name) => sample[name]?.toFixed(1))}\n`
}

/** Renders one panel for each measure, with one line for each broker, for light and dark themes. */
export function graphsSvg(samples: readonly Sample[], minutes: number): string {
  const width = 2 * PANEL.width
  const height = LEGEND_HEIGHT + Math.ceil(MEASURE_NAMES.length / 2) * PANEL.height
  const brokers = [...new Set(samples.map(({ broker }) => broker))].sort()
  const legend = brokers.map((broker, index) => {
    const left = PANEL.left + index * 220
    const label = `Broker ${broker}${broker === SURVIVOR ? ', never restarted' : ''}`
    return `<polyline class="b${broker}" points="${left},14 ${left + 24},14"/><text x="${left + 30}" y="18">${label}</text>`
  })
  const panels = MEASURE_NAMES.map((name, index) => {
    const origin = `${(index % 2) * PANEL.width} ${LEGEND_HEIGHT + Math.floor(index / 2) * PANEL.height}`
    return `<g transform="translate(${origin})">\n${panel(name, samples, minutes).join('\n')}\n</g>`
  })
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" height="${height}" role="img">`,
    `<title>Resource usage of each broker during the soak test</title><style>${STYLE}</style>`,
    ...legend,
    ...panels,
    '</svg>\n',
  ].join('\n')
}

function panel(name: MeasureName, samples: readonly Sample[], minutes: number): string[] {
  const { width, height, left, right, top, bottom } = PANEL
  const known = samples.filter((sample) => sample[name] !== undefined && sample.minute <= minutes)
  const highest = Math.max(1, ...known.map((sample) => sample[name]!))
  const power = 10 ** Math.floor(Math.log10(highest))
  const ceiling = power * [1, 2, 3, 4, 6, 8, 10].find((step) => step * power >= highest)!
  const x = (minute: number): string => format(left + (minute / minutes) * (width - left - right))
  // On a linear scale, the peaks during faults would flatten the normal latency.
  const isLogarithmic = MEASURES[name].unit === 'ms'
  const ticks = isLogarithmic ? [1, 10, 100, 1_000, 10_000] : [0, ceiling / 2, ceiling]
  const shareOf = (value: number): number =>
    isLogarithmic ? Math.log10(Math.max(1, value)) / 4 : value / ceiling
  const y = (value: number): string => (height - bottom - shareOf(value) * (height - top - bottom)).toFixed(1)
  return [
    `<text x="${left}" y="18" class="title">${MEASURES[name].title} (${MEASURES[name].unit})</text>`,
    ...ticks.map(
      (value) =>
        `<line class="grid" x1="${left}" x2="${width - right}" y1="${y(value)}" y2="${y(value)}"/>` +
        `<text x="${left - 6}" y="${y(value)}" dy="4" text-anchor="end">${format(value)}</text>`,
    ),
    ...[0, 1, 2, 3].map((third) => {
      const minute = (minutes * third) / 3
      const anchor = third === 3 ? 'end' : 'middle'
      return `<text x="${x(minute)}" y="${height - 10}" text-anchor="${anchor}">${format(minute)} min</text>`
    }),
    ...[...groupBy(known, ({ broker }) => broker)].map(([broker, own]) => {
      const points = own.map((sample) => `${x(sample.minute)},${y(sample[name]!)}`)
      return `<polyline class="b${broker}" points="${points.join(' ')}"/>`
    }),
  ]
}

/** Renders the trends of the broker that is never restarted as an aligned Markdown table. */
export function trendTable(trends: readonly Trend[]): string {
  const rows = trends
    .filter(({ broker }) => broker === SURVIVOR)
    .map(({ name, middle, last }) => {
      const { title, unit } = MEASURES[name]
      return [`${title} (${unit})`, format(middle), format(last), ruleOf(name)]
    })
  const header = [`Median on broker ${SURVIVOR}`, 'Second third', 'Last third', 'Rule']
  const widths = header.map((title, column) =>
    Math.max(title.length, ...rows.map((row) => row[column]!.length)),
  )
  return [header, widths.map((width) => '-'.repeat(width)), ...rows]
    .map((row) => `| ${row.map((cell, column) => cell.padEnd(widths[column]!)).join(' | ')} |`)
    .join('\n')
}

const SECTION = /(?<=<!-- soak results: start -->\n)[\s\S]*(?=<!-- soak results: end -->)/

/** Replaces the results in the text of docs/reliability.md. */
export function withResults(page: string, results: string): string {
  if (!SECTION.test(page)) throw new Error('the page has no markers for the soak results')
  return page.replace(SECTION, () => `\n${results}\n\n`)
}
