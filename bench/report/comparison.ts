import { median } from '../../test/support/checkers/statistics.ts'
import { isComparable } from './performance-targets.ts'
import type { Comparison, Measure } from './published-rows.ts'
import type { Row, SuiteResult } from './result.ts'

/** A published measure with its results. */
export type MeasuredRow = Measure & Row & { readonly theirs: readonly number[] }

type Values = Pick<MeasuredRow, 'ours' | 'theirs' | 'better'>

/** Returns the measures whose suites are in `results`. Throws if such a suite neither measured nor skipped one. */
export function comparedRows(
  { measures, reference }: Pick<Comparison, 'measures' | 'reference'>,
  results: readonly Pick<SuiteResult, 'suite' | 'sections'>[],
): MeasuredRow[] {
  return measures.flatMap((measure) => {
    const [suite, title, what] = measure.source
    const sections = results.find((result) => result.suite === suite)?.sections
    if (sections === undefined) return []
    const row = sections.find((section) => section.title === title)?.rows.find((one) => one.what === what)
    const { ours = [], theirs = [] } = row ?? {}
    const isMissing = ours.length === 0 || (reference !== null && theirs.length === 0)
    if (isMissing && row?.skipReasons === undefined)
      throw new Error(`the suite ${suite} did not measure "${what}" on each side: is every server installed?`)
    return [{ ...measure, ...row!, theirs }]
  })
}

/** Returns how much worse Millrace's median is than the reference's. It is negative if Millrace is better. */
export function worseByPercent({ ours, theirs, better }: Values): number {
  return (median(ours) / median(theirs) - 1) * (better === 'lower' ? 100 : -100)
}

/** Returns whether Millrace alone was saturated, or its median is worse by more than `percent` in a comparable row. */
export function isLost(row: MeasuredRow, percent = 0): boolean {
  if (isComparable(row)) return worseByPercent(row) > percent
  return row.isOursSaturated === true && !row.isTheirsSaturated
}

export function rangesOverlap({ ours, theirs }: Values): boolean {
  return Math.min(...ours) <= Math.max(...theirs) && Math.min(...theirs) <= Math.max(...ours)
}
