import { SlidingHyperLogLog } from '../../../../base/sketch/sliding-hyperloglog.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { MemoryReservations } from '../memory-reservations.ts'
import type { NamespaceState } from '../namespace-state.ts'
import type { SketchUnion, SketchUpdate } from '../sketches/sketch-changes.ts'
import { DISTINCT_WINDOW_BASE_BYTES } from './distinct-window-store.ts'

/** The maximum memory that one element adds to a sliding-window distinct-count sketch. */
const ELEMENT_BYTES = 10
const UNION_BYTES = 200 * 1024

/** The distinct-count elements staged for one counter. */
interface StagedElements {
  /** The stored sketch, or null if there is none or the counter was deleted in this batch. */
  readonly before: SlidingHyperLogLog | null
  /** The time at which each element was last seen, in Unix seconds, by element hash. */
  readonly seen: Map<number, number>
  readonly unions: Buffer[]
}

/** Stages the updates to sliding-window distinct counts for one batch of counter operations. */
export class DistinctWindowChanges {
  readonly #nowS: number
  readonly #memory: MemoryReservations
  /**
   * The staged elements by namespace and counter name. `deleted` marks a deleted counter, and `dropped` a
   * sketch discarded at the memory limit.
   */
  readonly #staged = new Map<string, Map<string, StagedElements | 'deleted' | 'dropped'>>()

  constructor(nowMs: number, memory: MemoryReservations) {
    this.#nowS = Math.floor(nowMs / 1_000)
    this.#memory = memory
  }

  /** Stages one element, or all elements of a merged sketch, for a counter that tracks time windows. */
  add(namespace: string, stored: NamespaceState, change: SketchUpdate | SketchUnion): void {
    const { name } = change
    const staged = this.#stagedFor(namespace, stored, name)
    if (staged === 'dropped') return
    if (change.kind === 'union') staged.unions.push(change.encoded)
    else {
      // The producer's clock may be ahead of the broker's.
      const atS = change.atS === undefined || change.atS < 0 ? this.#nowS : Math.min(change.atS, this.#nowS)
      const hash = change.key as number
      if ((staged.seen.get(hash) ?? -1) >= atS || staged.before?.covers(hash, atS) === true) return
      staged.seen.set(hash, atS)
    }
    const isNew = staged.before === null && staged.seen.size + staged.unions.length === 1
    const bytes =
      (change.kind === 'union' ? UNION_BYTES : ELEMENT_BYTES) + (isNew ? DISTINCT_WINDOW_BASE_BYTES : 0)
    if (!this.#memory.reserveGrowth(namespace, bytes)) this.#staged.get(namespace)!.set(name, 'dropped')
  }

  /** Discards the staged elements of a deleted counter. */
  delete(namespace: string, name: string): void {
    this.#stagedIn(namespace).set(name, 'deleted')
  }

  #stagedFor(namespace: string, stored: NamespaceState, name: string): StagedElements | 'dropped' {
    const byName = this.#stagedIn(namespace)
    const existing = byName.get(name)
    if (existing !== undefined && existing !== 'deleted') return existing
    const before = existing === undefined ? (stored.distinctWindows.get(name) ?? null) : null
    const staged = { before, seen: new Map<number, number>(), unions: [] }
    byName.set(name, staged)
    return staged
  }

  #stagedIn(namespace: string): Map<string, StagedElements | 'deleted' | 'dropped'> {
    const byName = this.#staged.get(namespace) ?? new Map<string, StagedElements | 'deleted' | 'dropped'>()
    this.#staged.set(namespace, byName)
    return byName
  }

  /** Yields the log events for the staged elements. They must follow the events for the counter values. */
  *events(): Generator<CounterEvent, void, undefined> {
    const nowS = this.#nowS
    for (const [namespace, byName] of this.#staged)
      for (const [name, staged] of byName) {
        if (staged === 'deleted') continue
        // Restart the sketch at the next second, because elements from the current second may have been lost.
        if (staged === 'dropped')
          yield {
            kind: 'distinct-window',
            namespace,
            name,
            encoded: new SlidingHyperLogLog(nowS + 1).encode(),
          }
        else {
          for (const encoded of staged.unions)
            yield { kind: 'elements-merged', namespace, name, nowS, encoded }
          const seen = [...staged.seen].flatMap(([hash, atS]) => [hash, nowS - atS])
          if (seen.length > 0) yield { kind: 'seen', namespace, name, nowS, seen }
        }
      }
  }
}
