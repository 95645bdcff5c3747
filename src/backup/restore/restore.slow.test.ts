import { describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import {
  batchOf,
  createTopics,
  fetchOne,
  offsetAt,
  produce,
} from '../../../test/support/clients/kafka-request-helpers.ts'
import { TransactionalClient } from '../../../test/support/clients/transactional-client.ts'
import { DirectorySource } from '../../../test/support/fakes/directory-backup-source.ts'
import { MemoryBackups } from '../../../test/support/fixtures/memory-backups.ts'
import { openDirectory } from '../../../test/support/fixtures/storage.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { listObjects } from '../../storage/objects/object-store.ts'

/** Stops a broker and backs up its data directory. */
async function backUp(broker: MemoryBroker, backups = new MemoryBackups()): Promise<MemoryBackups> {
  await broker.stop()
  const source = await DirectorySource.open(broker.fileSystem)
  await backups.take(source)
  await source.close()
  return backups
}

describe('restore', () => {
  it('restores topics and records under a new cluster ID', async () => {
    const broker = await MemoryBroker.start()
    const client = await broker.connect()
    await broker.createTopic(client, 'orders', { 'retention.ms': '1234567890' }, 2)
    for (let index = 0; index < 5; index++)
      await produce(client, 'orders', batchOf([`a${index}`, `b${index}`]))
    await produce(client, 'orders', batchOf(['other']), { index: 1 })
    const before = await fetchOne(client, 'orders', { fetchOffset: 0 })
    const backups = await backUp(broker)

    const restored = await MemoryBroker.start({}, { fileSystem: await backups.restore() })
    const reader = await restored.connect()
    const after = await fetchOne(reader, 'orders', { fetchOffset: 0 })
    expect(after.records).toEqual(before.records)
    expect(after.highWatermark).toBe(10)
    expect(restored.broker.clusterId).not.toBe(broker.broker.clusterId)
    const { topics } = await reader.call('Metadata', 12, {
      topics: null,
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    })
    // The leader epochs jump ahead, so that replicas of the original cluster cannot supersede the restored
    // ones.
    expect(topics[0]!.partitions.map(({ leaderEpoch }) => leaderEpoch > 1000)).toEqual([true, true])
    const response = await produce(reader, 'orders', batchOf(['new']))
    expect(response).toMatchObject({ errorCode: 0, baseOffset: 10 })
    expect(await createTopics(reader, ['orders', 'more'])).not.toBe(0)
    await restored.restart()
    expect((await fetchOne(await restored.connect(), 'orders', { fetchOffset: 10 })).highWatermark).toBe(11)
    await restored.stop()
  })

  it('keeps aborted transactions, aborts open ones and replaces their producer IDs', async () => {
    const broker = await MemoryBroker.start()
    const wire = await broker.connect()
    await broker.createTopic(wire, 'orders')
    const writer = new TransactionalClient(wire, 'writer')
    await writer.findCoordinators('readers')
    await writer.init()
    const write = async (sequence: number, value: string) => {
      await writer.addPartitions({ orders: [0] })
      const producer = { ...writer.producer, baseSequence: sequence, isTransactional: true }
      return produce(wire, 'orders', batchOf([value], producer), { transactionalId: 'writer' })
    }
    await write(0, 'given up')
    await writer.end(false)
    await write(writer.producerEpoch === 0 ? 1 : 0, 'open')
    const backups = await backUp(broker)

    const restored = await MemoryBroker.start({}, { fileSystem: await backups.restore() })
    const reader = await restored.connect()
    const next = new TransactionalClient(reader, 'writer')
    await next.settled()
    const committed = await fetchOne(reader, 'orders', { fetchOffset: 0 }, { isolationLevel: 1 })
    expect(committed.abortedTransactions).toHaveLength(2)
    expect(committed).toMatchObject({ lastStableOffset: 4, highWatermark: 4 })
    expect(await next.init()).toMatchObject({ error: 'NONE', producerEpoch: 0 })
    expect(next.producerId).not.toBe(writer.producerId)
    await restored.stop()
  })

  it('preserves the log start offset, even in the middle of a batch', async () => {
    const broker = await MemoryBroker.start()
    const client = await broker.connect()
    await broker.createTopic(client, 'orders', {}, 2)
    for (const index of [0, 1]) await produce(client, 'orders', batchOf(['a', 'b', 'c']), { index })
    const partitions = [
      { partitionIndex: 0, offset: 2 },
      { partitionIndex: 1, offset: 3 },
    ]
    await client.call('DeleteRecords', 2, { topics: [{ name: 'orders', partitions }], timeoutMs: 10_000 })
    const backups = await backUp(broker)
    const restored = await MemoryBroker.start({}, { fileSystem: await backups.restore() })
    const reader = await restored.connect()
    expect((await offsetAt(reader, 'orders', -2)).offset).toBe(2)
    expect((await fetchOne(reader, 'orders', { fetchOffset: 2 })).records!.length).toBeGreaterThan(0)
    expect(await produce(reader, 'orders', batchOf(['d']), { index: 1 })).toMatchObject({ baseOffset: 3 })
    await restored.restart()
    expect((await offsetAt(await restored.connect(), 'orders', -2)).offset).toBe(2)
    await restored.stop()
  })

  it('rejects a non-empty directory, and blocks broker startup if interrupted', async () => {
    const broker = await MemoryBroker.start()
    const backups = await backUp(broker)
    await expect(backups.restore(undefined, broker.fileSystem)).rejects.toThrow(/the directory is not empty/)
    const backup = (await backups.repository.latest())!
    const fileSystem = new MemoryFileSystem()
    for (const { key } of await listObjects(backups.store, 'packs/')) await backups.store.delete(key)
    await expect(backups.restore(backup, fileSystem)).rejects.toThrow(/./)
    await expect(openDirectory(fileSystem)).rejects.toThrow(/a restore into this directory was interrupted/)
    await expect(MemoryBroker.start({}, { fileSystem })).rejects.toThrow(
      /a restore into this directory was interrupted/,
    )
  })

  it('reports insufficient disk space before or during the restore', async () => {
    const broker = await MemoryBroker.start()
    const client = await broker.connect()
    await broker.createTopic(client, 'orders', {}, 2)
    for (let index = 0; index < 40; index++)
      await produce(client, 'orders', batchOf(['x'.repeat(1_000_000)]), { index: index % 2 })
    const backups = await backUp(broker)
    const small = new MemoryFileSystem()
    small.capacityBytes = 39_000_000
    await expect(backups.restore(undefined, small)).rejects.toMatchObject({ kind: 'no-space' })
    expect(await small.list('/data')).toEqual([])
    for (const capacityBytes of [1_000_000, 10_000_000, 39_000_000]) {
      const filled = new MemoryFileSystem()
      filled.capacityBytes = capacityBytes
      filled.freeBytes = async () => 1e9
      await expect(backups.restore(undefined, filled)).rejects.toMatchObject({ kind: 'no-space' })
    }
  })

  it('reports a full disk at any write, and leaves no usable partial directory', async () => {
    const broker = await MemoryBroker.start()
    const client = await broker.connect()
    await broker.createTopic(client, 'orders', {}, 2)
    for (const index of [0, 1]) await produce(client, 'orders', batchOf(['a', 'b', 'c']), { index })
    const partitions = [{ partitionIndex: 0, offset: 2 }]
    await client.call('DeleteRecords', 2, { topics: [{ name: 'orders', partitions }], timeoutMs: 10_000 })
    const backups = await backUp(broker)
    const { operationCount } = await backups.restore()
    let failureCount = 0
    for (let fullFrom = 0; fullFrom < operationCount; fullFrom++) {
      const disk = new MemoryFileSystem()
      disk.onOperation = ({ kind, index }) => (kind === 'write' && index >= fullFrom ? 'no-space' : null)
      const outcome = await backups.restore(undefined, disk).catch((error: unknown) => error)
      // The restore finished its writes before the disk became full.
      if (outcome === disk) continue
      expect(outcome).toMatchObject({
        kind: 'no-space',
        message: expect.stringContaining('not enough disk space'),
      })
      disk.onOperation = null
      if ((await disk.stat('/data/meta.properties')) !== null)
        await expect(openDirectory(disk)).rejects.toThrow(/a restore into this directory was interrupted/)
      failureCount++
    }
    expect(failureCount).toBeGreaterThan(operationCount / 2)
  })
})
