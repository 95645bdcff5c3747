import { expect, it } from 'vitest'
import fc from '../../../../test/support/data/seeded-fast-check.ts'
import { STORED_STATE, type StateRun } from './share-state-store.ts'
import { lagOf, patchProgress, type ShareProgress, truncateProgress } from './state-runs.ts'

const { acknowledged, archived } = STORED_STATE
const END_OFFSET = 60

const patches = fc.record({
  startOffset: fc.nat(4),
  runs: fc
    .array(fc.tuple(fc.nat(4), fc.nat(6), fc.constantFrom(...Object.values(STORED_STATE)), fc.nat(2)), {
      maxLength: 5,
    })
    .map((shapes) => {
      let next = 0
      return shapes.map(([gap, extra, state, count]): StateRun => {
        next += gap + extra + 1
        return [next - extra - 1, next - 1, state, count]
      })
    }),
})

function* offsetsOf(runs: readonly StateRun[]): Iterable<[number, string]> {
  for (const [first, last, state, count] of runs)
    for (let offset = first; offset <= last; offset++)
      yield [offset, state === acknowledged || state === archived ? 'finished' : `${state}/${count}`]
}

it('agrees with a model that stores every offset, including holes', () => {
  fc.assert(
    fc.property(fc.array(patches), fc.nat(END_OFFSET), (changes, endOffset) => {
      let progress: ShareProgress = { startOffset: 0, runs: [] }
      const model = new Map<number, string>()
      let start = 0
      for (const patch of changes) {
        progress = patchProgress(progress, patch)
        for (const [offset, state] of offsetsOf(patch.runs)) model.set(offset, state)
        start = Math.max(start, patch.startOffset)
        while (model.get(start) === 'finished') start++
      }
      const kept = [...model]
        .filter(([offset]) => offset >= start && offset < endOffset)
        .sort(([a], [b]) => a - b)
      const truncated = truncateProgress(progress, endOffset)
      expect([progress.startOffset, truncated.startOffset]).toEqual([start, Math.min(start, endOffset)])
      expect([...offsetsOf(truncated.runs)]).toEqual(kept)
      const finishedCount = kept.filter(([, state]) => state === 'finished').length
      expect(lagOf(progress, 0, endOffset)).toBe(Math.max(0, endOffset - start) - finishedCount)
    }),
    { numRuns: 500 },
  )
})
