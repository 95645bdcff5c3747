import { afterEach, expect, test } from 'vitest'
import { NetworkedCluster } from '../../support/brokers/networked-cluster.ts'

let cluster: NetworkedCluster

afterEach(() => cluster.stop(...cluster.running.keys()))

/** Unregisters a stopped broker as soon as the controller allows it. */
function unregister(brokerId: number): Promise<void> {
  return cluster.eventually(
    async () => (await cluster.clientOf(1).call('UnregisterBroker', 0, { brokerId })).errorCode === 0,
  )
}

test('a removed broker that restarts does not stop the only remaining broker', async () => {
  cluster = new NetworkedCluster()
  await cluster.form('--', [1])
  await cluster.stop(2)
  await unregister(2)
  await expect(cluster.done(cluster.start(2, 2))).rejects.toThrow('removed from the cluster')
  expect(cluster.failures).toEqual([])
})

test.each(['running', 'offline'])(
  'a restarting broker does not claim the address of a broker that was removed while it was %s',
  async (state) => {
    cluster = new NetworkedCluster()
    await cluster.form('----', [1, 2, 3])
    await cluster.stop(4)
    if (state === 'offline') await cluster.stop(3)
    await unregister(4)
    if (state === 'offline') await cluster.done(cluster.start(3, 3))
    await cluster.listsRunning(3)
    await cluster.stop(1, 2, 3)
    await cluster.done(cluster.start(9, 4, { 'peer.initial.brokers': 'h4:9192' }))
    const waiting = cluster.start(3, 3)
    await cluster.pass(1000)
    await cluster.done(Promise.all([waiting, cluster.start(1, 1), cluster.start(2, 2)]))
    expect(cluster.failures).toEqual([])
  },
  30_000,
)
