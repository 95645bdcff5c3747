import { describe, expect, it } from 'vitest'
import fc from '../../../../../test/support/data/seeded-fast-check.ts'
import { groupBy, sumBy } from '../../../../base/collections.ts'
import { runSteps } from '../../../../base/time-slice.ts'
import type { Assignor, AssignorMember } from './assignor.ts'
import { electAssignor } from './consumer-assignors.ts'
import { assignRange } from './range.ts'
import { assignSimple } from './simple.ts'
import { assignUniform } from './uniform.ts'

type Member = AssignorMember & { topics: string[] }
type Counts = Record<string, number>

const TOPICS = ['a', 'b', 'c', 'd']
const upTo = (length: number) => Array.from({ length }, (_, index) => index)
const member = (id: string | number, topics = TOPICS, instanceId: string | null = null): Member => ({
  id: String(id),
  instanceId,
  topics,
  target: new Map(),
})
const partitionsOf = ({ target }: Member) =>
  [...target].flatMap(([topic, indexes]) => [...indexes].map((index) => `${topic}-${index}`))
const loadOf = (one: Member) => partitionsOf(one).length
const spreadOf = (members: Member[]) => Math.max(...members.map(loadOf)) - Math.min(...members.map(loadOf))
const ownerCountsOf = (members: Member[]) =>
  [...groupBy(members.flatMap(partitionsOf), String).values()].map(({ length }) => length)
const keptCount = (before: Member[], after: Member[]) =>
  sumBy(
    [...before.entries()],
    ([index, one]) => partitionsOf(one).filter((name) => partitionsOf(after[index]!).includes(name)).length,
  )

function assign(assignor: Assignor, members: Member[], counts: Counts): Member[] {
  const targets = runSteps(
    assignor({ members: members.values(), partitionCounts: new Map(Object.entries(counts)) }),
  )
  return members.map((one) => ({ ...one, target: targets.get(one.id)! }))
}

/** Checks each step of random histories in which members, subscriptions and partition counts change. */
function forHistories(
  assignor: Assignor,
  subscriptions: 'equal' | 'unequal',
  check: (after: Member[], counts: Counts, before: Member[]) => void,
): void {
  const topics =
    subscriptions === 'equal' ? fc.constant(TOPICS) : fc.array(fc.constantFrom(...TOPICS), { maxLength: 4 })
  const step = fc.record({
    counts: fc.record({
      a: fc.integer({ min: 1, max: 3 }),
      b: fc.nat(2),
      c: fc.oneof(fc.nat(1), fc.nat(30)),
    }),
    members: fc.uniqueArray(fc.tuple(fc.nat(14), topics), { minLength: 1, selector: ([id]) => id }),
  })
  fc.assert(
    fc.property(fc.array(step, { maxLength: 6 }), (steps) => {
      let after: Member[] = []
      for (const { counts, members } of steps) {
        const before = members.map(([id, topics]) => ({
          ...(after.find((one) => one.id === String(id)) ?? member(id)),
          topics,
        }))
        after = assign(assignor, before, counts)
        check(after, counts, before)
      }
    }),
    { numRuns: 150 },
  )
}

describe.each([
  ['uniform', assignUniform],
  ['range', assignRange],
  ['simple', assignSimple],
])('every assignor: %s', (name, assignor) => {
  it('assigns all subscribed partitions, only to subscribers', () => {
    forHistories(assignor, 'unequal', (members, counts) => {
      const topics = [...new Set(members.flatMap((one) => one.topics))]
      const expected = topics.flatMap((topic) => upTo(counts[topic] ?? 0).map((index) => `${topic}-${index}`))
      const assigned = members.flatMap(partitionsOf)
      expect((name === 'simple' ? [...new Set(assigned)] : assigned).sort()).toEqual(expected.sort())
      expect(
        members.filter((one) => [...one.target.keys()].some((topic) => !one.topics.includes(topic))),
      ).toEqual([])
    })
  })

  it('returns the same target objects if nothing changed', () => {
    forHistories(assignor, 'unequal', (members, counts) => {
      expect(
        assign(assignor, members, counts).every((one, index) => one.target === members[index]!.target),
      ).toBe(true)
    })
  })

  it.each([
    [10, 50, 0, 0],
    [1, 20_000, 20, 100],
    [10_000, 1, 20, 400],
  ])('paces %i members on %i partitions', (memberCount, partitionCount, pausesMin, pausesMax) => {
    const pauses = [
      ...assignor({
        members: upTo(memberCount).map((id) => member(id)),
        partitionCounts: new Map([['a', partitionCount]]),
      }),
    ]
    expect(pauses.length).toBeGreaterThanOrEqual(pausesMin)
    expect(pauses.length).toBeLessThanOrEqual(pausesMax)
  })
})

describe('uniform', () => {
  it('balances equal subscriptions with the fewest possible moves', () => {
    forHistories(assignUniform, 'equal', (after, counts, before) => {
      expect(spreadOf(after)).toBeLessThanOrEqual(1)
      const total = sumBy(Object.values(counts), Number)
      const quota = Math.floor(total / after.length)
      const existing = new Set(after.flatMap(partitionsOf))
      const loads = before.map((one) => partitionsOf(one).filter((name) => existing.has(name)).length)
      const extras = Math.min(total % after.length, loads.filter((load) => load > quota).length)
      expect(keptCount(before, after)).toBe(sumBy(loads, (load) => Math.min(load, quota)) + extras)
    })
  })

  it('leaves no owner with two partitions more than another subscriber', () => {
    forHistories(assignUniform, 'unequal', (members) => {
      for (const topic of TOPICS) {
        const lowest = Math.min(...members.filter((one) => one.topics.includes(topic)).map(loadOf))
        expect(members.filter((one) => one.target.has(topic) && loadOf(one) > lowest + 1)).toEqual([])
      }
    })
  })

  it.each([
    ['equal', () => TOPICS],
    ['unequal', (id: number) => TOPICS.filter((_, index) => index !== id % 4)],
  ])('moves only what a newcomer gets, among 1,000 members with %s subscriptions', (_, topicsOf) => {
    const counts = { a: 1250, b: 1250, c: 1250, d: 1250 }
    const first = assign(
      assignUniform,
      upTo(1000).map((id) => member(id, topicsOf(id))),
      counts,
    )
    expect(spreadOf(first)).toBe(0)
    const joined = assign(assignUniform, [...first, member('new')], counts)
    expect([keptCount(first, joined), loadOf(joined[1000]!)]).toEqual([4996, 4])
    const remaining = joined.slice(1)
    expect(keptCount(remaining, assign(assignUniform, remaining, counts))).toBe(sumBy(remaining, loadOf))
  })
})

describe('range', () => {
  it('co-partitions topics, with static members first', () => {
    const members = [member('m2'), member('m1'), member('m8', TOPICS, 'y'), member('m9', TOPICS, 'x')]
    expect(assign(assignRange, members, { a: 5, b: 5 }).map((one) => partitionsOf(one).join())).toEqual([
      'a-4,b-4',
      'a-3,b-3',
      'a-2,b-2',
      'a-0,a-1,b-0,b-1',
    ])
  })
})

describe('simple', () => {
  it('shares each partition equally, and balances equal subscriptions', () => {
    forHistories(assignSimple, 'equal', (members, counts) => {
      const total = sumBy(Object.values(counts), Number)
      expect(ownerCountsOf(members)).toEqual(upTo(total).map(() => Math.ceil(members.length / total)))
      expect(spreadOf(members)).toBeLessThanOrEqual(1)
    })
  })

  it('gives every subscriber a partition', () => {
    forHistories(assignSimple, 'unequal', (members, counts) => {
      expect(members.filter((one) => loadOf(one) === 0 && one.topics.some((topic) => counts[topic]))).toEqual(
        [],
      )
    })
  })

  it('takes at most one shared partition from the others when a member joins', () => {
    let members = assign(
      assignSimple,
      upTo(5).map((id) => member(id)),
      { a: 5 },
    )
    for (let id = 5; id < 30; id++) {
      const joined = assign(assignSimple, [...members, member(id)], { a: 5 })
      expect(sumBy(members, loadOf) - keptCount(members, joined)).toBe(id % 5 === 0 ? 0 : 1)
      members = joined
    }
  })
})

it('elects the enabled assignor with the most votes', () => {
  const enabled = ['uniform', 'range']
  expect(electAssignor([null], enabled)).toBe('uniform')
  expect(electAssignor([null, null, 'range', 'gone', 'gone'], enabled)).toBe('range')
  expect(electAssignor(['range', 'uniform'], enabled)).toBe('uniform')
})
