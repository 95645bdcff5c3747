import type { SystemNow } from '../../machine/system/system-machine.ts'
import type { CounterEvent } from './counter-event.ts'
import { historyBytes, withDirect } from './history/history.ts'
import type { Namespace } from './namespace.ts'
import { NO_PARTS, ownedParts, type Parts, partsBytes } from './parts/parts.ts'
import { type RecentElements, Recents } from './recent/recents.ts'
import type { Reservations } from './reservations.ts'
import { type TimeSum, TimeSums } from './time-sums.ts'
import { Zones } from './timed-changes.ts'
import type { Touch } from './trace-event.ts'
import { Traces } from './traces.ts'

/** Memory of the time at which a counter was changed. */
const TOUCH_BYTES = 72
/** The counters of which an event of a checkpoint tells. */
const SAID_MAX = 100

/** Keeps what changes leave beside the values of counters: in their namespaces, and within the memory that there is. */
export class TraceKeeper {
  readonly #recents = new Recents()
  readonly #zones = new Zones()
  /** The last epoch of an own part whose counter is gone: if that comes again, it is in a later one. */
  #epoch = 0

  /** For changes that are decided now. `isDirect`: they come of requests, not of records. */
  begin(now: SystemNow, isDirect: boolean, memory: Reservations): Traces {
    return new Traces(this.#zones, memory, now, isDirect, this.#epochOf(now))
  }

  /** The epoch of a part that begins now. */
  #epochOf({ wallMs }: SystemNow): number {
    return Math.max(Math.floor(wallMs), this.#epoch + 1)
  }

  /** The event by which sums by time are kept of a counter from now on. */
  timing(namespace: string, known: Namespace, name: string, { wallMs }: SystemNow): CounterEvent {
    const zone = known.settings?.given.zone ?? null
    return { kind: 'timed', namespace, name, sums: [Math.floor(wallMs / 1_000)], zone }
  }

  /** The parts of a counter, with the event by which its own one begins where there is none; null: there is no such counter. */
  partsOf(
    known: Namespace | undefined,
    { namespace, name }: { readonly namespace: string; readonly name: string },
    now: SystemNow,
  ): { readonly parts: Parts | null; readonly events: readonly CounterEvent[] } {
    const value = known?.counts.get(name)
    if (value === undefined) return { parts: null, events: [] }
    const before = known!.parts.get(name) ?? NO_PARTS
    if (before.own !== null) return { parts: before, events: [] }
    const parts = ownedParts(before, value, this.#epochOf(now))
    return { parts, events: [{ kind: 'parts', namespace, name, parts }] }
  }

  /** The sum of what was added to a counter in a window; null: none is kept. */
  over(known: Namespace | undefined, name: string, lengthS: number, { wallMs }: SystemNow): TimeSum | null {
    const sums = known?.timeSums.get(name)
    return sums?.over(lengthS, Math.floor(wallMs / 1_000), this.#zones.daysIn(sums.zone)) ?? null
  }

  /** The different elements that were added to a counter with sums by time since then, or since a later time. */
  elementsSince(known: Namespace, name: string, atS: number): RecentElements {
    return this.#recents.since(known, name, atS)
  }

  /** Applies an event to its namespace; all that are about nothing here are left. */
  apply(event: CounterEvent, known: Namespace): void {
    switch (event.kind) {
      case 'timed': {
        const sums = new TimeSums(event.sums, event.zone)
        known.memory.add(sums.byteLength - (known.timeSums.get(event.name)?.byteLength ?? 0))
        known.timeSums.set(event.name, sums)
        return
      }
      case 'added':
        for (const [name, atS, by, day] of event.additions)
          this.#changeSums(known, name, (sums) => sums.add(atS, by, day))
        return
      case 'set-back':
        this.#changeSums(known, event.name, (sums) => sums.setBack(event.atS, event.day))
        return
      case 'untimed':
        this.#forgetSums(known, event.name)
        this.#recents.forget(known, event.name)
        return
      case 'recent':
      case 'seen':
      case 'united':
        this.#recents.apply(event, known)
        return
      case 'touched':
        for (const [name, atS] of event.touched) {
          if (!known.changedS.has(name)) known.memory.add(TOUCH_BYTES)
          known.changedS.set(name, atS)
        }
        return
      case 'history':
        known.memory.add(historyBytes(event.history) - historyBytes(known.histories.get(event.name) ?? []))
        known.histories.set(event.name, event.history)
        return
      case 'direct':
        for (const [name, by] of event.added) {
          const history = known.histories.get(name)
          if (history !== undefined) known.histories.set(name, withDirect(history, by))
        }
        return
      case 'parts':
        this.#forgetParts(known, event.name)
        known.memory.add(partsBytes(event.parts))
        known.parts.set(event.name, event.parts)
        return
      case 'own-part': {
        const parts = known.parts.get(event.name)
        if (parts !== undefined) known.parts.set(event.name, { ...parts, own: event.part })
        return
      }
      case 'epoch':
        this.#epoch = Math.max(this.#epoch, event.epoch)
    }
  }

  /** Forgets a counter that is gone. */
  forget(known: Namespace, name: string): void {
    this.#forgetSums(known, name)
    this.#recents.forget(known, name)
    this.#forgetParts(known, name)
    this.#epoch = Math.max(this.#epoch, known.parts.get(name)?.own?.epoch ?? 0)
    known.parts.delete(name)
    known.memory.add(-historyBytes(known.histories.get(name) ?? []))
    known.histories.delete(name)
    if (known.changedS.delete(name)) known.memory.add(-TOUCH_BYTES)
  }

  #changeSums({ timeSums, memory }: Namespace, name: string, change: (sums: TimeSums) => void): void {
    const sums = timeSums.get(name)
    if (sums === undefined) return
    const before = sums.byteLength
    change(sums)
    memory.add(sums.byteLength - before)
  }

  #forgetSums({ timeSums, memory }: Namespace, name: string): void {
    memory.add(-(timeSums.get(name)?.byteLength ?? 0))
    timeSums.delete(name)
  }

  /** Of the memory alone. */
  #forgetParts({ parts, memory }: Namespace, name: string): void {
    const known = parts.get(name)
    if (known !== undefined) memory.add(-partsBytes(known))
  }

  /** Says all of a namespace, for a checkpoint. */
  *said(namespace: string, known: Namespace): Generator<CounterEvent, void, undefined> {
    for (const [name, sums] of known.timeSums.entriesOfNow())
      yield { kind: 'timed', namespace, name, sums: sums.said(), zone: sums.zone }
    yield* this.#recents.said(namespace, known)
    let touched: Touch[] = []
    for (const touch of known.changedS.entriesOfNow()) {
      touched.push(touch)
      if (touched.length < SAID_MAX) continue
      yield { kind: 'touched', namespace, touched }
      touched = []
    }
    if (touched.length > 0) yield { kind: 'touched', namespace, touched }
    for (const [name, history] of known.histories.entriesOfNow())
      yield { kind: 'history', namespace, name, history }
    for (const [name, parts] of known.parts.entriesOfNow()) yield { kind: 'parts', namespace, name, parts }
  }

  /** Says what is known beside the namespaces that there are, for a checkpoint. */
  *saidOfGone(): Generator<CounterEvent, void, undefined> {
    if (this.#epoch > 0) yield { kind: 'epoch', namespace: '', epoch: this.#epoch }
  }
}
