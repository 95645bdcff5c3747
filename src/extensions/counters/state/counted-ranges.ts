import type { TopicIncrements } from './counter-change-batch.ts'
import type { CounterEvent } from './counter-event.ts'
import type { NamespaceState } from './namespace-state.ts'
import type { CountedRanges, RecordRange } from './record-range.ts'

/** The feature level from which the log has `counted-ranges` events. */
const COUNTED_RANGES_LEVEL = 2
const RANGES_BYTES = 250

function union(a: RecordRange | null, b: RecordRange): RecordRange {
  if (a === null) return b
  return [Math.min(a[0], b[0]), Math.max(a[1], b[1]), Math.min(a[2], b[2]), Math.max(a[3], b[3])]
}

/**
 * Returns the increments of a digest without the mirrored records that the namespace has counted before, and the events
 * that extend its ranges. Returns null if that needs one entry per record.
 */
export function withoutRepeats(
  { namespace, increments, origin }: TopicIncrements,
  stored: NamespaceState | undefined,
  featureLevel: number,
): { readonly increments: TopicIncrements['increments']; readonly events: CounterEvent[] } | null {
  if (origin === undefined || increments.length === 0 || featureLevel < COUNTED_RANGES_LEVEL)
    return { increments, events: [] }
  const { partition, range, mirroredEnd } = origin
  const known = stored?.countedRanges.get(partition)
  const ranges: CountedRanges =
    known !== undefined && range[0] < known.latest[1]
      ? { latest: range, earlier: union(known.earlier, known.latest) }
      : { latest: union(known?.latest ?? null, range), earlier: known?.earlier ?? null }
  const events: CounterEvent[] = [{ kind: 'counted-ranges', namespace, partition, ...ranges }]
  const [start, end, timestampMin, timestampMax] = ranges.earlier ?? [0, 0, 0, 0]
  const repeatedEnd = Math.min(end, mirroredEnd)
  if (range[0] >= repeatedEnd) return { increments, events }
  if (increments.some(({ record }) => record === undefined)) return null
  const isRepeat = ([offset, timestamp]: readonly [number, number]) =>
    offset >= start && offset < repeatedEnd && timestamp >= timestampMin && timestamp <= timestampMax
  return { increments: increments.filter(({ record }) => !isRepeat(record!)), events }
}

/** Stores the ranges of a partition. */
export function setCountedRanges(stored: NamespaceState, partition: number, ranges: CountedRanges): void {
  if (stored.counts.size === 0) return
  if (!stored.countedRanges.has(partition)) stored.memory.add(RANGES_BYTES)
  stored.countedRanges.set(partition, { latest: ranges.latest, earlier: ranges.earlier })
}

/** Removes the ranges of a namespace that has no counters left, so that a new copy of its topic counts again. */
export function pruneCountedRanges({ counts, countedRanges, memory }: NamespaceState): void {
  if (counts.size > 0) return
  memory.add(-RANGES_BYTES * countedRanges.size)
  countedRanges.clear()
}
