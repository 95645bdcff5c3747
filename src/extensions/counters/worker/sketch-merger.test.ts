import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import { elementHash } from '../../../base/sketch/element-hash.ts'
import { HyperLogLog } from '../../../base/sketch/hyperloglog.ts'
import { SketchMerger } from './sketch-merger.ts'

/** An environment in which each clock read takes one millisecond. */
class SlowEnvironment extends ManualEnvironment {
  yieldCount = 0
  #clockReadCount = 0

  override monotonicMs(): number {
    return this.#clockReadCount++
  }

  override setTimer(delayMs: number, callback: () => void) {
    if (delayMs === 0) this.yieldCount++
    return super.setTimer(delayMs, callback)
  }
}

it('computes sketch unions one at a time, in short time slices', async () => {
  const environment = new SlowEnvironment()
  const unions = new SketchMerger({ environment })
  const encoded = Array.from({ length: 30 }, (_, index) => {
    const sketch = new HyperLogLog()
    for (const element of [index, index + 1]) sketch.add(elementHash(Buffer.from(`${element}`)))
    return sketch.encode()
  })
  const pending = [unions.union(encoded), unions.union(encoded.slice(0, 10)), unions.union([])]
  let isDone = false
  const results = Promise.all(pending).finally(() => {
    isDone = true
  })
  while (!isDone) {
    environment.advance(1)
    await new Promise((resolve) => setImmediate(resolve))
  }
  expect((await results).map((union) => Math.round(union.estimate()))).toEqual([31, 11, 0])
  expect(environment.yieldCount).toBeGreaterThan(6)
})
