import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { ZERO_UUID } from '../../src/base/uuid.ts'
import { TopicDeletions } from '../../src/broker/metadata/topic-deletions.ts'
import {
  defaultOffsetCommitRequest,
  defaultOffsetCommitRequestTopicPartition,
  defaultOffsetFetchRequest,
} from '../../src/protocol/generated/offsets.ts'
import { defaultCreateTopicsRequestTopic } from '../../src/protocol/generated/topics.ts'
import { batchOf, fetchOne, produce } from '../support/data-requests.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import type { WireClient } from '../support/wire-client.ts'

let broker: MemoryBroker
let client: WireClient

beforeEach(async () => {
  broker = await MemoryBroker.start()
  client = await broker.connect()
  await broker.createTopic(client, 'gone')
  await produce(client, 'gone', batchOf(['old']))
})

afterEach(() => {
  vi.restoreAllMocks()
  return broker.stop()
})

/** Deletes the topic on a disk that never comes to its files. */
async function deleteUndone(): Promise<void> {
  broker.fileSystem.delay = ({ kind, path }) =>
    kind === 'rename' && path === '/data/gone-0' ? new Promise(() => {}) : Promise.resolve()
  const { responses } = await client.call('DeleteTopics', 5, {
    topics: [],
    topicNames: ['gone'],
    timeoutMs: 10_000,
  })
  expect(responses[0]!.errorCode).toBe(0)
}

/** Ends the process at once and starts another on the same disk. */
async function killed(): Promise<void> {
  broker = await MemoryBroker.start({}, { fileSystem: broker.fileSystem.kill() })
  client = await broker.connect()
}

/** Commits an offset for each topic in the group `readers`. */
async function commitIn(...topics: string[]): Promise<void> {
  await client.call('FindCoordinator', 3, { key: 'readers', keyType: 0, coordinatorKeys: [] })
  const partitions = [{ ...defaultOffsetCommitRequestTopicPartition(), committedOffset: 1 }]
  const answer = await client.call('OffsetCommit', 8, {
    ...defaultOffsetCommitRequest(),
    groupId: 'readers',
    topics: topics.map((name) => ({ name, topicId: ZERO_UUID, partitions })),
  })
  for (const { partitions: committed } of answer.topics) expect(committed[0]!.errorCode).toBe(0)
}

/** The topics in which that group has offsets. */
async function committed(): Promise<string[]> {
  const request = { ...defaultOffsetFetchRequest(), groupId: 'readers', topics: null }
  const { topics } = await client.call('OffsetFetch', 5, request)
  return topics.map(({ name }) => name).sort()
}

describe('a broker that was killed before it forgot what groups had committed in a deleted topic', () => {
  it('forgets that at the next start, and nothing else', async () => {
    await broker.createTopic(client, 'there')
    await commitIn('gone', 'there')
    expect(await committed()).toEqual(['gone', 'there'])
    broker.fileSystem.delay = ({ kind, path }) =>
      kind === 'write' && path.includes('/__consumer_offsets-') ? new Promise(() => {}) : Promise.resolve()
    await client.call('DeleteTopics', 5, { topics: [], topicNames: ['gone'], timeoutMs: 10_000 })
    await killed()
    expect(await committed()).toEqual(['there'])
  })

  it('does not pass the offsets on to a topic that was re-created before the kill', async () => {
    await commitIn('gone')
    broker.fileSystem.delay = ({ kind, path }) =>
      kind === 'write' && path.includes('/__consumer_offsets-') ? new Promise(() => {}) : Promise.resolve()
    await client.call('DeleteTopics', 5, { topics: [], topicNames: ['gone'], timeoutMs: 10_000 })
    await broker.createTopic(client, 'gone')
    await killed()
    expect(await committed()).toEqual([])
  })

  it('keeps what was committed in one that has its name by now', async () => {
    await client.call('DeleteTopics', 5, { topics: [], topicNames: ['gone'], timeoutMs: 10_000 })
    await broker.createTopic(client, 'gone')
    await commitIn('gone')
    await killed()
    expect(await committed()).toEqual(['gone'])
  })
})

describe('a broker that was killed before it came to the files of a deleted topic', () => {
  it('removes them, and its name is free', async () => {
    await deleteUndone()
    await killed()
    expect(await broker.fileSystem.list('/data')).not.toContain('gone-0')
    await broker.createTopic(client, 'gone')
    expect((await fetchOne(client, 'gone', { fetchOffset: 0 })).highWatermark).toBe(0)
    expect((await produce(client, 'gone', batchOf(['new']))).baseOffset).toBe(0)
  })

  it('removes them even if the metadata no longer lists the deletion', async () => {
    await deleteUndone()
    vi.spyOn(TopicDeletions.prototype, 'apply').mockReturnValue()
    vi.spyOn(TopicDeletions.prototype, 'isComplete', 'get').mockReturnValue(false)
    await killed()
    expect(await broker.fileSystem.list('/data')).not.toContain('gone-0')
  })

  it('starts also where the name has been taken again, with nothing in it', async () => {
    await deleteUndone()
    const topic = {
      ...defaultCreateTopicsRequestTopic(),
      name: 'gone',
      numPartitions: 1,
      replicationFactor: 1,
    }
    const late = await client.call('CreateTopics', 5, {
      topics: [topic],
      timeoutMs: 100,
      validateOnly: false,
    })
    expect(late.topics[0]!.errorCode).not.toBe(0)
    await killed()
    expect((await fetchOne(client, 'gone', { fetchOffset: 0 })).highWatermark).toBe(0)
    expect((await produce(client, 'gone', batchOf(['new']))).baseOffset).toBe(0)
  })
})
