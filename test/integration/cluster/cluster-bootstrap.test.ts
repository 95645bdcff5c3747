import { afterEach, expect, it } from 'vitest'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'

const brokers: MemoryBroker[] = []
afterEach(() => Promise.all(brokers.splice(0).map((broker) => broker.stop())))

it('three brokers with the same peer.initial.brokers form one cluster that survives a restart', async () => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const started = addresses.map((address) =>
    MemoryBroker.start({ 'peer.listener': address, 'peer.initial.brokers': addresses.join(',') }),
  )
  brokers.push(...(await Promise.all(started)))
  const clusterIds = (): Set<string> => new Set(brokers.map(({ broker }) => broker.clusterId))
  expect(brokers.map(({ broker }) => broker.nodeId).sort()).toEqual([1, 2, 3])
  expect(brokers[0]!.broker.nodeId).toBe(1)
  const [clusterId] = clusterIds()
  await Promise.all(brokers.map((broker) => broker.restartInPlace()))
  expect([...clusterIds()]).toEqual([clusterId])
})
