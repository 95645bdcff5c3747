import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../../test/support/checkers/checkpoint-equivalence.ts'
import { seededRandom } from '../../../../../test/support/data/seeded-random.ts'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../../test/support/fakes/service-memory-budget.ts'
import {
  CounterFixture,
  mergeOf,
  throughCodec,
} from '../../../../../test/support/fixtures/counter-fixture.ts'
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
    const a = randomPart(random)
    const b = randomPart(random)
    const c = randomPart(random)
    expect(mergeContribution(a, b)).toEqual(mergeContribution(b, a))
    expect(mergeContribution(mergeContribution(a, b), c)).toEqual(
      mergeContribution(a, mergeContribution(b, c)),
    )
    expect(mergeContribution(a, a)).toEqual(a)
    expect(mergeContribution(mergeContribution(a, b), b)).toEqual(mergeContribution(a, b))
  }
})

let feedCount = 0
let lastTimeline = 0

/** A cluster with one partition. Its methods use the counter `home`. */
class Cluster extends CounterFixture {
  readonly origin: string
  timeline = 0
  readonly #cursors = new Map<string, string>()

  constructor(origin: string, machine?: CounterMachine) {
    super(machine)
    this.origin = origin
  }

  override get context() {
    return { ...super.context, uniqueId: () => `feed-${feedCount++}` }
  }

  /** Returns the cluster that a restore of the first `eventCount` events creates. */
  restored(eventCount = this.events.length): Cluster {
    lastTimeline += 250_000
    return this.#replayed(this.events.slice(0, eventCount), lastTimeline)
  }

  /** Returns this cluster after a checkpoint and a restart. */
  restarted(): Cluster {
    return this.#replayed([...this.machine.checkpoint()].map(throughCodec), this.timeline)
  }

  #replayed(events: readonly CounterEvent[], timeline: number): Cluster {
    const copy = new Cluster(this.origin, new CounterMachine(undefined, undefined, timeline))
    copy.timeline = timeline
    copy.events.push(...events)
    for (const event of events) copy.machine.apply(event)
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
    // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
    (kind) => {
      const random = seededRandom(11)
      for (let round = 0; round < 20; round++) {
        const clusters = threeClusters()
        const pick = () => clusters[Math.floor(random() * 3)]!
        const sent: { readonly to: Cluster; readonly merges: CounterChange[] }[] = []
        let sum = 0
        for (let step = 0; step < 40; step++) {
          const from = pick()
          const to = pick()
          const by = Math.floor(random() * 9) - 4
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

  it('differ by the records that a backup held uncounted, until an operator subtracts them', () => {
    const countRecord = ({ machine, context }: Cluster) => {
      const sum = { name: 'home', positiveSum: 5, negativeSum: 0, count: 1, atS: 1 }
      const increments = [{ ...sum, otherSeconds: [], sketchUpdates: [] }]
      const { events } = machine.consumeDigest({ namespace: 'web', increments, invalidCount: 0 }, context)!
      for (const event of events) machine.apply(event)
    }
    const [a, b] = threeClusters()
    a.add(80)
    settle(a, b)
    const restored = a.restored()
    countRecord(a)
    a.add(20)
    b.change(...b.read(a))
    countRecord(restored)
    restored.change(...restored.read(b))
    expect([restored.value, b.value]).toEqual([110, 105])
    restored.add(-5)
    expect(settle(restored, b)).toEqual([105, 105])
  })

  it.each([
    ['lacks the counter', 0],
    ['is older than the link', 1],
  ])('lose and repeat nothing after the restore of a backup that %s', (_, eventCount) => {
    const [a, b] = threeClusters()
    a.add(80)
    a.add(-10)
    settle(a, b)
    const restored = a.restored(eventCount)
    restored.add(5)
    expect(settle(restored, b)).toEqual([75, 75])
  })

  it('keep every increment that any cluster still has, through random restores and restarts', () => {
    const random = seededRandom(17)
    const below = (count: number) => Math.floor(random() * count)
    for (let round = 0; round < 60; round++) {
      const clusters: Cluster[] = [...threeClusters()]
      // Each increment is one bit, so the value of a counter is the set of increments that it includes.
      const backups = clusters.map((cluster) => [{ cluster, eventCount: 0 }])
      for (let bit = 0; bit < 30; bit++) {
        const index = below(3)
        const cluster = clusters[index]!
        const action = below(10)
        cluster.add(2 ** bit)
        if (action < 2) cluster.change(...cluster.read(clusters[(index + 1 + action) % 3]!))
        else if (action < 5) backups[index]!.push({ cluster, eventCount: cluster.events.length })
        else if (action < 7) clusters[index] = cluster.restarted()
        else if (action < 8) {
          const backup = backups[index]![below(backups[index]!.length)]!
          clusters[index] = backup.cluster.restored(backup.eventCount)
        }
      }
      const union = clusters.reduce((bits, { value }) => bits | Number(value), 0)
      expect(settle(...clusters)).toEqual([union, union, union])
    }
  })

  it.each(['before', 'after'])('stay recreated if that happened %s the backup', (when) => {
    const [a, b] = threeClusters()
    a.add(100)
    settle(a, b)
    const earlyBackup = a.events.length
    a.clear('delete')
    a.add(7)
    if (when === 'after') settle(a, b)
    const restored = a.restored(when === 'after' ? earlyBackup : undefined).restarted()
    restored.add(1)
    expect(settle(restored, b)).toEqual([8, 8])
  })

  it('get back the increments of a counter that expires only because the restore lost them', () => {
    const [a, b] = threeClusters()
    a.add(80)
    a.change({ kind: 'expire', name: 'home', seconds: 5 })
    settle(a, b)
    const restored = a.restored()
    a.change({ kind: 'persist', name: 'home' })
    a.add(20)
    settle(a, b)
    restored.nowS += 10
    restored.add(5)
    expect(settle(restored, b)).toEqual([105, 105])
  })

  it('subtract nothing twice if a restored cluster repeats a reset', () => {
    const [a, b] = threeClusters()
    a.add(80)
    const first = a.restored()
    const second = a.restored()
    settle(a, b)
    a.clear('reset')
    settle(a, b)
    first.clear('reset')
    first.add(5)
    expect(settle(first, b)).toEqual([5, 5])
    second.change({ kind: 'reset', name: 'home' }, ...second.read(b))
    expect(second.value).toBe(5)
  })

  it('release the memory of inherited values', () => {
    const memory = limitedMemory(100_000)
    let [a] = threeClusters()
    for (let restore = 0; restore < 6; restore++) {
      a.add(1)
      a = a.restored()
    }
    const last = new Cluster('a', new CounterMachine(undefined, memory, a.timeline))
    for (const event of a.events) last.machine.apply(event)
    last.add(1, 'other')
    const { parts } = last.export().exported[0]!
    expect(parts.imported.map(([, { up }]) => up)).toEqual([1, 1, 4])
    last.clear('delete')
    const fresh = limitedMemory(100_000)
    const expected = new Cluster('a', new CounterMachine(undefined, fresh))
    expected.add(1, 'other')
    expected.export()
    expect(memory.state.usedBytes).toBe(fresh.state.usedBytes)
  })

  it('do not let another cluster exhaust the local epochs', () => {
    const [a] = threeClusters()
    a.change(mergeOf('home', '', { epoch: Number.MAX_SAFE_INTEGER, up: 1, down: 0 }))
    a.add(1, 'other')
    for (const { parts } of a.export().exported) expect(parts.own!.epoch).toBeLessThan(100)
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
    const { exported } = machine.decide(command, 0, fakeServiceContext()).replies![0]!.reply as ExportReply
    return new Map(exported.map((counter) => [counter.name, counter]))
  }
  expectCheckpointEquivalence<CounterEvent, CounterMachine>(() => new CounterMachine(), a.events, observe)
  const restored = b.restored(1)
  restored.add(2)
  restored.add(3, 'other')
  const again = restored.restored()
  again.add(-6)
  again.change({ kind: 'reset', name: 'other' })
  expectCheckpointEquivalence<CounterEvent, CounterMachine>(
    () => new CounterMachine(undefined, undefined, again.timeline),
    again.events,
    observe,
  )
})
