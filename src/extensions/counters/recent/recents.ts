import { RecentSketch } from '../../../base/sketch/recent-sketch.ts'
import { UniqueSketch } from '../../../base/sketch/unique-sketch.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { Namespace } from '../namespace.ts'
import type { RecentEvent } from './recent-event.ts'

/** The memory of a sketch, without its elements. */
export const RECENT_BYTES = 500

/** The different elements that were added to a counter since a time. */
export interface RecentElements {
  /** Whole seconds since 1970. */
  readonly sinceS: number
  /** Their sketch. */
  readonly packed: Buffer
}

/**
 * Keeps when the elements of counters were added, for windows. It is kept of all that have sums by time, from when those begin: so
 * a counter of which nothing is kept has had no elements since.
 */
export class Recents {
  /** The elements since a time, or since a later one where it is not known of all. */
  since(known: Namespace, name: string, atS: number): RecentElements {
    const sketch = known.recents.get(name) ?? new RecentSketch()
    const sinceS = Math.max(atS, sketch.sinceS)
    return { sinceS, packed: sketch.since(sinceS).packed() }
  }

  apply(event: RecentEvent, known: Namespace): void {
    const { name } = event
    const before = known.recents.get(name)
    const beforeBytes = bytesOf(before)
    const sketch =
      event.kind === 'recent' ? RecentSketch.unpacked(event.packed) : (before ?? new RecentSketch())
    if (event.kind !== 'recent') addTo(sketch, event)
    known.recents.set(name, sketch)
    known.memory.add(bytesOf(sketch) - beforeBytes)
  }

  forget({ recents, memory }: Namespace, name: string): void {
    memory.add(-bytesOf(recents.get(name)))
    recents.delete(name)
  }

  /** Says all of a namespace, for a checkpoint. */
  *said(namespace: string, { recents }: Namespace): Generator<CounterEvent, void, undefined> {
    for (const [name, sketch] of recents.entriesOfNow())
      yield { kind: 'recent', namespace, name, packed: sketch.packed() }
  }
}

function bytesOf(sketch: RecentSketch | undefined): number {
  return sketch === undefined ? 0 : RECENT_BYTES + sketch.byteLength
}

function addTo(sketch: RecentSketch, event: Exclude<RecentEvent, { kind: 'recent' }>): void {
  const { nowS } = event
  if (sketch.isAheadOf(nowS)) sketch.setBack(nowS)
  if (event.kind === 'united') sketch.merge(UniqueSketch.unpacked(event.packed), nowS)
  else
    for (let at = 0; at < event.seen.length; at += 2) sketch.add(event.seen[at]!, nowS - event.seen[at + 1]!)
}
