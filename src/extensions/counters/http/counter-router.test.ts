import { describe, expect, it } from 'vitest'
import { jsonRequester, startServiceBroker } from '../../../../test/support/brokers/service-broker.ts'
import { Scrape } from '../../../../test/support/clients/metrics-scrape.ts'
import { counterService } from '../service.ts'
import type { CounterPort } from '../state/counter-command.ts'
import { CounterRouter } from './counter-router.ts'

const broker = await startServiceBroker(counterService.clone())

const request = jsonRequester(broker, '/v1/counters/')

describe('counter HTTP API', () => {
  it('creates a counter on the first increment', async () => {
    expect(await request('GET', 'new/home')).toMatchObject({ status: 404 })
    expect(await request('GET', 'new')).toEqual({ status: 200, body: { counters: [], next: null } })
    expect(await request('POST', 'new', { name: 'home' })).toEqual({ status: 200, body: { name: 'home' } })
    expect(await request('GET', 'new/home')).toEqual({ status: 200, body: { name: 'home', value: '1' } })
  })

  it('applies a batch of increments and returns new values on request', async () => {
    const additions = [
      { name: 'a', by: 2, get: true },
      { name: 'b/ü', by: '-9223372036854775808' },
      { name: 'b/ü', by: -1 },
      { name: 'a', get: true },
    ]
    expect((await request('POST', 'list', additions)).body).toEqual({
      results: [
        { name: 'a', value: '2' },
        { name: 'b/ü' },
        { name: 'b/ü', error: 'the counter would overflow a signed 64-bit integer' },
        { name: 'a', value: '3' },
      ],
    })
    expect((await request('GET', `list/${encodeURIComponent('b/ü')}`)).body['value']).toBe(
      '-9223372036854775808',
    )
    expect(await request('POST', 'list', { name: 'b/ü', by: -1 })).toMatchObject({
      status: 409,
      body: { type: 'urn:millrace:problem:not-counted' },
    })
  })

  it('paginates the counters of all partitions by name', async () => {
    const names = Array.from({ length: 25 }, (_, index) => `n${String(index).padStart(2, '0')}`)
    await request(
      'POST',
      'pages',
      names.toReversed().map((name) => ({ name })),
    )
    const seen: string[] = []
    for (let cursor: unknown = ''; cursor !== null; ) {
      const { body } = await request('GET', `pages?limit=10&cursor=${cursor}`)
      seen.push(...(body['counters'] as { name: string }[]).map(({ name }) => name))
      cursor = body['next']
    }
    expect(seen).toEqual(names)
    expect((await request('GET', 'pages?prefix=n2')).body['counters']).toHaveLength(5)
  })

  it('returns the previous value on reset and delete', async () => {
    await request('POST', 'gone', { name: 'a', by: 7 })
    expect(await request('POST', 'gone/a/reset')).toEqual({ status: 200, body: { name: 'a', value: '7' } })
    expect(await request('DELETE', 'gone/a')).toEqual({ status: 200, body: { name: 'a', value: '0' } })
    expect(await request('DELETE', 'gone/a')).toMatchObject({ status: 404 })
    expect(await request('POST', 'gone/a/reset')).toMatchObject({ status: 404 })
  })

  it('tracks windowed sums from the first window query onward', async () => {
    const windowOf = async (length: string) =>
      (await request('GET', `timed/a?window=${length}`)).body['window']
    expect(await request('GET', 'timed/a?window=1h')).toMatchObject({ status: 404 })
    await request('POST', 'timed', { name: 'a', by: 7 })
    expect(await windowOf('1h')).toMatchObject({ value: '0' })
    await request('POST', 'timed', { name: 'a', by: 2 })
    for (const length of ['2m', '1h', '366d']) expect(await windowOf(length)).toMatchObject({ value: '2' })
    expect((await request('GET', 'timed/a')).body).toEqual({ name: 'a', value: '9' })
  })

  it('deduplicates requests by Idempotency-Key, including after a restart', async () => {
    const additions = ['a', 'b', 'c', 'd', 'e'].map((name) => ({ name, get: true }))
    const once = () => request('POST', 'once', additions, { headers: { 'idempotency-key': 'job 7' } })
    const first = await once()
    expect(await once()).toEqual(first)
    await broker.restart()
    expect(await once()).toEqual(first)
    expect((await request('GET', 'once/a')).body['value']).toBe('1')
  })

  it.each([
    ['POST', 'a', { by: 1 }, "missing the required field 'name'"],
    ['POST', 'a', { name: '..' }, 'name must have 1 to 200'],
    ['POST', 'a', { name: 'a', by: 1.5 }, 'by must be a signed 64-bit integer'],
    ['POST', 'a', { name: 'a', by: '9223372036854775808' }, 'by must be a signed 64-bit integer'],
    ['POST', 'a', [{ name: 'a' }, { name: 'a', times: 2 }], "at 1 has an unknown field 'times'"],
    ['POST', 'a', [], 'fewer than 1 items'],
    ['POST', 'a%20b', { name: 'a' }, 'namespace must be a valid topic name'],
    ['POST', 'a', { name: '\ud83d' }, 'valid Unicode characters, contain no control characters'],
    ['GET', 'a/100%', undefined, 'write a literal % as %25'],
    ['GET', 'a/a?window=1500ms', undefined, 'in whole seconds'],
    ['GET', 'a/a?window=soon', undefined, 'window must be a duration'],
    ['GET', `a/${'a'.repeat(201)}`, undefined, 'name must have 1 to 200'],
  ])('rejects an invalid request: %s %s %j', async (method, path, body, detail) => {
    const response = await request(method, path, body)
    expect(response).toMatchObject({ status: 400, body: { detail: expect.stringContaining(detail) } })
  })
})

it('exports the number of counters and increments as metrics', async () => {
  await request('POST', 'told', [{ name: 'a' }, { name: 'b' }, { name: 'c' }, { name: 'a' }])
  const scrape = await Scrape.of(broker.httpUrl)
  expect(scrape.value('millrace_counters', { namespace: 'told' })).toBe(3)
  expect(scrape.value('millrace_counter_increments_total', { namespace: 'told' })).toBe(4)
})

it('rejects an exact read on a broker that cannot confirm its metadata', async () => {
  const sourceTopics = { find: () => null, passBarrier: async () => false }
  const router = new CounterRouter({ sourceTopics } as unknown as CounterPort)
  expect(await router.catchUp('votes', 'lunch')).toEqual({ rejected: 'not-leader' })
})
