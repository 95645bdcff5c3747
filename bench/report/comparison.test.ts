import { expect, it } from 'vitest'
import { type Comparison, comparisonSvg, withComparisonTable } from './comparison.ts'
import type { SuiteResult } from './result.ts'

const COMPARISON: Comparison = {
  name: 'one',
  title: 'One broker',
  measures: [{ label: 'Produce', source: ['produce', 'Section', 'row'], better: 'higher', isCharted: true }],
}
const PAGE = 'before\n<!-- one: begin -->\nstale\n<!-- one: end -->\nafter\n'

function results(theirs: readonly number[]): SuiteResult[] {
  const row = {
    what: 'row',
    unit: 'MB/s',
    ours: [100, 300, 200],
    theirs,
    bars: [{ of: 'ratio', atLeast: 1 }],
  } as const
  const sections = [{ title: 'Section', reference: 'Kafka', rows: [row], notes: [] }]
  return [
    {
      suite: 'produce',
      title: '',
      command: '',
      date: '',
      runs: 3,
      scale: 1,
      seconds: 1,
      facts: [],
      sections,
      curves: [],
    },
  ]
}

it('replaces only the marked table, with medians, ranges and the ratio but no targets', () => {
  const page = withComparisonTable(PAGE, COMPARISON, results([400]))
  expect(page).toMatch(
    /^before\n.*\| Produce \| MB\/s, higher is better \| 200 \(100 to 300\) \| +400 \| +0\.50 \|\n.*after\n$/s,
  )
  expect(page).not.toMatch(/stale|NOT MET/)
})

it('draws bars in proportion to the medians', () => {
  const widths = [...comparisonSvg(COMPARISON, results([400])).matchAll(/<rect [^>]*width="(\d+)"/g)]
  expect(widths.map(([, width]) => Number(width))).toEqual([165, 330])
})

it('fails if Kafka was not measured', () => {
  expect(() => withComparisonTable(PAGE, COMPARISON, results([]))).toThrow('npm run bench -- --only produce')
})
