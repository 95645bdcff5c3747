import { afterEach, expect, test } from 'vitest'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { jsonOf, runCliOnClock } from '../../support/clients/run-cli.ts'

interface ListedBroker {
  readonly host_id: string
  readonly voter: boolean
  readonly leaders: number
  readonly replicas: number
}

let cluster: MemoryCluster
afterEach(() => cluster.stop())

/** Starts one broker per character of `hosts`, which is its host ID. */
async function join(hosts: string): Promise<void> {
  for (const host of hosts) await cluster.join({ 'broker.host.id': host })
}

const cli = (command: string, via: Member = cluster.members.at(-1)!) =>
  runCliOnClock(cluster, via.broker.port, command)

async function brokers<Field extends keyof ListedBroker>(field: Field): Promise<ListedBroker[Field][]> {
  return (jsonOf(await cli('broker list --json')) as ListedBroker[]).map((broker) => broker[field])
}

async function until(condition: () => Promise<boolean>): Promise<void> {
  while (!(await condition())) await cluster.pass(500)
}

const untilHealthy = () => until(async () => (await cli('cluster health')).exitCode === 0)

test('three hosts of two brokers survive the loss of a host, and report replicas that share one', async () => {
  cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 0)
  await join('aa')
  await cli('topic create t --partitions 6')
  await join('bbcc')
  await untilHealthy()
  expect(await brokers('host_id')).toEqual([...'aabbcc'])
  expect(await brokers('voter')).toEqual([true, false, true, false, true, false])

  await cli('topic create manual')
  await cluster.leaderOf('manual')
  await cli('partition move manual:0 --to 3,4,5')
  expect((await cli('cluster health')).out).toContain('several replicas on one host')

  const [first, second, ...survivors] = cluster.members
  const caughtUp = async ({ broker }: Member) =>
    (await cluster.done(fetch(`${broker.httpUrl}/health/caught-up`))).status
  await cluster.done(second!.broker.stop())
  expect(await caughtUp(first!)).toBe(503)
  await until(async () => (await caughtUp(survivors[0]!)) === 200)
  await cluster.done(first!.broker.stop())
  await cluster.produce('t', 'after', survivors)
  expect((await cli('topic create later')).exitCode).toBe(0)
})

test('new brokers of a single host take their share, and the only voter can then leave', async () => {
  cluster = await MemoryCluster.start({ 'auto.replica.rebalance.enable': 'true' }, 0)
  await join('a')
  await cli('topic create t --partitions 6')
  await cluster.produce('t', 'kept')
  await join('aa')
  const [first] = cluster.members
  await until(async () => (await brokers('leaders')).join() === '2,2,2')
  expect(await brokers('voter')).toEqual([true, false, false])

  expect((await cli('broker decommission 1')).exitCode).toBe(0)
  await until(async () => (await brokers('voter'))[0] === false)
  await cluster.done(first!.broker.stop())
  await until(async () => (await brokers('replicas')).join() === '3,3')
  expect((await cli('consume t --exit-at-end')).out).toBe('kept\n')
})

test('the brokers of one host have one vote on the time', async () => {
  cluster = await MemoryCluster.start({}, 0)
  await join('aaabc')
  const [first, , , fourth] = cluster.members
  for (const { system } of cluster.members.slice(0, 3)) system.skewMs = 3_600_000
  const hasClockProblem = ({ lines }: Member) =>
    lines.some((line) => line.includes('detected a clock problem'))
  await cluster.until(() => hasClockProblem(first!) || hasClockProblem(fourth!))
  expect([first!, fourth!].map(hasClockProblem)).toEqual([true, false])
})

test('the next controller finishes a rebalance, and the new broker becomes a leader', async () => {
  cluster = await MemoryCluster.start({ 'auto.replica.rebalance.enable': 'true' })
  await cli('topic create t --partitions 8')
  await untilHealthy()
  const { broker } = cluster.members[0]!
  await cluster.join()
  await cluster.done(broker.stop())
  const startMs = cluster.environment.monotonicMs()
  cluster.members.shift()
  await cluster.join({ 'node.id': '1' }, broker.fileSystem)
  await until(async () => (await brokers('leaders')).join() === '2,2,2,2')
  await until(async () => (await brokers('replicas')).join() === '6,6,6,6')
  // The periodic leader rebalance would take five minutes.
  expect(cluster.environment.monotonicMs() - startMs).toBeLessThan(300_000)
})
