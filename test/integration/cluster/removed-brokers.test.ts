import { afterEach, expect, test } from 'vitest'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'

const SESSION_MS = 2000

let cluster: MemoryCluster
afterEach(() => cluster.stop())

test.each([
  ['smallest', 0],
  ['largest', 3],
])(
  'a broker that was unregistered while offline fails to start with a clear error: %s node ID',
  async (_which, index) => {
    cluster = await MemoryCluster.start({ 'broker.session.timeout.ms': String(SESSION_MS) }, 4)
    const { broker } = cluster.members[index]!
    const { client } = cluster.members[1]!
    const { nodeId } = broker.broker
    const whileOffline = async (): Promise<void> => {
      let errorCode = -1
      while (errorCode !== 0) {
        await cluster.pass(500)
        errorCode = (await cluster.done(client.call('UnregisterBroker', 0, { brokerId: nodeId }))).errorCode
      }
    }
    const restarted = cluster.done(broker.restartInPlace(whileOffline))
    await expect(restarted).rejects.toThrow('this broker was removed from the cluster')
  },
  30_000,
)
