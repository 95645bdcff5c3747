import { expect } from 'vitest'
import { DEAD_URLS, expectError, HOUR_MS, type Scenarios } from './scenario.ts'

const oneView = (namespace: string) => ({ namespace, name: 'views', by: '1' })

export const TRANSPORT_SCENARIOS: Scenarios = {
  async 'names every URL of an unreachable cluster'({ connect, name }) {
    const client = await connect({ urls: DEAD_URLS, retry_timeout_ms: 2_000, token: 'mr_hidden' })
    const { message } = await expectError(client.enqueue(name), 'Unavailable')
    for (const url of DEAD_URLS) expect(message).toContain(url)
    expect(message).not.toContain('mr_hidden')
  },

  async 'skips dead URLs'({ connect, broker, name }) {
    const client = await connect({ urls: [...DEAD_URLS, `${broker.url}/`] })
    expect(await client.call('counters.increment', oneView(name))).toBe('1')
  },

  async 'leaves a broker that times out, and stays with the next'({
    connect,
    connectViaProxy,
    broker,
    name,
  }) {
    const { proxy } = await connectViaProxy()
    proxy.fault = 'hang'
    const client = await connect({ urls: [proxy.url, broker.url], request_timeout_ms: 3_000 })
    for (const value of ['1', '2', '3'])
      expect(await client.call('counters.increment', oneView(name))).toBe(value)
    expect(proxy.requests).toHaveLength(1)
  },

  async 'retries gateway errors, and waits as long as Retry-After specifies'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    proxy.failOnce(/^POST/, { status: 503, headers: { 'retry-after': '1' } })
    proxy.failOnce(/^POST/, { status: 502, body: '<h1>Bad Gateway</h1>' })
    proxy.failOnce(/^POST/, { status: 504 })
    expect(await client.call('counters.increment', oneView(name))).toBe('1')
    const [first, second] = proxy.requests
    expect(second!.receivedAtMs - first!.receivedAtMs).toBeGreaterThan(900)
  },

  async 'backs off until the retry timeout'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy({ retry_timeout_ms: 2_000 })
    proxy.fault = { status: 503 }
    await expectError(client.enqueue(name), 'Unavailable')
    expect(proxy.requests.length).toBeLessThan(25)
  },

  async 'applies a change once if its response is lost'({ connectViaProxy, broker, name }) {
    const { client, proxy } = await connectViaProxy()
    const callWithLoss: typeof client.call = (op, args) => {
      proxy.failOnce(/^/, 'drop-response')
      return client.call(op, args)
    }
    expect(await callWithLoss('counters.increment', oneView(name))).toBe('1')
    expect(await callWithLoss('counters.reset', { namespace: name, name: 'views' })).toBe('1')

    await callWithLoss('queues.set', { name })
    const { id: job } = await callWithLoss('jobs.enqueue', { queue: name, payload: 1 })
    await callWithLoss('jobs.enqueue_many', { queue: name, payloads: [2, 3] })
    await callWithLoss('jobs.cancel', { queue: name, job })
    await callWithLoss('jobs.retry', { queue: name, job })
    expect(await callWithLoss('queues.get', { name })).toMatchObject({ counts: { waiting: 3 } })

    await callWithLoss('schedules.set', { name, pattern: '@manually', queue: name, payload: 1 })
    await callWithLoss('schedules.trigger', { name })
    expect(await callWithLoss('schedules.runs', { name })).toHaveLength(1)
    expect(await broker.send(`GET /v1/schedules/${name}`)).toMatchObject({ state: { runs: 1, missed: 0 } })
    await callWithLoss('schedules.delete', { name })
    await callWithLoss('queues.delete', { name })
    await callWithLoss('limits.set', { name, limit: 1, window_ms: HOUR_MS })
    await callWithLoss('limits.delete', { name })
  },

  async 'applies each of many concurrent calls once'({ client, name }) {
    const calls = Array.from({ length: 40 }, () => client.call('counters.increment', oneView(name)))
    expect(new Set(await Promise.all(calls)).size).toBe(40)
    expect(await client.call('counters.increment', oneView(name))).toBe('41')
  },

  async 'does not follow redirects'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    proxy.fault = { status: 307, headers: { location: '/elsewhere' } }
    expect(await expectError(client.call('queues.get', { name }), 'Millrace')).toMatchObject({ status: 307 })
    expect(proxy.requests).toHaveLength(1)
  },

  async 'ignores unknown fields, and reports a response that is not JSON'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    const headers = { 'content-type': 'application/json' }
    proxy.fault = { status: 200, headers, body: '{"id":"7","duplicate":false,"added_later":{}}' }
    expect(await client.enqueue(name)).toMatchObject({ job: '7' })
    proxy.fault = { status: 200, body: '<h1>Welcome</h1>' }
    await expectError(client.enqueue(name), 'Millrace')
  },

  async 'distinguishes a cap on counters from an overflow'({ connectViaProxy, name }) {
    const { client, proxy } = await connectViaProxy()
    const increment = () => client.call('counters.increment', { namespace: name, name, by: `${2n ** 62n}` })
    await increment()
    await expectError(increment(), 'Conflict')
    const problem = { type: 'urn:millrace:problem:not-counted', detail: 'the memory budget is used up' }
    proxy.fault = { status: 409, body: JSON.stringify(problem) }
    await expectError(increment(), 'QuotaExceeded')
  },
}
