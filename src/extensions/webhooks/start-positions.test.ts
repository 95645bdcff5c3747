import { expect, it } from 'vitest'
import { Webhooks } from './webhooks.ts'

it('a new webhook gets a start position in partitions that a stale broker did not know', async () => {
  const topic = { topicId: 'id', partitionCount: 1 }
  const sourceTopics = {
    find: (name: string) => (name === 't' ? topic : null),
    passBarrier: async () => {
      topic.partitionCount = 2
      return true
    },
    endOf: async () => ({ startOffset: 0, endOffset: 5 }),
  }
  const starts = await new Webhooks({ sourceTopics } as never).startsOf({ topics: ['t'] } as never, null)
  expect(starts).toMatchObject([{ offset: 5 }, { offset: 5 }])
})
