import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../../test/support/checkers/checkpoint-equivalence.ts'
import { seededRandom } from '../../../../../test/support/data/seeded-random.ts'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../../test/support/fakes/service-memory-budget.ts'
import { CounterFixture } from '../../../../../test/support/fixtures/counter-fixture.ts'
import { AuxiliaryStore } from '../auxiliary-store.ts'
import { CounterChangeBatch } from '../counter-change-batch.ts'
import type { CounterReply } from '../counter-command.ts'
import { type CounterEvent, counterCodec } from '../counter-event.ts'
import { CounterMachine } from '../counter-machine.ts'
import { MemoryReservations } from '../memory-reservations.ts'
import { NamespaceState } from '../namespace-state.ts'
import { SketchChanges, SketchStore } from '../sketches/sketch-store.ts'
import { type Contribution, mergeContribution } from './contributions.ts'

const HUGE = '123456789012345678901234567890'

function randomPart(random: () => number): Contribution {
  const amount = () => (random() < 0.1 ? HUGE : Math.floor(random() * 5))
  return { epoch: Math.floor(random() * 3), up: amount(), down: amount() }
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

/** A cluster with one counter. */
class Cluster extends CounterFixture {
  /** The counter's namespace, rebuilt from the event log. */
  get namespace(): NamespaceState {
    const known = new NamespaceState('web', limitedMemory(0).state.of(null))
    const keeper = new AuxiliaryStore(0)
    for (const event of this.events)
      if (event.kind === 'counted') for (const [name, value] of event.counts) known.counts.set(name, value)
      else keeper.apply(event, known)
    return known
  }

  add(by: number): void {
    this.change({ kind: 'add', name: 'home', by })
  }

  clear(kind: 'reset' | 'delete'): void {
    this.change({ kind, name: 'home' })
  }

  merge(origin: string, part: Contribution): void {
    this.change({ kind: 'merge', name: 'home', origin, part })
  }

  get own(): Contribution {
    const reply = this.execute({ kind: 'parts', namespace: 'web', name: 'home' })
    return (reply as Extract<CounterReply, { parts: unknown }>).parts!.own!
  }

  get value() {
    const query = { namespace: 'web', name: 'home', source: null, windowS: null }
    return this.machine.query(query, fakeServiceContext()).value
  }
}

describe('cross-cluster counters', () => {
  it('converge on the total despite late, duplicated and reordered merges', () => {
    const random = seededRandom(11)
    for (let round = 0; round < 30; round++) {
      const clusters = [new Cluster(), new Cluster(), new Cluster()]
      const own = [1, 2, 3]
      for (const [index, cluster] of clusters.entries()) cluster.add(own[index]!)
      const sent: { readonly from: number; readonly part: Contribution }[] = []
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

  it('write no events for duplicate or stale parts', () => {
    const local = new Cluster()
    local.merge('there', { epoch: 1, up: 5, down: 0 })
    const { length } = local.events
    local.merge('there', { epoch: 1, up: 5, down: 0 })
    local.merge('there', { epoch: 1, up: 4, down: 0 })
    expect([local.value, local.events.length]).toEqual([5, length])
  })

  it('update existing parts but reject new ones when memory is exhausted', () => {
    const local = new Cluster()
    local.merge('there', { epoch: 1, up: 5, down: 0 })
    const known = new Map([['web', local.namespace]])
    const memory = new MemoryReservations(limitedMemory(0).state, known)
    const sketches = new SketchChanges(new SketchStore(), memory)
    const changes = new CounterChangeBatch(
      known,
      memory,
      new AuxiliaryStore(0).createChanges(fakeServiceContext(), true, memory),
      sketches,
    )
    const merge = (name: string, origin: string) =>
      changes.stage('web', { kind: 'merge', name, origin, part: { epoch: 1, up: 7, down: 0 } }, 0)
    expect(merge('home', 'there')).toEqual({ value: 7 })
    expect([merge('home', 'elsewhere'), merge('about', 'there')]).toMatchObject([
      { error: 'limit-exceeded' },
      { error: 'limit-exceeded' },
    ])
  })

  it('flush merges from many clusters before the events exceed the batch size', () => {
    const local = new Cluster()
    const origins = Array.from({ length: 100 }, (_, index) => `${index}`.padStart(249, 'o'))
    const part = { epoch: 1_790_000_000_000, up: 2 ** 52, down: 2 ** 52 }
    const mergeAll = (names: readonly string[]) => {
      for (const name of names)
        local.change(...origins.map((origin) => ({ kind: 'merge', name, origin, part }) as const))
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
      ;({ events } = local.machine.decide(
        { kind: 'change', namespace: 'web', changes: [later] },
        name,
        fakeServiceContext(),
      ))
    }
    expect(events.length).toBeGreaterThan(0)
    const byteLength = events.reduce((bytes, event) => bytes + counterCodec.encode(event).value!.length, 0)
    expect(byteLength).toBeLessThan(6 * 1024 * 1024)
  })

  it('propagate a reset, which a stale part cannot undo', () => {
    const [local, remote] = [new Cluster(), new Cluster()]
    remote.add(100)
    const old = remote.own
    local.add(1)
    local.merge('there', old)
    remote.clear('reset')
    remote.add(5)
    local.merge('there', remote.own)
    local.merge('there', old)
    expect(local.value).toBe(6)
    local.clear('reset')
    local.merge('there', remote.own)
    expect(local.value).toBe(0)
    remote.add(2)
    local.merge('there', remote.own)
    expect(local.value).toBe(2)
    remote.clear('reset')
    local.merge('there', remote.own)
    expect(local.value).toBe(0)
    expect(local.own).toMatchObject({ up: 0, down: 0 })
  })

  it('treat a deleted and recreated remote counter as new', () => {
    const [local, remote] = [new Cluster(), new Cluster()]
    remote.add(100)
    local.merge('there', remote.own)
    remote.clear('delete')
    remote.add(3)
    local.merge('there', remote.own)
    expect(local.value).toBe(3)
  })

  it('ignore a merge that would overflow 64 bits', () => {
    const local = new Cluster()
    local.add(5)
    local.merge('there', { epoch: 1, up: HUGE, down: 0 })
    expect(local.value).toBe(5)
    local.merge('there', { epoch: 1, up: HUGE, down: HUGE })
    local.merge('there', { epoch: 1, up: HUGE, down: 0 })
    expect(local.value).toBe(5)
  })
})

it('restores the same counter parts from a checkpoint taken at any point', () => {
  const local = new Cluster()
  local.add(7)
  local.merge('there', { epoch: 3, up: 5, down: 1 })
  expect(local.own).toMatchObject({ up: 7 })
  local.add(-2)
  local.clear('reset')
  local.merge('there', { epoch: 3, up: 6, down: 1 })
  local.clear('delete')
  local.add(1)
  const { events } = local
  const observe = (machine: CounterMachine) => {
    const command = { kind: 'parts', namespace: 'web', name: 'home' } as const
    return machine.decide(command, 0, fakeServiceContext()).replies
  }
  expectCheckpointEquivalence<CounterEvent, CounterMachine>(() => new CounterMachine(), events, observe)
})
