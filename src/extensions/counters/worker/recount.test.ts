import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { SourceTopics } from '../../../state-machine/service/input/source-topics.ts'
import type { CounterHistory } from '../state/history/counter-history.ts'
import { type RecountInput, recount } from './recount.ts'

const TOPIC = 'a topic with 16b' as Uuid
const SOURCE = { topicId: TOPIC, partitionCount: 1 }

/**
 * A single-partition topic whose records add `amounts` to the counter `home`. Each read returns up to two
 * records, and records before `startOffset` are deleted.
 */
function topicOf(amounts: readonly number[], startOffset = 0): SourceTopics {
  const records = amounts.map((amount, offset) => ({
    offset,
    leaderEpoch: 1,
    timestamp: 0,
    key: Buffer.from('home'),
    value: Buffer.from(`${amount}`),
    headers: [],
  }))
  return {
    find: () => SOURCE,
    endOf: async () => null,
    passBarrier: async () => true,
    findByKeys: async () => null,
    offsetAt: async () => null,
    longPoll: async () => null,
    read: async (_source, offset) => {
      const from = Math.max(offset, startOffset)
      const page = records.slice(from, from + 2)
      return { startOffset, endOffset: from + page.length, records: page }
    },
  }
}

async function outcomeOf(account: Partial<RecountInput>, topics: SourceTopics | null) {
  const complete = {
    name: 'home',
    value: 10,
    history: [],
    until: { topicId: TOPIC, offsets: [4] },
    ...account,
  }
  const source = topics === null ? null : SOURCE
  for await (const result of recount([complete], source, topics, new TimeSlice(new ManualEnvironment())))
    if (result !== null) return [result.recounted, result.sinceS, result.unverifiedReason]
  return null
}

const historyEntry = (
  sinceS: number,
  value: number,
  offset: number,
  direct: number,
): CounterHistory[number] => ({
  sinceS,
  revision: 1,
  value,
  from: { topicId: TOPIC, offsets: [offset] },
  directSum: direct,
})

it('recounts the source topic up to the last counted offset', async () => {
  expect(await outcomeOf({}, topicOf([1, 2, 3, 4, 5]))).toEqual([10, null, null])
})

it('includes direct increments since the last reset', async () => {
  const history = [historyEntry(100, 0, 1, 70), historyEntry(200, 74, 3, 5)]
  expect(await outcomeOf({ history }, topicOf([1, 2, 3, 4, 5]))).toEqual([84, 100, null])
})

it('starts from a later history entry if older records were deleted', async () => {
  const history = [historyEntry(100, 0, 1, 70), historyEntry(200, 74, 3, 5)]
  expect(await outcomeOf({ history }, topicOf([1, 2, 3, 4, 5], 2))).toEqual([83, 200, null])
})

it('reports a mismatch if all input is available, and otherwise reports what is missing', async () => {
  expect(await outcomeOf({ value: 11, history: [historyEntry(1, 0, 0, 0)] }, topicOf([1, 2, 3, 4]))).toEqual([
    10,
    1,
    null,
  ])
  const noHistory = [null, null, expect.stringContaining('the namespace has no history')]
  expect(await outcomeOf({ value: 11 }, topicOf([1, 2, 3, 4]))).toEqual(noHistory)
  const recordsDeleted = [null, null, expect.stringContaining('have been deleted')]
  expect(await outcomeOf({ history: [historyEntry(1, 0, 1, 0)] }, topicOf([1, 2, 3, 4], 3))).toEqual(
    recordsDeleted,
  )
  expect(await outcomeOf({}, topicOf([1, 2, 3, 4], 3))).toEqual(recordsDeleted)
  const topicDeleted = [null, null, expect.stringContaining('was deleted')]
  const history = [
    { ...historyEntry(1, 0, 0, 0), from: { topicId: 'another with 16b' as Uuid, offsets: [7] } },
  ]
  expect(await outcomeOf({ history }, topicOf([1, 2, 3, 4]))).toEqual(topicDeleted)
  expect(await outcomeOf({ history: [historyEntry(1, 0, 0, 0)] }, null)).toEqual(topicDeleted)
})

it('recounts a counter without a source topic from its history', async () => {
  const history = [{ ...historyEntry(5, 3, 0, 9), from: null }]
  expect(await outcomeOf({ history, until: null }, null)).toEqual([12, 5, null])
})
