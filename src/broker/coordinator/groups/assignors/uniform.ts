import { groupBy } from '../../../../base/collections.ts'
import type { Steps } from '../../../../base/time-slice.ts'
import { type AssignorInput, type Targets, WorkMeter } from './assignor.ts'
import { balancePool } from './balance.ts'
import { createPlan, keepPreviousTargets, targetsOf } from './pools.ts'

/** Bounds the work for long chains of overlapping subscriptions, which converge slowly. Kafka's limit. */
const PASSES_MAX = 16

/**
 * The sticky `uniform` assignor of KIP-848. With equal subscriptions, loads differ by at most one and the
 * fewest possible partitions move. Otherwise a partition moves if its owner has two more than a subscriber.
 */
export function* assignUniform(input: AssignorInput): Steps<Targets> {
  const work = new WorkMeter()
  const plan = yield* createPlan(input, work)
  for (const pool of plan.pools) yield* keepPreviousTargets(pool, 1, work)
  // Free partitions must count toward the loads before any others move. Pools with the least choice go first.
  const pools = [...groupBy(plan.pools, (pool) => pool.holdings.length)]
    .sort(([a], [b]) => a - b)
    .flatMap(([, equallyLarge]) => equallyLarge)
  for (const pool of pools.slice(0, -1)) yield* balancePool(pool, work, { keepsHoldings: true })
  pools.reverse()
  for (let pass = 0; pass < PASSES_MAX; pass++) {
    let receiverCount = 0
    for (const pool of pools) receiverCount += (yield* balancePool(pool, work)).length
    if (receiverCount === 0 || pools.length === 1) break
  }
  return yield* targetsOf(plan, work)
}
