import { expect } from 'vitest'
import { senderTo } from '../brokers.ts'
import { eventually, type Fixture, type Scenarios } from './scenario.ts'
import { recordsOf } from './webhook-events.ts'

const LOOP_COUNT = 4
const JOB_COUNT = 40

/**
 * Fails the client's broker, which also leads the queue, while the client holds a lock and has increments,
 * enqueues, webhook events and jobs in flight.
 */
async function expectFailover(
  { connect, name, sharedCluster }: Fixture,
  fault: 'kill' | 'pause',
): Promise<void> {
  const { cluster, urls, send } = await sharedCluster.restore()
  const untilHealthy = () =>
    eventually(async () =>
      expect(await send('GET /v1/cluster/health')).toMatchObject({ healthy: true, live_brokers: 3 }),
    )
  await eventually(() => send(`PUT /v1/queues/${name}`, {}))
  await untilHealthy()
  // The queue can exist before the metadata names the leader of its partition.
  const leader = await eventually(async () => {
    const { partitions } = await send<{ partitions: [{ leader: number }] }>(
      'GET /v1/cluster/partitions?internal=true&prefix=__millrace_jobs',
    )
    expect(partitions[0].leader).toBeGreaterThan(0)
    return partitions[0].leader
  })
  const leaderFirst = [urls[leader - 1], ...urls.toSpliced(leader - 1, 1)]
  const client = await connect({ urls: leaderFirst, request_timeout_ms: 2_000, retry_timeout_ms: 45_000 })
  const counter = { namespace: name, name: 'jobs' }
  await client.call('counters.increment', { ...counter, by: '0' })
  const holder = client.start('locks.hold', { name, owner: 'ann' })
  const scope = await holder.next('started')
  await untilHealthy()

  const worker = client.start('jobs.work', { queue: name, concurrency: LOOP_COUNT })
  let startedCount = 0
  const runJobs = async (): Promise<void> => {
    while (startedCount < JOB_COUNT) {
      const payload = ++startedCount
      await Promise.all([
        client.enqueue(name, { payload }),
        client.call('counters.increment', { ...counter, by: '1' }),
        client.call('webhooks.send', { topic: name, tenant: 'ann', type: 'counted', payload }),
      ])
      const handler = await worker.next('started')
      if (payload === JOB_COUNT / 2) await cluster[fault](leader)
      await client.finish(handler)
    }
  }
  await Promise.all(Array.from({ length: LOOP_COUNT }, runJobs))
  await client.stop(worker)

  expect(await client.call('counters.get', counter)).toBe(String(JOB_COUNT))
  expect(await client.call('queues.get', { name })).toMatchObject({
    counts: { completed: JOB_COUNT, waiting: 0, delayed: 0, running: 0 },
  })
  expect(worker.events.started.map(({ attempt }) => attempt)).toEqual(Array(JOB_COUNT).fill(1))
  const events = await recordsOf(senderTo(leaderFirst[1]!), name)
  expect(events).toHaveLength(JOB_COUNT)
  expect(new Set(events.map(({ value }) => value)).size).toBe(JOB_COUNT)
  expect(await client.call('locks.try', { name })).toBe(false)
  await client.finish(scope)
  await holder.result
}

export const FAILOVER_SCENARIOS: Scenarios = {
  'loses and repeats nothing if its broker is frozen': (fixture) => expectFailover(fixture, 'pause'),
  'loses and repeats nothing if its broker is killed': (fixture) => expectFailover(fixture, 'kill'),
}
