import { expect, it } from 'vitest'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'

async function request({ broker }: Member, method: string, path: string, body?: object) {
  const init = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const response = await fetch(`${broker.httpUrl}/v1/locks/${path}`, {
    method,
    ...(body === undefined ? {} : init),
  })
  return { status: response.status, ...((await response.json()) as { token?: number; waiting?: number }) }
}

it('a lock is exclusive across brokers, and its holder and waiters survive a failover', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, [lockService])
  const [first, second, third] = cluster.members as [Member, Member, Member]
  const held = await cluster.done(request(first, 'PUT', 'job', { owner: 'ann', ttl_ms: 60_000 }))
  expect(held.status).toBe(200)
  for (const member of cluster.members)
    expect(await cluster.done(request(member, 'PUT', 'job', { owner: 'bob' }))).toMatchObject({ status: 409 })
  const lost = await cluster.leaderOf('__millrace_locks')
  const others = [first, second, third].filter((member) => member !== lost)
  const waiting = request(others[0]!, 'PUT', 'job', { owner: 'bob', wait_ms: 600_000 })
  while ((await cluster.done(request(others[1]!, 'GET', 'job'))).waiting !== 1);
  cluster.members.splice(cluster.members.indexOf(lost), 1)
  await cluster.done(lost.broker.stop())
  // The new leader restarts the holder's lease with its full TTL.
  while (
    (await cluster.done(request(others[1]!, 'POST', 'job/renew', { token: held.token }))).status !== 200
  );
  while ((await cluster.done(request(others[1]!, 'GET', 'job'))).waiting !== 1);
  await cluster.done(request(others[1]!, 'DELETE', `job?token=${held.token}`))
  const { status, token } = await cluster.done(waiting)
  expect(status).toBe(200)
  expect(token).toBeGreaterThan(held.token!)
  await cluster.stop()
})

it('a lock is not granted to waiters whose broker has stopped', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, [lockService])
  const { environment, members } = cluster
  const held = await cluster.done(request(members[0]!, 'PUT', 'd', { ttl_ms: 600_000 }))
  // This lock name maps to partition 0.
  const leader = await cluster.leaderOf('__millrace_locks')
  const [lost, survivor] = members.filter((member) => member !== leader) as [Member, Member]
  const untilWaiting = async (count: number) => {
    while ((await cluster.done(request(leader, 'GET', 'd'))).waiting !== count);
  }
  const abandoned = Promise.allSettled(
    [1, 2, 3].map(() => request(lost, 'PUT', 'd', { ttl_ms: 600_000, wait_ms: 600_000 })),
  )
  await untilWaiting(3)
  const next = request(survivor, 'PUT', 'd', { wait_ms: 600_000 })
  await untilWaiting(4)
  members.splice(members.indexOf(lost), 1)
  const stopped = lost.broker.stop()
  const lostMs = environment.monotonicMs()
  await untilWaiting(1)
  expect(environment.monotonicMs() - lostMs).toBeLessThan(5_000)
  await cluster.done(request(leader, 'DELETE', `d?token=${held.token}`))
  expect((await cluster.done(next)).status).toBe(200)
  await cluster.done(Promise.all([stopped, abandoned]))
  await cluster.stop()
})
