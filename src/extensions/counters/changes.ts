import { textBytes } from '../../base/byte-account.ts'
import { type Int64, int64Of, sumOf } from '../../base/int64.ts'
import type { Count, CounterEvent } from './counter-event.ts'
import { LifetimeChanges } from './lifetime/lifetime-changes.ts'
import type { Namespace } from './namespace.ts'
import type { Part } from './parts/parts.ts'
import type { NoRoom, Reservations } from './reservations.ts'
import { touches } from './settings/expiry.ts'
import type { Note, SketchChanges, Union } from './sketches/sketch-changes.ts'
import type { SketchKind } from './sketches/sketch-kind.ts'
import type { Addition, Traces } from './traces.ts'

/** A change of one counter. */
export type Change =
  | ({ readonly kind: 'add' } & Addition)
  /** Brings in the part of another cluster; again or late, that does no harm. */
  | { readonly kind: 'merge'; readonly name: string; readonly origin: string; readonly part: Part }
  /** It begins again with 0. */
  | { readonly kind: 'reset'; readonly name: string }
  | { readonly kind: 'delete'; readonly name: string }
  /** It is deleted in so many seconds; at once where these are not above 0. */
  | { readonly kind: 'expire'; readonly name: string; readonly seconds: number }
  /** It does not end by itself any more. */
  | { readonly kind: 'persist'; readonly name: string }
  /**
   * No change: its value between those before and behind, and a sketch where one is asked for. `isOfLifetime`: in the place of its value the
   * ms until it ends, or -1 where it does not.
   */
  | {
      readonly kind: 'get'
      readonly name: string
      readonly sketch?: SketchKind
      readonly isOfLifetime?: boolean
    }
  | Note
  | Union

/** The reasons for which a counter stays as it is. `not-there`: also where there is no end that could be taken back. */
export type ChangeFault = { readonly fault: 'overflow' | 'not-there' } | NoRoom

/**
 * The result of a change: of an addition the new value, of one to a sketch 1 where that has changed, of one to the lifetime 1, of the others
 * the value before; and the sketch that was asked for.
 */
export type Changed = { readonly value: Int64; readonly packed?: Buffer } | ChangeFault

/** So many characters are as much work as a change, and so many changes as a whole sketch, or all parts of a counter. */
const CHARACTERS = 32
const SKETCH_CHANGES = 100

/** The work and bytes that a change takes, in those of a plain one: many are decided together, and written in one batch. */
export function weightOf(change: Change): number {
  const { kind } = change
  const isWhole =
    kind === 'union' ||
    kind === 'merge' ||
    kind === 'reset' ||
    (kind === 'get' && change.sketch !== undefined)
  const text = kind === 'note' && typeof change.key === 'string' ? change.key.length : 0
  return (isWhole ? SKETCH_CHANGES : 1) + Math.floor((change.name.length + text) / CHARACTERS)
}

/** The most clusters whose parts a counter can have. */
const ORIGINS_MAX = 100
const TOO_MANY_ORIGINS: NoRoom = {
  fault: 'no-room',
  detail: `a counter can have parts from at most ${ORIGINS_MAX} other clusters`,
}
/** The second of additions of which nobody says when they were made. */
export const NO_TIME = -1

/** Additions to one counter. */
export interface SummedAdditions {
  readonly name: string
  /** The sum of those above 0, and of those below. */
  readonly rise: Int64
  readonly fall: Int64
  readonly count: number
  /** The second since 1970 in which they were made, or NO_TIME. */
  readonly atS: number
  /** Other such seconds, and the sums of what was added in them, in turns. A second may be there again. */
  readonly others: readonly Int64[]
  /** The additions to its sketches, by record. */
  readonly notes: readonly (readonly Note[])[]
}

/** The additions that records of a topic say, for the machine that owns these counters. */
export interface TopicAdditions {
  /** The topic. */
  readonly namespace: string
  readonly additions: readonly SummedAdditions[]
  /** Records that were none. */
  readonly faultCount: number
}

/** Memory of a counter beside its name. */
const COUNTER_BYTES = 96

/** Memory of a counter, about. */
export function counterBytes(name: string): number {
  return COUNTER_BYTES + textBytes(name)
}

/**
 * Changes that are decided together, each on what the ones before have left. What comes of many additions to one counter is one
 * value.
 */
export class Changes {
  readonly #namespaces: Pick<ReadonlyMap<string, Namespace>, 'get'>
  readonly #deleted: CounterEvent[] = []
  readonly #traces: Traces
  readonly #memory: Reservations
  /** By namespace and name; undefined: it is gone. */
  readonly #values = new Map<string, Map<string, Int64 | undefined>>()

  readonly #sketches: SketchChanges
  readonly #lifetimes: LifetimeChanges

  /** `namespaces`: the counters as they are now. */
  constructor(
    namespaces: Pick<ReadonlyMap<string, Namespace>, 'get'>,
    memory: Reservations,
    traces: Traces,
    sketches: SketchChanges,
  ) {
    this.#namespaces = namespaces
    this.#memory = memory
    this.#traces = traces
    this.#sketches = sketches
    this.#lifetimes = new LifetimeChanges(memory)
  }

  /** `atMs`: the time of an addition, since 1970. */
  make(namespace: string, change: Change, atMs: number): Changed {
    const { name } = change
    const known = this.#namespaces.get(namespace)
    this.#deleteIfOver(namespace, known, name, atMs)
    const value = this.#valueOf(namespace, name)
    if (change.kind === 'note' || change.kind === 'union') {
      const made = value === undefined ? this.make(namespace, { kind: 'add', name, by: 0 }, atMs) : { value }
      if ('fault' in made) return made
      // It lives on where it has a time to live.
      if (known?.isMortal === true) this.#set(namespace, name, made.value)
      const noted =
        change.kind === 'note'
          ? this.#sketches.note(namespace, change)
          : this.#sketches.unite(namespace, change)
      const isOfElements = change.kind === 'union' || change.sketch === 'uniques'
      if (isOfElements && 'value' in noted) this.#traces.addElements(namespace, known, change)
      return noted
    }
    if (change.kind === 'merge') return this.#merge(namespace, known, change, atMs)
    if (change.kind === 'add') {
      const changed = this.#add(namespace, name, value, change.by)
      if ('value' in changed && known?.isTraced === true)
        this.#traces.add(namespace, known, change, value, atMs)
      return changed
    }
    if (value === undefined) return { fault: 'not-there' }
    switch (change.kind) {
      case 'get': {
        if (change.isOfLifetime === true) {
          const endMs = this.#lifetimes.endMsOf(namespace, known, name)
          return { value: endMs === Number.POSITIVE_INFINITY ? -1 : endMs - atMs }
        }
        if (change.sketch === undefined) return { value }
        return { value, packed: this.#sketches.packed(change.sketch, namespace, name) }
      }
      case 'persist':
        return this.#lifetimes.persist(namespace, known, name) ? { value: 1 } : { fault: 'not-there' }
      case 'expire': {
        const endMs = atMs + change.seconds * 1_000
        if (change.seconds > 0) return this.#lifetimes.end(namespace, known, name, endMs) ?? { value: 1 }
        this.#take(namespace, known, name, 'delete')
        return { value: 1 }
      }
      default:
        this.#take(namespace, known, name, change.kind)
        return { value }
    }
  }

  /** Has a counter begin again with 0, or takes it away. */
  #take(namespace: string, known: Namespace | undefined, name: string, kind: 'reset' | 'delete'): void {
    this.#set(namespace, name, kind === 'reset' ? 0 : undefined)
    this.#sketches.empty(namespace, name)
    this.#traces.take(namespace, known, name, kind)
    if (kind === 'reset') return
    this.#deleted.push({ kind: 'deleted', namespace, name })
    this.#lifetimes.persist(namespace, known, name)
  }

  /** Deletes a counter that is over, since its moment may not have been told yet: what is changed then is a new one. */
  #deleteIfOver(namespace: string, known: Namespace | undefined, name: string, nowMs: number): void {
    if (this.#lifetimes.endMsOf(namespace, known, name) <= nowMs) this.#take(namespace, known, name, 'delete')
  }

  #merge(
    namespace: string,
    known: Namespace | undefined,
    { name, origin, part }: Extract<Change, { kind: 'merge' }>,
    atMs: number,
  ): Changed {
    const merged = this.#traces.parts.merged(namespace, known, name, origin, part)
    const { parts, by, isNews, growthBytes } = merged
    // Else clusters that bring in each other's parts every minute would keep counters alive for ever that have a time to live.
    if (!isNews) return { value: this.#valueOf(namespace, name) ?? 0 }
    if (parts.imported.length > ORIGINS_MAX) return TOO_MANY_ORIGINS
    const rejection = this.#memory.reserve(namespace, growthBytes)
    if (rejection !== null) return rejection
    const amount = int64Of(String(by))
    if (amount === null) return { fault: 'overflow' }
    const made = this.make(namespace, { kind: 'add', name, by: amount, isImported: true }, atMs)
    if ('value' in made) this.#traces.parts.set(namespace, name, parts)
    return made
  }

  /**
   * Makes additions together that were asked for one after the other. null: in some order one of them would not fit, so that they have to
   * be made one by one.
   */
  addAll(namespace: string, additions: SummedAdditions, nowMs: number): Changed | null {
    const { name, rise, fall, count } = additions
    const known = this.#namespaces.get(namespace)
    this.#deleteIfOver(namespace, known, name, nowMs)
    const value = this.#valueOf(namespace, name)
    if (count > 1 && (sumOf(value ?? 0, rise) === null || sumOf(value ?? 0, fall) === null)) return null
    const by = sumOf(rise, fall)!
    const changed = this.#add(namespace, name, value, by)
    if ('value' in changed && known?.isTraced === true)
      this.#trace(namespace, known, additions, by, value, nowMs)
    return changed
  }

  /** `sum`: of all these additions. `value`: the one that they are added to. */
  #trace(
    namespace: string,
    known: Namespace,
    { name, atS, others }: SummedAdditions,
    sum: Int64,
    value: Int64 | undefined,
    nowMs: number,
  ): void {
    let before = value
    const add = (second: number, by: Int64): void => {
      // A producer's clock may go before this one.
      const atMs = second === NO_TIME ? nowMs : Math.min(second * 1_000, nowMs)
      this.#traces.add(namespace, known, { name, by }, before, atMs)
      before ??= 0
    }
    let first = BigInt(sum)
    for (let index = 1; index < others.length; index += 2) first -= BigInt(others[index]!)
    add(atS, int64Of(String(first))!)
    for (let index = 0; index < others.length; index += 2) add(others[index] as number, others[index + 1]!)
  }

  /** `value`: the one that is added to; undefined: there is none. */
  #add(namespace: string, name: string, value: Int64 | undefined, by: Int64): Changed {
    const sum = sumOf(value ?? 0, by)
    if (sum === null) return { fault: 'overflow' }
    const rejection = value === undefined ? this.#memory.reserve(namespace, counterBytes(name)) : null
    if (rejection !== null) return rejection
    this.#set(namespace, name, sum)
    return { value: sum }
  }

  #valueOf(namespace: string, name: string): Int64 | undefined {
    const changed = this.#values.get(namespace)
    return changed?.has(name) === true ? changed.get(name) : this.#namespaces.get(namespace)?.counts.get(name)
  }

  #set(namespace: string, name: string, value: Int64 | undefined): void {
    const known = this.#values.get(namespace)
    if (known === undefined) this.#values.set(namespace, new Map([[name, value]]))
    else known.set(name, value)
  }

  /** The events that make the changes last. */
  events(nowMs: number): readonly CounterEvent[] {
    // One that is there again has nothing left of before.
    const events = [...this.#deleted]
    for (const [namespace, values] of this.#values) {
      const counts: Count[] = []
      for (const [name, value] of values) if (value !== undefined) counts.push([name, value])
      if (counts.length > 0) events.push({ kind: 'counted', namespace, counts })
      const touched = touches(this.#namespaces.get(namespace), counts, nowMs)
      if (touched.length > 0) events.push({ kind: 'touched', namespace, touched })
    }
    events.push(...this.#traces.events(), ...this.#lifetimes.events(), ...this.#sketches.events())
    return events
  }
}
