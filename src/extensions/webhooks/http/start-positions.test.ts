import { expect, it } from 'vitest'
import { WebhookFacade } from './webhook-facade.ts'

it('a new webhook gets start positions for partitions that were missing from stale metadata', async () => {
  const topic = { topicId: 'id', partitionCount: 1 }
  const sourceTopics = {
    find: (name: string) => (name === 't' ? topic : null),
    passBarrier: async () => {
      topic.partitionCount = 2
      return true
    },
    endOf: async () => ({ startOffset: 0, endOffset: 5 }),
  }
  const starts = await new WebhookFacade({ sourceTopics } as never).fetchStartOffsets(
    { topics: ['t'] } as never,
    null,
  )
  expect(starts).toMatchObject([{ offset: 5 }, { offset: 5 }])
})
