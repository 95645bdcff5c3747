import type { Int64 } from '../../base/int64.ts'
import type { SystemNow } from '../../machine/system/system-machine.ts'
import type { CounterEvent } from './counter-event.ts'
import { HistoryChanges } from './history/history-changes.ts'
import type { Namespace } from './namespace.ts'
import { PartChanges } from './parts/part-changes.ts'
import { RecentChanges } from './recent/recent-changes.ts'
import type { Reservations } from './reservations.ts'
import type { Note, Union } from './sketches/sketch-changes.ts'
import { TimedChanges, type Zones } from './timed-changes.ts'

/** An addition to a counter. */
export interface Addition {
  readonly name: string
  readonly by: Int64
  /** Whether it was brought in from another cluster. */
  readonly isImported?: boolean
}

/** The traces that changes leave beside the values of counters: sums by time, the times of elements, a history, and parts. */
export class Traces {
  readonly parts: PartChanges
  readonly #timed: TimedChanges
  readonly #recent: RecentChanges
  readonly #history: HistoryChanges
  readonly #nowMs: number

  /** `isDirect`: the changes come of requests, not of records. `epoch`: of parts that begin now. */
  constructor(zones: Zones, memory: Reservations, now: SystemNow, isDirect: boolean, epoch: number) {
    this.parts = new PartChanges(epoch)
    this.#timed = new TimedChanges(zones, now.wallMs, memory)
    this.#recent = new RecentChanges(now.wallMs, memory)
    this.#nowMs = now.wallMs
    this.#history = new HistoryChanges(now, isDirect, memory)
  }

  /** `before`: the value that is added to; undefined: there was no counter. `atMs`: the time of the addition. */
  add(
    namespace: string,
    known: Namespace | undefined,
    { name, by, isImported }: Addition,
    before: Int64 | undefined,
    atMs: number,
  ): void {
    if (isImported !== true && this.parts.concerns(namespace, known))
      this.parts.add(namespace, known, name, by)
    if (known?.isTimed === true) this.#timed.add(namespace, known, name, by, atMs, before === undefined)
    if (known?.hasHistory === true) this.#history.add(namespace, known, name, by, before)
  }

  /** Notes elements that were added to a counter. */
  addElements(namespace: string, known: Namespace | undefined, change: Note | Union): void {
    if (known?.isTimed !== true) return
    const { name } = change
    if (!known.timeSums.has(name)) {
      if (known.settings?.given.windows !== true) return
      this.#timed.add(namespace, known, name, 0, this.#nowMs, false)
    }
    this.#recent.add(namespace, known, change)
  }

  /** Notes that a counter begins again with 0, or is gone. */
  take(namespace: string, known: Namespace | undefined, name: string, kind: 'reset' | 'delete'): void {
    if (this.parts.concerns(namespace, known)) this.parts[kind](namespace, known, name)
    if (kind === 'delete' && known?.isTimed === true) {
      this.#timed.delete(namespace, name)
      this.#recent.delete(namespace, name)
    }
    if (known?.hasHistory === true) this.#history[kind](namespace, known, name)
  }

  /** The events that make them last, behind those of the counters. */
  *events(): Generator<CounterEvent, void, undefined> {
    yield* this.#timed.events()
    yield* this.#recent.events()
    yield* this.#history.events()
    yield* this.parts.events()
  }
}
