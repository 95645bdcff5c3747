import { sumBy } from '../../../../base/collections.ts'
import type { Steps } from '../../../../base/time-slice.ts'
import type { WorkMeter } from './assignor.ts'
import { give, type Holding, type Pool } from './pools.ts'

interface Quota {
  readonly holding: Holding
  /** The member's load outside the pool. */
  readonly otherLoad: number
  /** The number of the pool's partitions that the member should have. */
  count: number
}

interface BalanceOptions {
  /** If true, partitions in other pools do not count toward a member's load. */
  readonly ignoresOtherPools?: boolean
  /** If true, members keep all that they have, and only free partitions are assigned. */
  readonly keepsHoldings?: boolean
}

/**
 * Assigns a pool's free partitions, and moves the fewest others so that no owner has two more than another
 * subscriber. Returns the holdings that received partitions.
 */
export function* balancePool(pool: Pool, work: WorkMeter, options: BalanceOptions = {}): Steps<Holding[]> {
  const receivers: Quota[] = []
  for (const quota of yield* computeQuotas(pool, work, options)) {
    const { partitions, assignee } = quota.holding
    if (partitions.length < quota.count) receivers.push(quota)
    while (partitions.length > quota.count) {
      pool.free.push(partitions.pop()!)
      assignee.load--
      if (work.spend()) yield
    }
    if (work.spend()) yield
  }
  // Round-robin order spreads each topic over the receivers.
  const queue = [...receivers]
  for (const [turn, partition] of pool.free.splice(0).entries()) {
    const quota = queue[turn]!
    give(quota.holding, partition)
    if (quota.holding.partitions.length < quota.count) queue.push(quota)
    if (work.spend()) yield
  }
  return receivers.map(({ holding }) => holding)
}

/** Water-filling: a binary search finds the highest load to which the pool can raise all its subscribers. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
function* computeQuotas(pool: Pool, work: WorkMeter, options: BalanceOptions): Steps<Quota[]> {
  const quotas: Quota[] = []
  let total = pool.free.length
  let level = Number.POSITIVE_INFINITY
  for (const holding of pool.holdings) {
    const held = holding.partitions.length
    const otherLoad = options.ignoresOtherPools ? 0 : holding.assignee.load - held
    quotas.push({ holding, otherLoad, count: options.keepsHoldings ? held : 0 })
    total += held
    level = Math.min(level, otherLoad)
    if (work.spend()) yield
  }
  const countAt = (quota: Quota, load: number): number => Math.max(quota.count, load - quota.otherLoad)
  for (let levelMax = level + total; level < levelMax; ) {
    const middle = Math.ceil((level + levelMax) / 2)
    if (sumBy(quotas, (quota) => countAt(quota, middle)) <= total) level = middle
    else levelMax = middle - 1
    if (work.spend(quotas.length / 4)) yield
  }
  for (const quota of quotas) quota.count = countAt(quota, level)
  let remainder = total - sumBy(quotas, ({ count }) => count)
  // The remainder goes first to members that would otherwise lose a partition.
  for (const mustAvoidMove of [true, false]) {
    for (const quota of quotas) {
      if (remainder === 0) return quotas
      if (work.spend()) yield
      if (quota.otherLoad + quota.count > level) continue
      if (mustAvoidMove && quota.holding.partitions.length <= quota.count) continue
      quota.count++
      remainder--
    }
  }
  return quotas
}
