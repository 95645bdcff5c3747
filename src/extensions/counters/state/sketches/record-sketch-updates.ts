import type { Increment } from '../../counter-increment.ts'
import type { SketchUpdate } from './sketch-changes.ts'

const NO_UPDATES: readonly SketchUpdate[] = []

/**
 * Returns the sketch updates carried by a source topic record. A top-k item is weighted by the record's
 * increment. `atS` is the record's time in Unix seconds.
 */
export function recordSketchUpdates(
  { name, by, sketchUpdates }: Increment,
  atS: number,
): readonly SketchUpdate[] {
  if (sketchUpdates === undefined) return NO_UPDATES
  return sketchUpdates.map(({ sketch, key }) => {
    return { kind: 'sketch-update', name, sketch, key, by: sketch === 'top' ? Number(by) : 1, atS }
  })
}
