import { median } from '../../test/support/checkers/statistics.ts'
import type { Figures, Row, SuiteResult, Target } from './result.ts'

/** Whether a row meets a target. `met` is null if there is no measurement. */
interface TargetResult {
  readonly target: Target
  readonly met: boolean | null
}

/** Returns Millrace's median divided by the reference's, or NaN if either is missing. */
export function ratioOf({ ours, theirs }: Row): number {
  return median(ours) / median(theirs ?? [])
}

/** Returns false if a side was saturated or the load was skipped. Such a row gets no ratio. */
export function isComparable({ isOursSaturated, isTheirsSaturated, skipReasons }: Figures): boolean {
  return !isOursSaturated && !isTheirsSaturated && skipReasons === undefined
}

/** Checks a row's medians against each of its targets. Beating a saturated reference does not meet a target. */
export function checkTargets(row: Row): TargetResult[] {
  const ours = median(row.ours)
  const values = { value: ours, ratio: ratioOf(row), difference: ours - median(row.theirs ?? []) }
  return (row.bars ?? []).map((target) => {
    const value = values[target.of]
    if (!Number.isFinite(value)) return { target, met: null }
    const { atLeast = Number.NEGATIVE_INFINITY, atMost = Number.POSITIVE_INFINITY } = target
    const met = value >= atLeast && value <= atMost
    return { target, met: met && row.isTheirsSaturated && target.of !== 'value' ? null : met }
  })
}

/** Counts the total, met and unmeasured targets. */
export function countTargets(results: readonly SuiteResult[]): {
  all: number
  met: number
  unknown: number
} {
  const checked = results.flatMap(({ sections }) =>
    sections.flatMap(({ rows }) => rows.flatMap((row) => checkTargets(row))),
  )
  return {
    all: checked.length,
    met: checked.filter(({ met }) => met === true).length,
    unknown: checked.filter(({ met }) => met === null).length,
  }
}
