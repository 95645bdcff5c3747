import { expect, it } from 'vitest'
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

it('rejects a row without its reference, and results of two commits', () => {
  expect(() => publishedFiles(PAGES[0]!, [resultOf('jobs', { theirs: [] })])).toThrow(
    'the suite jobs did not measure',
  )
  expect(() => publishedFiles(PAGES[0]!, [resultOf('jobs'), resultOf('locks', {}, 'def')])).toThrow(
    'locks was not measured with Millrace: abc',
  )
})
