import { expect, it } from 'vitest'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

const PARTITIONS = 600

/**
 * Lets `renamesMax` partition directories of topic `t` be renamed, and blocks the rest until `resume` is
 * called.
 */
function blockRenames(
  fileSystem: MemoryFileSystem,
  renamesMax: number,
): { reached: Promise<void>; resume(): void } {
  const blocked: (() => void)[] = []
  let count = 0
  let isBlocked = true
  const reached = new Promise<void>((resolve) => {
    fileSystem.delay = async ({ kind, path }) => {
      if (!isBlocked || kind !== 'rename' || !/^\/data\/t-\d+$/.test(path) || ++count <= renamesMax) return
      resolve()
      await new Promise<void>((release) => blocked.push(release))
    }
  })
  const resume = () => {
    isBlocked = false
    for (const release of blocked) release()
  }
  return { reached, resume }
}

async function deleteTopic(client: WireClient): Promise<void> {
  await client.call('DeleteTopics', 5, { timeoutMs: 10_000, topics: [], topicNames: ['t'] })
}

async function startWithTopic(partitions: number): Promise<{ broker: MemoryBroker; client: WireClient }> {
  const broker = await MemoryBroker.start()
  const client = await broker.connect()
  await broker.createTopic(client, 't', {}, partitions)
  for (const index of [0, partitions - 1]) await produce(client, 't', batchOf(['old']), { index })
  return { broker, client }
}

async function expectEmpty(client: WireClient, partitions: number): Promise<void> {
  for (const index of [0, partitions >> 1, partitions - 1])
    expect(await produce(client, 't', batchOf(['new']), { index })).toMatchObject({
      errorCode: 0,
      baseOffset: 0,
    })
}

it('a deletion interrupted by a crash resumes at the next start', async () => {
  const { broker, client } = await startWithTopic(PARTITIONS)
  const { reached } = blockRenames(broker.fileSystem, 100)
  await deleteTopic(client)
  await reached
  const next = broker.fileSystem.kill()
  // With its disk killed, the broker never finishes stopping, but it releases its port and connections.
  void broker.stop()
  const recovered = await MemoryBroker.start({}, { fileSystem: next })
  const other = await recovered.connect()
  await recovered.createTopic(other, 't', {}, PARTITIONS)
  await expectEmpty(other, PARTITIONS)
  await recovered.stop()
})

it('a deletion interrupted by a shutdown reports no error and resumes at the next start', async () => {
  const { broker, client } = await startWithTopic(PARTITIONS)
  const failures: Error[] = []
  broker.broker.onFailure((error) => failures.push(error))
  const { reached, resume } = blockRenames(broker.fileSystem, 100)
  await deleteTopic(client)
  await reached
  const restarted = broker.restart()
  resume()
  await restarted
  expect(failures).toEqual([])
  const other = await broker.connect()
  await broker.createTopic(other, 't', {}, PARTITIONS)
  await expectEmpty(other, PARTITIONS)
  await broker.stop()
})

it('a topic that was deleted and re-created before a crash is empty after recovery', async () => {
  const { broker, client } = await startWithTopic(3)
  const { reached } = blockRenames(broker.fileSystem, 1)
  await deleteTopic(client)
  await reached
  // The new partitions cannot be created while the old directories exist.
  void broker.createTopic(client, 't', {}, 3).catch(() => {})
  const watcher = await broker.connect()
  for (let isCreated = false; !isCreated; ) {
    const { topics } = await watcher.call('Metadata', 8, {
      topics: null,
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    })
    isCreated = topics.length === 1
  }
  const next = broker.fileSystem.kill()
  void broker.stop()
  const recovered = await MemoryBroker.start({}, { fileSystem: next })
  await expectEmpty(await recovered.connect(), 3)
  await recovered.stop()
})
