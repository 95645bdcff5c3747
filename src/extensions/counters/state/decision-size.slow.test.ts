import { describe, expect, it } from 'vitest'
import { fakeServiceContext } from '../../../../test/support/fakes/service-context.ts'
import { mergeOf } from '../../../../test/support/fixtures/counter-fixture.ts'
import type { CounterChange } from './counter-change-batch.ts'
import type { CounterCommand } from './counter-command.ts'
import { type CounterEvent, counterCodec } from './counter-event.ts'
import { CounterMachine } from './counter-machine.ts'

/**
 * Size limit for the events that one state machine command writes. They share an 8 MB log batch with other
 * records.
 */
const BYTES_MAX = 7_500_000

function bytesOf(events: readonly CounterEvent[]): number {
  return events.reduce((sum, event) => sum + counterCodec.encode(event).value!.length, 0)
}

class MachineFixture {
  readonly machine = new CounterMachine()

  /** Executes a command and returns its events. */
  execute(command: CounterCommand): readonly CounterEvent[] {
    const { events } = this.machine.decide(command, 0, fakeServiceContext())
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
}

describe('size of a counter decision', () => {
  it('fits in a batch when parts from many clusters are merged', () => {
    const fixture = new MachineFixture()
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
