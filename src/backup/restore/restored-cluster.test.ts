import { expect, it, onTestFinished } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { MemoryCluster } from '../../../test/support/brokers/memory-cluster.ts'
import {
  batchOf,
  createTopics,
  fetchOne,
  produce,
} from '../../../test/support/clients/kafka-request-helpers.ts'
import { runCli } from '../../../test/support/clients/run-cli.ts'
import type { WireClient } from '../../../test/support/clients/wire-client.ts'
import { DirectorySource } from '../../../test/support/fakes/directory-backup-source.ts'
import { MemoryBackups } from '../../../test/support/fixtures/memory-backups.ts'
import { defaultInitProducerIdRequest } from '../../protocol/generated/index.ts'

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
  const result = await cluster.done(runCli(broker.port, 'broker maintenance 1'))
  expect(result).toMatchObject({ exitCode: 0 })
  await cluster.stop()
  const restored = await restoredFrom(broker)
  expect(await createTopics(await restored.connect(), ['more'])).toBe(0)
  expect((await runCli(restored.port, 'broker list --json')).lines.join()).not.toContain('maintenance')
})
