import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { sumBy } from '../../base/collections.ts'
import { planRebalance, type RebalanceBroker, type RebalancePartition } from './rebalance-plan.ts'

const GB = 1e9

function brokersOf(...racks: (string | null)[]): RebalanceBroker[] {
  return racks.map((rack, at) => ({ id: at + 1, rack, isEligible: true }))
}

function partition(index: number, replicas: readonly number[], bytes = GB): RebalancePartition {
  return { topic: 't', partition: index, replicas, bytes, isFixed: false }
}

function applyPlan(partitions: readonly RebalancePartition[], plan: ReturnType<typeof planRebalance>) {
  return partitions.map((one) => {
    const move = plan.find((other) => other.topic === one.topic && other.partition === one.partition)
    return move === undefined ? one : { ...one, replicas: move.replicas }
  })
}

function replicaCounts(partitions: readonly RebalancePartition[], ids: readonly number[]): number[] {
  return ids.map((id) => partitions.filter(({ replicas }) => replicas.includes(id)).length)
}

describe('rebalance planning', () => {
  it('gives a new broker its share of replicas and leaders with the fewest moves', () => {
    const partitions = Array.from({ length: 12 }, (_, at) =>
      partition(at, [(at % 3) + 1, ((at + 1) % 3) + 1, ((at + 2) % 3) + 1]),
    )
    const plan = planRebalance(brokersOf(null, null, null, null), partitions, { targetIds: [4] })
    const after = applyPlan(partitions, plan)
    expect(replicaCounts(after, [1, 2, 3, 4])).toEqual([9, 9, 9, 9])
    expect(plan.reduce((sum, { copiedBytes }) => sum + copiedBytes, 0)).toBe(9 * GB)
    expect(after.filter(({ replicas }) => replicas[0] === 4).length).toBeGreaterThanOrEqual(2)
  })

  it('balances bytes as well as replica counts', () => {
    const sizes = [8, 8, 1, 1]
    const partitions = sizes.map((size, at) => partition(at, [at < 2 ? 1 : 2], size * GB))
    const after = applyPlan(partitions, planRebalance(brokersOf(null, null), partitions))
    const bytesOn = (id: number) =>
      after.reduce((sum, { replicas, bytes }) => sum + (replicas.includes(id) ? bytes : 0), 0)
    expect([bytesOn(1), bytesOn(2)]).toEqual([9 * GB, 9 * GB])
  })

  it('spreads the replicas of a partition over as many racks as possible', () => {
    const partitions = [partition(0, [1, 2])]
    const [move] = planRebalance(brokersOf('a', 'a', 'b'), partitions)
    expect(move!.replicas).toEqual([1, 3])
  })

  it('separates replicas that share a host, and never moves one to the host of another', () => {
    const brokers = [...'aaaab'].map((hostId, at) => ({ id: at + 1, rack: 'r', hostId, isEligible: true }))
    const partitions = [0, 1, 2, 3].map((at) => partition(at, at === 0 ? [1, 2] : [1, 5]))
    const after = applyPlan(partitions, planRebalance(brokers, partitions))
    expect(replicaCounts(after, [1, 2, 3, 4, 5])).toEqual([1, 1, 1, 1, 4])
  })

  it('skips partitions that are being reassigned and brokers that accept no replicas', () => {
    const partitions = Array.from({ length: 6 }, (_, at) => ({ ...partition(at, [1]), isFixed: at < 3 }))
    const brokers = brokersOf(null, null, null).map((one) => ({ ...one, isEligible: one.id < 3 }))
    const after = applyPlan(partitions, planRebalance(brokers, partitions))
    expect(replicaCounts(after, [1, 2, 3])).toEqual([3, 3, 0])
    expect(after.slice(0, 3).map(({ replicas }) => replicas)).toEqual([[1], [1], [1]])
  })
})

const clusters = fc
  .tuple(
    fc.array(fc.record({ rack: fc.constantFrom(null, 'a', 'b', 'c'), isEligible: fc.boolean() }), {
      minLength: 1,
      maxLength: 7,
    }),
    fc.array(
      fc.record({
        order: fc.infiniteStream(fc.nat(1000)),
        count: fc.integer({ min: 1, max: 4 }),
        bytes: fc.nat(1000),
        isFixed: fc.boolean(),
      }),
      { maxLength: 40 },
    ),
  )
  .map(([racks, specs]) => {
    const brokers = racks.map((one, at) => ({ id: at + 1, ...one }))
    const partitions = specs.map(({ order, count, ...rest }, index) => {
      const shuffled = brokers.map(({ id }) => [order.next().value!, id] as const).sort(([a], [b]) => a - b)
      return { topic: 't', partition: index, replicas: shuffled.slice(0, count).map(([, id]) => id), ...rest }
    })
    return { brokers, partitions }
  })

it('a plan keeps replicas distinct, preserves rack diversity, reduces imbalance and converges in one pass', () => {
  const property = fc.property(clusters, ({ brokers, partitions }) => {
    const rackOf = (id: number) => brokers[id - 1]!.rack ?? id
    const racks = (replicas: readonly number[]) => new Set(replicas.map(rackOf)).size
    const plan = planRebalance(brokers, partitions)
    const after = applyPlan(partitions, plan)
    for (const { before, replicas } of plan) {
      expect(new Set(replicas).size).toBe(before.length)
      expect(racks(replicas)).toBeGreaterThanOrEqual(racks(before))
      for (const id of replicas) expect(before.includes(id) || brokers[id - 1]!.isEligible).toBe(true)
    }
    const addsRacks = plan.some(({ before, replicas }) => racks(replicas) > racks(before))
    if (!addsRacks)
      expect(imbalanceOf(brokers, after)).toBeLessThanOrEqual(imbalanceOf(brokers, partitions) + 1e-9)
    expect(planRebalance(brokers, after)).toEqual([])
  })
  fc.assert(property, { numRuns: 300 })
})

/** Sums the squares of each eligible broker's share of the replicas and of the bytes. */
function imbalanceOf(brokers: readonly RebalanceBroker[], partitions: readonly RebalancePartition[]): number {
  const ids = brokers.filter(({ isEligible }) => isEligible).map(({ id }) => id)
  const squaredShares = (weightOf: (entry: RebalancePartition) => number) => {
    const loads = ids.map((id) => sumBy(partitions, (one) => (one.replicas.includes(id) ? weightOf(one) : 0)))
    return sumBy(loads, (load) => ((load * ids.length) / Math.max(1, sumBy(loads, Number))) ** 2)
  }
  return squaredShares(() => 1) + squaredShares(({ bytes }) => bytes)
}
