import { describe, expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../../test/support/checkpoint-law.ts'
import { limitedMemory } from '../../../../test/support/memory-limits.ts'
import { systemNow } from '../../../../test/support/system-now.ts'
import { markOf } from '../../../base/sketch/element-mark.ts'
import { UniqueSketch } from '../../../base/sketch/unique-sketch.ts'
import type { Change } from '../changes.ts'
import { type CounterEvent, counterCodec } from '../counter-event.ts'
import { CounterMachine } from '../machine.ts'
import type { Note } from './sketch-changes.ts'
import type { SketchKey, SketchKind } from './sketch-kind.ts'

const visit = (name: string, visitor: string | number): Note => {
  const key = markOf(Buffer.from(`${visitor}`))
  return { kind: 'note', name, sketch: 'uniques', key, by: 1 }
}

/** Has changes decided together. Returns what came of them. */
function make(machine: CounterMachine, ...changes: readonly Change[]) {
  machine.decide({ kind: 'change', namespace: 'web', changes }, 0, systemNow())
  const { events, replies } = machine.decide({ kind: 'settle' }, -1, systemNow())
  for (const event of events) machine.apply(event)
  return { events, changed: (replies![0]!.reply as { changed: readonly object[] }).changed }
}

const add = (sketch: SketchKind, key: SketchKey, by = 1): Note => ({
  kind: 'note',
  name: 'b',
  sketch,
  key,
  by,
})

function packedOf(machine: CounterMachine, sketch: SketchKind, name: string): Buffer {
  return machine.answer({ namespace: 'web', name, source: null, lengthS: null, sketch }, systemNow()).packed!
}

function uniquesOf(machine: CounterMachine, name: string): number {
  return Math.round(UniqueSketch.unpacked(packedOf(machine, 'uniques', name)).estimate())
}

describe('the sketches of counters', () => {
  it('write nothing down for elements that they know', () => {
    const machine = new CounterMachine()
    expect(make(machine, visit('home', 'ann'), visit('home', 'bob'), visit('home', 'ann')).changed).toEqual([
      { value: 1 },
      { value: 1 },
      { value: 0 },
    ])
    expect(make(machine, visit('home', 'ann'))).toEqual({ events: [], changed: [{ value: 0 }] })
    expect(uniquesOf(machine, 'home')).toBe(2)
    expect(uniquesOf(machine, 'about')).toBe(0)
  })

  it('make a counter that is not there, and go with it', () => {
    const machine = new CounterMachine()
    make(machine, visit('home', 'ann'))
    const home = { namespace: 'web', name: 'home', source: null, lengthS: null }
    expect(machine.answer(home, systemNow()).value).toBe(0)
    expect(
      make(machine, { kind: 'reset', name: 'home' }, visit('home', 'bob'), visit('home', 'cy')).changed,
    ).toEqual([{ value: 0 }, { value: 1 }, { value: 1 }])
    expect(uniquesOf(machine, 'home')).toBe(2)
    make(machine, visit('home', 'ann'), { kind: 'delete', name: 'home' })
    expect(uniquesOf(machine, 'home')).toBe(0)
    expect(machine.answer(home, systemNow()).value).toBe(null)
    expect([...machine.samples('millrace_counter_sketches')][0]!.value).toBe(0)
  })

  it('take no more than there is room for, but all that needs none', () => {
    const memory = limitedMemory(100_000)
    const machine = new CounterMachine(undefined, memory)
    const note = (change: Note) => make(machine, change).changed[0]!
    for (let index = 0; 'value' in note(visit(`${index >> 14}`, index)); index++);
    expect(memory.state.usedBytes).toBeGreaterThan(98_000)
    expect(memory.state.usedBytes).toBeLessThanOrEqual(100_000)
    memory.state.add(2_000)
    expect(note(visit('new', 1))).toMatchObject({ fault: 'no-room' })
    const isTaken = Array.from({ length: 100 }, (_, index) => note(visit('0', `new ${index}`)))
    expect(isTaken).toContainEqual({ value: 1 })
    expect(isTaken).not.toContainEqual(expect.objectContaining({ fault: 'no-room' }))
  })

  it('of very long names are decided before they are more than a batch has room for', () => {
    const machine = new CounterMachine()
    const namespace = 'n'.repeat(249)
    const changes = Array.from({ length: 1_000 }, (_, index): Note => {
      const text = `${index}${'😀'.repeat(196)}`
      return { kind: 'note', name: text, sketch: 'top', key: text, by: 1 }
    })
    let events: readonly CounterEvent[] = []
    for (let ticket = 0; events.length === 0; ticket++) {
      const own = changes.map((change) => ({ ...change, name: `${ticket}${change.name}` }))
      ;({ events } = machine.decide({ kind: 'change', namespace, changes: own }, ticket, systemNow()))
    }
    const byteLength = events.reduce((bytes, event) => bytes + counterCodec.encode(event).value!.length, 0)
    expect(byteLength).toBeLessThan(4 * 1024 * 1024)
  })

  it('are the same wherever their log begins anew', () => {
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
      events.push(...make(source, ...changes).events)
    expectCheckpointLaw<CounterEvent, CounterMachine>(
      () => new CounterMachine(),
      events.map((event) => {
        const { key, value } = counterCodec.encode(event)
        return counterCodec.decode(key, value)!
      }),
      (machine) => [
        uniquesOf(machine, 'a'),
        uniquesOf(machine, 'b'),
        String(packedOf(machine, 'top', 'b')),
        String(packedOf(machine, 'quantiles', 'b')),
        [...machine.samples('millrace_counter_sketches')],
      ],
    )
  })
})
