import { afterEach, expect, it } from 'vitest'
import { MemoryCluster } from '../../test/support/memory-cluster.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

const say = (words: string, input: string[] = []) =>
  cluster.done(sayTo(cluster.members[0]!.broker.port, words, { input }))

/** Has cluster health asked until a line of it is as expected. */
async function untilHealthSays(expected: RegExp): Promise<void> {
  for (;;) {
    const { exitCode, out } = await say('cluster health')
    if (exitCode === 1 && expected.test(out)) return
    await cluster.pass(200)
  }
}

/** Loses the third broker, which has one of the two replicas of `t`; the second leads it. */
async function loseReplica(): Promise<void> {
  cluster = await MemoryCluster.start({ 'auto.leader.rebalance.enable': 'false' })
  await say('topic create t --replication-factor 1 --partitions 2')
  await say('partition move t:0 --to 2,3 --wait 1m')
  await say('partition move t:1 --to 1 --wait 1m')
  await say('partition transfer t:0 --to 2')
  await cluster.done(cluster.members.pop()!.broker.stop())
}

it('a partition whose leader has lost most of its replicas is told as one without a leader', async () => {
  await loseReplica()
  await untilHealthSays(/^partitions without a leader: t \[0\]$/m)
  await untilHealthSays(/^broker 3 is fenced \(no heartbeats\): .*'millrace broker unregister 3'$/m)
})

it('produce writes to a topic of which another partition has no leader', async () => {
  await loseReplica()
  await untilHealthSays(/^partitions without a leader: t \[0\]$/m)
  expect(await say('produce t --partition 1', ['a\n'])).toMatchObject({ exitCode: 0 })
  const leaders = async () =>
    (jsonOf(await say('partition describe t --json')) as { leader: number | null }[]).map(
      ({ leader }) => leader,
    )
  while ((await leaders())[0] !== null) await cluster.pass(200)
  expect(await say('produce t', ['b\n'])).toMatchObject({ exitCode: 0 })
})

it('a broker that is another one since its disk was lost is named beside the old one, with the commands that help', async () => {
  cluster = await MemoryCluster.start()
  const lost = cluster.members.pop()!.broker
  const address = {
    'peer.listener': `127.0.0.1:${lost.peerPort}`,
    listeners: `PLAINTEXT://127.0.0.1:${lost.port}`,
  }
  await cluster.done(lost.stop())
  await cluster.join(address)
  await untilHealthSays(
    /^brokers 3 and 4 advertise the same address, so clients can reach only one of them$/m,
  )
  await untilHealthSays(
    /^broker 3 is down, and broker 4 now uses its address: run 'millrace partition move --from 3 --to 4', then/m,
  )
  expect(await say('partition move --from 3 --to 4 --wait 1m')).toMatchObject({ exitCode: 0 })
  expect(await say('broker unregister 3')).toMatchObject({ exitCode: 0 })
  expect(await say('cluster health --wait 1m --brokers 3')).toMatchObject({ exitCode: 0 })
})

it('a partition whose only copy was on a disk that is lost has no leader, though its broker is back', async () => {
  cluster = await MemoryCluster.start()
  await say('topic create t --replication-factor 1')
  await say('partition move t:0 --to 3 --wait 1m')
  await cluster.done(cluster.members.pop()!.broker.stop())
  await cluster.join({ 'node.id': '3' })
  await say('cluster health --brokers 3 --wait 10s')
  await untilHealthSays(/^partitions without a leader: t \[0\]$/m)
  const [partition] = jsonOf(await say('partition describe t --json'))
  expect(partition).toMatchObject({ leader: null, replicas: [3], inSync: [] })
})

it('partition transfer to a broker that is away fails, and leaves the preferred leader as it was', async () => {
  cluster = await MemoryCluster.start()
  await say('topic create t --replication-factor 3')
  const replicas = async () =>
    (jsonOf(await say('partition describe t --json')) as { replicas: number[] }[])[0]!.replicas
  await say('partition move t:0 --to 1,2,3')
  await cluster.done(cluster.members.pop()!.broker.stop())
  expect(await say('partition transfer t:0 --to 3')).toMatchObject({ exitCode: 1 })
  expect(await replicas()).toEqual([1, 2, 3])
})
