import { HyperLogLog } from '../../../../base/sketch/hyperloglog.ts'
import { SlidingHyperLogLog } from '../../../../base/sketch/sliding-hyperloglog.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { NamespaceState } from '../namespace-state.ts'
import type { DistinctWindowEvent } from './distinct-window-event.ts'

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
 * Maintains the sketches for distinct counts over time windows. Tracking starts together with a counter's
 * window sums, so a tracked counter without a sketch has received no elements since then.
 */
export class DistinctWindowStore {
  /**
   * Returns the distinct elements added to a counter since `atS` (Unix seconds). The window starts later if
   * the sketch does not reach back that far.
   */
  since(stored: NamespaceState, name: string, atS: number): DistinctWindow {
    const sketch = stored.distinctWindows.get(name) ?? new SlidingHyperLogLog()
    const sinceS = Math.max(atS, sketch.sinceS)
    return { sinceS, encoded: sketch.since(sinceS).encode() }
  }

  apply(event: DistinctWindowEvent, stored: NamespaceState): void {
    const { name } = event
    const before = stored.distinctWindows.get(name)
    const beforeBytes = bytesOf(before)
    const sketch =
      event.kind === 'distinct-window'
        ? SlidingHyperLogLog.decode(event.encoded)
        : (before ?? new SlidingHyperLogLog())
    if (event.kind !== 'distinct-window') applyToSketch(sketch, event)
    stored.distinctWindows.set(name, sketch)
    stored.memory.add(bytesOf(sketch) - beforeBytes)
  }

  remove({ distinctWindows, memory }: NamespaceState, name: string): void {
    memory.add(-bytesOf(distinctWindows.get(name)))
    distinctWindows.delete(name)
  }

  /** Yields the checkpoint events that restore a namespace's sliding-window sketches. */
  *checkpoint(
    namespace: string,
    { distinctWindows }: NamespaceState,
  ): Generator<CounterEvent, void, undefined> {
    for (const [name, sketch] of distinctWindows.checkpointEntries())
      yield { kind: 'distinct-window', namespace, name, encoded: sketch.encode() }
  }
}

function bytesOf(sketch: SlidingHyperLogLog | undefined): number {
  return sketch === undefined ? 0 : DISTINCT_WINDOW_BASE_BYTES + sketch.byteLength
}

function applyToSketch(
  sketch: SlidingHyperLogLog,
  event: Exclude<DistinctWindowEvent, { kind: 'distinct-window' }>,
): void {
  const { nowS } = event
  if (sketch.isAheadOf(nowS)) sketch.clampTimesTo(nowS)
  if (event.kind === 'elements-merged') sketch.merge(HyperLogLog.decode(event.encoded), nowS)
  else
    for (let index = 0; index < event.seen.length; index += 2)
      sketch.add(event.seen[index]!, nowS - event.seen[index + 1]!)
}
