import { expect, it, onTestFinished, vi } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { MemoryCluster } from '../../../test/support/brokers/memory-cluster.ts'
import {
  batchOf,
  createTopics,
  fetchOne,
  produce,
} from '../../../test/support/clients/kafka-request-helpers.ts'
import { runCli, runCliOnClock } from '../../../test/support/clients/run-cli.ts'
import type { WireClient } from '../../../test/support/clients/wire-client.ts'
import { DirectorySource } from '../../../test/support/fakes/directory-backup-source.ts'
import { MemoryBackups } from '../../../test/support/fixtures/memory-backups.ts'
import { copyDirectory } from '../../../test/support/fixtures/memory-standby.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { METADATA_TOPIC } from '../../broker/metadata/internal-topics.ts'
import { defaultInitProducerIdRequest } from '../../protocol/generated/index.ts'
import { batchMaxTimestamp } from '../../protocol/record-batch.ts'

async function restoredFrom(broker: MemoryBroker): Promise<MemoryBroker> {
  await broker.stop()
  const backups = new MemoryBackups()
  const source = await DirectorySource.open(broker.fileSystem)
  await backups.take(source)
  await source.close()
  const restored = await MemoryBroker.start({}, { fileSystem: await backups.restore() })
  onTestFinished(() => restored.stop())
  return restored
}

it('a restored cluster keeps the finalized feature levels', async () => {
  const broker = await MemoryBroker.start()
  const before = await runCli(broker.port, 'cluster features --json')
  const restored = await restoredFrom(broker)
  expect((await runCli(restored.port, 'cluster features --json')).lines).toEqual(before.lines)
})

it('a restored cluster does not reuse producer IDs issued after the backup', async () => {
  const newProducer = async (client: WireClient) => {
    const request = { ...defaultInitProducerIdRequest(), transactionalId: null }
    const { producerId, producerEpoch } = await client.call('InitProducerId', 4, request)
    return { producerId: Number(producerId), producerEpoch, baseSequence: 0 }
  }
  const broker = await MemoryBroker.start()
  await broker.createTopic(await broker.connect(), 'orders')
  const restored = await restoredFrom(broker)
  await broker.restart()
  const survivor = await newProducer(await broker.connect())
  await broker.stop()
  const client = await restored.connect()
  const fresh = await newProducer(client)
  expect(await produce(client, 'orders', batchOf(['of the survivor'], survivor))).toMatchObject({
    errorCode: 0,
  })
  expect(await produce(client, 'orders', batchOf(['of the new one'], fresh))).toMatchObject({ errorCode: 0 })
  const { records } = await fetchOne(client, 'orders', { fetchOffset: 0 })
  expect(records!.includes('of the new one')).toBe(true)
})

it('a restored broker does not inherit the maintenance state', async () => {
  const cluster = await MemoryCluster.start()
  const { broker } = cluster.members[0]!
  await cluster.createTopic('t')
  const result = await runCliOnClock(cluster, broker.port, 'broker maintenance 1')
  expect(result).toMatchObject({ exitCode: 0 })
  await cluster.stop()
  const restored = await restoredFrom(broker)
  expect(await createTopics(await restored.connect(), ['more'])).toBe(0)
  expect((await runCli(restored.port, 'broker list --json')).lines.join()).not.toContain('maintenance')
})

it.each([true, false])(
  'a backup follows a rollback to a disk snapshot (metadata log is comparable: %s)',
  async (isComparable) => {
    const original = await MemoryBroker.start()
    await original.createTopic(await original.connect(), 'orders')
    const backups = new MemoryBackups()
    await original.stop()
    for (const value of ['discarded', 'current']) {
      const broker = await MemoryBroker.start(
        {},
        { fileSystem: await copyDirectory(original.fileSystem, '/data') },
      )
      await produce(await broker.connect(), 'orders', batchOf([value]))
      const backup = await backups.takeFrom(broker)
      await broker.stop()
      const partitions = backup.partitions.map((entry) =>
        entry.topic === METADATA_TOPIC && !isComparable ? { ...entry, lastChecksum: 0 } : entry,
      )
      vi.spyOn(backups.repository, 'latest').mockResolvedValue({ ...backup, partitions })
    }
    const restored = await MemoryBroker.start({}, { fileSystem: await backups.restore() })
    onTestFinished(() => restored.stop())
    const { records } = await fetchOne(await restored.connect(), 'orders', { fetchOffset: 0 })
    expect(String(records)).toContain('current')
  },
)

it('a restored broker whose clock is behind continues from the time of the backup', async () => {
  const broker = await MemoryBroker.start()
  await broker.createTopic(await broker.connect(), 'orders', { 'message.timestamp.type': 'LogAppendTime' })
  const backups = new MemoryBackups()
  const { takenAtMs } = await backups.takeFrom(broker)
  await broker.stop()
  const environment = { ...systemEnvironment, wallMs: () => systemEnvironment.wallMs() - 86_400_000 }
  const restored = await MemoryBroker.start({}, { fileSystem: await backups.restore(), environment })
  onTestFinished(() => restored.stop())
  const client = await restored.connect()
  await produce(client, 'orders', batchOf(['a']))
  const { records } = await fetchOne(client, 'orders', { fetchOffset: 0 })
  expect(batchMaxTimestamp(records!, 0)).toBeGreaterThan(takenAtMs - 1000)
})
