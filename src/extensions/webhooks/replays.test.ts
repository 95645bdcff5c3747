import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { SourceTopics } from '../../machine/system/source-topics.ts'
import { AttemptLog } from './attempt-log.ts'
import { type ReplayRequest, replaysOf } from './replays.ts'
import type { WebhookState } from './webhook-command.ts'

const source = { topicId: 'topic of orders ' as Uuid, partition: 0 }

/** A topic with the offsets 3 to 10, whose record at each is as old as its offset. */
const TOPICS: SourceTopics = {
  find: (name) => (name === 'orders' ? { topicId: source.topicId, partitionCount: 1 } : null),
  endOf: async () => ({ startOffset: 3, endOffset: 10, lagMs: 0 }),
  passBarrier: async () => true,
  offsetAt: async (_, atMs) => Math.min(10, Math.max(3, atMs)),
  read: async () => null,
  follow: async () => null,
}

/** The offsets that a webhook gets again which has come to offset 7. */
async function replayed(request: ReplayRequest, isApart: boolean): Promise<unknown> {
  const definition = { url: 'https://shop.example/', topics: ['orders'] }
  const webhook = { id: 'shop', version: 1, definition, secrets: [], halt: null, failingSinceMs: null }
  const positions = [{ source, offset: 7, open: 0, isApart }]
  const state: WebhookState = { webhook, status: null, positions }
  const log = new AttemptLog(TOPICS, new ManualEnvironment())
  const replays = await replaysOf(request, state, TOPICS, log)
  return 'fault' in replays ? replays : replays.map(({ from, until }) => [from, until])
}

const time = (ms: number) => new Date(ms).toISOString()

it('a replay is of what is there, up to a time or to the end', async () => {
  expect(await replayed({ since: time(0) }, false)).toEqual([[3, 10]])
  expect(await replayed({ since: time(4), until: time(6) }, false)).toEqual([[4, 6]])
  expect(await replayed({ since: time(50) }, false)).toEqual([])
})

it('a replay leaves out what a webhook that is behind gets anyway', async () => {
  expect(await replayed({ since: time(0) }, true)).toEqual([[3, 7]])
  const range = { topic: 'orders', partition: 0, from_offset: 5, until_offset: 9 }
  expect(await replayed(range, true)).toEqual([[5, 7]])
})
