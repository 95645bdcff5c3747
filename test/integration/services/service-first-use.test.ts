import { expect, it, onTestFinished } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { startWithFollower } from '../../support/brokers/lagging-metadata.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'

it('a broker with stale metadata returns 503 for the first lock or counter instead of reporting it missing', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, [
    lockService,
    counterService,
  ])
  onTestFinished(() => cluster.stop())
  const { started: stale, follower } = await startWithFollower(() => cluster.join())
  const request = async (
    { broker }: Member,
    method: string,
    path: string,
    body?: object,
  ): Promise<number> => {
    const init = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const response = await cluster.done(fetch(`${broker.httpUrl}/v1/${path}`, { method, ...(body && init) }))
    await cluster.done(response.text())
    return response.status
  }
  const create = async (method: string, path: string, body: object): Promise<void> => {
    let status = 503
    while (status === 503) status = await request(cluster.members[0]!, method, path, body)
    expect(status).toBe(200)
  }
  const readStatuses = async () => [
    await request(stale, 'GET', 'locks/job'),
    await request(stale, 'GET', 'counters/web/home'),
  ]
  expect(await readStatuses()).toEqual([200, 404])
  follower.pause()
  await create('PUT', 'locks/job', { owner: 'ann', ttl_ms: 600_000 })
  await create('POST', 'counters/web', { name: 'home', by: 41 })
  expect(await readStatuses()).toEqual([503, 503])
  follower.resume()
})

it('the first requests wait for a sole replica on a broker that has not seen the new topic', async () => {
  const settings = { 'http.listener': '127.0.0.1:0', 'default.replication.factor': '1' }
  const cluster = await MemoryCluster.start(settings, 1, [lockService])
  onTestFinished(() => cluster.stop())
  const { follower } = await startWithFollower(() => cluster.join())
  follower.pause()
  const body = JSON.stringify({ owner: 'ann', ttl_ms: 600_000 })
  const init = { method: 'PUT', headers: { 'content-type': 'application/json' }, body }
  const { httpUrl } = cluster.members[0]!.broker
  const requests = [...'abcd'].map((name) => fetch(`${httpUrl}/v1/locks/${name}`, init))
  await cluster.done(Promise.race(requests))
  await cluster.pass(200)
  follower.resume()
  for (const { status } of await cluster.done(Promise.all(requests))) expect(status).toBe(200)
})
