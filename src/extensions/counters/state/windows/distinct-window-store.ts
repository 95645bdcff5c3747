import { HyperLogLog } from '../../../../base/sketch/hyperloglog.ts'
import { SlidingHyperLogLog } from '../../../../base/sketch/sliding-hyperloglog.ts'
import type { DistinctWindowEvent } from '../auxiliary-event.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { MemoryReservations } from '../memory-reservations.ts'
import type { NamespaceState } from '../namespace-state.ts'
import type { SketchUnion, SketchUpdate } from '../sketches/sketch-store.ts'
import { StagedMap } from '../staged-map.ts'

/** The estimated memory of an empty sliding-window distinct-count sketch. */
export const DISTINCT_WINDOW_BASE_BYTES = 500

/** The distinct elements that were added to a counter since a given time. */
export interface DistinctWindow {
  /** The start of the window, in Unix seconds. */
  readonly sinceS: number
  /** The serialized HyperLogLog sketch of the elements in the window. */
  readonly encoded: Buffer
}

/**
 * Returns the distinct elements added to a counter since `atS` (Unix seconds). The window starts later if the
 * sketch does not reach back that far. Tracking starts together with a counter's window sums, so a tracked
 * counter without a sketch has received no elements since then.
 */
export function distinctElementsSince(stored: NamespaceState, name: string, atS: number): DistinctWindow {
  const sketch = stored.distinctWindows.get(name) ?? new SlidingHyperLogLog()
  const sinceS = Math.max(atS, sketch.sinceS)
  return { sinceS, encoded: sketch.since(sinceS).encode() }
}

/** Updates a counter's sliding-window sketch and its memory charge. Creates the sketch if it is missing. */
export function applyDistinctWindowEvent(event: DistinctWindowEvent, stored: NamespaceState): void {
  const { name } = event
  const before = stored.distinctWindows.get(name)
  const beforeBytes = bytesOf(before)
  const sketch =
    event.kind === 'distinct-window'
      ? SlidingHyperLogLog.decode(event.encoded)
      : (before ?? new SlidingHyperLogLog())
  if (event.kind !== 'distinct-window' && sketch.isAheadOf(event.nowS)) sketch.clampTimesTo(event.nowS)
  if (event.kind === 'elements-merged') sketch.merge(HyperLogLog.decode(event.encoded), event.nowS)
  else if (event.kind === 'seen')
    for (let index = 0; index < event.seen.length; index += 2)
      sketch.add(event.seen[index]!, event.nowS - event.seen[index + 1]!)
  stored.distinctWindows.set(name, sketch)
  stored.memory.add(bytesOf(sketch) - beforeBytes)
}

/** Removes a counter's sliding-window sketch, if it has one, and releases its memory. */
export function removeDistinctWindow({ distinctWindows, memory }: NamespaceState, name: string): void {
  memory.add(-bytesOf(distinctWindows.get(name)))
  distinctWindows.delete(name)
}

function bytesOf(sketch: SlidingHyperLogLog | undefined): number {
  return sketch === undefined ? 0 : DISTINCT_WINDOW_BASE_BYTES + sketch.byteLength
}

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
  readonly #staged = new StagedMap<StagedElements | 'deleted' | 'dropped'>()

  constructor(nowMs: number, memory: MemoryReservations) {
    this.#nowS = Math.floor(nowMs / 1_000)
    this.#memory = memory
  }

  /** Stages one element, or all elements of a merged sketch, for a counter that tracks time windows. */
  add(stored: NamespaceState, change: SketchUpdate | SketchUnion): void {
    const { name } = change
    const staged = this.#stagedFor(stored, name)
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
    if (!this.#memory.reserveGrowth(stored.name, bytes)) this.#staged.in(stored.name).set(name, 'dropped')
  }

  /** Discards the staged elements of a deleted counter. */
  delete(namespace: string, name: string): void {
    this.#staged.in(namespace).set(name, 'deleted')
  }

  #stagedFor(stored: NamespaceState, name: string): StagedElements | 'dropped' {
    const byName = this.#staged.in(stored.name)
    const existing = byName.get(name)
    if (existing !== undefined && existing !== 'deleted') return existing
    const before = existing === undefined ? (stored.distinctWindows.get(name) ?? null) : null
    const staged = { before, seen: new Map<number, number>(), unions: [] }
    byName.set(name, staged)
    return staged
  }

  /** Yields the log events for the staged elements. They must follow the events for the counter values. */
  *events(): Generator<CounterEvent, void, undefined> {
    const nowS = this.#nowS
    for (const [namespace, byName] of this.#staged)
      for (const [name, staged] of byName) {
        if (staged === 'deleted') continue
        // Restart the sketch at the next second, because elements from the current second may have been lost.
        if (staged === 'dropped') {
          const encoded = new SlidingHyperLogLog(nowS + 1).encode()
          yield { kind: 'distinct-window', namespace, name, encoded }
        } else {
          for (const encoded of staged.unions)
            yield { kind: 'elements-merged', namespace, name, nowS, encoded }
          const seen = [...staged.seen].flatMap(([hash, atS]) => [hash, nowS - atS])
          if (seen.length > 0) yield { kind: 'seen', namespace, name, nowS, seen }
        }
      }
  }
}
