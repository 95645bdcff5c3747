import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { describedFetch } from '../../../test/support/described-fetch.ts'
import { MemoryBroker } from '../../../test/support/memory-broker.ts'
import { Scrape } from '../../../test/support/scrape.ts'
import { locks } from './system.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(locks.another())
})
afterAll(() => broker.stop())

const asked = describedFetch()

async function ask(method: string, path: string, body?: unknown, more: RequestInit = {}) {
  const response = await asked(`${broker.httpUrl}/v1/locks${path}`, {
    method,
    ...more,
    headers: { ...more.headers, ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  })
  return { status: response.status, body: (await response.json()) as Record<string, unknown> }
}

async function acquired(name: string, body: object = {}): Promise<number> {
  const { status, body: lock } = await ask('PUT', `/${name}`, body)
  expect(status).toBe(200)
  return lock['token'] as number
}

/** Resolves when so many requests wait for a lock. */
async function untilWaiting(name: string, count: number): Promise<void> {
  while ((await ask('GET', `/${name}`)).body['waiting'] !== count);
}

/** The data of server-sent events. */
async function* eventsOf({ body }: Response): AsyncGenerator<unknown> {
  let text = ''
  for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
    const events = (text + chunk).split('\n\n')
    text = events.pop()!
    for (const event of events) if (event.includes('data: ')) yield JSON.parse(event.split('data: ')[1]!)
  }
}

describe('locks over HTTP', () => {
  it('are acquired, shown, renewed and released', async () => {
    expect((await ask('GET', '/report')).body).toEqual({ name: 'report', holders: [], waiting: 0 })
    const token = await acquired('report', { owner: 'ann', data: 'here', ttl_ms: 5_000 })
    const { body } = await ask('GET', '/report')
    const holder = { token, owner: 'ann', data: 'here', limit: 1, ttl_ms: 5_000, delay_ms: 0 }
    expect(body).toMatchObject({ holders: [holder], waiting: 0 })
    expect(await ask('PUT', '/report', { owner: 'bob' })).toMatchObject({
      status: 409,
      body: { type: 'urn:millrace:problem:lock-held', holders: [holder] },
    })
    expect(await ask('POST', '/report/renew', { token })).toEqual({
      status: 200,
      body: { name: 'report', token, expires_in_ms: expect.closeTo(5_000, -3) },
    })
    const release = () => ask('DELETE', `/report?token=${token}`)
    expect(await release()).toEqual({ status: 200, body: { name: 'report', token } })
    const lost = { status: 409, body: { type: 'urn:millrace:problem:lock-lost' } }
    expect(await release()).toMatchObject(lost)
    expect(await ask('POST', '/report/renew', { token })).toMatchObject(lost)
  })

  it('are waited for, and go to nobody whose client is gone', async () => {
    const token = await acquired('busy')
    const gone = new AbortController()
    const first = ask('PUT', '/busy', { owner: 'bob', wait_ms: 60_000 }, { signal: gone.signal })
    await untilWaiting('busy', 1)
    const second = ask('PUT', '/busy', { owner: 'cid', wait_ms: 60_000 })
    await untilWaiting('busy', 2)
    gone.abort()
    await expect(first).rejects.toThrow('aborted')
    await untilWaiting('busy', 1)
    await ask('DELETE', `/busy?token=${token}`)
    expect((await second).body['token']).toBeGreaterThan(token)
    expect(await ask('PUT', '/busy', { wait_ms: 20 })).toMatchObject({ status: 409 })
  })

  it('are held over a restart of the broker, and have no token twice', async () => {
    const token = await acquired('kept', { owner: 'ann' })
    await broker.restart()
    expect(await ask('PUT', '/kept')).toMatchObject({ status: 400 })
    expect(await ask('PUT', '/kept', {})).toMatchObject({ status: 409, body: { holders: [{ token }] } })
    await ask('DELETE', `/kept?token=${token}`)
    await broker.restart()
    expect(await acquired('kept')).toBeGreaterThan(token)
  })

  it('are given once to a request that comes again under its Idempotency-Key', async () => {
    const headers = { 'idempotency-key': 'job 7' }
    const first = await ask('PUT', '/once', { owner: 'ann' }, { headers })
    expect(await ask('PUT', '/once', { owner: 'ann' }, { headers })).toEqual(first)
    const long = await ask('PUT', '/once', { wait_ms: 60_000 }, { headers: { 'idempotency-key': 'job 8' } })
    expect(long).toMatchObject({ status: 400, body: { detail: expect.stringContaining('wait_ms') } })
  })

  it('that are held are listed in the order of their names, page by page', async () => {
    const names = Array.from({ length: 25 }, (_, index) => `page-${String(index).padStart(2, '0')}`)
    for (const name of names.toReversed()) await acquired(name)
    const seen: string[] = []
    for (let cursor: unknown = ''; cursor !== null; ) {
      const { body } = await ask('GET', `?prefix=page-&limit=10&cursor=${cursor}`)
      seen.push(...(body['locks'] as { name: string }[]).map(({ name }) => name))
      cursor = body['next']
    }
    expect(seen).toEqual(names)
  })

  it('can be watched', async () => {
    const gone = new AbortController()
    const response = await fetch(`${broker.httpUrl}/v1/locks/seen/watch`, { signal: gone.signal })
    const events = eventsOf(response)
    const next = async () => (await events.next()).value as { holders: { owner: string }[] }
    expect(await next()).toEqual({ name: 'seen', holders: [], waiting: 0 })
    const token = await acquired('seen', { owner: 'ann' })
    expect((await next()).holders).toMatchObject([{ owner: 'ann' }])
    await ask('DELETE', `/seen?token=${token}`)
    expect((await next()).holders).toEqual([])
    gone.abort()
  })

  it.each([
    ['PUT', '/a%20b', {}, 'letters, digits, dots'],
    ['PUT', '/a', { ttl: 5 }, "unknown field 'ttl'"],
    ['PUT', '/a', { ttl_ms: 5 }, 'ttl_ms must be >= 1000'],
    ['POST', '/a/renew', {}, "is missing the required field 'token'"],
    ['DELETE', '/a', undefined, 'missing query parameter token'],
    ['DELETE', '/a?token=x', undefined, 'token must be of type integer'],
  ])(
    'that are asked for wrongly are refused with what to do: %s %s %j',
    async (method, path, body, detail) => {
      const answer = await ask(method, path, body)
      expect(answer).toMatchObject({ status: 400, body: { detail: expect.stringContaining(detail) } })
    },
  )
})

it('metrics tell how many locks are held and waited for', async () => {
  await acquired('told')
  const scrape = await Scrape.of(broker.httpUrl)
  expect(scrape.value('millrace_locks_held', {})).toBeGreaterThan(0)
  expect(scrape.value('millrace_lock_waiters', {})).toBe(0)
  expect(scrape.value('millrace_lock_grants_total', {})).toBeGreaterThan(0)
  expect(scrape.value('millrace_lock_expired_total', {})).toBe(0)
})

it('a lock name can contain colons, plain or percent-encoded', async () => {
  const token = await acquired('orders:42')
  expect((await ask('PUT', '/orders%3A42', {})).status).toBe(409)
  expect(await ask('DELETE', `/orders:42?token=${token}`)).toMatchObject({ body: { name: 'orders:42' } })
})
