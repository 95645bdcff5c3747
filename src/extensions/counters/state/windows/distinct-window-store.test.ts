import { describe, expect, it } from 'vitest'
import { expectCheckpointEquivalence } from '../../../../../test/support/checkers/checkpoint-equivalence.ts'
import { seededRandom } from '../../../../../test/support/data/seeded-random.ts'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { reservationsWith } from '../../../../../test/support/fakes/service-memory-budget.ts'
import { CounterFixture } from '../../../../../test/support/fixtures/counter-fixture.ts'
import { elementHash } from '../../../../base/sketch/element-hash.ts'
import { HyperLogLog } from '../../../../base/sketch/hyperloglog.ts'
import { SlidingHyperLogLog } from '../../../../base/sketch/sliding-hyperloglog.ts'
import type { DistinctWindowEvent } from '../auxiliary-event.ts'
import type { CounterEvent } from '../counter-event.ts'
import { CounterMachine } from '../counter-machine.ts'
import { NamespaceState } from '../namespace-state.ts'
import type { SketchUpdate } from '../sketches/sketch-store.ts'
import {
  applyDistinctWindowEvent,
  DISTINCT_WINDOW_BASE_BYTES,
  DistinctWindowChanges,
  distinctElementsSince,
  removeDistinctWindow,
} from './distinct-window-store.ts'

const START_S = 20_000 * 86_400

const visit = (name: string, visitor: string | number, atS?: number): SketchUpdate => {
  const update = {
    kind: 'sketch-update',
    name,
    sketch: 'uniques',
    key: elementHash(Buffer.from(`${visitor}`)),
    by: 1,
  } as const
  return atS === undefined ? update : { ...update, atS }
}

/** A counter state machine and its event log, with windows enabled for the namespace `web`. */
class MachineFixture extends CounterFixture {
  override nowS = START_S

  constructor() {
    super()
    this.configure({ windows: true })
  }

  /** Returns the number of distinct elements in a window, or null if the counter has no windowed sketch. */
  uniques(name: string, durationS: number, machine = this.machine): number | null {
    const query = { namespace: 'web', name, source: null, windowS: durationS, sketch: 'uniques' } as const
    const { distinctWindow } = machine.query(query, this.context)
    return distinctWindow === undefined
      ? null
      : Math.round(HyperLogLog.decode(distinctWindow.encoded).estimate())
  }
}

describe('windowed distinct counts', () => {
  it('include both new and repeated elements seen in the window', () => {
    const fixture = new MachineFixture()
    fixture.change(visit('a', 'ann'), visit('a', 'bob'))
    fixture.nowS += 30
    fixture.change(visit('a', 'bob'), visit('a', 'cy'))
    expect([1, 29, 30].map((durationS) => fixture.uniques('a', durationS))).toEqual([2, 2, 3])
    fixture.nowS += 60
    expect([10, 60, 120].map((durationS) => fixture.uniques('a', durationS))).toEqual([0, 2, 3])
  })

  it('match an exact model for random arrival times', () => {
    const random = seededRandom(5)
    const fixture = new MachineFixture()
    const visits: { visitor: number; atS: number }[] = []
    for (let step = 0; step < 400; step++) {
      fixture.nowS += Math.floor(random() ** 8 * 100_000)
      const added = Array.from({ length: 1 + Math.floor(random() * 4) }, () => ({
        visitor: Math.floor(random() * 300),
        atS: fixture.nowS - Math.floor(random() ** 6 * 500),
      }))
      visits.push(...added)
      fixture.change(...added.map(({ visitor, atS }) => visit('a', visitor, atS)))
      for (const durationS of [1, 60, 300, 7_200, 86_400, 30 * 86_400]) {
        const query = {
          namespace: 'web',
          name: 'a',
          source: null,
          windowS: durationS,
          sketch: 'uniques',
        } as const
        const { sinceS } = fixture.machine.query(query, fakeServiceContext(fixture.nowS * 1_000))
          .distinctWindow!
        expect(sinceS).toBeLessThanOrEqual(fixture.nowS - durationS)
        const expected = new Set(visits.filter(({ atS }) => atS >= sinceS).map(({ visitor }) => visitor))
        expect(fixture.uniques('a', durationS)).toBe(expected.size)
      }
    }
  })

  it('survive a reset and are deleted with the counter', () => {
    const fixture = new MachineFixture()
    fixture.change(visit('a', 'ann'), { kind: 'reset', name: 'a' }, visit('a', 'bob'))
    expect(fixture.uniques('a', 60)).toBe(2)
    fixture.change({ kind: 'delete', name: 'a' }, visit('a', 'cy'))
    expect(fixture.uniques('a', 60)).toBe(1)
    fixture.change({ kind: 'delete', name: 'a' })
    expect(fixture.uniques('a', 60)).toBe(null)
  })

  it('treat the elements of a merged sketch as seen at the time of the merge', () => {
    const fixture = new MachineFixture()
    const other = new HyperLogLog()
    for (const visitor of ['ann', 'bob']) other.add(visit('b', visitor).key as number)
    fixture.change(visit('a', 'cy'))
    fixture.nowS += 10
    fixture.change({ kind: 'union', name: 'a', encoded: other.encode() })
    expect([5, 10].map((durationS) => fixture.uniques('a', durationS))).toEqual([2, 3])
  })

  it('are restored from a checkpoint taken at any point', () => {
    const fixture = new MachineFixture()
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
      fixture.nowS += 20
      fixture.change(...changes)
    }
    expectCheckpointEquivalence<CounterEvent, CounterMachine>(
      () => new CounterMachine(),
      fixture.events,
      (machine) =>
        names.map((name) =>
          [1, 30, 90, 86_400].map((durationS) => fixture.uniques(name, durationS, machine)),
        ),
    )
  })
})

it('clears a windowed sketch when memory runs out, and reports the new start time', () => {
  const namespace = new NamespaceState('web')
  const add = (freeBytes: number, elements: number): readonly string[] => {
    const changes = new DistinctWindowChanges(START_S * 1_000, reservationsWith(freeBytes))
    for (let index = 0; index < elements; index++) changes.add(namespace, visit('a', index))
    const events = [...changes.events()]
    for (const event of events) applyDistinctWindowEvent(event as DistinctWindowEvent, namespace)
    return events.map(({ kind }) => kind)
  }
  expect(add(1_000 + DISTINCT_WINDOW_BASE_BYTES, 100)).toEqual(['seen'])
  expect(namespace.memory.usedBytes - DISTINCT_WINDOW_BASE_BYTES).toBe(
    namespace.distinctWindows.get('a')!.byteLength,
  )
  expect(add(1_000, 100)).toEqual([])
  expect(add(1_000, 201)).toEqual(['distinct-window'])
  expect(namespace.memory.usedBytes - DISTINCT_WINDOW_BASE_BYTES).toBe(new SlidingHyperLogLog().byteLength)
  expect(distinctElementsSince(namespace, 'a', 0).sinceS).toBe(START_S + 1)
  removeDistinctWindow(namespace, 'a')
  expect(namespace.memory.usedBytes).toBe(0)
})
