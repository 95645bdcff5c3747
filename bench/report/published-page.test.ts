import { describe, expect, it } from 'vitest'
import { publishedFiles } from './published-page.ts'
import { COMPARISONS, PAGES } from './published-rows.ts'
import type { Row, SuiteResult } from './result.ts'

const SOURCES = COMPARISONS.flatMap(({ measures }) => measures.map(({ source }) => source))

/** Returns a result in which every published row of a suite has the same figures. */
function resultOf(suite: string, figures: Partial<Row> = {}, commit = 'abc'): SuiteResult {
  const sources = SOURCES.filter((source) => source[0] === suite)
  const sections = sources.map(([, title]) => ({
    title,
    reference: 'Kafka',
    notes: [],
    rows: sources.map(([, , what]) => ({
      what,
      unit: 'x',
      ours: [100, 300, 200],
      theirs: [400],
      ...figures,
    })),
  }))
  const run = { command: '', date: '2000-01-02', runs: 3, scale: 1, seconds: 1 }
  return { suite, title: '', ...run, facts: [['Millrace', commit]], sections, curves: [] }
}

it('lists a row as lost only if its median is worse in the direction that counts', () => {
  const page = publishedFiles(PAGES[0]!, [resultOf('share-groups', { jitPercent: [2] })]).get(
    'benchmarks.md',
  )!
  const [, lost, table] = page.split(/^## /m)
  expect(lost).toContain('in 1 of the 2 comparisons')
  expect(lost).toMatch(
    /Share groups: Acknowledged records \| x, higher is better \| +200 \| +Kafka 400 \| +0.50 \| +no/,
  )
  expect(table).toMatch(
    /Broker CPU per record \| x, lower is better +\| 200 \(100 to 300\) \| +400 \| +0.50 \| 2 %/,
  )
  expect(page).toContain('These suites failed, so their rows are missing: produce, consume')
})

it('draws bars in proportion to the medians', () => {
  const chart = publishedFiles(PAGES[0]!, [resultOf('consume')]).get('images/one-broker.svg')!
  expect(Array.from(chart.matchAll(/<rect [^>]*width="(\d+)"/g), ([, width]) => width)).toEqual([
    '165',
    '330',
  ])
})

/** Renders the page of everyday load. `figuresOf` returns the figures of a row that differ from the default. */
function everydayFiles(figuresOf: (section: string, what: string) => Partial<Row>): Map<string, string> {
  const result = resultOf('everyday')
  const sections = result.sections.map((section) => ({
    ...section,
    rows: section.rows.map((row) => ({ ...row, ...figuresOf(section.title, row.what) })),
  }))
  return publishedFiles(PAGES[1]!, [{ ...result, sections }])
}

/** Renders that page with `figures` in its first row. Millrace wins all other rows. */
function withFirstRow(figures: Partial<Row>): Record<'lost' | 'table' | 'chart', string> {
  const files = everydayFiles((section, what) =>
    section === 'Millrace syncing, Kafka not' && what === '6 partitions, 3,000 IOPS, p50' ? figures : {},
  )
  const [, lost, table] = files
    .get('benchmarks-everyday.md')!
    .replace(/[ \n]+/g, ' ')
    .split(' ## ')
  return { lost: lost!, table: table!, chart: files.get('images/everyday-load.svg')! }
}

describe('saturated rows', () => {
  it('marks a saturated reference, and counts the row neither as won nor as lost', () => {
    const { lost, table, chart } = withFirstRow({ theirs: [100], isTheirsSaturated: true })
    expect(table).toContain(
      '| 6 partitions, p50 | x, lower is better | 200 (100 to 300) | 100, saturated | - |',
    )
    expect(lost).toContain('in 0 of the 60 comparisons')
    expect(lost).toContain('leave out the saturated and skipped rows: 1 of 61')
    expect(lost).not.toContain('6 partitions')
    expect(chart).toMatch(/class="theirs saturated"\/><text [^>]*>Kafka, no fsync: 100 x, saturated</)
    expect(chart).toContain('>Saturated: ')
  })

  it('lists a row in which only Millrace was saturated as lost, even with the better median', () => {
    const { lost } = withFirstRow({ isOursSaturated: true })
    expect(lost).toContain('in 0 of the 60 comparisons')
    expect(lost).toContain('rows in which only Millrace was saturated')
    expect(lost).toContain('6 partitions, p50 | x, lower is better | 200, saturated | Kafka 400 | - | - |')
  })

  it('does not list a row in which both sides were saturated', () => {
    const { lost } = withFirstRow({ theirs: [100], isOursSaturated: true, isTheirsSaturated: true })
    expect(lost).not.toContain('6 partitions')
  })

  it('keeps a skipped row in its table and chart, and states the reason', () => {
    const { lost, table, chart } = withFirstRow({
      ours: [],
      theirs: [],
      jitPercent: [],
      skipReasons: ['no idle CPU'],
    })
    expect(table).toContain('| 6 partitions, p50 | x, lower is better | skipped | skipped | - | - |')
    expect(table).toContain('in a short probe: the machine had no idle CPU.')
    expect(lost).toContain('in 0 of the 60 comparisons')
    expect(chart).toContain('>Millrace, fsync: skipped<')
    expect(chart).not.toContain('NaN')
  })

  it('marks nothing if every load was carried', () => {
    const { lost, table, chart } = withFirstRow({})
    expect(lost).toContain('in 0 of the 61 comparisons')
    expect(lost + table + chart).not.toMatch(/ saturated|skipped/i)
  })
})

it('draws durability=cached as a third bar of everyday load, on the scale of its group', () => {
  const files = everydayFiles((section) => (section === 'Neither syncing' ? { ours: [800] } : {}))
  const bars = files
    .get('images/everyday-load.svg')!
    .matchAll(/<rect [^>]*width="(\d+)"[^>]*><text [^>]*>([^<]*)/g)
  expect(Array.from(bars, ([, width, label]) => [width, label]).slice(0, 3)).toEqual([
    ['83', 'Millrace, fsync: 200 x'],
    ['330', 'Millrace, no fsync: 800 x'],
    ['165', 'Kafka, no fsync: 400 x'],
  ])
  expect(files.get('benchmarks-everyday.md')).toContain(
    'on a cloud disk with 3,000 IOPS](images/everyday-load.svg)',
  )
})

it('rejects a row without its reference, and results of two commits', () => {
  expect(() => publishedFiles(PAGES[0]!, [resultOf('jobs', { theirs: [] })])).toThrow(
    'the suite jobs did not measure',
  )
  expect(() => publishedFiles(PAGES[0]!, [resultOf('jobs'), resultOf('locks', {}, 'def')])).toThrow(
    'locks was not measured with Millrace: abc',
  )
})
