import { chunksOf } from '../../../../base/collections.ts'
import type { Int64 } from '../../../../base/int64.ts'
import { StateMap } from '../../../../state-machine/state-map.ts'
import { CHECKPOINT_ENTRIES_MAX, type CounterEntry, type CounterEvent } from '../counter-event.ts'
import type { NamespaceState } from '../namespace-state.ts'

/** Another cluster can have an older timeline only if no link has read the namespace during this many restores. */
const TIMELINES_MAX = 3
const TIMELINE_BYTES = 300
const VALUE_BYTES = 48

/** Returns the values with which a counter that is not shared ended earlier timelines, oldest first. */
export function inheritedValuesOf(
  stored: NamespaceState | undefined,
  name: string,
): readonly (readonly [timeline: number, value: Int64])[] {
  return (stored?.inherited ?? [])
    .filter(({ values }) => values.has(name))
    .map(({ timeline, values }) => [timeline, values.get(name)!])
}

/** Records the values that an earlier timeline has logged, for the counters that it changed and has not shared. */
export function inherit(stored: NamespaceState, timeline: number, counts: readonly CounterEntry[]): void {
  const earlier = stored.inherited.filter((other) => other.timeline < timeline)
  const values =
    stored.inherited.find((other) => other.timeline === timeline)?.values ?? new StateMap<string, Int64>()
  const sizeBefore = values.size
  for (const [name, value] of counts) {
    if (stored.parts.has(name)) continue
    if (value === (earlier.findLast((other) => other.values.has(name))?.values.get(name) ?? 0))
      values.delete(name)
    else values.set(name, value)
  }
  stored.memory.add((values.size - sizeBefore) * VALUE_BYTES)
  if (sizeBefore === 0) {
    stored.memory.add(TIMELINE_BYTES)
    stored.inherited = [...stored.inherited, { timeline, values }].sort((a, b) => a.timeline - b.timeline)
  }
  prune(stored)
}

/** Removes the inherited values of a counter that was shared, reset or deleted. */
export function removeInherited(stored: NamespaceState, name: string): void {
  if (stored.inherited.length === 0) return
  for (const { values } of stored.inherited) if (values.delete(name)) stored.memory.add(-VALUE_BYTES)
  prune(stored)
}

function prune(stored: NamespaceState): void {
  const kept = stored.inherited.filter(({ values }) => values.size > 0).slice(-TIMELINES_MAX)
  for (const one of stored.inherited)
    if (!kept.includes(one)) stored.memory.add(-TIMELINE_BYTES - one.values.size * VALUE_BYTES)
  stored.inherited = kept
}

/** Yields the checkpoint events of a namespace's inherited values. They must precede those of the current values. */
export function* checkpointInherited(stored: NamespaceState): Generator<CounterEvent, void, undefined> {
  for (const { timeline, values } of stored.inherited)
    for (const counts of chunksOf(values.checkpointEntries(), CHECKPOINT_ENTRIES_MAX))
      yield { kind: 'inherited', namespace: stored.name, timeline, counts }
}
