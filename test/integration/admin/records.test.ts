import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import type {
  DeadLetterPage,
  RecordSearchPage,
  RedriveRequest,
  RedriveResult,
} from '../../../sdk/javascript/src/client.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { TransactionalProducer } from '../../../src/kafka-client/produce/transactional-producer.ts'
import { WEBHOOK_CALLS_TOPIC, WEBHOOK_ENDPOINT_HEADER } from '../../../src/model/formats/service-records.ts'
import { loadCompression } from '../../../src/protocol/compression.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { WebhookFixture } from '../../support/fixtures/webhook-fixture.ts'

const WAIT = { timeout: 20_000 }

let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start({ services: BUILT_IN_SERVICES, settings: { 'log.cleaner.backoff.ms': '50' } })
})
afterAll(() => api.stop())

async function cli(line: string, on = api) {
  const result = await runCli(on.brokers[0]!.port, line)
  expect(result, result.notes.join()).toMatchObject({ exitCode: 0 })
  return result.lines
}

async function write(topic: string, records: readonly object[], on = api) {
  expect(await on.call('POST', `/v1/topics/${topic}/records`, records)).toMatchObject({ status: 200 })
}

async function search(topic: string, query = '', on = api) {
  return (
    await on.call<RecordSearchPage>('GET', `/v1/topics/${topic}/records/search?budget_ms=5000&${query}`)
  ).body
}

async function keys(topic: string, query = '') {
  let found = ''
  for (let page: RecordSearchPage | undefined; page?.remaining !== 0; ) {
    page = await search(topic, `${query}&cursor=${page?.next ?? ''}`)
    found += page.records.map(({ key }) => key).join('')
  }
  return found
}

describe('record search', () => {
  const timestamp = Date.now()
  beforeAll(async () => {
    await cli('topic create orders -p 2')
    const values = [
      '{"id":9007199254740992}',
      '{"id": 9007199254740993}',
      '{"id":"\\u00e9","n":[1,2]}',
      'id .*',
    ]
    await write(
      'orders',
      values.map((value, index) => ({
        key: 'wxyz'[index],
        value,
        partition: index % 2,
        timestamp: timestamp + index,
        headers: index === 0 ? { via: 'a=b' } : {},
      })),
    )
  })

  it.each([
    ['', 'zyxw'],
    ['direction=forward&limit=1', 'wxyz'],
    ['partition=1&limit=1', 'zx'],
    ['direction=forward&offset=1', 'yz'],
    ['offset=1', 'xw'],
    ['offset=99', 'zyxw'],
    ['key=x', 'x'],
    ['key=', ''],
    ['key_equals=x', 'x'],
    ['key=78&key_encoding=hex', 'x'],
    ['key_contains=x', 'x'],
    ['value=.*', 'z'],
    ['text=a=b', 'w'],
    ['header=via', 'w'],
    ['header=via=a=c', ''],
    ['path=$.id', 'yxw'],
    ['path=$.id&equals=9007199254740993', 'x'],
    ['path=$.id&equals=é', 'y'],
    ['path=$.n[-1]&equals=2', 'y'],
    ['key=w&value=993', ''],
  ])('finds "%s"', async (query, expected) => {
    expect(await keys('orders', query)).toBe(expected)
  })

  it('starts at a time', async () => {
    expect(await keys('orders', `direction=forward&timestamp=${timestamp + 3}`)).toBe('z')
    expect(await keys('orders', `timestamp=${timestamp + 3}`)).toBe('yxw')
  })

  it('selects records by time, in whatever order they were written', async () => {
    await cli('topic create unordered -p 2')
    const all = Array.from({ length: 26 }, (_, index) => ({
      key: String.fromCharCode(97 + index),
      value: '',
      partition: index % 2,
      timestamp: timestamp + ((index * 11) % 26),
    }))
    for (const batch of [all.slice(0, 9), all.slice(9)]) await write('unordered', batch)
    const between = (from: number, end: number) =>
      all.filter((each) => each.timestamp >= from && each.timestamp < end).map(({ key }) => key)
    const found = async (query: string) => [...(await keys('unordered', `limit=5&${query}`))].sort()
    for (const time of [0, 7, 13, 25, 26].map((ms) => timestamp + ms)) {
      expect(await found(`direction=forward&timestamp=${time}`)).toEqual(between(time, time + 99))
      expect(await found(`timestamp=${time}`)).toEqual(between(0, time))
      const lines = await cli(`consume unordered --from @${time} --until @${time + 6} --format %k\\n`)
      expect(lines.toSorted()).toEqual(between(time, time + 6))
    }
  })

  it('shares its filters with the CLI', async () => {
    expect(await cli('consume orders -e --text id --path $.id --equals 9007199254740993')).toEqual([
      '{"id": 9007199254740993}',
    ])
  })

  it.each(['path=$..id', 'equals=1', 'cursor=x', 'partition=2', 'offset=1&timestamp=1'])(
    'rejects %s',
    async (query) => {
      expect(await search('orders', query)).toMatchObject({ status: 400 })
    },
  )

  it('shortens a large value between characters, and returns it whole by offset', async () => {
    const value = '€'.repeat(330_000)
    await write('large', [{ value }])
    expect((await search('large')).records).toMatchObject([
      { value: '€'.repeat(341), value_bytes: 990_000, shortened: true },
    ])
    expect((await api.call('GET', '/v1/topics/large/partitions/0/records/0')).body['value']).toBe(value)
  })

  it('omits aborted and open transactions, and continues in added partitions', async () => {
    await cli('topic create ledger')
    const producer = await TransactionalProducer.open(await api.kafka(), 'ledger', 60_000)
    onTestFinished(() => producer.close())
    for (const key of 'aBcDE') {
      await producer.send('ledger', { key: Buffer.from(key), value: null })
      if (key >= 'a')
        await producer.commit('ledger', [{ topic: 'ledger', partition: 0, offset: 0, metadata: '' }])
      else if (key !== 'E') await producer.abort()
    }
    expect(await keys('ledger', 'budget_bytes=1')).toBe('ca')
    expect(await keys('ledger', 'direction=forward&limit=1')).toBe('ac')
    for (const offset of [1, 2, 8, 99])
      expect((await api.call('GET', `/v1/topics/ledger/partitions/0/records/${offset}`)).status).toBe(404)
    const { previous } = await search('ledger')
    await (await api.kafka()).sendToAny('CreatePartitions', {
      topics: [{ name: 'ledger', count: 2, assignments: null }],
      timeoutMs: 10_000,
    })
    await write('ledger', [{ value: 'new', partition: 1 }])
    expect((await search('ledger', `direction=forward&cursor=${previous}`)).records).toMatchObject([
      { value: 'new' },
    ])
  })

  it('pages through a compacted and truncated topic', async () => {
    await cli(
      'topic create state -c cleanup.policy=compact,delete -c segment.ms=1 -c max.compaction.lag.ms=1 -c delete.retention.ms=0',
    )
    for (const batch of ['abx', 'xx', 'x', 'xcxdx', 'x'])
      await write(
        'state',
        [...batch].map((key) => ({ key, value: '' })),
      )
    await write('state', [{ key: 'x', value: null }])
    // The active segment is not compacted, and only a write rolls it.
    const roll = () => write('state', [{ key: 'z', value: '' }])
    await expect.poll(() => roll().then(() => keys('state', 'limit=1')), WAIT).toMatch(/^z+dcba$/)
    const topics = [{ name: 'state', partitions: [{ partitionIndex: 0, offset: 1 }] }]
    await (await api.kafka()).sendToAny('DeleteRecords', { topics, timeoutMs: 10_000 })
    expect(await keys('state', 'direction=forward&offset=0&limit=1')).toMatch(/^bcdz+$/)
    expect(await keys('state', 'budget_bytes=1')).toMatch(/^z+dcb$/)
  })

  it.each(['gzip', 'zstd'] as const)('skips and reports a %s decompression bomb', async (compression) => {
    await loadCompression()
    await write(compression, [{ key: 'a', value: '' }])
    const records = encodeBatch({
      compression,
      records: [{ key: null, value: Buffer.alloc(12 << 20), timestamp }],
    })
    const cluster = await api.kafka()
    const topicId = (await cluster.topic(compression)).id
    await cluster.sendToAny('Produce', {
      acks: -1,
      timeoutMs: 20_000,
      topicData: [{ name: compression, topicId, partitionData: [{ index: 0, records }] }],
    })
    expect(await search(compression)).toMatchObject({
      records: [{ key: 'a' }],
      skipped: [{ offset: 1, end: 2 }],
    })
    expect((await api.call('GET', `/v1/topics/${compression}/partitions/0/records/1`)).status).toBe(422)
    expect((await api.call('POST', `/v1/dead-letters/${compression}/redrive`, {})).status).toBe(409)
  })

  it('charges scanned bytes to the quota, even if nothing matches', async () => {
    const own = await AdminApi.start()
    onTestFinished(() => own.stop())
    await write('t', [{ value: 'x'.repeat(100_000) }], own)
    const cluster = await own.kafka()
    await cluster.sendToAny('AlterClientQuotas', {
      entries: [
        {
          entity: [{ entityType: 'user', entityName: null }],
          ops: [{ key: 'consumer_byte_rate', value: 100, remove: false }],
        },
      ],
    })
    const scan = () =>
      fetch(`${own.httpUrl}/v1/topics/t/records/search?text=y`, { signal: AbortSignal.timeout(300) }).catch(
        () => null,
      )
    await expect
      .poll(
        async () =>
          (await Promise.all([scan(), own.call('GET', '/v1/topics/t/records?cursor=latest')]))[1].status,
        WAIT,
      )
      .toBe(429)
  })

  it('reads from three brokers, and reports the partition of a stopped one', async () => {
    const three = await AdminApi.start({ brokerCount: 3 })
    onTestFinished(() => three.stop())
    await cli('topic create t -p 3 --replication-factor 1', three)
    await write(
      't',
      [0, 1, 2].map((partition) => ({ partition, value: 'x'.repeat(200_000) })),
      three,
    )
    expect((await search('t', '', three)).records).toHaveLength(3)
    await three.brokers.pop()!.stop()
    await expect
      .poll(() => search('t', '', three), WAIT)
      .toMatchObject({ records: [{}, {}], unavailable_partitions: [expect.any(Number)] })
    const { next, unavailable_partitions } = await search('t', 'timestamp=1700000000000', three)
    expect(next.replace(/_before_1700000000000$/, '').split('.')[unavailable_partitions[0]!]).toBe('')
    const fromOffset = await search('t', 'offset=7', three)
    expect(fromOffset.next.split('.')[unavailable_partitions[0]!]).toBe('7')
  })

  it('continues a partition that had no leader at the time at which the search started', async () => {
    await cli('topic create returned')
    const nowMs = Date.now()
    await write(
      'returned',
      [3, 2, 1].map((age) => ({ value: `${age}`, timestamp: nowMs - age })),
    )
    const { records } = await search('returned', `direction=forward&cursor=0_since_${nowMs - 2}`)
    expect(records.map(({ value }) => value)).toEqual(['2', '1'])
  })
})

describe('dead letters', () => {
  const letters = async (topic: string, query = '') =>
    (await api.call<DeadLetterPage>('GET', `/v1/dead-letters/${topic}/records?${query}`)).body.records
  const failure = (topic: string, reason: string) => ({
    '__connect.errors.topic': topic,
    '__connect.errors.exception.message': reason,
  })
  async function redrive(topic: string, request: RedriveRequest = {}) {
    let count = 0
    for (let body = { only_to: ['bills', 'later', 'events'], ...request }; body.ranges?.length !== 0; ) {
      const result = (await api.call<RedriveResult>('POST', `/v1/dead-letters/${topic}/redrive`, body)).body
      count += result.sent[0]?.records ?? 0
      body = { ...body, ranges: result.remaining }
    }
    return count
  }

  it('redrives selected records and then the rest, once each, with the same progress as the CLI', async () => {
    await cli('topic create bills')
    await write(
      'failed',
      [...'abcde'].map((key) => ({
        key,
        value: '',
        headers: failure('bills', key === 'e' ? 'timeout' : 'declined'),
      })),
    )
    expect((await api.call('GET', '/v1/dead-letters?search=failed')).body['topics']).toEqual([])
    expect((await api.call('GET', '/v1/dead-letters?search=failed&inspect=true')).body['topics']).toEqual([
      { name: 'failed' },
    ])
    expect((await api.call('POST', '/v1/dead-letters/failed/redrive', {})).body).toMatchObject({
      sent: [],
      unconfirmed: [{ topic: 'bills', records: 5 }],
    })
    expect(await redrive('failed', { dry_run: true })).toBe(5)
    const range = { partition: 0, offset: 3, end: 4 }
    expect(await redrive('failed', { ranges: [range, range] })).toBe(1)
    await cli('dlq redrive failed --only-to bills --record 0/1 --record 0/3')
    expect(await letters('failed', 'pending=true&reason=decl')).toMatchObject([{ key: 'c' }, { key: 'a' }])
    expect((await api.call('GET', '/v1/dead-letters/failed')).body).toMatchObject({
      records: 5,
      pending: 3,
      reasons: [{ reason: 'declined', count: 4 }, {}],
    })
    expect(await redrive('failed', { reason: 'timeout' })).toBe(1)
    expect([await redrive('failed'), await redrive('failed')]).toEqual([2, 0])
    await expect.poll(() => keys('bills', 'direction=forward'), WAIT).toBe('dbeac')
  })

  it('counts scattered records in a dry run, and overlapping ranges once', async () => {
    const records = Array.from({ length: 700 }, (_, index) => ({
      value: '',
      headers: failure('bills', index % 2 ? 'odd' : 'even'),
    }))
    for (const half of [records, records]) await write('mixed.dlq', half)
    expect(await redrive('mixed.dlq', { dry_run: true, reason: 'odd' })).toBe(700)
    const ranges = [5, 0, 6].map((offset) => ({ partition: 0, offset, end: offset + 10 }))
    expect(await redrive('mixed.dlq', { dry_run: true, ranges })).toBe(16)
  })

  it('keeps records pending if their topic is missing', async () => {
    await write('orphans.dlq', [{ value: '', headers: failure('orphans', 'x') }])
    expect((await api.call('POST', '/v1/dead-letters/orphans.dlq/redrive', {})).status).toBe(404)
    expect(await letters('orphans.dlq')).toMatchObject([{ redriven: false }])
  })

  it('redrives a delayed record without replacing a newer one that has its schedule ID', async () => {
    await cli('topic create later -c delayed.target=inbox')
    expect((await api.call('GET', '/v1/delayed')).body['topics']).toEqual([
      { name: 'later', target: 'inbox' },
    ])
    await write('later', [{ key: 'a', value: '', headers: { 'schedule-id': 'id', 'deliver-after': '0' } }])
    await expect
      .poll(() => letters('later.dlq'), WAIT)
      .toMatchObject([{ source: { kind: 'delayed', name: 'later' }, origin: { offset: 0 } }])
    await cli('topic create inbox')
    await write('later', [{ key: 'b', value: '', headers: { 'schedule-id': 'id', 'deliver-after': '1h' } }])
    expect(await redrive('later.dlq')).toBe(1)
    await expect.poll(() => keys('inbox'), WAIT).toBe('a')
    expect((await api.call('GET', '/v1/delayed/later')).body['records']).toMatchObject([
      { schedule_id: 'id' },
    ])
  })

  it('redelivers a failed record to only its webhook, with the same message ID and headers', async () => {
    const fixture = await WebhookFixture.start('orders')
    onTestFinished(() => fixture.stop())
    const { receiver } = fixture
    const received: unknown[] = []
    receiver.respond = ({ path, headers, body }) =>
      path === '/crm' && received.push([headers['webhook-id'], JSON.parse(body)]) === 1 ? { status: 500 } : {}
    for (const id of ['crm', 'other'])
      await fixture.request('PUT', `/${id}`, {
        url: `${receiver.url}/${id}`,
        topics: ['orders'],
        retry: { schedule_ms: [] },
      })
    await fixture.request('POST', '/v1/topics/orders/records', [
      { value: '{"id":1}', headers: { valueOf: 'kept' } },
    ])
    const read = async (path: string) => (await fixture.request<DeadLetterPage>('GET', path)).body.records
    await expect
      .poll(() => read('/v1/dead-letters/orders.dlq/records'), WAIT)
      .toMatchObject([{ source: { kind: 'webhook', name: 'crm' }, redrive_topic: 'orders' }])
    await fixture.request('POST', '/v1/dead-letters/orders.dlq/redrive', {})
    expect(await fixture.attempts('crm', 1, '&state=delivered')).toMatchObject([{ offset: 0 }])
    expect(received).toEqual([[expect.any(String), { id: 1 }], received[0]])
    const last = await fixture.produce('orders', '{"id":2}')
    expect((await fixture.attempts('other', 2)).map(({ offset }) => offset).sort()).toEqual([0, last])
    expect(await read('/v1/topics/orders/records/search?header=valueOf')).toHaveLength(1)
  })

  it('addresses a redriven record to its webhook, and never to an internal topic', async () => {
    await cli('topic create events')
    const headers = { [WEBHOOK_ENDPOINT_HEADER]: 'crm', '__connect.errors.connector.name': 'webhook crm' }
    await write(
      'events.dlq',
      ['events', WEBHOOK_CALLS_TOPIC].map((topic) => ({
        value: '',
        headers: { ...headers, ...failure(topic, '500') },
      })),
    )
    expect(await letters('events.dlq')).toMatchObject([
      { redrive_topic: null },
      { source: { kind: 'webhook', name: 'crm' } },
    ])
    expect(await redrive('events.dlq')).toBe(1)
    await expect
      .poll(async () => (await search('events', `header=${WEBHOOK_ENDPOINT_HEADER}=crm`)).records, WAIT)
      .toHaveLength(1)
  })
})
