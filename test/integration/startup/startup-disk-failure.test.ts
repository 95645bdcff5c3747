import { expect, it } from 'vitest'
import { METADATA_TOPIC } from '../../../src/broker/metadata/internal-topics.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'

it('startup fails if the disk fails while the broker waits for its peers', async () => {
  const cluster = await MemoryCluster.start()
  const { environment, members } = cluster
  await cluster.stop()
  const fileSystem = members[1]!.broker.fileSystem.kill()
  const start = MemoryBroker.start({ 'peer.listener': '127.0.0.1:0' }, { environment, fileSystem })
  start.catch(() => {})
  await cluster.pass(5_000)
  fileSystem.onOperation = () => 'io'
  await expect(cluster.done(start)).rejects.toThrow('injected failure')
})

it('startup fails promptly if the disk fails while the broker catches up', async () => {
  const cluster = await MemoryCluster.start()
  const { environment } = cluster
  const { broker } = cluster.members.pop()!
  await cluster.done(broker.stop())
  await cluster.done(createTopics(cluster.members[0]!.client, ['meanwhile'], {}, { replicationFactor: 1 }))
  const fileSystem = broker.fileSystem.kill()
  let failedMs: number | null = null
  fileSystem.onOperation = ({ kind, path }) => {
    if (kind !== 'write' || !path.includes(METADATA_TOPIC)) return null
    failedMs ??= environment.monotonicMs()
    return 'io'
  }
  const start = MemoryBroker.start({ 'peer.listener': '127.0.0.1:0' }, { environment, fileSystem })
  await expect(cluster.done(start)).rejects.toThrow('injected failure')
  expect(environment.monotonicMs() - failedMs!).toBeLessThan(5_000)
  await cluster.stop()
})
