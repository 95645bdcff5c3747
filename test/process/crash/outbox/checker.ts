import type { Effects, Row } from '../../../support/checkers/outbox-effects.ts'
import { type Violation, Violations } from '../violations.ts'

/**
 * Checks that the committed rows were applied once each, and in order per key in the queue and the topic. `optional` has
 * the rows whose commit or effect a failover or a restore has undone.
 * Each may have been applied once, and no other row at all.
 */
export function checkEffects(
  rows: readonly Row[],
  committed: ReadonlySet<number>,
  effects: Effects,
  optional: ReadonlySet<number> = new Set(),
): Violation[] {
  const violations = new Violations<'duplicated' | 'uncommitted' | 'reordered' | 'lost'>()
  const describe = (number: number) => `${rows[number]?.kind} ${number}`
  const applied = new Set<number>()
  for (const number of [...effects.jobs, ...effects.records, ...effects.counters]) {
    if (applied.has(number)) violations.report('duplicated', describe(number))
    if (!committed.has(number) && !optional.has(number)) violations.report('uncommitted', describe(number))
    applied.add(number)
  }
  for (const number of committed) if (!applied.has(number)) violations.report('lost', describe(number))
  for (const numbers of [effects.jobs, effects.records]) {
    const lastByKey = new Map<string, number>()
    for (const number of numbers) {
      const key = rows[number]?.ordering_key ?? null
      if (key === null) continue
      const last = lastByKey.get(key) ?? -1
      if (number < last)
        violations.report('reordered', `${describe(number)} follows ${describe(last)} of ${key}`)
      lastByKey.set(key, number)
    }
  }
  return violations.list()
}
