import { afterEach, expect, it } from 'vitest'
import { MemoryCluster } from '../../../test/support/brokers/memory-cluster.ts'
import { jsonOf, runCliOnClock } from '../../../test/support/clients/run-cli.ts'

let cluster: MemoryCluster
afterEach(() => cluster.stop())

const cli = (args: string, input: string[] = []) =>
  runCliOnClock(cluster, cluster.members[0]!.broker.port, args, { input })

/** Polls `cluster health` until it fails with output that matches `expected`. */
async function waitForUnhealthy(expected: RegExp): Promise<void> {
  for (;;) {
    const { exitCode, out } = await cli('cluster health')
    if (exitCode === 1 && expected.test(out)) return
    await cluster.pass(200)
  }
}

/** Starts a cluster with partition `t:0` on brokers 2 (the leader) and 3, then stops broker 3. */
async function loseReplica(): Promise<void> {
  cluster = await MemoryCluster.start({ 'auto.leader.rebalance.enable': 'false' })
  await cli('topic create t --replication-factor 1 --partitions 2')
  await cli('partition move t:0 --to 2,3 --wait 1m')
  await cli('partition move t:1 --to 1 --wait 1m')
  await cli('partition transfer t:0 --to 2')
  await cluster.done(cluster.members.pop()!.broker.stop())
}

it('cluster health reports a partition that lost its quorum as leaderless', async () => {
  await loseReplica()
  await waitForUnhealthy(/^partitions without a leader: t \[0\]$/m)
  await waitForUnhealthy(/^broker 3 is down\n {2}Restart it.*'millrace broker unregister 3'\.$/m)
})

it('cluster features names a broker that did not respond', async () => {
  await loseReplica()
  await waitForUnhealthy(/^broker 3 is down$/m)
  expect((await cli('cluster features --json')).notes).toEqual([
    'broker 3 did not respond, so the levels that it supports are unknown',
  ])
})

it('produce succeeds while another partition of the topic has no leader', async () => {
  await loseReplica()
  await waitForUnhealthy(/^partitions without a leader: t \[0\]$/m)
  expect(await cli('produce t --partition 1', ['a\n'])).toMatchObject({ exitCode: 0 })
  const leaders = async () =>
    (jsonOf(await cli('partition describe t --json')) as { leader: number | null }[]).map(
      ({ leader }) => leader,
    )
  while ((await leaders())[0] !== null) await cluster.pass(200)
  expect(await cli('produce t', ['b\n'])).toMatchObject({ exitCode: 0 })
})

it('cluster health suggests recovery commands for a broker that rejoined under a new ID', async () => {
  cluster = await MemoryCluster.start()
  const lost = cluster.members.pop()!.broker
  const address = {
    'peer.listener': `127.0.0.1:${lost.peerPort}`,
    listeners: `PLAINTEXT://127.0.0.1:${lost.port}`,
  }
  await lost.holdPorts()
  await cluster.done(lost.stop())
  await cluster.join(address)
  await waitForUnhealthy(
    /^brokers 3 and 4 advertise the same address, so clients can reach only one of them$/m,
  )
  await waitForUnhealthy(
    /^broker 3 is down\n {2}Broker 4 now uses its address\. Run 'millrace partition move --from 3 --to 4', then/m,
  )
  expect(await cli('partition move --from 3 --to 4 --wait 1m')).toMatchObject({ exitCode: 0 })
  expect(await cli('broker unregister 3')).toMatchObject({ exitCode: 0 })
  expect(await cli('cluster health --wait 1m --brokers 3')).toMatchObject({ exitCode: 0 })
})

it('a partition stays leaderless if its only replica returns with an empty disk', async () => {
  cluster = await MemoryCluster.start()
  await cli('topic create t --replication-factor 1')
  await cli('partition move t:0 --to 3 --wait 1m')
  await cluster.done(cluster.members.pop()!.broker.stop())
  await cluster.replace(3)
  await cluster.pass(120_000)
  await waitForUnhealthy(/^partitions without a leader: t \[0\]$/m)
  const [partition] = jsonOf(await cli('partition describe t --json'))
  expect(partition).toMatchObject({ leader: null, replicas: [3], in_sync: [] })
})

it('partition transfer to an offline broker fails and keeps the preferred leader', async () => {
  cluster = await MemoryCluster.start()
  await cli('topic create t --replication-factor 3')
  const replicas = async () =>
    (jsonOf(await cli('partition describe t --json')) as { replicas: number[] }[])[0]!.replicas
  await cli('partition move t:0 --to 1,2,3')
  await cluster.done(cluster.members.pop()!.broker.stop())
  expect(await cli('partition transfer t:0 --to 3')).toMatchObject({ exitCode: 1 })
  expect(await replicas()).toEqual([1, 2, 3])
})
