import type { Sketch } from './sketch.ts'

/** The maximum relative error of a reported quantile. */
const RELATIVE_ACCURACY = 0.01
const GAMMA = (1 + RELATIVE_ACCURACY) / (1 - RELATIVE_ACCURACY)
const LN_GAMMA = Math.log(GAMMA)
/** The smallest magnitude that a quantile sketch distinguishes from 0. */
const VALUE_MIN = 1e-9
/** The largest magnitude of a value in a quantile sketch. */
export const QUANTILE_VALUE_MAX = 1e15
/** The estimated memory per bucket of a quantile sketch. */
const BUCKET_BYTES = 40

/**
 * Returns the DDSketch bucket index of a value. Bucket 1 ends at 1e-9 × 1.02, and each further bucket ends 2
 * % higher. Negative values have mirrored indexes and zero has bucket 0, so indexes sort like values.
 */
export function quantileBucketOf(value: number): number {
  const bucket = Math.max(0, Math.ceil(Math.log(Math.abs(value) / VALUE_MIN) / LN_GAMMA))
  return value < 0 ? 0 - bucket : bucket
}

/** Returns a representative value that is within 1 % of every value in the bucket. */
function bucketValue(bucket: number): number {
  if (bucket === 0) return 0
  return (Math.sign(bucket) * VALUE_MIN * 2 * GAMMA ** Math.abs(bucket)) / (GAMMA + 1)
}

/**
 * Estimates quantiles with a relative error of at most 1 %, using DDSketch (Masson, Rim and Lee, 2019). The
 * state is independent of insertion order and takes at most about 220 KB.
 */
export class QuantileSketch implements Sketch<number> {
  /** The number of values per bucket index. */
  readonly #counts = new Map<number, number>()
  #count = 0
  /** The cached, sorted bucket indexes, or null if a bucket has been added since. */
  #sortedBuckets: Int32Array | null = null

  /** Decodes the output of `encode`. An empty buffer gives an empty sketch. */
  static decode(bytes: Buffer): QuantileSketch {
    const sketch = new QuantileSketch()
    const fields = bytes.length === 0 ? [] : (JSON.parse(bytes.toString()) as number[])
    for (let index = 0; index < fields.length; index += 2) sketch.add(fields[index]!, fields[index + 1]!)
    return sketch
  }

  get byteLength(): number {
    return this.#counts.size * BUCKET_BYTES
  }

  /** The number of values added. */
  get count(): number {
    return this.#count
  }

  growthBytes(bucket: number): number {
    return this.#counts.has(bucket) ? 0 : BUCKET_BYTES
  }

  /** Adds `count` values to a bucket, whose index comes from `quantileBucketOf`. */
  add(bucket: number, count: number): void {
    const existing = this.#counts.get(bucket)
    if (existing === undefined) this.#sortedBuckets = null
    this.#counts.set(bucket, (existing ?? 0) + count)
    this.#count += count
  }

  /** Returns the estimated quantile for a fraction from 0 to 1 by the nearest-rank method, or null if the sketch is empty. */
  quantile(fraction: number): number | null {
    // Without the factor, a rounding error would turn 0.07 * 100 into rank 8.
    let rank = Math.ceil(fraction * this.#count * (1 - 2 * Number.EPSILON))
    for (const bucket of this.#bucketsInOrder()) {
      const count = this.#counts.get(bucket)!
      if (rank <= count) return bucketValue(bucket)
      rank -= count
    }
    return null
  }

  /** Encodes the sketch as a JSON array of alternating bucket indexes and counts. */
  encode(): Buffer {
    const fields: number[] = []
    for (const bucket of this.#bucketsInOrder()) fields.push(bucket, this.#counts.get(bucket)!)
    return Buffer.from(JSON.stringify(fields))
  }

  #bucketsInOrder(): Int32Array {
    this.#sortedBuckets ??= Int32Array.from(this.#counts.keys()).sort()
    return this.#sortedBuckets
  }
}
