import type { Int64 } from '../../../base/int64.ts'
import type { CounterEvent } from './counter-event.ts'
import type { MemoryReservations } from './memory-reservations.ts'
import type { ContributionChanges } from './multi-cluster/contribution-changes.ts'
import type { NamespaceState } from './namespace-state.ts'
import type { SketchUnion, SketchUpdate } from './sketches/sketch-store.ts'
import { DistinctWindowChanges } from './windows/distinct-window-store.ts'
import { type CalendarCache, WindowChanges } from './windows/window-changes.ts'

/** An amount to add to a named counter. */
export interface CounterDelta {
  readonly name: string
  readonly by: Int64
  /** Whether the amount was merged from another cluster. */
  readonly isImported?: boolean
}

/**
 * Stages the side effects of a batch of counter operations on time-window sums, windowed distinct counts
 * and per-cluster contributions.
 */
export class AuxiliaryChanges {
  readonly parts: ContributionChanges
  readonly #windows: WindowChanges
  readonly #distinctWindows: DistinctWindowChanges
  readonly #nowMs: number

  constructor(
    calendars: CalendarCache,
    memory: MemoryReservations,
    nowMs: number,
    parts: ContributionChanges,
  ) {
    this.parts = parts
    this.#windows = new WindowChanges(calendars, nowMs, memory)
    this.#distinctWindows = new DistinctWindowChanges(nowMs, memory)
    this.#nowMs = nowMs
  }

  /** Stages the side effects of an increment made at `atMs` (Unix milliseconds). */
  add(stored: NamespaceState, delta: CounterDelta, isNewCounter: boolean, atMs: number): void {
    const { name, by, isImported } = delta
    if (isImported !== true && this.parts.isTracked(stored.name, stored))
      this.parts.add(stored.name, stored, name, by)
    if (stored.hasWindows) this.#windows.add(stored, name, by, atMs, isNewCounter)
  }

  /** Stages elements for the counter's windowed distinct count, if the counter tracks time windows. */
  addElements(stored: NamespaceState | undefined, change: SketchUpdate | SketchUnion): void {
    if (stored?.hasWindows !== true) return
    const { name } = change
    if (!stored.windowSums.has(name)) {
      if (stored.settings?.config.windows !== true) return
      this.#windows.add(stored, name, 0, this.#nowMs, false)
    }
    this.#distinctWindows.add(stored, change)
  }

  /** Stages the side effects of resetting or deleting a counter. */
  resetOrDelete(
    namespace: string,
    stored: NamespaceState | undefined,
    name: string,
    kind: 'reset' | 'delete',
  ): void {
    if (this.parts.isTracked(namespace, stored)) this.parts[kind](namespace, stored, name)
    if (kind === 'delete' && stored?.hasWindows === true) {
      this.#windows.delete(namespace, name)
      this.#distinctWindows.delete(namespace, name)
    }
  }

  /** Yields the log events for the staged changes. They must follow the events for the counter values. */
  *events(): Generator<CounterEvent, void, undefined> {
    yield* this.#windows.events()
    yield* this.#distinctWindows.events()
    yield* this.parts.events()
  }
}
