import { HyperLogLog } from '../../../../base/sketch/hyperloglog.ts'
import { QuantileSketch } from '../../../../base/sketch/quantile-sketch.ts'
import type { Sketch } from '../../../../base/sketch/sketch.ts'
import { TopKSketch } from '../../../../base/sketch/top-k-sketch.ts'

/**
 * The decoder for each kind of sketch. Log events identify a kind by its position here, so add new kinds only
 * at the end.
 */
const SKETCH_DECODERS = {
  uniques: HyperLogLog.decode,
  top: TopKSketch.decode,
  quantiles: QuantileSketch.decode,
} satisfies Readonly<Record<string, (bytes: Buffer) => Sketch<never>>>

export type SketchKind = keyof typeof SKETCH_DECODERS
export type SketchKey = number | string

export const SKETCH_KINDS = Object.keys(SKETCH_DECODERS) as readonly SketchKind[]

/** The serialized form of an empty sketch of any kind. */
export const EMPTY_SKETCH = Buffer.alloc(0)

export function decodeSketch(kind: SketchKind, encoded: Buffer): Sketch<SketchKey> {
  return SKETCH_DECODERS[kind](encoded) as Sketch<SketchKey>
}
