import { describe, expect, it } from 'vitest'
import { expectCheckpointLaw } from '../../../../test/support/checkpoint-law.ts'
import { reservationsWith } from '../../../../test/support/memory-limits.ts'
import { seededRandom } from '../../../../test/support/seeded-random.ts'
import { systemNow } from '../../../../test/support/system-now.ts'
import { markOf } from '../../../base/sketch/element-mark.ts'
import { RecentSketch } from '../../../base/sketch/recent-sketch.ts'
import { UniqueSketch } from '../../../base/sketch/unique-sketch.ts'
import type { Change } from '../changes.ts'
import { type CounterEvent, counterCodec } from '../counter-event.ts'
import { CounterMachine } from '../machine.ts'
import { Namespace } from '../namespace.ts'
import type { Note } from '../sketches/sketch-changes.ts'
import { RecentChanges } from './recent-changes.ts'
import { RECENT_BYTES, Recents } from './recents.ts'

const START_S = 20_000 * 86_400

const visit = (name: string, visitor: string | number, atS?: number): Note => {
  const note = {
    kind: 'note',
    name,
    sketch: 'uniques',
    key: markOf(Buffer.from(`${visitor}`)),
    by: 1,
  } as const
  return atS === undefined ? note : { ...note, atS }
}

/** A machine of which the namespace `web` keeps windows, and its log. */
class Life {
  readonly machine = new CounterMachine()
  readonly events: CounterEvent[] = []
  nowS = START_S

  constructor() {
    this.#apply(
      this.machine.decide({ kind: 'configure', namespace: 'web', given: { windows: true } }, 0, this.#now),
    )
  }

  get #now() {
    return systemNow(this.nowS * 1_000)
  }

  #apply({ events }: { readonly events: readonly CounterEvent[] }): void {
    for (const event of events) {
      const { key, value } = counterCodec.encode(event)
      const read = counterCodec.decode(key, value)!
      this.machine.apply(read)
      this.events.push(read)
    }
  }

  /** Has changes decided together. */
  make(...changes: readonly Change[]): void {
    this.machine.decide({ kind: 'change', namespace: 'web', changes }, 0, this.#now)
    this.#apply(this.machine.decide({ kind: 'settle' }, -1, this.#now))
  }

  /** The number of different elements of a window; null: none is kept. */
  uniques(name: string, lengthS: number, machine = this.machine): number | null {
    const query = { namespace: 'web', name, source: null, lengthS, sketch: 'uniques' } as const
    const { recent } = machine.answer(query, this.#now)
    return recent === undefined ? null : Math.round(UniqueSketch.unpacked(recent.packed).estimate())
  }
}

describe('the different elements of a window', () => {
  it('are those that came in it, again or for the first time', () => {
    const life = new Life()
    life.make(visit('a', 'ann'), visit('a', 'bob'))
    life.nowS += 30
    life.make(visit('a', 'bob'), visit('a', 'cy'))
    expect([1, 29, 30].map((lengthS) => life.uniques('a', lengthS))).toEqual([2, 2, 3])
    life.nowS += 60
    expect([10, 60, 120].map((lengthS) => life.uniques('a', lengthS))).toEqual([0, 2, 3])
  })

  it('are as many as a list of all additions tells, at random times', () => {
    const random = seededRandom(5)
    const life = new Life()
    const all: { visitor: number; atS: number }[] = []
    for (let step = 0; step < 400; step++) {
      life.nowS += Math.floor(random() ** 8 * 100_000)
      const added = Array.from({ length: 1 + Math.floor(random() * 4) }, () => ({
        visitor: Math.floor(random() * 300),
        atS: life.nowS - Math.floor(random() ** 6 * 500),
      }))
      all.push(...added)
      life.make(...added.map(({ visitor, atS }) => visit('a', visitor, atS)))
      for (const lengthS of [1, 60, 300, 7_200, 86_400, 30 * 86_400]) {
        const query = { namespace: 'web', name: 'a', source: null, lengthS, sketch: 'uniques' } as const
        const { sinceS } = life.machine.answer(query, systemNow(life.nowS * 1_000)).recent!
        expect(sinceS).toBeLessThanOrEqual(life.nowS - lengthS)
        const expected = new Set(all.filter(({ atS }) => atS >= sinceS).map(({ visitor }) => visitor))
        expect(life.uniques('a', lengthS)).toBe(expected.size)
      }
    }
  })

  it('outlive a reset, as sums by time do, and go with their counter', () => {
    const life = new Life()
    life.make(visit('a', 'ann'), { kind: 'reset', name: 'a' }, visit('a', 'bob'))
    expect(life.uniques('a', 60)).toBe(2)
    life.make({ kind: 'delete', name: 'a' }, visit('a', 'cy'))
    expect(life.uniques('a', 60)).toBe(1)
    life.make({ kind: 'delete', name: 'a' })
    expect(life.uniques('a', 60)).toBe(null)
  })

  it('have those of another sketch that is brought in as if they came then', () => {
    const life = new Life()
    const other = new UniqueSketch()
    for (const visitor of ['ann', 'bob']) other.add(visit('b', visitor).key as number)
    life.make(visit('a', 'cy'))
    life.nowS += 10
    life.make({ kind: 'union', name: 'a', packed: other.packed() })
    expect([5, 10].map((lengthS) => life.uniques('a', lengthS))).toEqual([2, 3])
  })

  it('are the same wherever their log begins anew', () => {
    const life = new Life()
    const names = ['a', 'b']
    const many = Array.from({ length: 9_000 }, (_, index) => visit('b', index))
    for (const changes of [
      [visit('a', 1), visit('b', 1)],
      [visit('a', 2), visit('a', 1)],
      many,
      [visit('b', 'new'), visit('a', 3, START_S - 100)],
      [{ kind: 'reset', name: 'a' } as const, visit('a', 4)],
      [{ kind: 'delete', name: 'a' } as const],
      [visit('a', 5)],
    ]) {
      life.nowS += 20
      life.make(...changes)
    }
    expectCheckpointLaw<CounterEvent, CounterMachine>(
      () => new CounterMachine(),
      life.events,
      (machine) =>
        names.map((name) => [1, 30, 90, 86_400].map((lengthS) => life.uniques(name, lengthS, machine))),
    )
  })
})

it('where there is no more room the elements of a counter are forgotten, and it is told since when they are known', () => {
  const namespace = new Namespace()
  const recents = new Recents()
  const add = (roomBytes: number, elements: number): readonly string[] => {
    const changes = new RecentChanges(START_S * 1_000, reservationsWith(roomBytes))
    for (let index = 0; index < elements; index++) changes.add('web', namespace, visit('a', index))
    const events = [...changes.events()]
    for (const event of events) recents.apply(event as Parameters<Recents['apply']>[0], namespace)
    return events.map(({ kind }) => kind)
  }
  expect(add(1_000 + RECENT_BYTES, 100)).toEqual(['seen'])
  expect(namespace.memory.usedBytes - RECENT_BYTES).toBe(namespace.recents.get('a')!.byteLength)
  expect(add(1_000, 100)).toEqual([])
  expect(add(1_000, 201)).toEqual(['recent'])
  expect(namespace.memory.usedBytes - RECENT_BYTES).toBe(new RecentSketch().byteLength)
  expect(recents.since(namespace, 'a', 0).sinceS).toBe(START_S + 1)
  recents.forget(namespace, 'a')
  expect(namespace.memory.usedBytes).toBe(0)
})
