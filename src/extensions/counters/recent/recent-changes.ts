import { RecentSketch } from '../../../base/sketch/recent-sketch.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { Namespace } from '../namespace.ts'
import type { Reservations } from '../reservations.ts'
import type { Note, Union } from '../sketches/sketch-changes.ts'
import { RECENT_BYTES } from './recents.ts'

/** Memory that an element takes at most, and a union. */
const ELEMENT_BYTES = 10
const UNION_BYTES = 200 * 1024

/** The elements that were added to one counter. */
interface Added {
  /** The sketch as it was before; null: there was none, or the counter is gone since. */
  readonly before: RecentSketch | null
  /** By mark: the last time, whole seconds since 1970. */
  readonly seen: Map<number, number>
  readonly unions: Buffer[]
}

/** The changes of what is known of when elements were added that come of changes which are decided together. */
export class RecentChanges {
  readonly #nowS: number
  readonly #memory: Reservations
  /** By namespace and name; `deleted`: the counter is, `dropped`: for lack of room. */
  readonly #added = new Map<string, Map<string, Added | 'deleted' | 'dropped'>>()

  constructor(nowMs: number, memory: Reservations) {
    this.#nowS = Math.floor(nowMs / 1_000)
    this.#memory = memory
  }

  /** Notes elements of a counter, of which it is kept when they are added. */
  add(namespace: string, known: Namespace, change: Note | Union): void {
    const { name } = change
    const added = this.#of(namespace, known, name)
    if (added === 'dropped') return
    if (change.kind === 'union') added.unions.push(change.packed)
    else {
      // A producer's clock may go before this one.
      const atS = change.atS === undefined || change.atS < 0 ? this.#nowS : Math.min(change.atS, this.#nowS)
      const mark = change.key as number
      if ((added.seen.get(mark) ?? -1) >= atS || added.before?.knows(mark, atS) === true) return
      added.seen.set(mark, atS)
    }
    const isNew = added.before === null && added.seen.size + added.unions.length === 1
    const bytes = (change.kind === 'union' ? UNION_BYTES : ELEMENT_BYTES) + (isNew ? RECENT_BYTES : 0)
    if (!this.#memory.reserveGrowth(namespace, bytes)) this.#added.get(namespace)!.set(name, 'dropped')
  }

  /** Notes that a counter is gone. */
  delete(namespace: string, name: string): void {
    this.#in(namespace).set(name, 'deleted')
  }

  #of(namespace: string, known: Namespace, name: string): Added | 'dropped' {
    const own = this.#in(namespace)
    const open = own.get(name)
    if (open !== undefined && open !== 'deleted') return open
    const before = open === undefined ? (known.recents.get(name) ?? null) : null
    const added = { before, seen: new Map<number, number>(), unions: [] }
    own.set(name, added)
    return added
  }

  #in(namespace: string): Map<string, Added | 'deleted' | 'dropped'> {
    const own = this.#added.get(namespace) ?? new Map<string, Added | 'deleted' | 'dropped'>()
    this.#added.set(namespace, own)
    return own
  }

  /** The events that make them last, behind those of the counters. */
  *events(): Generator<CounterEvent, void, undefined> {
    const nowS = this.#nowS
    for (const [namespace, own] of this.#added)
      for (const [name, added] of own) {
        if (added === 'deleted') continue
        // Elements of this second may have been forgotten.
        if (added === 'dropped')
          yield { kind: 'recent', namespace, name, packed: new RecentSketch(nowS + 1).packed() }
        else {
          for (const packed of added.unions) yield { kind: 'united', namespace, name, nowS, packed }
          const seen = [...added.seen].flatMap(([mark, atS]) => [mark, nowS - atS])
          if (seen.length > 0) yield { kind: 'seen', namespace, name, nowS, seen }
        }
      }
  }
}
