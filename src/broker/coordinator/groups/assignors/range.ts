import { partitionPoint } from '../../../../base/collections.ts'
import type { Steps } from '../../../../base/time-slice.ts'
import { type AssignorInput, type AssignorMember, type Targets, WorkMeter } from './assignor.ts'
import { createPlan, give, targetsOf } from './pools.ts'

/**
 * The `range` assignor of KIP-848. Each subscriber gets consecutive partitions of each topic, so topics with
 * equal partition counts and subscribers are co-partitioned. It is not sticky.
 */
export function* assignRange(input: AssignorInput): Steps<Targets> {
  const work = new WorkMeter()
  // An insertion sort can pause, unlike Array.sort.
  const members: AssignorMember[] = []
  for (const member of input.members) {
    const position = partitionPoint(members, (other) => isBefore(other, member))
    members.splice(position, 0, member)
    if (work.spend(8 + members.length / 256)) yield
  }
  const plan = yield* createPlan({ ...input, members }, work)
  for (const { topics, holdings } of plan.pools) {
    for (const partitions of topics.values()) {
      const quota = Math.floor(partitions.length / holdings.length)
      const remainder = partitions.length % holdings.length
      for (let rank = 0, next = 0; next < partitions.length; rank++) {
        for (const end = next + quota + (rank < remainder ? 1 : 0); next < end; next++) {
          give(holdings[rank]!, partitions[next]!)
          if (work.spend()) yield
        }
      }
    }
  }
  return yield* targetsOf(plan, work)
}

/** Static members come first, by instance ID, so that a restart does not change their ranges. */
function isBefore(a: AssignorMember, b: AssignorMember): boolean {
  if ((a.instanceId === null) !== (b.instanceId === null)) return a.instanceId !== null
  return (a.instanceId ?? a.id) < (b.instanceId ?? b.id)
}
