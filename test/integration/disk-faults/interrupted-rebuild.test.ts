import { expect, onTestFinished, test, vi } from 'vitest'
import { PartitionRegistry } from '../../../src/broker/partition/partition-registry.ts'
import { NetworkedCluster } from '../../support/brokers/networked-cluster.ts'

test('a broker shuts down cleanly while it discards a replica, and catches up after the restart', async () => {
  const attach = vi.spyOn(PartitionRegistry.prototype, 'attach')
  onTestFinished(() => attach.mockRestore())
  const cluster = new NetworkedCluster()
  await cluster.form('---', [1, 2, 3])
  await cluster.createAndWrite(1, 't', 1, 3)
  const id = (await cluster.write(1, 't')) === 3 ? 2 : 3
  const registry = () =>
    (attach.mock.contexts as PartitionRegistry[]).findLast(({ nodeId }) => nodeId === id)!
  const catchUp = () => cluster.eventually(async () => registry().get('t', 0)?.log.durableEndOffset === 2)
  await catchUp()
  const { broker } = cluster.running.get(id)!
  const partition = registry().get('t', 0)!
  // The whole shutdown happens during one step of the truncation.
  vi.spyOn(partition.log.batches.snapshots, 'removeAfter').mockImplementationOnce(() => broker.stop())
  expect(await cluster.done(registry().rebuildReplica(partition))).toBe(true)
  await cluster.done(cluster.start(id, id))
  await catchUp()
  await cluster.stop(1, 2, 3)
})
