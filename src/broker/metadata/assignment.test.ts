import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/property.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { isFault, spreadReplicas } from './assignment.ts'
import type { Assignment } from './metadata-command.ts'
import type { PlacementBroker } from './replica-placement.ts'

const chance = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true })

function spread(count: number, factor: number, brokers: readonly PlacementBroker[], random: number) {
  const assignment = spreadReplicas(count, factor, brokers, random)
  if (isFault(assignment)) throw new Error(assignment.message)
  return assignment
}

/** Brokers in racks of these sizes; a size of 0 is a fenced broker. */
function inRacks(sizes: readonly number[]): PlacementBroker[] {
  let id = 0
  return sizes.flatMap((size, rack) =>
    Array.from({ length: Math.max(1, size) }, () => ({ id: id++, rack: `r${rack}`, isFenced: size === 0 })),
  )
}

/** How many more a broker has than another. */
function unevenness(brokers: readonly PlacementBroker[], placed: readonly number[]): number {
  const counts = brokers
    .filter(({ isFenced }) => !isFenced)
    .map(({ id }) => placed.filter((one) => one === id).length)
  return Math.max(...counts) - Math.min(...counts)
}

const leadersOf = (assignment: Assignment): number[] => assignment.map((replicas) => replicas[0]!)

describe('replicas', () => {
  const count = fc.integer({ min: 1, max: 40 })

  it('are spread evenly over brokers without racks, and so are their leaders', () => {
    fc.assert(
      fc.property(
        count,
        fc.integer({ min: 1, max: 9 }),
        fc.nat(),
        chance,
        (partitions, size, part, random) => {
          const brokers = inRacks([size]).map((broker) => ({ ...broker, rack: null }))
          const assignment = spread(partitions, 1 + (part % size), brokers, random)
          for (const replicas of assignment) expect(new Set(replicas).size).toBe(1 + (part % size))
          expect(unevenness(brokers, assignment.flat())).toBeLessThanOrEqual(1)
          expect(unevenness(brokers, leadersOf(assignment))).toBeLessThanOrEqual(1)
        },
      ),
      { numRuns: 500 },
    )
  })

  it('are spread evenly over racks of one size', () => {
    const shape = fc.record({ racks: fc.integer({ min: 1, max: 4 }), size: fc.integer({ min: 1, max: 4 }) })
    fc.assert(
      fc.property(count, shape, fc.nat(), chance, (partitions, { racks, size }, part, random) => {
        const brokers = inRacks(Array.from({ length: racks }, () => size))
        const assignment = spread(partitions, 1 + (part % brokers.length), brokers, random)
        expect(unevenness(brokers, assignment.flat())).toBeLessThanOrEqual(1)
        expect(unevenness(brokers, leadersOf(assignment))).toBeLessThanOrEqual(1)
      }),
      { numRuns: 500 },
    )
  })

  it('KIP-36: of a partition are on as many racks as there can be, never twice on a broker or on a fenced one', () => {
    const sizes = fc
      .array(fc.nat({ max: 5 }), { minLength: 1, maxLength: 6 })
      .filter((all) => all.some(Boolean))
    fc.assert(
      fc.property(count, sizes, fc.nat(), chance, (partitions, racks, part, random) => {
        const brokers = inRacks(racks)
        const heard = brokers.filter(({ isFenced }) => !isFenced)
        const factor = 1 + (part % heard.length)
        const assignment = spread(partitions, factor, brokers, random)
        const rackCount = racks.filter(Boolean).length
        for (const replicas of assignment) {
          const on = heard.filter(({ id }) => replicas.includes(id))
          expect(on).toHaveLength(factor)
          expect(new Set(on.map(({ rack }) => rack)).size).toBe(Math.min(factor, rackCount))
        }
        expect(unevenness(brokers, leadersOf(assignment))).toBeLessThanOrEqual(1)
      }),
      { numRuns: 500 },
    )
  })

  it('of a broker are not always with those of the same other', () => {
    const brokers = inRacks([1, 1, 1, 1])
    const partners = new Set(
      spread(12, 2, brokers, 0)
        .filter((replicas) => replicas.includes(0))
        .flat(),
    )
    expect(partners.size).toBeGreaterThan(2)
  })

  it('are on brokers that are not heard only where others are too few, and never first', () => {
    for (const replicas of spread(6, 2, inRacks([1, 0, 1]), 0)) expect(replicas).not.toContain(1)
    const assignment = spread(6, 3, inRacks([1, 0, 1]), 0)
    expect(assignment.map((replicas) => replicas[2])).toEqual([1, 1, 1, 1, 1, 1])
    expect(
      unevenness(
        inRacks([1, 0, 1]),
        assignment.map(([first]) => first!),
      ),
    ).toBe(0)
  })

  it('are mostly on brokers that are heard', () => {
    const message = (count: number) =>
      `Replication factor 3 is larger than the number of available brokers (${count})`
    const errorCode = ERROR_CODES.INVALID_REPLICATION_FACTOR
    expect(spreadReplicas(1, 3, inRacks([1, 0, 0]), 0)).toEqual({ errorCode, message: message(1) })
    expect(spreadReplicas(1, 3, inRacks([1, 1]), 0)).toEqual({ errorCode, message: message(2) })
  })
})
