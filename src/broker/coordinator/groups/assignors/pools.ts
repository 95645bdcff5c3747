import { getOrCreate } from '../../../../base/collections.ts'
import type { Steps } from '../../../../base/time-slice.ts'
import type { AssignorInput, AssignorMember, Targets, WorkMeter } from './assignor.ts'

interface PoolPartition {
  readonly topic: string
  readonly index: number
  /** The number of members that have kept this partition from their previous target. */
  keptCount: number
}

/** The partitions that one member has in one pool. Those that it received last are at the end. */
export interface Holding {
  readonly assignee: Assignee
  readonly partitions: PoolPartition[]
}

/** A member while its target is computed. */
interface Assignee {
  readonly member: AssignorMember
  readonly holdings: Holding[]
  /** The number of partitions in all of the member's holdings. */
  load: number
}

/** Topics that have the same subscribers, so that their partitions are interchangeable. */
export interface Pool {
  readonly topics: Map<string, PoolPartition[]>
  /** One holding per subscriber, in the order of the input. */
  readonly holdings: Holding[]
  /** Unassigned partitions, each listed once for every member that it still needs. */
  readonly free: PoolPartition[]
  partitionCount: number
}

/** An assignment in progress. */
interface Plan {
  readonly assignees: Assignee[]
  readonly pools: Pool[]
}

/** A linked list of subscribers, last first. Topics with the same subscribers share one list. */
interface SubscriberList {
  readonly assignee: Assignee
  readonly rest: SubscriberList | undefined
}

/** Groups the subscribed topics into pools, with empty holdings. */
export function* createPlan({ members, partitionCounts }: AssignorInput, work: WorkMeter): Steps<Plan> {
  const assignees: Assignee[] = []
  const subscribers = new Map<string, SubscriberList>()
  for (const member of members) {
    const assignee: Assignee = { member, holdings: [], load: 0 }
    assignees.push(assignee)
    const extended = new Map<SubscriberList | undefined, SubscriberList>()
    for (const topic of member.topics) {
      if (work.spend()) yield
      const rest = subscribers.get(topic)
      if (rest === undefined ? !partitionCounts.get(topic) : rest.assignee === assignee) continue
      const list = getOrCreate(extended, rest, () => ({ assignee, rest }))
      subscribers.set(topic, list)
    }
    if (work.spend(4)) yield
  }
  const pools = new Map<SubscriberList, Pool>()
  for (const [topic, list] of subscribers) {
    const pool = pools.get(list) ?? (yield* createPool(list, work))
    pools.set(list, pool)
    const partitions: PoolPartition[] = []
    for (let index = 0; index < partitionCounts.get(topic)!; index++) {
      partitions.push({ topic, index, keptCount: 0 })
      if (work.spend()) yield
    }
    pool.topics.set(topic, partitions)
    pool.partitionCount += partitions.length
  }
  return { assignees, pools: [...pools.values()] }
}

function* createPool(subscribers: SubscriberList, work: WorkMeter): Steps<Pool> {
  const holdings: Holding[] = []
  for (let list: SubscriberList | undefined = subscribers; list !== undefined; list = list.rest) {
    const holding = { assignee: list.assignee, partitions: [] }
    holdings.push(holding)
    list.assignee.holdings.push(holding)
    if (work.spend()) yield
  }
  return { topics: new Map(), holdings: holdings.reverse(), free: [], partitionCount: 0 }
}

/** Adds a partition to a holding, and to its member's load. */
export function give(holding: Holding, partition: PoolPartition): void {
  holding.partitions.push(partition)
  holding.assignee.load++
}

/** Gives each partition of a pool to at most `ownerCount` previous owners, and lists the rest as free. */
export function* keepPreviousTargets(pool: Pool, ownerCount: number, work: WorkMeter): Steps<void> {
  for (const holding of pool.holdings) {
    yield* refillHolding(holding, pool, ownerCount, work)
    if (work.spend()) yield
  }
  for (const partitions of pool.topics.values()) {
    for (const partition of partitions) {
      for (let count = partition.keptCount; count < ownerCount; count++) pool.free.push(partition)
      if (work.spend(ownerCount)) yield
    }
  }
}

/** Gives a holding the partitions of its member's previous target that have fewer than `ownerCount` owners. */
function* refillHolding(holding: Holding, pool: Pool, ownerCount: number, work: WorkMeter): Steps<void> {
  const { target } = holding.assignee.member
  // Only topics in both maps matter, so iterate over the smaller one.
  for (const topic of (target.size < pool.topics.size ? target : pool.topics).keys()) {
    if (work.spend()) yield
    const partitions = pool.topics.get(topic)
    if (partitions === undefined) continue
    for (const index of target.get(topic) ?? []) {
      if (work.spend()) yield
      const partition = partitions[index]
      if (partition === undefined || partition.keptCount === ownerCount) continue
      partition.keptCount++
      give(holding, partition)
    }
  }
}

/** Converts the holdings of a finished plan to targets. */
export function* targetsOf(plan: Plan, work: WorkMeter): Steps<Targets> {
  const targets: Targets = new Map()
  for (const { member, holdings, load } of plan.assignees) {
    const target = new Map<string, Set<number>>()
    let hasGained = false
    for (const holding of holdings) {
      for (const { topic, index } of holding.partitions) {
        getOrCreate(target, topic, () => new Set()).add(index)
        hasGained ||= !member.target.get(topic)?.has(index)
        if (work.spend(2)) yield
      }
      if (work.spend()) yield
    }
    let previousLoad = 0
    for (const partitions of member.target.values()) previousLoad += partitions.size
    targets.set(member.id, hasGained || load !== previousLoad ? target : member.target)
    if (work.spend(2 + member.target.size)) yield
  }
  return targets
}
