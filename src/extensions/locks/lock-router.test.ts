import { describe, expect, it } from 'vitest'
import { jsonRequester, startServiceBroker } from '../../../test/support/brokers/service-broker.ts'
import { Scrape } from '../../../test/support/clients/metrics-scrape.ts'
import { lockService } from './service.ts'

const broker = await startServiceBroker(lockService.clone())

const request = jsonRequester(broker, '/v1/locks')

async function acquire(name: string, body: object = {}): Promise<number> {
  const { status, body: lock } = await request('PUT', `/${name}`, body)
  expect(status).toBe(200)
  return lock['token'] as number
}

/** Resolves when `count` requests are waiting for the lock. */
async function untilWaiting(name: string, count: number): Promise<void> {
  while ((await request('GET', `/${name}`)).body['waiting'] !== count);
}

/** Yields the parsed data of each server-sent event. */
async function* eventsOf({ body }: Response): AsyncGenerator<unknown> {
  let text = ''
  for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
    const events = (text + chunk).split('\n\n')
    text = events.pop()!
    for (const event of events) if (event.includes('data: ')) yield JSON.parse(event.split('data: ')[1]!)
  }
}

describe('lock HTTP API', () => {
  it('acquires, describes, renews and releases a lock', async () => {
    expect((await request('GET', '/report')).body).toEqual({ name: 'report', holders: [], waiting: 0 })
    const token = await acquire('report', { owner: 'ann', data: 'here', ttl_ms: 5_000 })
    const { body } = await request('GET', '/report')
    const holder = { token, owner: 'ann', data: 'here', limit: 1, ttl_ms: 5_000, delay_ms: 0 }
    expect(body).toMatchObject({ holders: [holder], waiting: 0 })
    expect(await request('PUT', '/report', { owner: 'bob' })).toMatchObject({
      status: 409,
      body: { type: 'urn:millrace:problem:lock-held', holders: [holder] },
    })
    expect(await request('POST', '/report/renew', { token })).toEqual({
      status: 200,
      body: { name: 'report', token, expires_in_ms: expect.closeTo(5_000, -3) },
    })
    const release = () => request('DELETE', `/report?token=${token}`)
    expect(await release()).toEqual({ status: 200, body: { name: 'report', token } })
    const lost = { status: 409, body: { type: 'urn:millrace:problem:lock-lost' } }
    expect(await release()).toMatchObject(lost)
    expect(await request('POST', '/report/renew', { token })).toMatchObject(lost)
  })

  it('queues waiters and skips those that have disconnected', async () => {
    const token = await acquire('busy')
    const controller = new AbortController()
    const first = request('PUT', '/busy', { owner: 'bob', wait_ms: 60_000 }, { signal: controller.signal })
    await untilWaiting('busy', 1)
    const second = request('PUT', '/busy', { owner: 'cid', wait_ms: 60_000 })
    await untilWaiting('busy', 2)
    controller.abort()
    await expect(first).rejects.toThrow('aborted')
    await untilWaiting('busy', 1)
    await request('DELETE', `/busy?token=${token}`)
    expect((await second).body['token']).toBeGreaterThan(token)
    expect(await request('PUT', '/busy', { wait_ms: 20 })).toMatchObject({ status: 409 })
  })

  it('keeps a lock across a restart and never reuses a fencing token', async () => {
    const token = await acquire('kept', { owner: 'ann' })
    await broker.restart()
    expect(await request('PUT', '/kept')).toMatchObject({ status: 400 })
    expect(await request('PUT', '/kept', {})).toMatchObject({ status: 409, body: { holders: [{ token }] } })
    await request('DELETE', `/kept?token=${token}`)
    await broker.restart()
    expect(await acquire('kept')).toBeGreaterThan(token)
  })

  it('deduplicates acquire requests by Idempotency-Key', async () => {
    const headers = { 'idempotency-key': 'job 7' }
    const first = await request('PUT', '/once', { owner: 'ann' }, { headers })
    expect(await request('PUT', '/once', { owner: 'ann' }, { headers })).toEqual(first)
    const long = await request(
      'PUT',
      '/once',
      { wait_ms: 60_000 },
      { headers: { 'idempotency-key': 'job 8' } },
    )
    expect(long).toMatchObject({ status: 400, body: { detail: expect.stringContaining('wait_ms') } })
  })

  it('paginates held locks by name', async () => {
    const names = Array.from({ length: 25 }, (_, index) => `page-${String(index).padStart(2, '0')}`)
    for (const name of names.toReversed()) await acquire(name)
    const seen: string[] = []
    for (let cursor: unknown = ''; cursor !== null; ) {
      const { body } = await request('GET', `?prefix=page-&limit=10&cursor=${cursor}`)
      seen.push(...(body['locks'] as { name: string }[]).map(({ name }) => name))
      cursor = body['next']
    }
    expect(seen).toEqual(names)
  })

  it('streams holder changes to a watcher', async () => {
    const controller = new AbortController()
    const response = await fetch(`${broker.httpUrl}/v1/locks/seen/watch`, { signal: controller.signal })
    const events = eventsOf(response)
    const next = async () => (await events.next()).value as { holders: { owner: string }[] }
    expect(await next()).toEqual({ name: 'seen', holders: [], waiting: 0 })
    const token = await acquire('seen', { owner: 'ann' })
    expect((await next()).holders).toMatchObject([{ owner: 'ann' }])
    await request('DELETE', `/seen?token=${token}`)
    expect((await next()).holders).toEqual([])
    controller.abort()
  })

  it.each([
    ['PUT', '/a%20b', {}, 'letters, digits, dots'],
    ['PUT', '/a', { ttl: 5 }, "unknown field 'ttl'"],
    ['PUT', '/a', { ttl_ms: 5 }, 'ttl_ms must be >= 1000'],
    ['POST', '/a/renew', {}, "is missing the required field 'token'"],
    ['DELETE', '/a', undefined, 'missing query parameter token'],
    ['DELETE', '/a?token=x', undefined, 'token must be of type integer'],
  ])('rejects an invalid request: %s %s %j', async (method, path, body, detail) => {
    const response = await request(method, path, body)
    expect(response).toMatchObject({ status: 400, body: { detail: expect.stringContaining(detail) } })
  })
})

it('exports the number of held locks and waiters as metrics', async () => {
  await acquire('told')
  const scrape = await Scrape.of(broker.httpUrl)
  expect(scrape.value('millrace_locks_held', {})).toBeGreaterThan(0)
  expect(scrape.value('millrace_lock_waiters', {})).toBe(0)
  expect(scrape.value('millrace_lock_grants_total', {})).toBeGreaterThan(0)
  expect(scrape.value('millrace_lock_expired_total', {})).toBe(0)
})

it('a lock name can contain colons, plain or percent-encoded', async () => {
  const token = await acquire('orders:42')
  expect((await request('PUT', '/orders%3A42', {})).status).toBe(409)
  expect(await request('DELETE', `/orders:42?token=${token}`)).toMatchObject({ body: { name: 'orders:42' } })
})
