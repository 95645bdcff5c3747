import { expect } from 'vitest'
import type { Fault, FaultProxy } from '../fault-proxy.ts'
import { DEAD_URLS, eventually, HOUR_MS, LEASE_MS, type Scenarios } from './scenario.ts'

const HTML = '<html><h1>Maintenance</h1></html>'
const problem = (status: number, type: string, fields = {}): Fault => ({
  status,
  body: JSON.stringify({ type: `urn:millrace:problem:${type}`, detail: type, ...fields }),
})

/** The faults that a client can meet instead of a broker's decision. None of these may end a long-running call. */
export const TEMPORARY_FAULTS: readonly Fault[] = [
  ...[200, 302, 400, 401, 403, 404, 409, 413, 429, 502, 521].map((status) => ({ status, body: HTML })),
  { status: 200, body: '{"status":"maintenance"}' },
  { status: 200, body: '{"token":1,"state":"completed","jobs":[{"id":"1"}' },
  { status: 404, body: '{"type":"https://example.com/no-route","detail":"no route"}' },
  // A broker sends this if a stalled application has opened a connection, but sent no request in time.
  problem(408, 'bad-request'),
  problem(500, 'internal'),
  'cut-response',
  'disconnect',
  'hang',
]

/** Without retries in the transport, each fault reaches the loop under test. */
const OPTIONS = { retry_timeout_ms: 0, request_timeout_ms: 5_000, routing: false }

/** Gives each of the next matching requests one fault. Resolves when the client has sent a further one. */
async function injectAll(proxy: FaultProxy, pattern: RegExp, call: { result: Promise<unknown> }) {
  const sentCount = proxy.count(pattern)
  for (const fault of TEMPORARY_FAULTS) proxy.failOnce(new RegExp(pattern), fault)
  for (let index = 0; index <= TEMPORARY_FAULTS.length; index++)
    await Promise.race([
      eventually(() => expect(proxy.count(pattern)).toBeGreaterThan(sentCount + index)),
      call.result.then(() => expect.fail(`the call ended after ${index} faults`)),
    ])
}

export const TEMPORARY_FAULT_SCENARIOS: Scenarios = {
  async 'takes jobs after every temporary fault'({ client: admin, connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy(OPTIONS)
    await admin.call('queues.set', { name, stalls: 10 })
    const worker = client.start('jobs.work', { queue: name, lease_ms: LEASE_MS, stop_timeout_ms: 0 })
    await injectAll(proxy, /\/take /, worker)
    await admin.enqueue(name)
    expect(await worker.next('started')).toMatchObject({ payload: 'input' })
  },

  async 'reports a result after every temporary fault'({ client: admin, connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy(OPTIONS)
    await admin.call('queues.set', { name })
    const job = await admin.enqueue(name)
    const worker = client.start('jobs.work', { queue: name, lease_ms: HOUR_MS })
    const handler = await worker.next('started')
    await Promise.all([injectAll(proxy, /\/reports /, worker), client.finish(handler)])
    expect(await admin.call('jobs.wait_for', job)).toMatchObject({ attempt: 1, result: 'done' })
    await client.stop(worker)
  },

  async 'waits for a job through every temporary fault'({ client: admin, connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy(OPTIONS)
    await admin.call('queues.set', { name })
    const job = await admin.enqueue(name)
    const waiter = client.start('jobs.wait_for', job)
    await injectAll(proxy, /^GET/, waiter)
    await admin.call('jobs.cancel', job)
    expect(await waiter.result).toMatchObject({ state: 'cancelled' })
  },

  'campaigns through every temporary fault': waitsForLock('locks.elect'),
  'waits for a lock through every temporary fault': waitsForLock('locks.hold'),

  async 'keeps a lock whose renewal meets any temporary fault'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    const ttl = 5 * LEASE_MS
    const hold = async (fault: Fault, index: number) => {
      const renewal = new RegExp(`/${name}-${index}/renew`)
      const holder = client.start('locks.hold', { name: `${name}-${index}`, owner: 'ann', ttl_ms: ttl })
      const scope = await holder.next('started')
      const sentCount = proxy.count(renewal)
      proxy.failOnce(renewal, fault)
      await eventually(() => expect(proxy.count(renewal)).toBeGreaterThan(sentCount + 1))
      await client.finish(scope)
      await holder.result
    }
    await Promise.all(TEMPORARY_FAULTS.map(hold))
  },

  async 'loses a lock whose renewals only another server confirms'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    const holder = client.start('locks.hold', { name, owner: 'ann', ttl_ms: LEASE_MS })
    await holder.next('started')
    proxy.fault = { status: 200, body: '{"status":"maintenance"}' }
    await holder.next('cancelled')
  },

  async 'leaves a URL at which another server responds'({
    client: admin,
    connect,
    connectViaProxy,
    broker,
    name,
  }) {
    const { proxy } = await connectViaProxy()
    proxy.fault = { status: 404, body: HTML }
    await admin.call('queues.set', { name })
    await admin.enqueue(name)
    const client = await connect({ urls: [proxy.url, broker.url] })
    await client.finish(await client.start('jobs.work', { queue: name }).next('started'))
  },

  async 'uses the rate limit result of an isolated broker only if no other responds'({
    client: admin,
    connect,
    connectViaProxy,
    broker,
    name,
  }) {
    const { proxy } = await connectViaProxy()
    proxy.fault = problem(503, 'not-ready', { results: [{ allowed: false, error: 'isolated' }] })
    await admin.call('limits.set', { name, limit: 1, window_ms: HOUR_MS })
    const checkAt = async (...urls: string[]) =>
      (await connect({ urls })).call('limits.check', { name, key: 'ann' })
    expect(await checkAt(DEAD_URLS[0], proxy.url, DEAD_URLS[1])).toMatchObject({ allowed: false })
    expect(await checkAt(proxy.url, broker.url)).toMatchObject({ allowed: true })
  },
}

function waitsForLock(op: string): Scenarios[string] {
  return async ({ client: other, connectViaProxy, name }) => {
    const { client, proxy } = await connectViaProxy(op === 'locks.elect' ? OPTIONS : {})
    const scope = await other.start('locks.hold', { name, owner: 'ann', ttl_ms: HOUR_MS }).next('started')
    const waiter = client.start(op, { name, owner: 'bob', ttl_ms: HOUR_MS })
    // The first request of a lock's caller fails like any other call, so that a wrong URL is noticed.
    if (op === 'locks.hold') await eventually(() => expect(proxy.count(/^PUT/)).toBeGreaterThan(1))
    proxy.disconnectAll()
    await injectAll(proxy, /^PUT/, waiter)
    expect(waiter.events.started).toEqual([])
    await other.finish(scope)
    await client.finish(await waiter.next('started'))
  }
}
