import { expect, it } from 'vitest'
import { Cluster } from '../../../src/index.ts'

/** Starts three brokers and returns helpers to send HTTP requests and create limits. */
async function startCluster() {
  const cluster = await Cluster.start({
    settings: { 'http.listener': '127.0.0.1:0', 'default.replication.factor': 3 },
  })
  type HttpResult = Record<string, unknown> & { readonly status: number }
  const request = async (
    broker: number,
    method: string,
    path: string,
    body?: object,
  ): Promise<HttpResult> => {
    const response = await fetch(`${cluster.brokers[broker]!.httpUrl}/v1/${path}`, {
      method,
      headers: { 'content-type': 'application/json' },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    })
    return { ...((await response.json()) as Record<string, unknown>), status: response.status }
  }
  const createLimit = async (name: string, limit: object) => {
    let status = 0
    while (status !== 201) ({ status } = await request(0, 'PUT', `limits/${name}`, limit))
  }
  return { cluster, request, createLimit }
}

it('brokers share one rate limit, which survives a failover', async () => {
  const { cluster, request, createLimit } = await startCluster()
  const check = (broker: number) => request(broker, 'POST', 'limit-checks', { name: 'all', key: 'ann' })
  await createLimit('all', { limit: 3, window: '1d' })
  const statuses: number[] = []
  for (const broker of [0, 1, 2, 0, 1, 2]) statuses.push((await check(broker)).status)
  expect(statuses).toEqual([200, 200, 200, 429, 429, 429])
  for (const stopped of [1, 2]) {
    await cluster.stop(stopped)
    // Checks return an error until a new leader is elected.
    let response = await check(2)
    while ('error' in response) response = await check(2)
    expect(response).toMatchObject({ name: 'all' })
    await cluster.restart(stopped)
  }
  await cluster.close()
})

it.each(['leased', 'eventual'])(
  'brokers evaluate %s limits locally and report all checks to the leader',
  async (mode) => {
    const { cluster, request, createLimit } = await startCluster()
    await createLimit('all', { limit: 600, window: '1d', algorithm: 'fixed_window', mode })
    const check = async (broker: number) =>
      (await request(broker, 'POST', 'limit-checks', { name: 'all', key: 'ann' })).status
    const readCounts = async () => (await request(0, 'GET', 'limits/all'))['counts'] as Record<string, number>
    const statuses: number[] = []
    // Continue until every broker rejects all checks.
    while (!statuses.slice(-30).every((status) => status === 429) || statuses.length < 900)
      statuses.push(...(await Promise.all([0, 1, 2].map(check))))
    const allowed = statuses.filter((status) => status === 200).length
    expect(allowed + statuses.filter((status) => status === 429).length).toBe(statuses.length)
    expect(allowed).toBeGreaterThanOrEqual(600)
    if (mode === 'leased') expect(allowed).toBe(600)
    let counts = await readCounts()
    while (counts['allowed']! + counts['rejected']! < statuses.length) counts = await readCounts()
    expect(counts).toMatchObject({ allowed, rejected: statuses.length - allowed })
    await cluster.close()
  },
)
