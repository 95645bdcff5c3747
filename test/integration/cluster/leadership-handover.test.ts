import { expect, test } from 'vitest'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'

/**
 * The longest that a produce may take while its leader shuts down gracefully. In simulated time, which
 * advances only while waiting and excludes CPU time.
 */
const GAP_MS_MAX = 200
const SETTLE_MS = 3000

test('a partition accepts writes again within 200 ms after its leader shuts down gracefully', async () => {
  const cluster = await MemoryCluster.start()
  await cluster.createTopic('t')
  await cluster.pass(SETTLE_MS)
  for (let round = 1; round <= 3; round++) {
    const leader = await cluster.leaderOf('t')
    const others = cluster.members.filter((member) => member !== leader)
    const stopped = leader.broker.stop()
    expect((await cluster.produce('t', 'x', others)).ms).toBeLessThan(GAP_MS_MAX)
    await cluster.done(stopped)
    await cluster.done(leader.broker.restart())
    Object.assign(leader, { client: await leader.broker.connect() })
    await cluster.pass(SETTLE_MS)
  }
  await cluster.stop()
})
