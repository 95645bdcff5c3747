import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, createTopics, produce } from '../../support/clients/kafka-request-helpers.ts'
import { openApiFetch } from '../../support/clients/openapi-fetch.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

let broker: MemoryBroker
let client: WireClient
beforeAll(async () => {
  broker = await MemoryBroker.withServices()
  client = await broker.connect()
})
afterAll(() => broker.stop())

interface Page {
  readonly records: { value: unknown; partition: number; offset: number; key: unknown; headers: unknown }[]
  readonly next: string
}

const validatedFetch = openApiFetch()

function request(path: string, init: RequestInit = {}): Promise<Response> {
  return validatedFetch(`${broker.httpUrl}/v1/topics/${path}`, init)
}

function post(topic: string, body: unknown, headers: Record<string, string> = {}): Promise<Response> {
  const content = { 'content-type': 'application/json', ...headers }
  return request(`${topic}/records`, { method: 'POST', body: JSON.stringify(body), headers: content })
}

async function readPage(path: string): Promise<Page> {
  const response = await request(path)
  expect(response.status).toBe(200)
  return (await response.json()) as Page
}

async function problemOf(
  pending: Promise<Response>,
): Promise<{ type: string; detail: string; status: number }> {
  const response = await pending
  expect(response.headers.get('content-type')).toContain('application/problem+json')
  return (await response.json()) as { type: string; detail: string; status: number }
}

describe('records over HTTP', () => {
  it('round-trip as text, JSON and binary', async () => {
    await broker.createTopic(client, 'kinds')
    const headers = [{ key: 'h', value: 'x' }]
    const written = await post('kinds', [
      { key: 'k', value: 'text', headers },
      { value: { json: [1, null] } },
      { value: { base64: '/wA=' } },
      { key: 'k', value: null, timestamp: -1 },
    ])
    expect(await written.json()).toMatchObject({
      records: [0, 1, 2, 3].map((offset) => ({ partition: 0, offset })),
    })
    const { records, next } = await readPage('kinds/partitions/0/records')
    expect(records.map(({ value }) => value)).toEqual(['text', '[1,null]', { base64: '/wA=' }, null])
    expect(records[0]).toMatchObject({ key: 'k', headers })
    expect(records[3]).toMatchObject({ timestamp: -1 })
    expect(next).toBe('4')
    expect((await post('kinds', records)).status).toBe(200)
    expect(
      (await readPage(`kinds/partitions/0/records?offset=${next}`)).records.map(({ value }) => value),
    ).toEqual(records.map(({ value }) => value))
  })

  it('are paginated across all partitions without duplicates', async () => {
    await broker.createTopic(client, 'spread', {}, 3)
    const all = Array.from({ length: 30 }, (_, index) => ({ value: String(index), partition: index % 3 }))
    expect((await post('spread', all)).status).toBe(200)
    const seen: unknown[] = []
    for (let cursor = 'earliest'; seen.length < 30; ) {
      const { records, next } = await readPage(`spread/records?limit=7&cursor=${cursor}`)
      expect(records.length).toBeGreaterThan(0)
      expect(records.length).toBeLessThanOrEqual(7)
      seen.push(...records.map(({ value }) => Number(value)))
      cursor = next
    }
    expect(seen.sort((a, b) => Number(a) - Number(b))).toEqual(all.map(({ value }) => Number(value)))
  })

  it('are returned in pages of about 1 MB after decompression', async () => {
    await broker.createTopic(client, 'packed')
    const value = Buffer.alloc(700_000, 'x')
    const records = Array.from({ length: 5 }, () => ({ key: null, value }))
    await produce(client, 'packed', encodeBatch({ records, compression: 'gzip' }))
    const offsets: number[][] = []
    for (let cursor = '0'; cursor !== '5'; ) {
      const { records, next } = await readPage(`packed/records?cursor=${cursor}`)
      offsets.push(records.map(({ offset }) => offset))
      cursor = next
    }
    expect(offsets).toEqual([[0, 1], [2, 3], [4]])
  })

  it('can be long-polled', async () => {
    await broker.createTopic(client, 'quiet')
    expect((await readPage('quiet/records?cursor=latest')).records).toEqual([])
    const waiting = readPage('quiet/records?cursor=0&wait=30')
    await produce(client, 'quiet', batchOf(['at last']))
    expect((await waiting).records).toMatchObject([{ value: 'at last', offset: 0 }])
  })

  it('are streamed as server-sent events and resume from Last-Event-ID', async () => {
    await broker.createTopic(client, 'news')
    const watch = async (headers: Record<string, string>, count: number): Promise<string[]> => {
      const abort = new AbortController()
      const response = await request('news/records/watch', { headers, signal: abort.signal })
      expect(response.headers.get('content-type')).toBe('text/event-stream')
      await post('news', { value: 'one more' })
      let text = ''
      for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
        text += chunk
        if (text.split('data: ').length > count) break
      }
      abort.abort()
      return [...text.matchAll(/^id: (.*)$/gm)].map(([, id]) => id!)
    }
    expect(await watch({}, 1)).toEqual(['1'])
    expect(await watch({ 'last-event-id': '0' }, 2)).toEqual(['1', '2'])
  })

  it('can be written to a topic with a maximum-length name', async () => {
    const topic = 'l'.repeat(249)
    expect((await post(topic, { value: 'x' })).status).toBe(200)
    expect((await readPage(`${topic}/records`)).records).toHaveLength(1)
  })

  it('auto-create their topic', async () => {
    expect((await post('new-one', { value: 'x' })).status).toBe(200)
    expect((await readPage('new-one/records')).records).toHaveLength(1)
  })
})

describe('a records request', () => {
  it.each([
    ['no value', { vlaue: 'x' }, /is missing the required field 'value'/],
    [
      'an unknown field',
      { value: 'x', colour: 1 },
      /unknown field 'colour': expected one of key, value, headers,/,
    ],
    [
      'a JSON value without the json wrapper',
      { value: { says: 'x' } },
      /at value has an unknown field 'says': expected one of base64, json/,
    ],
    ['a number as value', { value: 7 }, /value must be of type string/],
    ['invalid base64', { value: { base64: '%' } }, /body at value\/base64 must match pattern/],
    ['no record', [], /fewer than 1/],
    ['1001 records', Array(1001).fill({ value: 'x' }), /more than 1000/],
    ['a negative partition', { value: 'x', partition: -1 }, /partition must be >= 0/],
    ['a string body', 'x', /must be of type object or array/],
  ])('that violates the schema is rejected with details: %s', async (_label, body, detail) => {
    const rejected = await problemOf(post('any', body))
    expect(rejected).toMatchObject({ status: 400, type: 'urn:millrace:problem:bad-request' })
    expect(rejected.detail).toMatch(detail)
  })

  it.each([
    ['50,000 arrays', '['.repeat(50_000) + ']'.repeat(50_000), /nested too deeply/],
    ['__proto__', '{"__proto__":1}', /not valid JSON, or contains the forbidden key __proto__/],
  ])('with JSON that cannot be stored exactly is rejected: %s', async (_label, json, detail) => {
    const body = `{"value":{"json":${json}}}`
    const headers = { 'content-type': 'application/json' }
    const rejected = await problemOf(request('any/records', { method: 'POST', body, headers }))
    expect(rejected).toMatchObject({ status: 400, detail: expect.stringMatching(detail) })
  })

  it.each([
    ['missing/records', 404, 'unknown-topic'],
    ['there/partitions/1/records', 404, 'unknown-topic'],
    ['there/partitions/0/records?offset=7', 416, 'offset-out-of-range'],
    ['there/records?cursor=1.1', 404, 'unknown-topic'],
    ['there/records?cursor=!', 400, 'bad-request'],
    ['there/records?limit=1e9', 400, 'bad-request'],
    ['there/records?limt=1', 400, 'bad-request'],
    ['a%20b/records', 400, 'bad-request'],
    ['there/partitions/x/records', 400, 'bad-request'],
  ])('for %s returns %i', async (path, status, type) => {
    if (!(await request('there/records')).ok) await broker.createTopic(client, 'there')
    expect(await problemOf(request(path))).toMatchObject({ status, type: `urn:millrace:problem:${type}` })
  })

  it('reports which records were stored after a partial failure', async () => {
    await broker.createTopic(client, 'strict', {}, 2)
    const rejected = await problemOf(
      post('strict', [
        { value: 'x', partition: 1 },
        { value: 'y', partition: 2 },
      ]),
    )
    expect(rejected).toMatchObject({ status: 404, records: [{ partition: 1, offset: 0 }, null] })
  })

  it('from another origin is rejected and writes nothing', async () => {
    for (const origin of ['http://evil.example', 'null', 'http://127.0.0.1:1'])
      expect(await problemOf(post('kept', { value: 'x' }, { origin }))).toMatchObject({ status: 403 })
    expect((await post('kept', { value: 'x' }, { origin: broker.httpUrl })).status).toBe(200)
    expect((await readPage('kept/records')).records).toHaveLength(1)
  })
})

it('a graceful shutdown completes long polls and streams', async () => {
  const stopping = await MemoryBroker.withServices()
  const post = { method: 'POST', body: '{"value":"x"}', headers: { 'content-type': 'application/json' } }
  const url = `${stopping.httpUrl}/v1/topics/t/records`
  expect((await fetch(url, post)).status).toBe(200)
  const waiting = fetch(`${url}?cursor=1&wait=30`)
  const watching = await fetch(`${url}/watch`)
  await stopping.stop()
  expect(await (await waiting).json()).toEqual({ records: [], next: '1' })
  expect(await watching.text()).toMatch(/^(?::\n\n)+$/)
})

it('the records API works if the advertised listener is unreachable', async () => {
  const hidden = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'advertised.listeners': 'PLAINTEXT://broker.invalid:9092',
  })
  const init = { method: 'POST', body: '{"value":"x"}', headers: { 'content-type': 'application/json' } }
  expect((await fetch(`${hidden.httpUrl}/v1/topics/t/records`, init)).status).toBe(200)
  expect((await fetch(`${hidden.httpUrl}/v1/topics/t/records`)).status).toBe(200)
  await hidden.stop()
})

it('every broker serves reads and writes for all partitions, even after a failover', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' })
  const [first, second, third] = cluster.members
  await cluster.done(createTopics(first!.client, ['t'], {}, { partitions: 3, replicationFactor: 3 }))
  const write = async (member: Member, value: string): Promise<number> => {
    const body = JSON.stringify([0, 1, 2].map((partition) => ({ value, partition })))
    const init = { method: 'POST', body, headers: { 'content-type': 'application/json' } }
    return (await cluster.done(fetch(`${member.broker.httpUrl}/v1/topics/t/records`, init))).status
  }
  const read = async (member: Member): Promise<unknown[]> => {
    const response = await cluster.done(fetch(`${member.broker.httpUrl}/v1/topics/t/records`))
    const { records } = (await cluster.done(response.json())) as Page
    return records.map(({ value }) => value).sort()
  }
  expect(await write(first!, 'a')).toBe(200)
  expect(await write(second!, 'b')).toBe(200)
  expect(await read(third!)).toEqual(['a', 'a', 'a', 'b', 'b', 'b'])
  await cluster.done(third!.broker.stop())
  expect(await write(second!, 'c')).toBe(200)
  expect(await read(first!)).toEqual(['a', 'a', 'a', 'b', 'b', 'b', 'c', 'c', 'c'])
  await cluster.done(Promise.all([first!.broker.stop(), second!.broker.stop()]))
})

it('reading a leaderless partition returns 503 within seconds', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' })
  const { client } = cluster.members[0]!
  await cluster.done(createTopics(client, ['t'], {}, { partitions: 1, replicationFactor: 1 }))
  const leader = await cluster.leaderOf('t')
  const survivor = cluster.members.find((member) => member !== leader)!
  await cluster.done(leader.broker.stop())
  const startMs = cluster.environment.monotonicMs()
  const response = await cluster.done(fetch(`${survivor.broker.httpUrl}/v1/topics/t/records`))
  expect(response.status).toBe(503)
  expect(cluster.environment.monotonicMs() - startMs).toBeLessThan(15_000)
  await cluster.stop()
})
