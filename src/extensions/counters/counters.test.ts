import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { describedFetch } from '../../../test/support/described-fetch.ts'
import { MemoryBroker } from '../../../test/support/memory-broker.ts'
import { Scrape } from '../../../test/support/scrape.ts'
import { counters } from './system.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(counters.another())
})
afterAll(() => broker.stop())

const asked = describedFetch()

async function ask(method: string, path: string, body?: unknown, key?: string) {
  const response = await asked(`${broker.httpUrl}/v1/counters/${path}`, {
    method,
    headers: {
      ...(key === undefined ? {} : { 'idempotency-key': key }),
      ...(body === undefined ? {} : { 'content-type': 'application/json' }),
    },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  })
  return { status: response.status, body: (await response.json()) as Record<string, unknown> }
}

describe('counters over HTTP', () => {
  it('are not there until somebody adds to them', async () => {
    expect(await ask('GET', 'new/home')).toMatchObject({ status: 404 })
    expect(await ask('GET', 'new')).toEqual({ status: 200, body: { counters: [], next: null } })
    expect(await ask('POST', 'new', { name: 'home' })).toEqual({ status: 200, body: { name: 'home' } })
    expect(await ask('GET', 'new/home')).toEqual({ status: 200, body: { name: 'home', value: '1' } })
  })

  it('are added to by lists, and tell their new values where they are asked for', async () => {
    const additions = [
      { name: 'a', by: 2, get: true },
      { name: 'b/ü', by: '-9223372036854775808' },
      { name: 'b/ü', by: -1 },
      { name: 'a', get: true },
    ]
    expect((await ask('POST', 'list', additions)).body).toEqual({
      results: [
        { name: 'a', value: '2' },
        { name: 'b/ü' },
        { name: 'b/ü', error: 'the counter would overflow a signed 64-bit integer' },
        { name: 'a', value: '3' },
      ],
    })
    expect((await ask('GET', `list/${encodeURIComponent('b/ü')}`)).body['value']).toBe('-9223372036854775808')
    expect(await ask('POST', 'list', { name: 'b/ü', by: -1 })).toMatchObject({
      status: 409,
      body: { type: 'urn:millrace:problem:not-counted' },
    })
  })

  it('of all machines are listed in the order of their names, page by page', async () => {
    const names = Array.from({ length: 25 }, (_, index) => `n${String(index).padStart(2, '0')}`)
    await ask(
      'POST',
      'pages',
      names.toReversed().map((name) => ({ name })),
    )
    const seen: string[] = []
    for (let cursor: unknown = ''; cursor !== null; ) {
      const { body } = await ask('GET', `pages?limit=10&cursor=${cursor}`)
      seen.push(...(body['counters'] as { name: string }[]).map(({ name }) => name))
      cursor = body['next']
    }
    expect(seen).toEqual(names)
    expect((await ask('GET', 'pages?prefix=n2')).body['counters']).toHaveLength(5)
  })

  it('are reset and deleted, and say what they were', async () => {
    await ask('POST', 'gone', { name: 'a', by: 7 })
    expect(await ask('POST', 'gone/a/reset')).toEqual({ status: 200, body: { name: 'a', value: '7' } })
    expect(await ask('DELETE', 'gone/a')).toEqual({ status: 200, body: { name: 'a', value: '0' } })
    expect(await ask('DELETE', 'gone/a')).toMatchObject({ status: 404 })
    expect(await ask('POST', 'gone/a/reset')).toMatchObject({ status: 404 })
  })

  it('tell what was added in a window, once somebody has asked for one', async () => {
    const windowOf = async (length: string) => (await ask('GET', `timed/a?window=${length}`)).body['window']
    expect(await ask('GET', 'timed/a?window=1h')).toMatchObject({ status: 404 })
    await ask('POST', 'timed', { name: 'a', by: 7 })
    expect(await windowOf('1h')).toMatchObject({ value: '0' })
    await ask('POST', 'timed', { name: 'a', by: 2 })
    for (const length of ['2m', '1h', '366d']) expect(await windowOf(length)).toMatchObject({ value: '2' })
    expect((await ask('GET', 'timed/a')).body).toEqual({ name: 'a', value: '9' })
  })

  it('count a request once that comes again under its Idempotency-Key, also after a restart', async () => {
    const additions = ['a', 'b', 'c', 'd', 'e'].map((name) => ({ name, get: true }))
    const once = () => ask('POST', 'once', additions, 'job 7')
    const first = await once()
    expect(await once()).toEqual(first)
    await broker.restart()
    expect(await once()).toEqual(first)
    expect((await ask('GET', 'once/a')).body['value']).toBe('1')
  })

  it.each([
    ['POST', 'a', { by: 1 }, 'name is required'],
    ['POST', 'a', { name: '..' }, 'a counter name must have'],
    ['POST', 'a', { name: 'a', by: 1.5 }, 'by must be a signed 64-bit integer'],
    ['POST', 'a', { name: 'a', by: '9223372036854775808' }, 'by must be a signed 64-bit integer'],
    ['POST', 'a', [{ name: 'a' }, { name: 'a', times: 2 }], 'increment at index 1: unknown field "times"'],
    ['POST', 'a', [], 'a batch must contain 1 to 1000 counter increments; got 0'],
    ['POST', 'a%20b', { name: 'a' }, 'a counter namespace must be a valid topic name'],
    ['POST', 'a', { name: '\ud83d' }, 'valid Unicode characters, contain no control characters'],
    ['GET', 'a/100%', undefined, 'write a literal % as %25'],
    ['GET', 'a/a?window=soon', undefined, 'window must be a duration'],
    ['GET', `a/${'a'.repeat(201)}`, undefined, 'a counter name must have'],
  ])('that are none are refused with what to do: %s %s %j', async (method, path, body, detail) => {
    const answer = await ask(method, path, body)
    expect(answer).toMatchObject({ status: 400, body: { detail: expect.stringContaining(detail) } })
  })
})

it('metrics tell how many counters there are, and how much is counted', async () => {
  await ask('POST', 'told', [{ name: 'a' }, { name: 'b' }, { name: 'c' }, { name: 'a' }])
  const scrape = await Scrape.of(broker.httpUrl)
  expect(scrape.value('millrace_counters', { namespace: 'told' })).toBe(3)
  expect(scrape.value('millrace_counter_increments_total', { namespace: 'told' })).toBe(4)
})
