import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { produce } from '../../../test/support/clients/kafka-request-helpers.ts'
import { Scrape } from '../../../test/support/clients/metrics-scrape.ts'
import { openApiFetch } from '../../../test/support/clients/openapi-fetch.ts'
import { runCli } from '../../../test/support/clients/run-cli.ts'
import type { WireClient } from '../../../test/support/clients/wire-client.ts'
import { loadCompression } from '../../protocol/compression.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { counterService } from './service.ts'

let broker: MemoryBroker
let client: WireClient
beforeAll(async () => {
  await loadCompression()
  broker = await MemoryBroker.withServices(counterService.clone())
  client = await broker.connect()
})
afterAll(() => broker.stop())

const checkedFetch = openApiFetch()
const COUNTED = { 'counter.enable': 'true' }

/** Produces one record for each `"key value"` string. */
function produceEntries(
  topic: string,
  entries: readonly string[],
  compression: 'none' | 'gzip' = 'none',
  index = 0,
) {
  const records = entries.map((text) => {
    const [key, value] = text.split(' ')
    return { key: Buffer.from(key!), value: value === undefined ? null : Buffer.from(value) }
  })
  return produce(client, topic, encodeBatch({ records, compression }), { index })
}

async function read(path: string) {
  const response = await checkedFetch(`${broker.httpUrl}/v1/counters/${path}`)
  return (await response.json()) as { value?: string; as_of_offset?: number[]; lag_ms?: number }
}

/** Returns a counter's value after all previously produced records have been counted. */
const exactValue = async (namespace: string, name: string) =>
  (await read(`${namespace}/${name}?mode=exact`)).value

it('counts each record of a counted topic exactly once, including across a restart', async () => {
  await broker.createTopic(client, 'views', COUNTED, 2)
  expect(await produceEntries('views', ['home', 'home 5', 'about -2'])).toMatchObject({ errorCode: 0 })
  expect(
    await produceEntries(
      'views',
      Array.from({ length: 2_000 }, () => 'home'),
      'gzip',
      1,
    ),
  ).toMatchObject({ errorCode: 0 })
  expect(await exactValue('views', 'home')).toBe('2006')
  expect(await exactValue('views', 'about')).toBe('-2')
  await broker.restart()
  client = await broker.connect()
  await produceEntries('views', ['home'])
  expect(await exactValue('views', 'home')).toBe('2007')
})

it('keeps counting after a burst of records', async () => {
  await broker.createTopic(client, 'bursts', COUNTED)
  const burst = Array.from({ length: 1_000 }, () => 'home')
  for (const value of ['1000', '2000']) {
    await produceEntries('bursts', burst)
    expect(await exactValue('bursts', 'home')).toBe(value)
  }
})

it('rejects a batch that contains an invalid increment, and reports the reason', async () => {
  await broker.createTopic(client, 'strict', COUNTED)
  for (const compression of ['none', 'gzip'] as const) {
    const response = await produceEntries('strict', ['home', 'home many', ' 1'], compression)
    expect(response).toMatchObject({ errorCode: ERROR_CODES.INVALID_RECORD, baseOffset: -1 })
    expect(response.errorMessage).toContain('counter.enable')
    expect(response.recordErrors.map(({ batchIndex }) => batchIndex)).toEqual([1, 2])
    expect(response.recordErrors[0]!.batchIndexErrorMessage).toContain('must be a 64-bit integer')
  }
})

it('counts a topic from the beginning when counter.enable is set, and pauses while it is false', async () => {
  const set = (value: string) => runCli(broker.port, `config set topic later counter.enable=${value}`)
  await broker.createTopic(client, 'later')
  await produceEntries('later', ['home', 'home many', 'home 2'])
  expect((await set('true')).exitCode).toBe(0)
  expect(await exactValue('later', 'home')).toBe('3')
  const skippedCount = async () =>
    (await Scrape.of(broker.httpUrl)).value('millrace_counter_skipped_records_total', {})
  expect(await skippedCount()).toBe(1)
  await set('false')
  await produceEntries('later', ['home', 'home many'])
  expect(await exactValue('later', 'home')).toBe('3')
  await set('true')
  expect(await exactValue('later', 'home')).toBe('4')
  expect(await skippedCount()).toBe(2)
})

it('applies increments in order and skips those that would overflow', async () => {
  await broker.createTopic(client, 'full', COUNTED)
  const max = '9223372036854775807'
  await produceEntries('full', [
    `home ${max}`,
    'about 1',
    'home 1',
    'home -2',
    'home 1',
    'home 1',
    'about',
    'about',
  ])
  expect(await exactValue('full', 'home')).toBe(max)
  expect(await exactValue('full', 'about')).toBe('3')
})

it('counts distinct counter.uniq headers as well as the increments', async () => {
  await broker.createTopic(client, 'pages', COUNTED)
  const recordOf = (...visitors: string[]) => ({
    key: Buffer.from('home'),
    value: null,
    headers: visitors.map((visitor) => ({ key: 'counter.uniq', value: Buffer.from(visitor) })),
  })
  const records = [recordOf('ann'), recordOf('bob', 'cy'), recordOf('ann'), recordOf()]
  expect(await produce(client, 'pages', encodeBatch({ records }))).toMatchObject({ errorCode: 0 })
  expect(await read('pages/home/uniques?mode=exact')).toEqual({
    name: 'home',
    uniques: 3,
    as_of_offset: [4],
    lag_ms: 0,
  })
  expect(await exactValue('pages', 'home')).toBe('4')
})

it('tracks counter.topk items weighted by increment, and quantiles of counter.value', async () => {
  await broker.createTopic(client, 'orders', COUNTED)
  const order = (by: string, dish: string, price: string) => ({
    key: Buffer.from('lunch'),
    value: Buffer.from(by),
    headers: [
      { key: 'counter.topk', value: Buffer.from(dish) },
      { key: 'counter.value', value: Buffer.from(price) },
    ],
  })
  const records = [order('1', 'soup', '4.5'), order('3', 'bread', '2e0'), order('-1', 'soup', '0')]
  expect(await produce(client, 'orders', encodeBatch({ records }))).toMatchObject({ errorCode: 0 })
  expect(await read('orders/lunch/top?mode=exact')).toMatchObject({
    top: [
      { item: 'bread', count: 3, error: 0 },
      { item: 'soup', count: 1, error: 0 },
    ],
  })
  expect(await read('orders/lunch/quantiles?q=1')).toMatchObject({ count: 3, quantiles: [{ q: 1 }] })
  const wrong = await produce(client, 'orders', encodeBatch({ records: [order('1', 'soup', 'cheap')] }))
  expect(wrong).toMatchObject({ errorCode: ERROR_CODES.INVALID_RECORD })
  expect(wrong.recordErrors[0]!.batchIndexErrorMessage).toContain('counter.value')
})

it('rejects a record with over 1,000 items, or skips it if it predates counter.enable', async () => {
  const recordOf = (count: number) => ({
    key: Buffer.from('home'),
    value: null,
    headers: Array.from({ length: count }, (_, index) => ({
      key: 'counter.topk',
      value: Buffer.from(`${index}`.padStart(200, '.')),
    })),
  })
  const write = async (count: number) =>
    (await produce(client, 'many', encodeBatch({ records: [recordOf(count)], compression: 'gzip' })))
      .errorCode
  await broker.createTopic(client, 'many')
  expect(await write(60_000)).toBe(ERROR_CODES.INVALID_RECORD)
  for (const count of [1, 10_000, 1_000]) expect(await write(count)).toBe(0)
  await runCli(broker.port, 'config set topic many counter.enable=true')
  expect(await exactValue('many', 'home')).toBe('2')
  expect(await write(1_001)).toBe(ERROR_CODES.INVALID_RECORD)
})

it('counts every header of a record when a batch spans several digests', async () => {
  await broker.createTopic(client, 'crowd', COUNTED)
  const headers = [
    { key: 'counter.incr', value: Buffer.from('5') },
    { key: 'counter.topk', value: Buffer.from('soup') },
    { key: 'counter.value', value: Buffer.from('1') },
  ]
  const record = { key: Buffer.from('home'), value: null, headers }
  await produce(client, 'crowd', encodeBatch({ records: Array.from({ length: 5_000 }, () => record) }))
  expect(await exactValue('crowd', 'home')).toBe('25000')
  expect(await read('crowd/home/top')).toMatchObject({ top: [{ item: 'soup', count: 25_000 }] })
  expect(await read('crowd/home/quantiles')).toMatchObject({ count: 5_000 })
})

it('reports the offsets up to which a topic has been counted', async () => {
  await broker.createTopic(client, 'told', COUNTED, 3)
  await produceEntries('told', ['home', 'home'], 'none', 1)
  expect(await read('told/home?mode=exact')).toEqual({
    name: 'home',
    value: '2',
    as_of_offset: [0, 2, 0],
    lag_ms: 0,
  })
})

it('does not create the internal counter topic until a counter exists', async () => {
  const idle = await MemoryBroker.withServices(counterService.clone())
  await idle.createTopic(await idle.connect(), 'plain')
  const path = '/v1/counters/plain'
  expect(await (await fetch(`${idle.httpUrl}${path}`)).json()).toEqual({ counters: [], next: null })
  const names = await idle.fileSystem.list('/data')
  expect(names).not.toContain('__millrace_counters-0')
  await idle.stop()
})
