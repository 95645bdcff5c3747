import { afterEach, expect, test } from 'vitest'
import { nodeNetwork } from '../../../src/base/node-network.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

test('/health/caught-up succeeds only when every local partition has a leader', async () => {
  cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' })
  const [first, second, third] = cluster.members as [Member, Member, Member]
  const brokerIds = [second, third].map(({ broker }) => broker.broker.nodeId)
  const topic = { name: 't', numPartitions: -1, replicationFactor: -1, configs: [] }
  await cluster.done(
    first.client.call('CreateTopics', 7, {
      timeoutMs: 20_000,
      validateOnly: false,
      topics: [{ ...topic, assignments: [{ partitionIndex: 0, brokerIds }] }],
    }),
  )
  await cluster.produce('t', 'one')
  const checkCaughtUp = async (): Promise<{ readonly status: number; readonly body: object }> => {
    const response = await cluster.done(fetch(`${second.broker.httpUrl}/health/caught-up`))
    return { status: response.status, body: (await response.json()) as object }
  }
  await cluster.done(
    third.broker.restartInPlace(async () => {
      await second.broker.restartInPlace()
      // The only other replica is offline, so the partition has no leader.
      expect(await checkCaughtUp()).toMatchObject({
        status: 503,
        body: { phase: 'catching-up', partitions: 1 },
      })
    }),
  )
  while ((await checkCaughtUp()).status !== 200) await cluster.pass(100)
})

test('/health/caught-up waits for a direct connection to each running broker', async () => {
  cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 2)
  // Broker 3 cannot connect to broker 2, as if its name still resolved to the address of its previous pod.
  let stalePort: number | null = cluster.members[1]!.broker.peerPort
  const { broker, lines } = await cluster.join({}, undefined, {
    ...nodeNetwork,
    connect: (host, port, timeoutMs) =>
      port === stalePort
        ? Promise.reject(new Error('EHOSTUNREACH'))
        : nodeNetwork.connect(host, port, timeoutMs),
  })
  await cluster.until(() => lines.some((line) => line.includes('through a relay')))
  await cluster.pass(5_000)
  const status = async () => (await cluster.done(fetch(`${broker.httpUrl}/health/caught-up`))).status
  // A rolling restart would stop the relay next, and so leave no majority.
  expect(await status()).toBe(503)
  stalePort = null
  while ((await status()) !== 200) await cluster.pass(100)
})
