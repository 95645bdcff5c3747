import { afterEach, expect, test } from 'vitest'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

const PATH = '/data/__transaction_state-0/00000000000000000000.log'
const SETTINGS = { 'transaction.state.log.num.partitions': '1' }

async function initProducer({ client }: Member, transactionalId: string): Promise<void> {
  const lookup = { key: transactionalId, keyType: 1, coordinatorKeys: [] }
  const request = { transactionalId, transactionTimeoutMs: 1000, producerId: -1, producerEpoch: -1 }
  await cluster.done(client.call('FindCoordinator', 2, lookup))
  while ((await cluster.done(client.call('InitProducerId', 4, request as never))).errorCode !== 0)
    await cluster.pass(10)
}

test('corruption that a coordinator finds during startup reaches the scrubber', async () => {
  cluster = await MemoryCluster.start(SETTINGS, 1)
  const member = cluster.members[0]!
  const { broker, lines } = member
  for (const id of ['a', 'b', 'c']) await initProducer(member, id)
  const flip = async (): Promise<void> =>
    broker.fileSystem.poke(PATH, 70, Buffer.from([broker.fileSystem.peek(PATH)[70]! ^ 1]))
  await cluster.done(broker.restartInPlace(flip))
  await cluster.pass(1000)
  expect(lines.join()).toContain('failed to load the transaction coordinator')
  expect(lines.join()).toContain('found corrupt records on disk')
})
