import { describe, expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../../test/support/checkpoint-law.ts'
import { limitedMemory } from '../../../../test/support/memory-limits.ts'
import { seededRandom } from '../../../../test/support/seeded-random.ts'
import { systemNow } from '../../../../test/support/system-now.ts'
import { type Change, Changes } from '../changes.ts'
import type { CounterCommand, CounterReply } from '../counter-command.ts'
import { type CounterEvent, counterCodec } from '../counter-event.ts'
import { CounterMachine } from '../machine.ts'
import { Namespace } from '../namespace.ts'
import { Reservations } from '../reservations.ts'
import { SketchChanges } from '../sketches/sketch-changes.ts'
import { Sketches } from '../sketches/sketches.ts'
import { TraceKeeper } from '../trace-keeper.ts'
import { mergedPart, type Part } from './parts.ts'

const HUGE = '123456789012345678901234567890'

function somePart(random: () => number): Part {
  const amount = () => (random() < 0.1 ? HUGE : Math.floor(random() * 5))
  return { epoch: Math.floor(random() * 3), up: amount(), down: amount() }
}

it('parts are the same in whatever order they are merged, and however often', () => {
  const random = seededRandom(5)
  for (let round = 0; round < 2_000; round++) {
    const [a, b, c] = [somePart(random), somePart(random), somePart(random)]
    expect(mergedPart(a, b)).toEqual(mergedPart(b, a))
    expect(mergedPart(mergedPart(a, b), c)).toEqual(mergedPart(a, mergedPart(b, c)))
    expect(mergedPart(a, a)).toEqual(a)
    expect(mergedPart(mergedPart(a, b), b)).toEqual(mergedPart(a, b))
  }
})

/** A cluster with one counter. */
class Cluster {
  readonly machine = new CounterMachine()
  readonly events: CounterEvent[] = []

  /** The namespace of its counter, as its log says it. */
  get namespace(): Namespace {
    const known = new Namespace(limitedMemory(0).state.of(null))
    const keeper = new TraceKeeper()
    for (const event of this.events)
      if (event.kind === 'counted') for (const [name, value] of event.counts) known.counts.set(name, value)
      else keeper.apply(event, known)
    return known
  }

  #do(command: CounterCommand): readonly CounterReply[] {
    const { events, replies = [] } = this.machine.decide(command, 0, systemNow(1_000))
    for (const event of events) this.machine.apply(event)
    this.events.push(...events)
    return replies.map(({ reply }) => reply)
  }

  change(...changes: readonly Change[]): void {
    this.#do({ kind: 'change', namespace: 'web', changes })
    this.#do({ kind: 'settle' })
  }

  add(by: number): void {
    this.change({ kind: 'add', name: 'home', by })
  }

  take(kind: 'reset' | 'delete'): void {
    this.change({ kind, name: 'home' })
  }

  merge(origin: string, part: Part): void {
    this.change({ kind: 'merge', name: 'home', origin, part })
  }

  get own(): Part {
    const [reply] = this.#do({ kind: 'parts', namespace: 'web', name: 'home' })
    return (reply as Extract<CounterReply, { parts: unknown }>).parts!.own!
  }

  get value() {
    const query = { namespace: 'web', name: 'home', source: null, lengthS: null }
    return this.machine.answer(query, systemNow()).value
  }
}

describe('clusters that count together', () => {
  it('come to the sum of what each has added, whatever is brought late, again or in another order', () => {
    const random = seededRandom(11)
    for (let round = 0; round < 30; round++) {
      const clusters = [new Cluster(), new Cluster(), new Cluster()]
      const own = [1, 2, 3]
      for (const [index, cluster] of clusters.entries()) cluster.add(own[index]!)
      const sent: { readonly from: number; readonly part: Part }[] = []
      for (let step = 0; step < 60; step++) {
        const from = Math.floor(random() * 3)
        const by = Math.floor(random() * 9) - 4
        clusters[from]!.add(by)
        own[from]! += by
        sent.push({ from, part: clusters[from]!.own })
        const late = sent[Math.floor(random() * sent.length)]!
        const to = (late.from + 1 + Math.floor(random() * 2)) % 3
        clusters[to]!.merge(`cluster-${late.from}`, late.part)
      }
      for (const [from, { own: part }] of clusters.entries())
        for (const [to, cluster] of clusters.entries())
          if (to !== from) cluster.merge(`cluster-${from}`, part)
      const sum = own.reduce((all, one) => all + one)
      expect(clusters.map(({ value }) => value)).toEqual([sum, sum, sum])
    }
  })

  it('write nothing down for what they know', () => {
    const here = new Cluster()
    here.merge('there', { epoch: 1, up: 5, down: 0 })
    const { length } = here.events
    here.merge('there', { epoch: 1, up: 5, down: 0 })
    here.merge('there', { epoch: 1, up: 4, down: 0 })
    expect([here.value, here.events.length]).toEqual([5, length])
  })

  it('go on where there is no more memory for others', () => {
    const here = new Cluster()
    here.merge('there', { epoch: 1, up: 5, down: 0 })
    const known = new Map([['web', here.namespace]])
    const memory = new Reservations(limitedMemory(0).state, known)
    const sketches = new SketchChanges(new Sketches(), memory)
    const changes = new Changes(known, memory, new TraceKeeper().begin(systemNow(), true, memory), sketches)
    const merge = (name: string, origin: string) =>
      changes.make('web', { kind: 'merge', name, origin, part: { epoch: 1, up: 7, down: 0 } }, 0)
    expect(merge('home', 'there')).toEqual({ value: 7 })
    expect([merge('home', 'elsewhere'), merge('about', 'there')]).toMatchObject([
      { fault: 'no-room' },
      { fault: 'no-room' },
    ])
  })

  it('of which there are very many are decided before they are more than a batch has room for', () => {
    const here = new Cluster()
    const origins = Array.from({ length: 100 }, (_, index) => `${index}`.padStart(249, 'o'))
    const part = { epoch: 1_790_000_000_000, up: 2 ** 52, down: 2 ** 52 }
    const mergeAll = (names: readonly string[]) => {
      for (const name of names)
        here.change(...origins.map((origin) => ({ kind: 'merge', name, origin, part }) as const))
    }
    mergeAll(Array.from({ length: 300 }, (_, index) => `${index}`))
    let events: readonly CounterEvent[] = []
    for (let name = 0; name < 300 && events.length === 0; name++) {
      const later = {
        kind: 'merge',
        name: `${name}`,
        origin: origins[0]!,
        part: { ...part, epoch: 2 ** 42 },
      } as const
      ;({ events } = here.machine.decide(
        { kind: 'change', namespace: 'web', changes: [later] },
        name,
        systemNow(),
      ))
    }
    expect(events.length).toBeGreaterThan(0)
    const byteLength = events.reduce((bytes, event) => bytes + counterCodec.encode(event).value!.length, 0)
    expect(byteLength).toBeLessThan(6 * 1024 * 1024)
  })

  it('hear of a reset, which nothing undoes that comes late', () => {
    const [here, there] = [new Cluster(), new Cluster()]
    there.add(100)
    const old = there.own
    here.add(1)
    here.merge('there', old)
    there.take('reset')
    there.add(5)
    here.merge('there', there.own)
    here.merge('there', old)
    expect(here.value).toBe(6)
    here.take('reset')
    here.merge('there', there.own)
    expect(here.value).toBe(0)
    there.add(2)
    here.merge('there', there.own)
    expect(here.value).toBe(2)
    there.take('reset')
    here.merge('there', there.own)
    expect(here.value).toBe(0)
    expect(here.own).toMatchObject({ up: 0, down: 0 })
  })

  it('hear of a counter that was deleted and is there again as of a new one', () => {
    const [here, there] = [new Cluster(), new Cluster()]
    there.add(100)
    here.merge('there', there.own)
    there.take('delete')
    there.add(3)
    here.merge('there', there.own)
    expect(here.value).toBe(3)
  })

  it('leave a counter as it is that would come to more than 64 bits', () => {
    const here = new Cluster()
    here.add(5)
    here.merge('there', { epoch: 1, up: HUGE, down: 0 })
    expect(here.value).toBe(5)
    here.merge('there', { epoch: 1, up: HUGE, down: HUGE })
    here.merge('there', { epoch: 1, up: HUGE, down: 0 })
    expect(here.value).toBe(5)
  })
})

it('parts are the same wherever the log of counters begins anew', () => {
  const here = new Cluster()
  here.add(7)
  here.merge('there', { epoch: 3, up: 5, down: 1 })
  expect(here.own).toMatchObject({ up: 7 })
  here.add(-2)
  here.take('reset')
  here.merge('there', { epoch: 3, up: 6, down: 1 })
  here.take('delete')
  here.add(1)
  const events = here.events.map((event) => {
    const { key, value } = counterCodec.encode(event)
    return counterCodec.decode(key, value)!
  })
  const look = (machine: CounterMachine) => {
    const command = { kind: 'parts', namespace: 'web', name: 'home' } as const
    return machine.decide(command, 0, systemNow()).replies
  }
  expectCheckpointLaw<CounterEvent, CounterMachine>(() => new CounterMachine(), events, look)
})
