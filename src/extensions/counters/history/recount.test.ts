import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import { Turn } from '../../../base/turn.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { SourceTopics } from '../../../machine/system/source-topics.ts'
import type { History } from './history.ts'
import { type DatedAccount, recount } from './recount.ts'

const TOPIC = 'a topic with 16b' as Uuid
const SOURCE = { topicId: TOPIC, partitionCount: 1 }

/** A topic with one partition, whose records add these to `home`, two on a page, and whose first ones may be gone. */
function topicOf(amounts: readonly number[], startOffset = 0): SourceTopics {
  const records = amounts.map((amount, offset) => ({
    offset,
    timestamp: 0,
    key: Buffer.from('home'),
    value: Buffer.from(`${amount}`),
    headers: [],
  }))
  return {
    find: () => SOURCE,
    endOf: async () => null,
    passBarrier: async () => true,
    offsetAt: async () => null,
    follow: async () => null,
    read: async (_source, offset) => {
      const from = Math.max(offset, startOffset)
      const page = records.slice(from, from + 2)
      return { startOffset, endOffset: from + page.length, records: page }
    },
  }
}

async function outcomeOf(account: Partial<DatedAccount>, topics: SourceTopics | null) {
  const whole = { name: 'home', value: 10, history: [], until: { topicId: TOPIC, offsets: [4] }, ...account }
  const source = topics === null ? null : SOURCE
  for await (const one of recount([whole], source, topics, new Turn(new ManualEnvironment())))
    if (one !== null) return [one.recounted, one.sinceS, one.unseen]
  return null
}

const stretch = (sinceS: number, value: number, offset: number, direct: number): History[number] => ({
  sinceS,
  revision: 1,
  value,
  from: { topicId: TOPIC, offsets: [offset] },
  direct,
})

it('a counter is counted again from its topic, up to where that was counted', async () => {
  expect(await outcomeOf({}, topicOf([1, 2, 3, 4, 5]))).toEqual([10, null, null])
})

it('what requests have added counts too, since the last reset', async () => {
  const history = [stretch(100, 0, 1, 70), stretch(200, 74, 3, 5)]
  expect(await outcomeOf({ history }, topicOf([1, 2, 3, 4, 5]))).toEqual([84, 100, null])
})

it('a counter is counted again from later on where older records are gone', async () => {
  const history = [stretch(100, 0, 1, 70), stretch(200, 74, 3, 5)]
  expect(await outcomeOf({ history }, topicOf([1, 2, 3, 4, 5], 2))).toEqual([83, 200, null])
})

it('a difference shows where all could be seen, else why it could not', async () => {
  expect(await outcomeOf({ value: 11, history: [stretch(1, 0, 0, 0)] }, topicOf([1, 2, 3, 4]))).toEqual([
    10,
    1,
    null,
  ])
  const noHistory = [null, null, expect.stringContaining('the namespace has no history')]
  expect(await outcomeOf({ value: 11 }, topicOf([1, 2, 3, 4]))).toEqual(noHistory)
  const gone = [null, null, expect.stringContaining('have been deleted')]
  expect(await outcomeOf({ history: [stretch(1, 0, 1, 0)] }, topicOf([1, 2, 3, 4], 3))).toEqual(gone)
  expect(await outcomeOf({}, topicOf([1, 2, 3, 4], 3))).toEqual(gone)
  const other = [null, null, expect.stringContaining('was deleted')]
  const history = [{ ...stretch(1, 0, 0, 0), from: { topicId: 'another with 16b' as Uuid, offsets: [7] } }]
  expect(await outcomeOf({ history }, topicOf([1, 2, 3, 4]))).toEqual(other)
  expect(await outcomeOf({ history: [stretch(1, 0, 0, 0)] }, null)).toEqual(other)
})

it('a counter that no topic feeds is counted again from its history alone', async () => {
  const history = [{ ...stretch(5, 3, 0, 9), from: null }]
  expect(await outcomeOf({ history, until: null }, null)).toEqual([12, 5, null])
})
