import { chunksOf } from '../../../base/collections.ts'
import { AuxiliaryChanges } from './auxiliary-changes.ts'
import { CHECKPOINT_ENTRIES_MAX, type CounterEvent } from './counter-event.ts'
import type { MemoryReservations } from './memory-reservations.ts'
import { ContributionChanges } from './multi-cluster/contribution-changes.ts'
import { type Contributions, contributionsBytes } from './multi-cluster/contributions.ts'
import { inherit, removeInherited } from './multi-cluster/inherited-values.ts'
import { LocalEpochs } from './multi-cluster/local-epochs.ts'
import type { NamespaceState } from './namespace-state.ts'
import { applyDistinctWindowEvent, removeDistinctWindow } from './windows/distinct-window-store.ts'
import { CalendarCache } from './windows/window-changes.ts'
import { type BucketSum, WindowSums, type WindowTotal } from './windows/window-sums.ts'

/** The estimated memory of one counter's last-changed timestamp. */
const TOUCH_BYTES = 72

/**
 * Maintains the state that accompanies counter values: time windows, last-changed times and
 * per-cluster contributions. The data lives in each `NamespaceState` and is charged to its memory account.
 */
export class AuxiliaryStore {
  readonly #calendars = new CalendarCache()
  readonly epochs: LocalEpochs

  constructor(timeline: number) {
    this.epochs = new LocalEpochs(timeline)
  }

  /** Creates the staging area for one batch of counter operations. */
  createChanges(nowMs: number, memory: MemoryReservations): AuxiliaryChanges {
    const parts = new ContributionChanges(this.epochs)
    return new AuxiliaryChanges(this.#calendars, memory, nowMs, parts)
  }

  /**
   * Returns the sum of a counter's increments in the last `windowS` seconds, or null if its windows are not
   * tracked.
   */
  sumOver(stored: NamespaceState, name: string, windowS: number, wallMs: number): WindowTotal | null {
    const sums = stored.windowSums.get(name)
    return sums?.sumOver(windowS, Math.floor(wallMs / 1_000), this.#calendars.daysIn(sums.zone)) ?? null
  }

  /** Like `sumOver`, but returns the sum of each time bucket. */
  history(stored: NamespaceState, name: string, windowS: number, wallMs: number): BucketSum[] | null {
    const sums = stored.windowSums.get(name)
    return sums?.history(windowS, Math.floor(wallMs / 1_000), this.#calendars.daysIn(sums.zone)) ?? null
  }

  /** Applies a log event to a counter namespace. Ignores event types that this store does not handle. */
  apply(event: CounterEvent, stored: NamespaceState): void {
    switch (event.kind) {
      case 'window-sums': {
        const sums = new WindowSums(event.sums, event.zone)
        stored.memory.add(sums.byteLength - (stored.windowSums.get(event.name)?.byteLength ?? 0))
        stored.windowSums.set(event.name, sums)
        return
      }
      case 'window-increments':
        for (const [name, atS, by, day] of event.increments)
          this.#updateSums(stored, name, (sums) => sums.add(atS, by, day))
        return
      case 'clock-rewound':
        this.#updateSums(stored, event.name, (sums) => sums.rewindTo(event.atS, event.day))
        return
      case 'windows-dropped':
        this.#removeWindows(stored, event.name)
        return
      case 'distinct-window':
      case 'seen':
      case 'elements-merged':
        applyDistinctWindowEvent(event, stored)
        return
      case 'touched':
        for (const [name, atS] of event.touched) {
          if (!stored.lastChangedS.has(name)) stored.memory.add(TOUCH_BYTES)
          stored.lastChangedS.set(name, atS)
        }
        return
      case 'parts':
        this.#setParts(stored, event.name, event.parts)
        return
      case 'own-part': {
        const parts = stored.parts.get(event.name)
        if (parts !== undefined) this.#setParts(stored, event.name, { ...parts, own: event.part })
        return
      }
      case 'epoch':
        this.epochs.observe(event)
        return
      case 'inherited':
        if (event.timeline < this.epochs.timeline) inherit(stored, event.timeline, event.counts)
        return
      case 'inherited-dropped':
        removeInherited(stored, event.name)
    }
  }

  /** Removes the windows, contributions and last-changed time of a deleted counter. */
  remove(stored: NamespaceState, name: string): void {
    this.#removeWindows(stored, name)
    stored.memory.add(-contributionsBytes(stored.parts.get(name)))
    removeInherited(stored, name)
    stored.parts.delete(name)
    if (stored.lastChangedS.delete(name)) stored.memory.add(-TOUCH_BYTES)
  }

  #setParts(stored: NamespaceState, name: string, parts: Contributions): void {
    stored.memory.add(contributionsBytes(parts) - contributionsBytes(stored.parts.get(name)))
    stored.parts.set(name, parts)
    removeInherited(stored, name)
    if (parts.own !== null) this.epochs.observe(parts.own)
  }

  #updateSums(
    { windowSums, memory }: NamespaceState,
    name: string,
    change: (sums: WindowSums) => void,
  ): void {
    const sums = windowSums.get(name)
    if (sums === undefined) return
    const before = sums.byteLength
    change(sums)
    memory.add(sums.byteLength - before)
  }

  #removeWindows(stored: NamespaceState, name: string): void {
    stored.memory.add(-(stored.windowSums.get(name)?.byteLength ?? 0))
    stored.windowSums.delete(name)
    removeDistinctWindow(stored, name)
  }

  /**
   * Yields the checkpoint events that restore a namespace's windows, last-changed times and
   * per-cluster contributions.
   */
  *checkpoint(namespace: string, stored: NamespaceState): Generator<CounterEvent, void, undefined> {
    for (const [name, sums] of stored.windowSums.checkpointEntries())
      yield { kind: 'window-sums', namespace, name, sums: sums.serialize(), zone: sums.zone }
    for (const [name, sketch] of stored.distinctWindows.checkpointEntries())
      yield { kind: 'distinct-window', namespace, name, encoded: sketch.encode() }
    for (const touched of chunksOf(stored.lastChangedS.checkpointEntries(), CHECKPOINT_ENTRIES_MAX))
      yield { kind: 'touched', namespace, touched }
    for (const [name, parts] of stored.parts.checkpointEntries())
      yield { kind: 'parts', namespace, name, parts }
  }
}
