import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { TopicDeletions } from '../../../src/broker/metadata/topic-deletions.ts'
import {
  defaultOffsetCommitRequest,
  defaultOffsetCommitRequestTopicPartition,
  defaultOffsetFetchRequest,
} from '../../../src/protocol/generated/offsets.ts'
import { defaultCreateTopicsRequestTopic } from '../../../src/protocol/generated/topics.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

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

/** Deletes the topic while the removal of its directory hangs. */
async function deleteLeavingFiles(): Promise<void> {
  broker.fileSystem.delay = ({ kind, path }) =>
    kind === 'rename' && path === '/data/gone-0' ? new Promise(() => {}) : Promise.resolve()
  const { responses } = await client.call('DeleteTopics', 5, {
    topics: [],
    topicNames: ['gone'],
    timeoutMs: 10_000,
  })
  expect(responses[0]!.errorCode).toBe(0)
}

/** Kills the broker and starts a new one on the same disk. */
async function killAndRestart(): Promise<void> {
  broker = await MemoryBroker.start({}, { fileSystem: broker.fileSystem.kill() })
  client = await broker.connect()
}

/** Commits an offset for each topic in the group `readers`. */
async function commitIn(...topics: string[]): Promise<void> {
  await client.call('FindCoordinator', 3, { key: 'readers', keyType: 0, coordinatorKeys: [] })
  const partitions = [{ ...defaultOffsetCommitRequestTopicPartition(), committedOffset: 1 }]
  const response = await client.call('OffsetCommit', 8, {
    ...defaultOffsetCommitRequest(),
    groupId: 'readers',
    topics: topics.map((name) => ({ name, topicId: ZERO_UUID, partitions })),
  })
  for (const { partitions: committed } of response.topics) expect(committed[0]!.errorCode).toBe(0)
}

/** The topics for which the group `readers` has committed offsets. */
async function committed(): Promise<string[]> {
  const request = { ...defaultOffsetFetchRequest(), groupId: 'readers', topics: null }
  const { topics } = await client.call('OffsetFetch', 5, request)
  return topics.map(({ name }) => name).sort()
}

describe('a broker killed before it removed the committed offsets of a deleted topic', () => {
  it('removes only those offsets at the next start', async () => {
    await broker.createTopic(client, 'there')
    await commitIn('gone', 'there')
    expect(await committed()).toEqual(['gone', 'there'])
    broker.fileSystem.delay = ({ kind, path }) =>
      kind === 'write' && path.includes('/__consumer_offsets-') ? new Promise(() => {}) : Promise.resolve()
    await client.call('DeleteTopics', 5, { topics: [], topicNames: ['gone'], timeoutMs: 10_000 })
    await killAndRestart()
    expect(await committed()).toEqual(['there'])
  })

  it('does not pass the offsets on to a topic that was re-created before the kill', async () => {
    await commitIn('gone')
    broker.fileSystem.delay = ({ kind, path }) =>
      kind === 'write' && path.includes('/__consumer_offsets-') ? new Promise(() => {}) : Promise.resolve()
    await client.call('DeleteTopics', 5, { topics: [], topicNames: ['gone'], timeoutMs: 10_000 })
    await broker.createTopic(client, 'gone')
    await killAndRestart()
    expect(await committed()).toEqual([])
  })

  it('keeps offsets committed for a new topic with the same name', async () => {
    await client.call('DeleteTopics', 5, { topics: [], topicNames: ['gone'], timeoutMs: 10_000 })
    await broker.createTopic(client, 'gone')
    await commitIn('gone')
    await killAndRestart()
    expect(await committed()).toEqual(['gone'])
  })
})

describe('a broker killed before it removed the files of a deleted topic', () => {
  it('removes them at the next start, so that the name can be reused', async () => {
    await deleteLeavingFiles()
    await killAndRestart()
    expect(await broker.fileSystem.list('/data')).not.toContain('gone-0')
    await broker.createTopic(client, 'gone')
    expect((await fetchOne(client, 'gone', { fetchOffset: 0 })).highWatermark).toBe(0)
    expect((await produce(client, 'gone', batchOf(['new']))).baseOffset).toBe(0)
  })

  it('removes them even if the metadata no longer lists the deletion', async () => {
    await deleteLeavingFiles()
    vi.spyOn(TopicDeletions.prototype, 'apply').mockReturnValue()
    vi.spyOn(TopicDeletions.prototype, 'isComplete', 'get').mockReturnValue(false)
    await killAndRestart()
    expect(await broker.fileSystem.list('/data')).not.toContain('gone-0')
  })

  it('starts with an empty topic if the name was already reused', async () => {
    await deleteLeavingFiles()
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
    await killAndRestart()
    expect((await fetchOne(client, 'gone', { fetchOffset: 0 })).highWatermark).toBe(0)
    expect((await produce(client, 'gone', batchOf(['new']))).baseOffset).toBe(0)
  })
})
