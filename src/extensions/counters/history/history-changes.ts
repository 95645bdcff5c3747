import type { Int64 } from '../../../base/int64.ts'
import type { SystemNow, TopicPositions } from '../../../machine/system/system-machine.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { Namespace } from '../namespace.ts'
import type { Reservations } from '../reservations.ts'
import { type History, historyBytes, type Stretch, withDirect, wrappedSum } from './history.ts'

/** The changes of one counter's history. */
interface Kept {
  readonly history: History
  /** Whether the history is another, not only longer by what was added. */
  readonly isNew: boolean
  /** The sum of what was added to a history that goes on. */
  readonly added: Int64
}

/** The most bytes of stretches that begin with one decision: each says how far all partitions of the topic are counted. */
const BEGUN_BYTES_MAX = 1024 * 1024

/** The changes of histories that come of changes which are decided together. */
export class HistoryChanges {
  readonly #now: SystemNow
  readonly #isDirect: boolean
  readonly #memory: Reservations
  #begunBytes = 0
  /** By namespace and name; null: the counter is deleted. */
  readonly #kept = new Map<string, Map<string, Kept | null>>()
  readonly #positions = new Map<string, TopicPositions | null>()

  /** `isDirect`: the changes come of requests, not of records. */
  constructor(now: SystemNow, isDirect: boolean, memory: Reservations) {
    this.#now = now
    this.#memory = memory
    this.#isDirect = isDirect
  }

  /** `before`: the value that is added to; undefined: there was no counter. */
  add(namespace: string, known: Namespace, name: string, by: Int64, before: Int64 | undefined): void {
    const own = this.#of(namespace)
    const kept = own.get(name) ?? this.#begin(namespace, known, own.has(name) ? undefined : name, before ?? 0)
    if (kept === null) return
    own.set(name, this.#isDirect ? withAdded(kept, by) : kept)
  }

  /**
   * Begins a history where there is none that goes on, or another stretch where the last one is long enough. Where there is no room it
   * stays as it is, or is null: a later addition can begin it as well, on the value that there is then.
   */
  #begin(namespace: string, known: Namespace, name: string | undefined, value: Int64): Kept | null {
    const nowS = Math.floor(this.#now.wallMs / 1_000)
    const before = name === undefined ? [] : known.historyOf(name)
    const last = before.at(-1)
    const goesOn = last === undefined ? null : { history: before, isNew: false, added: 0 }
    if (last !== undefined && nowS < last.sinceS + known.settings!.historyS!) return goesOn
    const next = this.#stretch(namespace, known, value)
    const history = last === undefined ? [next] : [last, next]
    const bytes = historyBytes(history)
    if (this.#begunBytes + bytes > BEGUN_BYTES_MAX || !this.#memory.reserveGrowth(namespace, bytes))
      return goesOn
    this.#begunBytes += bytes
    return { history, isNew: true, added: 0 }
  }

  #stretch(namespace: string, { settings }: Namespace, value: Int64): Stretch {
    const sinceS = Math.floor(this.#now.wallMs / 1_000)
    if (!this.#positions.has(namespace)) this.#positions.set(namespace, this.#now.positionsOf(namespace))
    return {
      sinceS,
      revision: settings!.historyRevision,
      value,
      from: this.#positions.get(namespace)!,
      direct: 0,
    }
  }

  /** A counter begins again with 0: what was before does not count any more. */
  reset(namespace: string, known: Namespace, name: string): void {
    const next = this.#stretch(namespace, known, 0)
    this.#of(namespace).set(name, { history: [next], isNew: true, added: 0 })
  }

  delete(namespace: string, _known: Namespace, name: string): void {
    this.#of(namespace).set(name, null)
  }

  #of(namespace: string): Map<string, Kept | null> {
    const own = this.#kept.get(namespace) ?? new Map<string, Kept | null>()
    this.#kept.set(namespace, own)
    return own
  }

  /** The events that make them last, behind those of the counters. */
  *events(): Generator<CounterEvent, void, undefined> {
    for (const [namespace, own] of this.#kept) {
      const added: (readonly [string, Int64])[] = []
      for (const [name, kept] of own)
        if (kept?.isNew === true) yield { kind: 'history', namespace, name, history: kept.history }
        else if (kept !== null && kept.added !== 0) added.push([name, kept.added])
      if (added.length > 0) yield { kind: 'direct', namespace, added }
    }
  }
}

function withAdded(kept: Kept, by: Int64): Kept {
  if (kept.isNew) return { ...kept, history: withDirect(kept.history, by) }
  return { ...kept, added: wrappedSum(kept.added, by) }
}
