import { chunksOf } from '../../../../base/collections.ts'
import { SKETCH_KINDS, type SketchKey, type SketchKind } from './sketch-kind.ts'

/** A key to add to a sketch, and its number of occurrences. */
type UpdateEntry = readonly [key: SketchKey, by: number]

/** A log event that changes a counter's distinct-count, top-k or quantile sketch. */
export type SketchEvent = {
  readonly namespace: string
  readonly name: string
} /** Replaces an entire sketch. */ & (
  | { readonly kind: 'sketch-set'; readonly sketch: SketchKind; readonly encoded: Buffer }
  /** Adds keys to a sketch. Ignored if the sketch does not exist. */
  | {
      readonly kind: 'sketch-updated'
      readonly sketch: SketchKind
      readonly increments: readonly UpdateEntry[]
    }
  /** Removes all sketches of the counter. */
  | { readonly kind: 'sketches-cleared' }
)

/** The type IDs of sketch events in the counter log. */
const SKETCH_SET_ID = 20
const SKETCH_UPDATED_ID = 21
const SKETCHES_CLEARED_ID = 22

/**
 * Converts a sketch event to the array stored in the counter log: the type ID, namespace, counter name, and
 * then:
 * - `sketch-set` (20): the index of the sketch kind, and the serialized sketch
 * - `sketch-updated` (21): the index of the sketch kind, and repeated key and count
 * - `sketches-cleared` (22): nothing
 */
export function encodeSketchEvent(event: SketchEvent): readonly unknown[] {
  const { namespace, name } = event
  if (event.kind === 'sketches-cleared') return [SKETCHES_CLEARED_ID, namespace, name]
  const sketch = SKETCH_KINDS.indexOf(event.sketch)
  if (event.kind === 'sketch-set') return [SKETCH_SET_ID, namespace, name, sketch, event.encoded]
  return [SKETCH_UPDATED_ID, namespace, name, sketch, ...event.increments.flat()]
}

/**
 * Decodes an array from the counter log. Returns null if it is not a sketch event or the sketch kind is
 * unknown.
 */
export function decodeSketchEvent(fields: readonly unknown[]): SketchEvent | null {
  const [kind, namespace, name, sketchIndex, encoded] = fields as [number, string, string, number, Buffer]
  if (kind === SKETCHES_CLEARED_ID) return { kind: 'sketches-cleared', namespace, name }
  const sketch = SKETCH_KINDS[sketchIndex]
  if (sketch === undefined) return null
  if (kind === SKETCH_SET_ID) return { kind: 'sketch-set', namespace, name, sketch, encoded }
  if (kind !== SKETCH_UPDATED_ID) return null
  const increments = [...chunksOf(fields.slice(4), 2)] as unknown as UpdateEntry[]
  return { kind: 'sketch-updated', namespace, name, sketch, increments }
}
