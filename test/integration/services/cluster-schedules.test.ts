import { expect, it } from 'vitest'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { recordsOf } from '../../support/fixtures/delay-topic-fixture.ts'

/** Returns a function that sends HTTP requests to members of the cluster. */
function httpClientFor(cluster: MemoryCluster) {
  return async (member: Member, method: string, path: string, body?: object) => {
    const init = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const pending = fetch(`${member.broker.httpUrl}/v1/${path}`, {
      method,
      ...(body === undefined ? {} : init),
    }).then(async (response) => ({ status: response.status, ...((await response.json()) as object) }))
    return (await cluster.done(pending)) as {
      readonly status: number
      readonly jobs?: { token: number; attempt: number }[]
    }
  }
}

it('a schedule fires exactly once per occurrence across a failover, and workers continue', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, [scheduler, jobService])
  const request = httpClientFor(cluster)
  await cluster.createTopic('ticks')
  const tick = {
    pattern: '@every 1s',
    target: { topic: 'ticks' },
    misfire: { policy: 'fire_all', max: 10_000 },
  }
  for (const member of cluster.members)
    expect(await request(member, 'PUT', 'schedules/tick', tick)).toMatchObject({ id: 'tick' })
  const job = { pattern: '@manually', target: { queue: 'w' }, overlap: 'allow_all' }
  await request(cluster.members[1]!, 'PUT', 'queues/w', {})
  expect((await request(cluster.members[1]!, 'PUT', 'schedules/job', job)).status).toBe(201)
  const lost = await cluster.leaderOf('__millrace_scheduler')
  const [first, second] = cluster.members.filter((member) => member !== lost) as [Member, Member]
  await request(first, 'POST', 'schedules/job/trigger')
  await request(first, 'POST', 'schedules/job/trigger')
  const leased = (await request(second, 'POST', 'queues/w/take', { lease_ms: 600_000, wait_ms: 10_000 }))
    .jobs![0]!
  await cluster.pass(3_000)
  cluster.members.splice(cluster.members.indexOf(lost), 1)
  await cluster.done(lost.broker.stop())
  let next = await request(first, 'POST', 'queues/w/take', { wait_ms: 10_000 })
  while (next.jobs === undefined) next = await request(first, 'POST', 'queues/w/take', { wait_ms: 10_000 })
  expect(next.jobs![0]!.token).toBeGreaterThan(leased.token)
  await cluster.pass(5_000)
  // Only the topic's leader returns records.
  const found = await cluster.done(
    Promise.all(cluster.members.map(async ({ broker }) => recordsOf(await broker.connect(), 'ticks'))),
  )
  const records = found.flat()
  const times = records.map(({ headers }) =>
    Date.parse(String(headers.find(({ key }) => key === 'scheduled-for')!.value)),
  )
  expect(times.length).toBeGreaterThan(7)
  expect(times).toEqual(times.map((_, index) => times[0]! + index * 1_000))
  await cluster.stop()
})

it('a run is not leased to a waiting worker whose broker has stopped', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, [scheduler, jobService])
  const request = httpClientFor(cluster)
  const { members } = cluster
  const job = { pattern: '@manually', target: { queue: 'w' } }
  await request(members[0]!, 'PUT', 'queues/w', {})
  expect((await request(members[0]!, 'PUT', 'schedules/job', job)).status).toBe(201)
  const leader = await cluster.leaderOf('__millrace_jobs')
  const [lost, survivor] = members.filter((member) => member !== leader) as [Member, Member]
  const init = { method: 'POST', headers: { 'content-type': 'application/json' } }
  const body = JSON.stringify({ wait_ms: 10_000, lease_ms: 600_000 })
  const abandoned = fetch(`${lost.broker.httpUrl}/v1/queues/w/take`, { ...init, body }).catch(() => null)
  await cluster.pass(1_000)
  members.splice(members.indexOf(lost), 1)
  const stopped = lost.broker.stop()
  await cluster.pass(1_000)
  await request(leader, 'POST', 'schedules/job/trigger')
  expect((await request(survivor, 'POST', 'queues/w/take', { wait_ms: 10_000 })).jobs?.[0]?.attempt).toBe(1)
  await cluster.done(Promise.all([stopped, abandoned]))
  await cluster.stop()
})
