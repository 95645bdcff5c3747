import { afterEach, expect, test } from 'vitest'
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
