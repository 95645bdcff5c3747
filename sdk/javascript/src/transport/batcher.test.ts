import { expect, it } from 'vitest'
import { Batcher } from './batcher.ts'
import { errorOf } from './encoding.ts'
import { NODE_RUNTIME } from './node-runtime.ts'

/** Adds the numbers below 1,000 at once. The broker rejects a whole request with `type` unless it `accepts` it. */
async function addAll(type: string, accepts: (numbers: number[], acceptedCount: number) => boolean) {
  let requestCount = 0
  let acceptedCount = 0
  const batcher = new Batcher<number>({
    runtime: NODE_RUNTIME,
    inFlightMax: 1,
    async send(_, json) {
      requestCount++
      const numbers: number[] = JSON.parse(json)
      if (!accepts(numbers, acceptedCount))
        throw errorOf({ type: `urn:millrace:problem:${type}`, title: '', status: 409, detail: type })
      acceptedCount += numbers.length
      return numbers
    },
  })
  const add = (_: unknown, index: number) =>
    batcher.add('', { json: `${index}` }).catch((error) => error.type)
  const results = await Promise.all(Array.from({ length: 1_000 }, add))
  return { results, requestCount }
}

it.each([0, 300])(
  'fills a job queue with space for %i jobs, and rejects the rest in few requests',
  async (space) => {
    const { results, requestCount } = await addAll(
      'too-many-jobs',
      ({ length }, count) => count + length <= space,
    )
    expect(results).toEqual(results.map((_, index) => (index < space ? index : 'too-many-jobs')))
    expect(requestCount).toBeLessThanOrEqual(21)
  },
)

it('rejects only the items that exceed a limit which does not apply to the others', async () => {
  const { results } = await addAll('too-many-groups', (numbers) => !numbers.includes(7))
  expect(results).toEqual(results.map((_, index) => (index === 7 ? 'too-many-groups' : index)))
})
