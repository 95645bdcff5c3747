import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../../test/support/checkers/checkpoint-equivalence.ts'
import { seededRandom } from '../../../../../test/support/data/seeded-random.ts'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../../test/support/fakes/service-memory-budget.ts'
import { CounterFixture, mergeOf } from '../../../../../test/support/fixtures/counter-fixture.ts'
import { elementHash } from '../../../../base/sketch/element-hash.ts'
import { HyperLogLog } from '../../../../base/sketch/hyperloglog.ts'
import { toShared } from '../../http/changes-route.ts'
import { toMerge } from '../../worker/counter-puller.ts'
import type { CounterChange } from '../counter-change-batch.ts'
import type { CounterEvent } from '../counter-event.ts'
import { CounterMachine } from '../counter-machine.ts'
import { type Contribution, mergeContribution } from './contributions.ts'
import type { ExportReply } from './export-changes.ts'

const HUGE = '123456789012345678901234567890'

function randomPart(random: () => number): Contribution {
  const amount = () => (random() < 0.1 ? HUGE : Math.floor(random() * 5))
  const totals = () => ({ up: amount(), down: amount() })
  return { epoch: Math.floor(random() * 3), ...totals(), ...(random() < 0.5 && { cleared: totals() }) }
}

it('merging counter parts is commutative, associative and idempotent', () => {
  const random = seededRandom(5)
  for (let round = 0; round < 2_000; round++) {
    const [a, b, c] = [randomPart(random), randomPart(random), randomPart(random)]
    expect(mergeContribution(a, b)).toEqual(mergeContribution(b, a))
    expect(mergeContribution(mergeContribution(a, b), c)).toEqual(
      mergeContribution(a, mergeContribution(b, c)),
    )
    expect(mergeContribution(a, a)).toEqual(a)
    expect(mergeContribution(mergeContribution(a, b), b)).toEqual(mergeContribution(a, b))
  }
})

let feedCount = 0

/** A cluster with one partition. Its methods use the counter `home`. */
class Cluster extends CounterFixture {
  readonly origin: string
  readonly #cursors = new Map<string, string>()

  constructor(origin: string, machine?: CounterMachine) {
    super(machine)
    this.origin = origin
  }

  override get context() {
    return { ...super.context, uniqueId: () => `feed-${feedCount++}` }
  }

  /** Returns the cluster that a restore of the first `eventCount` events creates. */
  restored(eventCount: number): Cluster {
    const copy = new Cluster(this.origin, new CounterMachine(undefined, undefined, 250_000))
    for (const event of this.events.slice(0, eventCount)) copy.machine.apply(event)
    return copy
  }

  add(by: number, name = 'home'): void {
    this.change({ kind: 'add', name, by })
  }

  see(element: string): void {
    this.change({
      kind: 'sketch-update',
      name: 'home',
      sketch: 'uniques',
      key: elementHash(Buffer.from(element)),
      by: 1,
    })
  }

  clear(kind: 'reset' | 'delete'): void {
    this.change({ kind, name: 'home' })
  }

  export(cursor = '', bytesMax = 1e6): ExportReply {
    return this.execute({ kind: 'export', namespace: 'web', cursor, bytesMax }) as ExportReply
  }

  /** Returns the merges for what has changed in `source` since the previous call. */
  read(source: Cluster): CounterChange[] {
    const { exported, cursor } = source.export(this.#cursors.get(source.origin))
    this.#cursors.set(source.origin, cursor)
    return exported.map((counter) => toMerge(toShared(counter, source.origin), this.origin))
  }

  get #found() {
    const query = { namespace: 'web', name: 'home', source: null, windowS: null, sketch: 'uniques' } as const
    return this.machine.query(query, fakeServiceContext())
  }

  get value() {
    return this.#found.value
  }

  get uniques(): number {
    return Math.round(HyperLogLog.decode(this.#found.encoded!).estimate())
  }
}

const threeClusters = () => [new Cluster('a'), new Cluster('b'), new Cluster('c')] as const

/** Exchanges changes until there are none, and returns each cluster's value. */
function settle(...clusters: readonly Cluster[]) {
  for (let round = 0, isQuiet = false; !isQuiet; round++) {
    expect(round).toBeLessThan(10)
    isQuiet = true
    for (const to of clusters)
      for (const from of clusters.filter((other) => other !== to)) {
        const merges = to.read(from)
        to.change(...merges)
        isQuiet &&= merges.length === 0
      }
  }
  return clusters.map(({ value }) => value)
}

describe('counters of linked clusters', () => {
  it.each(['increments', 'resets', 'deletions'])(
    'converge despite late and repeated merges of %s',
    (kind) => {
      const random = seededRandom(11)
      for (let round = 0; round < 20; round++) {
        const clusters = threeClusters()
        const pick = () => clusters[Math.floor(random() * 3)]!
        const sent: { readonly to: Cluster; readonly merges: CounterChange[] }[] = []
        let sum = 0
        for (let step = 0; step < 40; step++) {
          const [from, to, by] = [pick(), pick(), Math.floor(random() * 9) - 4]
          for (const cluster of clusters) cluster.nowS++
          if (kind !== 'increments' && random() < 0.1) from.clear(kind === 'resets' ? 'reset' : 'delete')
          from.add(by)
          from.see(`${step}`)
          sum += by
          if (to !== from) sent.push({ to, merges: to.read(from) })
          const late = sent[Math.floor(random() * sent.length)]
          late?.to.change(...late.merges)
        }
        for (const { to, merges } of sent) to.change(...merges)
        settle(...clusters)
        const [value, uniques] = kind === 'increments' ? [sum, 40] : [clusters[0].value, clusters[0].uniques]
        for (const cluster of clusters) expect([cluster.value, cluster.uniques]).toEqual([value, uniques])
      }
    },
  )

  it('count an increment that shares a batch with the first merge', () => {
    const [a, b] = threeClusters()
    a.add(5)
    b.change(...b.read(a), { kind: 'add', name: 'home', by: 2 })
    expect(settle(a, b)).toEqual([7, 7])
  })

  it('apply a reset everywhere, and keep the increments that it has not seen', () => {
    const [a, b, c] = threeClusters()
    for (const cluster of [a, b, c]) cluster.add(10)
    b.see('old')
    settle(a, b, c)
    b.add(3)
    a.clear('reset')
    c.clear('reset')
    a.see('new')
    expect(settle(a, b, c)).toEqual([3, 3, 3])
    expect([a.uniques, b.uniques, c.uniques]).toEqual([1, 1, 1])
  })

  it("stay deleted until another cluster changes them, and then lack the deleting cluster's share", () => {
    const [a, b] = threeClusters()
    a.add(100)
    b.add(1)
    settle(a, b)
    a.clear('delete')
    expect(settle(a, b)).toEqual([null, 101])
    b.add(1)
    expect(settle(a, b)).toEqual([2, 2])
  })

  it('return to a restored cluster what it has lost, also if only one other cluster has it', () => {
    const [a, b, c] = threeClusters()
    a.add(80)
    settle(a, b, c)
    const backup = a.events.length
    a.add(20)
    b.change(...b.read(a))
    const restored = a.restored(backup)
    restored.add(5)
    expect(settle(restored, b, c)).toEqual([105, 105, 105])
    // The old primary is still running, and adds to its own timeline.
    a.change(...a.read(b))
    a.add(1)
    b.change(...b.read(a))
    expect(settle(restored, b, c)).toEqual([106, 106, 106])
  })

  it.each([
    ['lacks the counter', 0, 100],
    ['is older than the link', 1, 80],
  ])('count nothing twice after the restore of a backup that %s', (_, eventCount, total) => {
    const [a, b] = threeClusters()
    a.add(80)
    a.add(20)
    settle(a, b)
    const restored = a.restored(eventCount)
    restored.nowS = 2
    expect(settle(restored, b)).toEqual([total, total])
  })

  it('do not let another cluster exhaust the epochs of a restored one', () => {
    const restored = new Cluster('a').restored(0)
    const own = { epoch: Number.MAX_SAFE_INTEGER, up: 1, down: 0 }
    restored.change({ kind: 'merge', name: 'home', parts: { own, imported: [] } })
    restored.clear('delete')
    restored.add(1, 'other')
    expect(restored.export().exported[0]!.parts.own!.epoch).toBeLessThan(2 ** 48)
  })

  it('write no events for duplicate or stale contributions', () => {
    const [a] = threeClusters()
    a.change(mergeOf('home', 'b', { epoch: 1, up: 5, down: 0 }))
    const { length } = a.events
    for (const up of [5, 4]) a.change(mergeOf('home', 'b', { epoch: 1, up, down: 0 }))
    expect([a.value, a.events.length]).toEqual([5, length])
  })

  it('ignore a merge that would overflow 64 bits', () => {
    const [a] = threeClusters()
    a.add(5)
    a.change(mergeOf('home', 'b', { epoch: 1, up: HUGE, down: 0 }))
    expect(a.value).toBe(5)
  })

  it('update existing contributions, but track no new ones, when memory is exhausted', () => {
    const a = new Cluster('a', new CounterMachine(undefined, limitedMemory(100_000)))
    a.change(mergeOf('home', 'b', { epoch: 1, up: 5, down: 0 }))
    for (let index = 0; index < 1_000; index++) a.add(1, `${index}`)
    a.change(
      mergeOf('home', 'b', { epoch: 1, up: 7, down: 0 }),
      mergeOf('home', 'c', { epoch: 1, up: 9, down: 0 }),
    )
    expect(a.value).toBe(7)
    const page = a.export()
    expect(page).toMatchObject({ exported: [{ name: 'home' }], limit: expect.stringContaining('memory') })
    for (let index = 1; index < 1_000; index++) a.change({ kind: 'delete', name: `${index}` })
    expect(a.export(page.cursor)).toMatchObject({ exported: [{ name: '0' }], limit: null })
  })
})

it('the feed lists every counter after its last change, in pages, while counters change', () => {
  const random = seededRandom(3)
  const [a] = threeClusters()
  for (let index = 0; index < 50; index++) a.add(1, `n ${index}`)
  const unlisted = new Set(Array.from({ length: 50 }, (_, index) => `n ${index}`))
  let page = { cursor: 'invalid', hasMore: true }
  for (let step = 0; step < 200 || page.hasMore; step++) {
    const name = `n ${Math.floor(random() * 60)}`
    if (step < 200 && random() < 0.2 && unlisted.delete(name)) a.change({ kind: 'delete', name })
    else if (step < 200 && unlisted.add(name)) a.add(1, name)
    const { exported, ...next } = a.export(page.cursor, 300)
    expect(exported.length).toBeLessThanOrEqual(2)
    for (const counter of exported) expect(unlisted.delete(counter.name)).toBe(true)
    page = next
  }
  expect(unlisted).toEqual(new Set())
})

it('restores the same contributions from a checkpoint taken at any point', () => {
  const [a, b] = threeClusters()
  a.add(7)
  b.add(4)
  settle(a, b)
  a.add(-2)
  a.clear('reset')
  b.add(1)
  settle(a, b)
  a.clear('delete')
  a.add(1)
  const observe = (machine: CounterMachine) => {
    const command = { kind: 'export', namespace: 'web', cursor: '', bytesMax: 1e6 } as const
    return (machine.decide(command, 0, fakeServiceContext()).replies![0]!.reply as ExportReply).exported
  }
  expectCheckpointEquivalence<CounterEvent, CounterMachine>(() => new CounterMachine(), a.events, observe)
})
