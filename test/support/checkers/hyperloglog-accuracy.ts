import { compactHash } from '../../../src/base/sketch/element-hash.ts'
import { HyperLogLog } from '../../../src/base/sketch/hyperloglog.ts'
import { sampleSketch } from '../data/hyperloglog-sampler.ts'
import { RandomBits } from '../data/random-bits.ts'

/**
 * The largest cardinality at which a HyperLogLog sketch is built element by element. Larger sketches are
 * sampled.
 */
const ADDED_MAX = 10_000

/** The relative error of HyperLogLog estimates at one cardinality. */
interface EstimateError {
  readonly elements: number
  /** The root mean square error. */
  readonly spread: number
  /** The mean error, which is near 0 for an unbiased estimator. */
  readonly bias: number
}

/**
 * Measures the estimation error over `sketchCount` independent sketches, at each power of ten up to
 * `elementsMax`.
 */
export function measureSketchErrors(sketchCount: number, elementsMax: number): readonly EstimateError[] {
  const sums = new Map<number, { squares: number; errors: number }>()
  const record = (elements: number, sketch: HyperLogLog): void => {
    const error = sketch.estimate() / elements - 1
    const sum = sums.get(elements) ?? { squares: 0, errors: 0 }
    sums.set(elements, sum)
    sum.squares += error ** 2
    sum.errors += error
  }
  for (let seed = 1; seed <= sketchCount; seed++) {
    const bits = new RandomBits(seed)
    const sketch = new HyperLogLog()
    let added = 0
    for (let elements = 10; elements <= elementsMax; elements *= 10) {
      if (elements > ADDED_MAX) record(elements, sampleSketch(elements, bits))
      else {
        for (; added < elements; added++) sketch.add(compactHash(bits.word(), bits.word()))
        record(elements, sketch)
      }
    }
  }
  return Array.from(sums, ([elements, { squares, errors }]) => ({
    elements,
    spread: Math.sqrt(squares / sketchCount),
    bias: errors / sketchCount,
  }))
}
