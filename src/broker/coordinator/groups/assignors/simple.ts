import type { Steps } from '../../../../base/time-slice.ts'
import { type AssignorInput, type Targets, WorkMeter } from './assignor.ts'
import { balancePool } from './balance.ts'
import { createPlan, type Holding, keepPreviousTargets, targetsOf } from './pools.ts'

/**
 * The sticky `simple` assignor of share groups (KIP-932). Among topics with the same subscribers, each
 * partition goes to ceil(subscribers / partitions) members, and loads differ by at most one. Every subscriber
 * therefore gets a partition.
 */
export function* assignSimple(input: AssignorInput): Steps<Targets> {
  const work = new WorkMeter()
  const plan = yield* createPlan(input, work)
  for (const pool of plan.pools) {
    yield* keepPreviousTargets(pool, Math.ceil(pool.holdings.length / pool.partitionCount), work)
    const receivers = yield* balancePool(pool, work, { ignoresOtherPools: true })
    // A swap between two receivers takes nothing from a previous owner, so they are tried first.
    const partners = receivers.concat(pool.holdings)
    for (const holding of receivers) yield* swapDuplicate(holding, partners, work)
  }
  return yield* targetsOf(plan, work)
}

/** Repairs a holding that has one partition twice. If partitions are shared, no holding has more than two. */
function* swapDuplicate({ partitions }: Holding, partners: Holding[], work: WorkMeter): Steps<void> {
  const duplicate = partitions[0]!
  for (const partner of partners) {
    if (work.spend()) yield
    if (partitions[1] !== duplicate) return
    if (partner.partitions.includes(duplicate)) continue
    partitions[1] = partner.partitions.pop()!
    partner.partitions.push(duplicate)
  }
}
