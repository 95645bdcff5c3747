import { expect, it } from 'vitest'
import type { Uuid } from '../../../base/uuid.ts'
import type { SourceTopics } from '../../../state-machine/service/input/source-topics.ts'
import type { WebhookState } from '../state/commands.ts'
import { type ReplayRequest, selectRanges } from './resolve-replays.ts'

const source = { topicId: 'topic of orders ' as Uuid, partition: 0 }

/** A topic with start offset 3 and end offset 10. Each record's timestamp equals its offset. */
const TOPICS: SourceTopics = {
  find: (name) => (name === 'orders' ? { topicId: source.topicId, partitionCount: 1 } : null),
  endOf: async () => ({ startOffset: 3, endOffset: 10, lagMs: 0 }),
  passBarrier: async () => true,
  offsetAt: async (_, atMs) => Math.min(10, Math.max(3, atMs)),
  read: async () => null,
  findByKeys: async () => null,
  longPoll: async () => null,
}

/** Returns the offset ranges to replay for a webhook that has reached offset 7. */
async function replayRanges(request: ReplayRequest, isApart: boolean): Promise<unknown> {
  const definition = { url: 'https://shop.example/', topics: ['orders'] }
  const webhook = { id: 'shop', version: '1', definition, secrets: [], pause: null, failingSinceMs: null }
  const positions = [{ source, offset: 7, isDetached: isApart }]
  const state: WebhookState = { webhook, status: null, positions }
  const replays = await selectRanges(request, state, TOPICS)
  return replays.map(({ startOffset, endOffset }) => [startOffset, endOffset])
}

const time = (ms: number) => new Date(ms).toISOString()

it('replays retained records up to the given time or the log end', async () => {
  expect(await replayRanges({ since: time(0) }, false)).toEqual([[3, 10]])
  expect(await replayRanges({ since: time(4), until: time(6) }, false)).toEqual([[4, 6]])
  expect(await replayRanges({ since: time(50) }, false)).toEqual([])
})

it('excludes records that a lagging webhook has not reached yet', async () => {
  expect(await replayRanges({ since: time(0) }, true)).toEqual([[3, 7]])
  const range = { topic: 'orders', partition: 0, from_offset: 5, until_offset: 9 }
  expect(await replayRanges(range, true)).toEqual([[5, 7]])
})
