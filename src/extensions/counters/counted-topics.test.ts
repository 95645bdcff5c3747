import { afterAll, beforeAll, expect, it } from 'vitest'
import { produce } from '../../../test/support/data-requests.ts'
import { describedFetch } from '../../../test/support/described-fetch.ts'
import { MemoryBroker } from '../../../test/support/memory-broker.ts'
import { sayTo } from '../../../test/support/say.ts'
import { Scrape } from '../../../test/support/scrape.ts'
import type { WireClient } from '../../../test/support/wire-client.ts'
import { loadCompression } from '../../protocol/compression.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { counters } from './system.ts'

let broker: MemoryBroker
let client: WireClient
beforeAll(async () => {
  await loadCompression()
  broker = await MemoryBroker.hosting(counters.another())
  client = await broker.connect()
})
afterAll(() => broker.stop())

const asked = describedFetch()
const COUNTED = { 'counter.enable': 'true' }

/** Writes records, each a key and a value with a space between them. */
function say(topic: string, words: readonly string[], compression: 'none' | 'gzip' = 'none', index = 0) {
  const records = words.map((text) => {
    const [key, value] = text.split(' ')
    return { key: Buffer.from(key!), value: value === undefined ? null : Buffer.from(value) }
  })
  return produce(client, topic, encodeBatch({ records, compression }), { index })
}

async function read(path: string) {
  const response = await asked(`${broker.httpUrl}/v1/counters/${path}`)
  return (await response.json()) as { value?: string; as_of_offset?: number[]; lag_ms?: number }
}

/** The value once all is counted that was written before. */
const valueIn = async (namespace: string, name: string) =>
  (await read(`${namespace}/${name}?mode=exact`)).value

it('the records of a topic that counts are added to counters, each once, also over a restart', async () => {
  await broker.createTopic(client, 'views', COUNTED, 2)
  expect(await say('views', ['home', 'home 5', 'about -2'])).toMatchObject({ errorCode: 0 })
  expect(
    await say(
      'views',
      Array.from({ length: 2_000 }, () => 'home'),
      'gzip',
      1,
    ),
  ).toMatchObject({ errorCode: 0 })
  expect(await valueIn('views', 'home')).toBe('2006')
  expect(await valueIn('views', 'about')).toBe('-2')
  await broker.restart()
  client = await broker.connect()
  await say('views', ['home'])
  expect(await valueIn('views', 'home')).toBe('2007')
})

it('a topic is counted on where records come after many had come together', async () => {
  await broker.createTopic(client, 'bursts', COUNTED)
  const burst = Array.from({ length: 1_000 }, () => 'home')
  for (const value of ['1000', '2000']) {
    await say('bursts', burst)
    expect(await valueIn('bursts', 'home')).toBe(value)
  }
})

it('a record that is no increment is refused, with all of its batch, and the answer says why', async () => {
  await broker.createTopic(client, 'strict', COUNTED)
  for (const compression of ['none', 'gzip'] as const) {
    const answer = await say('strict', ['home', 'home many', ' 1'], compression)
    expect(answer).toMatchObject({ errorCode: ERROR_CODES.INVALID_RECORD, baseOffset: -1 })
    expect(answer.errorMessage).toContain('counter.enable')
    expect(answer.recordErrors.map(({ batchIndex }) => batchIndex)).toEqual([1, 2])
    expect(answer.recordErrors[0]!.batchIndexErrorMessage).toContain('must be a 64-bit integer')
  }
})

it('a topic is counted from its beginning where that is switched on later, and not any more when it is off', async () => {
  const set = (value: string) => sayTo(broker.port, `config set topic later counter.enable=${value}`)
  await broker.createTopic(client, 'later')
  await say('later', ['home', 'home many', 'home 2'])
  expect((await set('true')).exitCode).toBe(0)
  expect(await valueIn('later', 'home')).toBe('3')
  const passedOver = async () =>
    (await Scrape.of(broker.httpUrl)).value('millrace_counter_skipped_records_total', {})
  expect(await passedOver()).toBe(1)
  await set('false')
  await say('later', ['home', 'home many'])
  expect(await valueIn('later', 'home')).toBe('3')
  await set('true')
  expect(await valueIn('later', 'home')).toBe('4')
  expect(await passedOver()).toBe(2)
})

it('additions of a topic are counted as if one came after the other, also where the sum has no room for all', async () => {
  await broker.createTopic(client, 'full', COUNTED)
  const max = '9223372036854775807'
  await say('full', [`home ${max}`, 'about 1', 'home 1', 'home -2', 'home 1', 'home 1', 'about', 'about'])
  expect(await valueIn('full', 'home')).toBe(max)
  expect(await valueIn('full', 'about')).toBe('3')
})

it('records tell of different elements, and add their number too', async () => {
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
  expect(await valueIn('pages', 'home')).toBe('4')
})

it('records tell of items, which count as often as they add, and of values', async () => {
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

it('a record tells of a thousand items at most, and is passed over where it was there before', async () => {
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
  // What such a record tells would be more than fits in a batch of the counters' log.
  for (const count of [1, 60_000, 1_000]) expect(await write(count)).toBe(0)
  await sayTo(broker.port, 'config set topic many counter.enable=true')
  expect(await valueIn('many', 'home')).toBe('2')
  expect(await write(1_001)).toBe(ERROR_CODES.INVALID_RECORD)
})

it('records with several headers are counted whole, also where more of them come than are taken together', async () => {
  await broker.createTopic(client, 'crowd', COUNTED)
  const headers = [
    { key: 'counter.incr', value: Buffer.from('5') },
    { key: 'counter.topk', value: Buffer.from('soup') },
    { key: 'counter.value', value: Buffer.from('1') },
  ]
  const record = { key: Buffer.from('home'), value: null, headers }
  await produce(client, 'crowd', encodeBatch({ records: Array.from({ length: 5_000 }, () => record) }))
  expect(await valueIn('crowd', 'home')).toBe('25000')
  expect(await read('crowd/home/top')).toMatchObject({ top: [{ item: 'soup', count: 25_000 }] })
  expect(await read('crowd/home/quantiles')).toMatchObject({ count: 5_000 })
})

it('a counter of a topic says how far that is counted', async () => {
  await broker.createTopic(client, 'told', COUNTED, 3)
  await say('told', ['home', 'home'], 'none', 1)
  expect(await read('told/home?mode=exact')).toEqual({
    name: 'home',
    value: '2',
    as_of_offset: [0, 2, 0],
    lag_ms: 0,
  })
})

it('a broker without counters has no topic for them', async () => {
  const idle = await MemoryBroker.hosting(counters.another())
  await idle.createTopic(await idle.connect(), 'plain')
  const path = '/v1/counters/plain'
  expect(await (await fetch(`${idle.httpUrl}${path}`)).json()).toEqual({ counters: [], next: null })
  const names = await idle.fileSystem.list('/data')
  expect(names).not.toContain('__millrace_counters-0')
  await idle.stop()
})
