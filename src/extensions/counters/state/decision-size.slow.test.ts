import { describe, expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { mergeOf } from '../../../../test/support/fixtures/counter-fixture.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { CounterChange } from './counter-change-batch.ts'
import type { CounterCommand, CounterReply } from './counter-command.ts'
import { type CounterEvent, counterCodec } from './counter-event.ts'
import { CounterMachine } from './counter-machine.ts'

const DAY_MS = 86_400_000
const TOPIC = 'a topic with 16b' as Uuid
/**
 * Size limit for the events that one state machine command writes. They share an 8 MB log batch with other
 * records.
 */
const BYTES_MAX = 7_500_000

function bytesOf(events: readonly CounterEvent[]): number {
  return events.reduce((sum, event) => sum + counterCodec.encode(event).value!.length, 0)
}

/** A counter state machine whose source topic has `partitionCount` partitions. */
class MachineFixture {
  readonly machine = new CounterMachine()
  readonly #partitionCount: number
  #nowMs = DAY_MS

  constructor(partitionCount: number) {
    this.#partitionCount = partitionCount
  }

  advance(ms: number): void {
    this.#nowMs += ms
  }

  /** Executes a command and returns its events. */
  execute(command: CounterCommand): readonly CounterEvent[] {
    const offsets = Array.from({ length: this.#partitionCount }, () => 1e9)
    const context = { ...fakeServiceContext(this.#nowMs), positionsOf: () => ({ topicId: TOPIC, offsets }) }
    const { events } = this.machine.decide(command, 0, context)
    for (const event of events) this.machine.apply(event)
    return events
  }

  /**
   * Executes requests as if they arrived in one event loop iteration. Returns the size of the largest
   * decision in bytes.
   */
  runIteration(requests: readonly (readonly CounterChange[])[]): number {
    const decisions = requests.map((changes) => this.execute({ kind: 'change', namespace: 'web', changes }))
    return Math.max(...decisions.map(bytesOf), bytesOf(this.execute({ kind: 'flush' })))
  }

  historyLength(name: string): number {
    const namespace = 'web'
    const { replies } = this.machine.decide(
      { kind: 'snapshot-counters', namespace, names: [name] },
      0,
      fakeServiceContext(),
    )
    return (replies![0]!.reply as Extract<CounterReply, { snapshots: unknown }>).snapshots[0]!.history.length
  }
}

describe('size of a counter decision', () => {
  it('fits in a batch when history is enabled for a topic with many partitions', () => {
    const fixture = new MachineFixture(2_000)
    fixture.execute({ kind: 'configure', namespace: 'web', config: { history_retention: '1d' } })
    const requests = Array.from({ length: 5 }, (_, request) =>
      Array.from(
        { length: 900 },
        (_, index) => ({ kind: 'add', name: `${request} ${index}`, by: 1 }) as const,
      ),
    )
    for (let day = 0; day < 3; day++) {
      expect(fixture.runIteration(requests)).toBeLessThan(BYTES_MAX)
      fixture.advance(DAY_MS)
    }
    // This counter's history did not fit in any earlier batch.
    expect(fixture.historyLength('4 899')).toBe(0)
    fixture.runIteration([[{ kind: 'add', name: '4 899', by: 1 }]])
    expect(fixture.historyLength('4 899')).toBe(1)
  })

  it('fits in a batch when parts from many clusters are merged', () => {
    const fixture = new MachineFixture(0)
    const part = { epoch: 1, up: '9'.repeat(18), down: '9'.repeat(18) }
    const merge = (name: string, origin: number) => mergeOf(name, `${origin}`.padStart(64, 'o'), part)
    const names = Array.from({ length: 300 }, (_, index) => `${index}`)
    for (let origin = 0; origin < 99; origin++) {
      for (const name of names)
        fixture.execute({ kind: 'change', namespace: 'web', changes: [merge(name, origin)] })
      fixture.execute({ kind: 'flush' })
    }
    expect(fixture.runIteration(names.map((name) => [merge(name, 99)]))).toBeLessThan(BYTES_MAX)
  })
})
