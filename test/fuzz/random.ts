import { seededRandom } from '../support/data/seeded-random.ts'

/** A seeded pseudo-random generator, which makes test runs reproducible. */
export class Random {
  /** Uniform in [0, 1). */
  readonly next: () => number

  constructor(seed: number) {
    this.next = seededRandom(seed)
  }

  /**
   * Derives a generator from a seed, target and iteration, so that each iteration can be reproduced alone.
   */
  static of(seed: number, target: string, iteration: number): Random {
    let hash = seed | 0
    for (const character of target) hash = Math.imul(hash ^ character.charCodeAt(0), 0x01000193)
    return new Random(Math.imul(hash ^ iteration, 0x9e3779b1) ^ (hash >>> 7))
  }

  /** Uniform in [0, end). */
  below(end: number): number {
    return Math.floor(this.next() * end)
  }

  /** True with this probability. */
  chance(probability: number): boolean {
    return this.next() < probability
  }

  pick<Value>(values: readonly Value[]): Value {
    return values[this.below(values.length)]!
  }

  bytes(length: number): Buffer {
    const bytes = Buffer.alloc(length)
    for (let index = 0; index < length; index++) bytes[index] = this.below(256)
    return bytes
  }

  /** Returns a length below `max`, biased towards small values. */
  length(max: number): number {
    return Math.floor(max * this.next() ** 4)
  }
}
