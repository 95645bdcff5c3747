import { median } from '../../test/support/checkers/statistics.ts'
import { escapeXml } from './chart.ts'
import { ratioOf } from './performance-targets.ts'
import type { Row, SuiteResult } from './result.ts'
import { formatNumber, formatSamples, markdownTable } from './table.ts'

/** A row of a suite's results that docs/benchmarks.md publishes, under a label for users. */
interface Measure {
  readonly label: string
  readonly source: readonly [suite: string, section: string, row: string]
  readonly better: 'higher' | 'lower'
  readonly isCharted?: true
}

/** One table and chart of docs/benchmarks.md. `name` identifies the table's markers and the chart's file. */
export interface Comparison {
  readonly name: string
  readonly title: string
  readonly measures: readonly Measure[]
}

const PRODUCE = ['produce', 'Millrace syncing, Kafka not'] as const
const BOTH_SYNC = ['produce', 'Both syncing'] as const
const CONSUME = ['consume', 'By a client'] as const
const LATENCY = ['latency', 'Acknowledgements'] as const
const SIZE = ['size', 'Start, memory and connections'] as const
const CLUSTER = ['cluster', 'Beside three brokers of Kafka, Millrace syncing'] as const

function higher(label: string, ...source: Measure['source']): Measure {
  return { label, source, better: 'higher' }
}

function lower(label: string, ...source: Measure['source']): Measure {
  return { label, source, better: 'lower' }
}

function charted(measure: Measure): Measure {
  return { ...measure, isCharted: true }
}

export const COMPARISONS: readonly Comparison[] = [
  {
    name: 'one-broker',
    title: 'One broker on two shared cores. Millrace fsyncs every write; Kafka does not, unless stated.',
    measures: [
      charted(higher('Produce 100 B records', ...PRODUCE, '100 B, 4 partitions')),
      charted(higher('Produce 1 KiB records', ...PRODUCE, '1 KiB, 4 partitions')),
      higher('Produce 16 KiB records', ...PRODUCE, '16 KiB, 4 partitions'),
      charted(higher('Produce 1 KiB, both with fsync', ...BOTH_SYNC, '1 KiB, 4 partitions')),
      lower('Broker CPU to produce 1 KiB records', ...PRODUCE, '1 KiB, 4 partitions, broker CPU'),
      higher('Consume 100 B records', ...CONSUME, '100 B'),
      charted(higher('Consume 1 KiB records', ...CONSUME, '1 KiB')),
      higher('Consume 16 KiB records', ...CONSUME, '16 KiB'),
      charted(lower('Produce latency, p50', ...LATENCY, 'p50')),
      lower('Produce latency, p99', ...LATENCY, 'p99'),
      lower('Produce latency, p99.9', ...LATENCY, 'p99.9'),
      charted(lower('Startup to first acknowledgement', ...SIZE, 'start to first ack')),
      charted(lower('Idle memory', ...SIZE, 'memory, idle')),
      lower('Memory with 10,000 connections', ...SIZE, 'memory while they are held'),
    ],
  },
  {
    name: 'three-brokers',
    title: 'Three brokers on two shared cores, acks=all. Millrace fsyncs every write; Kafka does not.',
    measures: [
      charted(higher('Produce 100 B records', ...CLUSTER, '100 B')),
      charted(higher('Produce 1 KiB records', ...CLUSTER, '1 KiB')),
      lower('Broker CPU to produce 1 KiB records', ...CLUSTER, '1 KiB, CPU of all brokers'),
      charted(lower('Produce latency, p50', ...CLUSTER, 'p50 at 1,000 records/s')),
      charted(lower('Produce latency, p99', ...CLUSTER, 'p99 at 1,000 records/s')),
    ],
  },
]

/** Finds the results of a measure. Throws if its suite has not been run against Kafka. */
function rowOf(
  results: readonly SuiteResult[],
  { source: [suite, title, what] }: Measure,
): Required<Omit<Row, 'bars'>> {
  const sections = results.find((result) => result.suite === suite)?.sections
  const row = sections?.find((section) => section.title === title)?.rows.find((one) => one.what === what)
  if (!row?.theirs?.length)
    throw new Error(`no result for "${what}" against Kafka: run npm run bench -- --only ${suite}`)
  return { ...row, theirs: row.theirs }
}

/** Replaces the table between `<!-- NAME: begin -->` and `<!-- NAME: end -->` in a Markdown page. */
export function withComparisonTable(
  page: string,
  { name, measures }: Comparison,
  results: readonly SuiteResult[],
): string {
  const rows = measures.map((measure) => {
    const row = rowOf(results, measure)
    const unit = `${row.unit}, ${measure.better} is better`
    return [measure.label, unit, formatSamples(row.ours), formatSamples(row.theirs), ratioOf(row).toFixed(2)]
  })
  const table = markdownTable([['Measure', 'Unit', 'Millrace', 'Kafka', 'Ratio'], ...rows]).join('\n')
  const block = new RegExp(`(<!-- ${name}: begin -->).*(<!-- ${name}: end -->)`, 's')
  if (!block.test(page)) throw new Error(`the page has no markers for the table ${name}`)
  return page.replace(block, `$1\n\n${table}\n\n$2`)
}

const WIDTH = 720
const BARS_LEFT = 240
const BAR_WIDTH_MAX = 330
const BAR_HEIGHT = 14
const ROW_HEIGHT = 42
const TOP = 36
const STYLE =
  'text{font:12px system-ui,sans-serif;fill:#3b424a}.b{font-weight:600}.ours{fill:#0b62c4}.theirs{fill:#9aa4af}' +
  '@media(prefers-color-scheme:dark){text{fill:#c3ccd5}.ours{fill:#6cb0ff}.theirs{fill:#656c76}}'

/** Draws a pair of bars for each charted measure. Bars start at zero, and each pair has its own scale. */
export function comparisonSvg({ title, measures }: Comparison, results: readonly SuiteResult[]): string {
  const shown = measures.filter(({ isCharted }) => isCharted)
  const height = TOP + shown.length * ROW_HEIGHT
  const marks = shown.flatMap((measure, index) => {
    const { ours, theirs, unit } = rowOf(results, measure)
    const top = TOP + index * ROW_HEIGHT
    const bar = (name: string, style: string, value: number, y: number): string => {
      const width = Math.round((BAR_WIDTH_MAX * value) / Math.max(median(ours), median(theirs)))
      return (
        `<rect x="${BARS_LEFT}" y="${y}" width="${width}" height="${BAR_HEIGHT}" class="${style}"/>` +
        `<text x="${BARS_LEFT + width + 6}" y="${y + 11}">${name} ${formatNumber(value)} ${unit}</text>`
      )
    }
    return [
      `<text x="0" y="${top + 11}" class="b">${escapeXml(measure.label)}</text>`,
      `<text x="0" y="${top + 27}">${measure.better} is better</text>`,
      bar('Millrace', 'ours', median(ours), top),
      bar('Kafka', 'theirs', median(theirs), top + BAR_HEIGHT + 2),
    ]
  })
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" width="${WIDTH}" height="${height}" role="img">`,
    `<title>${escapeXml(title)}</title><style>${STYLE}</style>`,
    `<text x="0" y="16">${escapeXml(title)}</text>`,
    ...marks,
    '</svg>\n',
  ].join('\n')
}
