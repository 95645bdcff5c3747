import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { encodeBatch } from '../../src/protocol/records.ts'
import { batchOf, createTopics, produce } from '../support/data-requests.ts'
import { describedFetch } from '../support/described-fetch.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { type Member, MemoryCluster } from '../support/memory-cluster.ts'
import type { WireClient } from '../support/wire-client.ts'

let broker: MemoryBroker
let client: WireClient
beforeAll(async () => {
  broker = await MemoryBroker.hosting()
  client = await broker.connect()
})
afterAll(() => broker.stop())

interface Page {
  readonly records: { value: unknown; partition: number; offset: number; key: unknown; headers: unknown }[]
  readonly next: string
}

const asked = describedFetch()

function ask(path: string, init: RequestInit = {}): Promise<Response> {
  return asked(`${broker.httpUrl}/v1/topics/${path}`, init)
}

function post(topic: string, body: unknown, headers: Record<string, string> = {}): Promise<Response> {
  const content = { 'content-type': 'application/json', ...headers }
  return ask(`${topic}/records`, { method: 'POST', body: JSON.stringify(body), headers: content })
}

async function page(path: string): Promise<Page> {
  const response = await ask(path)
  expect(response.status).toBe(200)
  return (await response.json()) as Page
}

async function problem(asked: Promise<Response>): Promise<{ type: string; detail: string; status: number }> {
  const response = await asked
  expect(response.headers.get('content-type')).toContain('application/problem+json')
  return (await response.json()) as { type: string; detail: string; status: number }
}

describe('records over HTTP', () => {
  it('are written as text, JSON and bytes, and read as they were written', async () => {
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
    const { records, next } = await page('kinds/partitions/0/records')
    expect(records.map(({ value }) => value)).toEqual(['text', '[1,null]', { base64: '/wA=' }, null])
    expect(records[0]).toMatchObject({ key: 'k', headers })
    expect(records[3]).toMatchObject({ timestamp: -1 })
    expect(next).toBe('4')
    expect((await post('kinds', records)).status).toBe(200)
    expect(
      (await page(`kinds/partitions/0/records?offset=${next}`)).records.map(({ value }) => value),
    ).toEqual(records.map(({ value }) => value))
  })

  it('are read from all partitions, page by page, each once', async () => {
    await broker.createTopic(client, 'spread', {}, 3)
    const all = Array.from({ length: 30 }, (_, index) => ({ value: String(index), partition: index % 3 }))
    expect((await post('spread', all)).status).toBe(200)
    const seen: unknown[] = []
    for (let cursor = 'earliest'; seen.length < 30; ) {
      const { records, next } = await page(`spread/records?limit=7&cursor=${cursor}`)
      expect(records.length).toBeGreaterThan(0)
      expect(records.length).toBeLessThanOrEqual(7)
      seen.push(...records.map(({ value }) => Number(value)))
      cursor = next
    }
    expect(seen.sort((a, b) => Number(a) - Number(b))).toEqual(all.map(({ value }) => Number(value)))
  })

  it('come a megabyte or so at a time, however small they are when packed', async () => {
    await broker.createTopic(client, 'packed')
    const value = Buffer.alloc(700_000, 'x')
    const records = Array.from({ length: 5 }, () => ({ key: null, value }))
    await produce(client, 'packed', encodeBatch({ records, compression: 'gzip' }))
    const offsets: number[][] = []
    for (let cursor = '0'; cursor !== '5'; ) {
      const { records, next } = await page(`packed/records?cursor=${cursor}`)
      offsets.push(records.map(({ offset }) => offset))
      cursor = next
    }
    expect(offsets).toEqual([[0, 1], [2, 3], [4]])
  })

  it('are waited for', async () => {
    await broker.createTopic(client, 'quiet')
    expect((await page('quiet/records?cursor=latest')).records).toEqual([])
    const waiting = page('quiet/records?cursor=0&wait=30')
    await produce(client, 'quiet', batchOf(['at last']))
    expect((await waiting).records).toMatchObject([{ value: 'at last', offset: 0 }])
  })

  it('are sent as they come, and on from the last one that a client has', async () => {
    await broker.createTopic(client, 'news')
    const watch = async (headers: Record<string, string>, count: number): Promise<string[]> => {
      const gone = new AbortController()
      const response = await ask('news/records/watch', { headers, signal: gone.signal })
      expect(response.headers.get('content-type')).toBe('text/event-stream')
      await post('news', { value: 'one more' })
      let text = ''
      for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
        text += chunk
        if (text.split('data: ').length > count) break
      }
      gone.abort()
      return [...text.matchAll(/^id: (.*)$/gm)].map(([, id]) => id!)
    }
    expect(await watch({}, 1)).toEqual(['1'])
    expect(await watch({ 'last-event-id': '0' }, 2)).toEqual(['1', '2'])
  })

  it('go to a topic with the longest name that there is', async () => {
    const topic = 'l'.repeat(249)
    expect((await post(topic, { value: 'x' })).status).toBe(200)
    expect((await page(`${topic}/records`)).records).toHaveLength(1)
  })

  it('go to a topic that is created for them', async () => {
    expect((await post('new-one', { value: 'x' })).status).toBe(200)
    expect((await page('new-one/records')).records).toHaveLength(1)
  })
})

describe('a request for records', () => {
  it.each([
    ['no value', { vlaue: 'x' }, /is missing the required field 'value'/],
    [
      'an unknown member',
      { value: 'x', colour: 1 },
      /unknown field 'colour': expected one of key, value, headers,/,
    ],
    [
      'JSON that is not named so',
      { value: { says: 'x' } },
      /at value has an unknown field 'says': expected one of base64, json/,
    ],
    ['a number as value', { value: 7 }, /value must be of type string/],
    ['what is no base64', { value: { base64: '%' } }, /body at value\/base64 must match pattern/],
    ['no record', [], /fewer than 1/],
    ['1001 records', Array(1001).fill({ value: 'x' }), /more than 1000/],
    ['a negative partition', { value: 'x', partition: -1 }, /partition must be >= 0/],
    ['a text', 'x', /must be of type object or array/],
  ])('of another shape is refused with what is wrong: %s', async (_what, body, detail) => {
    const refused = await problem(post('any', body))
    expect(refused).toMatchObject({ status: 400, type: 'urn:millrace:problem:bad-request' })
    expect(refused.detail).toMatch(detail)
  })

  it.each([
    [
      'a long number',
      '12345678901234567890',
      /number in 'value' that is too large to store exactly: send the JSON as a string/,
    ],
    ['a longer one', '{"wei":[1234567890123456789012]}', /too large to store exactly/],
    ['one without an end', '{"a":1e999}', /too large to store exactly/],
    ['50,000 arrays', '['.repeat(50_000) + ']'.repeat(50_000), /nested too deeply/],
    ['__proto__', '{"__proto__":1}', /not valid JSON, or contains the forbidden key __proto__/],
  ])('with JSON that cannot be stored as it is, is refused: %s', async (_what, json, detail) => {
    const body = `{"value":{"json":${json}}}`
    const headers = { 'content-type': 'application/json' }
    const refused = await problem(ask('any/records', { method: 'POST', body, headers }))
    expect(refused).toMatchObject({ status: 400, detail: expect.stringMatching(detail) })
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
  ])('for %s is told %i', async (path, status, type) => {
    if (!(await ask('there/records')).ok) await broker.createTopic(client, 'there')
    expect(await problem(ask(path))).toMatchObject({ status, type: `urn:millrace:problem:${type}` })
  })

  it('tells which records are stored where one is refused', async () => {
    await broker.createTopic(client, 'strict', {}, 2)
    const refused = await problem(
      post('strict', [
        { value: 'x', partition: 1 },
        { value: 'y', partition: 2 },
      ]),
    )
    expect(refused).toMatchObject({ status: 404, records: [{ partition: 1, offset: 0 }, null] })
  })

  it('of a web page of another origin changes nothing', async () => {
    for (const origin of ['http://evil.example', 'null', 'http://127.0.0.1:1'])
      expect(await problem(post('kept', { value: 'x' }, { origin }))).toMatchObject({ status: 403 })
    expect((await post('kept', { value: 'x' }, { origin: broker.httpUrl })).status).toBe(200)
    expect((await page('kept/records')).records).toHaveLength(1)
  })
})

it('a broker that stops answers those who wait for records', async () => {
  const stopping = await MemoryBroker.hosting()
  const post = { method: 'POST', body: '{"value":"x"}', headers: { 'content-type': 'application/json' } }
  const url = `${stopping.httpUrl}/v1/topics/t/records`
  expect((await fetch(url, post)).status).toBe(200)
  const waiting = fetch(`${url}?cursor=1&wait=30`)
  const watching = await fetch(`${url}/watch`)
  await stopping.stop()
  expect(await (await waiting).json()).toEqual({ records: [], next: '1' })
  expect(await watching.text()).toMatch(/^(?::\n\n)+$/)
})

it('a broker reaches itself whatever address it has others told', async () => {
  const hidden = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'advertised.listeners': 'PLAINTEXT://broker.invalid:9092',
  })
  const init = { method: 'POST', body: '{"value":"x"}', headers: { 'content-type': 'application/json' } }
  expect((await fetch(`${hidden.httpUrl}/v1/topics/t/records`, init)).status).toBe(200)
  expect((await fetch(`${hidden.httpUrl}/v1/topics/t/records`)).status).toBe(200)
  await hidden.stop()
})

it('every broker of a cluster takes and gives records of all partitions, also when a leader is gone', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' })
  const [first, second, third] = cluster.members
  await cluster.done(createTopics(first!.client, ['t'], {}, { partitions: 3, replicationFactor: 3 }))
  const write = async (through: Member, value: string): Promise<number> => {
    const body = JSON.stringify([0, 1, 2].map((partition) => ({ value, partition })))
    const init = { method: 'POST', body, headers: { 'content-type': 'application/json' } }
    return (await cluster.done(fetch(`${through.broker.httpUrl}/v1/topics/t/records`, init))).status
  }
  const read = async (through: Member): Promise<unknown[]> => {
    const response = await cluster.done(fetch(`${through.broker.httpUrl}/v1/topics/t/records`))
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

it('who reads what has no leader hears that within seconds', async () => {
  const cluster = await MemoryCluster.start({ 'http.listener': '127.0.0.1:0' })
  const { client } = cluster.members[0]!
  await cluster.done(createTopics(client, ['t'], {}, { partitions: 1, replicationFactor: 1 }))
  const leader = await cluster.leaderOf('t')
  const asked = cluster.members.find((member) => member !== leader)!
  await cluster.done(leader.broker.stop())
  const beganMs = cluster.environment.monotonicMs()
  const response = await cluster.done(fetch(`${asked.broker.httpUrl}/v1/topics/t/records`))
  expect(response.status).toBe(503)
  expect(cluster.environment.monotonicMs() - beganMs).toBeLessThan(15_000)
  await cluster.stop()
})
