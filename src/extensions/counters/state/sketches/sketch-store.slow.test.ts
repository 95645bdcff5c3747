import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../../test/support/checkers/checkpoint-equivalence.ts'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../../test/support/fakes/service-memory-budget.ts'
import { throughCodec } from '../../../../../test/support/fixtures/counter-fixture.ts'
import { elementHash } from '../../../../base/sketch/element-hash.ts'
import { HyperLogLog } from '../../../../base/sketch/hyperloglog.ts'
import type { CounterChange } from '../counter-change-batch.ts'
import { type CounterEvent, counterCodec } from '../counter-event.ts'
import { CounterMachine } from '../counter-machine.ts'
import type { SketchKey, SketchKind } from './sketch-kind.ts'
import type { SketchUpdate } from './sketch-store.ts'

const visit = (name: string, visitor: string | number): SketchUpdate => {
  const key = elementHash(Buffer.from(`${visitor}`))
  return { kind: 'sketch-update', name, sketch: 'uniques', key, by: 1 }
}

/** Executes counter operations as one batch and returns the events and results. */
function applyChanges(machine: CounterMachine, ...changes: readonly CounterChange[]) {
  machine.decide({ kind: 'change', namespace: 'web', changes }, 0, fakeServiceContext())
  const { events, replies } = machine.decide({ kind: 'flush' }, -1, fakeServiceContext())
  for (const event of events) machine.apply(event)
  return { events, changed: (replies![0]!.reply as { changed: readonly object[] }).changed }
}

const add = (sketch: SketchKind, key: SketchKey, by = 1): SketchUpdate => ({
  kind: 'sketch-update',
  name: 'b',
  sketch,
  key,
  by,
})

function encodedSketch(machine: CounterMachine, sketch: SketchKind, name: string): Buffer {
  return machine.query({ namespace: 'web', name, source: null, windowS: null, sketch }, fakeServiceContext())
    .encoded!
}

function uniquesOf(machine: CounterMachine, name: string): number {
  return Math.round(HyperLogLog.decode(encodedSketch(machine, 'uniques', name)).estimate())
}

describe('counter sketches', () => {
  it('write no events for elements that were already seen', () => {
    const machine = new CounterMachine()
    expect(
      applyChanges(machine, visit('home', 'ann'), visit('home', 'bob'), visit('home', 'ann')).changed,
    ).toEqual([{ value: 1 }, { value: 1 }, { value: 0 }])
    expect(applyChanges(machine, visit('home', 'ann'))).toEqual({ events: [], changed: [{ value: 0 }] })
    expect(uniquesOf(machine, 'home')).toBe(2)
    expect(uniquesOf(machine, 'about')).toBe(0)
  })

  it('create a missing counter and are deleted with it', () => {
    const machine = new CounterMachine()
    applyChanges(machine, visit('home', 'ann'))
    const home = { namespace: 'web', name: 'home', source: null, windowS: null }
    expect(machine.query(home, fakeServiceContext()).value).toBe(0)
    expect(
      applyChanges(machine, { kind: 'reset', name: 'home' }, visit('home', 'bob'), visit('home', 'cy'))
        .changed,
    ).toEqual([{ value: 0 }, { value: 1 }, { value: 1 }])
    expect(uniquesOf(machine, 'home')).toBe(2)
    applyChanges(machine, visit('home', 'ann'), { kind: 'delete', name: 'home' })
    expect(uniquesOf(machine, 'home')).toBe(0)
    expect(machine.query(home, fakeServiceContext()).value).toBe(null)
    expect([...machine.samples('millrace_counter_sketches')][0]!.value).toBe(0)
  })

  it('stay within the memory budget but accept updates that need no more memory', () => {
    const memory = limitedMemory(100_000)
    const machine = new CounterMachine(undefined, memory)
    const update = (change: SketchUpdate) => applyChanges(machine, change).changed[0]!
    for (let index = 0; 'value' in update(visit(`${index >> 14}`, index)); index++);
    expect(memory.state.usedBytes).toBeGreaterThan(98_000)
    expect(memory.state.usedBytes).toBeLessThanOrEqual(100_000)
    memory.state.add(2_000)
    expect(update(visit('new', 1))).toMatchObject({ error: 'limit-exceeded' })
    const results = Array.from({ length: 100 }, (_, index) => update(visit('0', `new ${index}`)))
    expect(results).toContainEqual({ value: 1 })
    expect(results).not.toContainEqual(expect.objectContaining({ error: 'limit-exceeded' }))
  })

  it('flush updates with long names before the events exceed the batch size', () => {
    const machine = new CounterMachine()
    const namespace = 'n'.repeat(249)
    const changes = Array.from({ length: 1_000 }, (_, index): SketchUpdate => {
      const text = `${index}${'😀'.repeat(196)}`
      return { kind: 'sketch-update', name: text, sketch: 'top', key: text, by: 1 }
    })
    let events: readonly CounterEvent[] = []
    for (let requestId = 0; events.length === 0; requestId++) {
      const renamed = changes.map((change) => ({ ...change, name: `${requestId}${change.name}` }))
      ;({ events } = machine.decide(
        { kind: 'change', namespace, changes: renamed },
        requestId,
        fakeServiceContext(),
      ))
    }
    const byteLength = events.reduce((bytes, event) => bytes + counterCodec.encode(event).value!.length, 0)
    expect(byteLength).toBeLessThan(4 * 1024 * 1024)
  })

  it('are restored from a checkpoint taken at any point', () => {
    const source = new CounterMachine()
    const events: CounterEvent[] = []
    const many = Array.from({ length: 3_100 }, (_, index) => visit('b', index))
    for (const changes of [
      [visit('a', 1), visit('b', 1)],
      many,
      [visit('a', 2), visit('b', 'new'), add('top', 'soup', 7), add('quantiles', -3), add('top', 'soup', 2)],
      Array.from({ length: 1_400 }, (_, index) => add('top', `item ${index}`, index % 7)),
      [add('quantiles', 5), add('quantiles', -3), add('top', 'bread')],
      [{ kind: 'reset', name: 'a' } as const, visit('a', 3)],
      [{ kind: 'delete', name: 'b' } as const],
      [visit('b', 7)],
    ])
      events.push(...applyChanges(source, ...changes).events)
    expectCheckpointEquivalence<CounterEvent, CounterMachine>(
      () => new CounterMachine(),
      events.map(throughCodec),
      (machine) => [
        uniquesOf(machine, 'a'),
        uniquesOf(machine, 'b'),
        String(encodedSketch(machine, 'top', 'b')),
        String(encodedSketch(machine, 'quantiles', 'b')),
        [...machine.samples('millrace_counter_sketches')],
      ],
    )
  })
})
