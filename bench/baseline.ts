import { sumBy } from '../src/base/collections.ts'
import { comparedRows, isLost, type MeasuredRow, worseByPercent } from './report/comparison.ts'
import { isComparable } from './report/performance-targets.ts'
import { COMPARISONS } from './report/published-rows.ts'
import { formatSide } from './report/table.ts'
import { Samples } from './suites/measurement-collector.ts'
import type { Plan, Suite } from './suites/suite.ts'
import type { Contender } from './systems/broker-under-test.ts'

/** A row counts as a regression if its median is worse than the baseline's by more than this. */
export const REGRESSION_PERCENT = 5

export const BASELINE_HEADINGS = ['', 'unit', 'this build', 'baseline', 'worse by', 'in pairs']

/** The table cells of one published row, measured on two builds. */
export interface BaselineRow {
  readonly cells: readonly string[]
  readonly isRegression: boolean
}

/** Runs a suite on this build and on `baseline` in turns, and compares its published rows. Both get the same clients. */
export async function compareWithBaseline(
  plan: Plan,
  suite: Suite,
  baseline: Contender,
): Promise<BaselineRow[]> {
  const startsKafka = COMPARISONS.some(
    ({ reference, measures }) =>
      reference === 'Kafka' && measures.some(({ source }) => source[0] === suite.name),
  )
  // In Kafka's place, the baseline runs beside this build, and the two measurements of a pair are seconds apart.
  const rows = await (startsKafka
    ? measure({ ...plan, theirs: baseline }, suite)
    : measureInTurns(plan, suite, baseline))
  // The row for Kafka with fsync has no figures of the baseline.
  const compared = rows.filter(({ theirs, skipReasons }) => theirs.length > 0 || skipReasons !== undefined)
  return compared.map((row) => {
    const change = isComparable(row) ? [`${worseByPercent(row).toFixed(1)} %`, pairedChange(row)] : ['-', '']
    return {
      cells: [row.label, row.unit, formatSide(row, 'ours'), formatSide(row, 'theirs'), ...change],
      isRegression: isLost(row, REGRESSION_PERCENT),
    }
  })
}

async function measure(plan: Plan, suite: Suite): Promise<MeasuredRow[]> {
  const results = [{ suite: suite.name, ...(await suite.run(plan)) }]
  return COMPARISONS.flatMap(({ heading, measures }) => {
    const comparison = { reference: null, measures: measures.filter(({ isCached }) => !isCached) }
    return comparedRows(comparison, results).map((row) => ({ ...row, label: `${heading}: ${row.label}` }))
  })
}

async function measureInTurns(plan: Plan, suite: Suite, baseline: Contender): Promise<MeasuredRow[]> {
  const samples = new Samples()
  const builds = [plan.ours, baseline]
  let rows: MeasuredRow[] = []
  for (let run = 0; run < plan.runs; run++, builds.reverse())
    for (const ours of builds) {
      rows = await measure({ ...plan, runs: 1, ours }, suite)
      for (const row of rows) samples.add(ours.name, row.label, row.ours[0]!)
    }
  return rows.map((row) => ({
    ...row,
    ours: samples.of(plan.ours.name, row.label),
    theirs: samples.of(baseline.name, row.label),
  }))
}

/**
 * Formats how much worse this build is by the geometric mean of each run's ratio, with the standard error. Unlike a
 * ratio of medians, it ignores slow periods of the machine that affect both builds. Empty if it cannot be computed.
 */
export function pairedChange({
  ours,
  theirs,
  better,
}: Pick<MeasuredRow, 'ours' | 'theirs' | 'better'>): string {
  const logs = ours.map((value, run) => Math.log(value / theirs[run]!))
  const mean = sumBy(logs, (log) => log) / logs.length
  const error = Math.sqrt(sumBy(logs, (log) => (log - mean) ** 2) / (logs.length - 1) / logs.length)
  const ratio = Math.exp(mean)
  const percent = worseByPercent({ ours: [ratio], theirs: [1], better })
  return Number.isFinite(error) ? `${percent.toFixed(1)} ± ${(100 * ratio * error).toFixed(1)} %` : ''
}
