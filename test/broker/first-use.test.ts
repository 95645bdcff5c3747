import { expect, it, onTestFinished } from 'vitest'
import { counters } from '../../src/extensions/counters/system.ts'
import { locks } from '../../src/extensions/locks/system.ts'
import { startedWithFollower } from '../support/lagging-metadata.ts'
import { type Member, MemoryCluster } from '../support/memory-cluster.ts'

it('a broker that has not heard of the first lock or counter of its cluster does not say that there is none', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' }, 3, [locks, counters])
  onTestFinished(() => cluster.stop())
  const { started: late, follower } = await startedWithFollower(() => cluster.join())
  const ask = async ({ broker }: Member, method: string, path: string, body?: object): Promise<number> => {
    const sent = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const response = await cluster.done(fetch(`${broker.httpUrl}/v1/${path}`, { method, ...(body && sent) }))
    await cluster.done(response.text())
    return response.status
  }
  const make = async (method: string, path: string, body: object): Promise<void> => {
    let status = 503
    while (status === 503) status = await ask(cluster.members[0]!, method, path, body)
    expect(status).toBe(200)
  }
  const look = async () => [await ask(late, 'GET', 'locks/job'), await ask(late, 'GET', 'counters/web/home')]
  expect(await look()).toEqual([200, 404])
  follower.pause()
  await make('PUT', 'locks/job', { owner: 'ann', ttl_ms: 600_000 })
  await make('POST', 'counters/web', { name: 'home', by: 41 })
  expect(await look()).toEqual([503, 503])
  follower.resume()
})
