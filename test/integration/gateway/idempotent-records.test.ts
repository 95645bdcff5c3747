import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { batchCompression } from '../../../src/protocol/record-batch.ts'
import { KEYED_PRODUCER_ID_MIN } from '../../../src/protocol/record-batch-key.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { passwordOf } from '../../support/brokers/multi-auth-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { openApiFetch } from '../../support/clients/openapi-fetch.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { MemoryBackups } from '../../support/fixtures/memory-backups.ts'

interface Outcome {
  readonly status: number
  readonly type?: string
  readonly records: { partition: number; offset: number; timestamp: number; value?: string }[]
}

const validatedFetch = openApiFetch()
const KEYED = [...'abcdefgh'].map((key) => ({ key, value: key }))
const problem = (status: number, name: string) => ({ status, type: `urn:millrace:problem:${name}` })

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices()
})
afterAll(() => broker.stop())

async function post(topic: string, key: string, body: unknown, to = broker, headers = {}): Promise<Outcome> {
  const response = await validatedFetch(`${to.httpUrl}/v1/topics/${topic}/records`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': key, ...headers },
    body: JSON.stringify(body),
  })
  return { ...((await response.json()) as Outcome), status: response.status }
}

async function read(topic: string, from = broker): Promise<Outcome['records']> {
  return ((await (await fetch(`${from.httpUrl}/v1/topics/${topic}/records`)).json()) as Outcome).records
}

async function cli(line: string, on = broker): Promise<void> {
  const result = await runCli(on.port, line)
  expect(result, result.notes.join()).toMatchObject({ exitCode: 0 })
}

describe('a write with an Idempotency-Key', () => {
  it('is stored once across partitions, concurrent retries and a restart', async () => {
    await cli('topic create spread -p 3')
    const body = [...KEYED, { value: 'no key' }, { value: 'old', partition: 2, timestamp: 5 }]
    const [first, second] = await Promise.all([post('spread', 'one', body), post('spread', 'one', body)])
    expect(new Set(first.records.map(({ partition }) => partition)).size).toBe(3)
    expect(second).toEqual(first)
    await broker.restart()
    expect(await post('spread', 'one', body)).toEqual(first)
    const stored = await read('spread')
    expect(stored).toHaveLength(body.length)
    for (const [index, { value }] of body.entries())
      expect(stored.find((record) => record.value === value)).toMatchObject(first.records[index]!)
  })

  it('rejects other records under its key, but not another trace or member order', async () => {
    const record = (json: object, traceparent: string) => ({ value: { json }, headers: { traceparent } })
    const first = await post('created', 'one', record({ a: 1, b: 2 }, 'x'))
    expect(await post('created', 'one', record({ b: 2, a: 1 }, 'y'))).toEqual(first)
    const reused = problem(422, 'idempotency-key-reused')
    expect(await post('created', 'one', record({ a: 2, b: 1 }, 'x'))).toMatchObject(reused)
    expect(await post('created', 'two', record({ a: 1, b: 2 }, 'x'))).toMatchObject({
      records: [{ offset: 1 }],
    })
  })

  it('keeps only the latest request of a slot', async () => {
    const send = (sequence: number, value = 'v') => post('slots', `millrace-slot:s:${sequence}`, { value })
    for (const [offset, sequence] of [1, 2, 4_095, 4_096, 10 ** 14].entries())
      for (const outcome of [await send(sequence), await send(sequence)])
        expect(outcome).toMatchObject({ records: [{ offset }] })
    expect(await send(2)).toMatchObject(problem(409, 'idempotency-key-superseded'))
    expect(await send(4_096, 'other')).toMatchObject(problem(422, 'idempotency-key-reused'))
  })

  it('completes a partly failed request after partitions were added', async () => {
    await cli('topic create partly -p 2 -c max.message.bytes=500')
    const body = [...KEYED, { key: 'a', value: 'x'.repeat(500) }]
    const failed = await post('partly', 'one', body)
    expect(failed.status).toBe(413)
    expect(failed.records.filter((receipt) => receipt !== null).length).toBeGreaterThan(0)
    await cli('topic alter partly --set max.message.bytes=5000')
    await cli('topic add-partitions partly --to 5')
    const completed = await post('partly', 'one', body)
    expect(completed).toMatchObject({ status: 200, records: failed.records.map((receipt) => receipt ?? {}) })
    await cli('topic add-partitions partly --to 7')
    await broker.restart()
    expect(await post('partly', 'one', body)).toEqual(completed)
    expect(await read('partly')).toHaveLength(body.length)
  })

  it("follows the topic's codec and timestamp type", async () => {
    await cli('topic create packed -c compression.type=zstd -c message.timestamp.type=LogAppendTime')
    const body = { value: 'x'.repeat(100_000), timestamp: 5 }
    const first = await post('packed', 'one', body)
    expect(await post('packed', 'one', body)).toEqual(first)
    expect(await read('packed')).toMatchObject(first.records)
    const { records } = await fetchOne(await broker.connect(), 'packed', { fetchOffset: 0 })
    expect(batchCompression(records as Buffer, 0)).toBe('zstd')
  })

  it('is validated like any other write, and cannot be forged by a Kafka client', async () => {
    await cli('topic create strict -c cleanup.policy=compact')
    expect(await post('strict', 'one', { value: 'v' })).toMatchObject(problem(422, 'record-rejected'))
    expect(await post('strict', 'one', { ...KEYED[0], partition: 1 })).toMatchObject({ status: 404 })
    const fence = { 'fence-lock': 'a', 'fence-token': '1' }
    expect(await post('strict', 'one', KEYED, broker, fence)).toMatchObject({ status: 400 })
    expect(await post('__consumer_offsets', 'one', KEYED)).toMatchObject({ status: 400 })
    const forged = batchOf(['a'], { producerId: KEYED_PRODUCER_ID_MIN, producerEpoch: 0, baseSequence: 0 })
    expect(await produce(await broker.connect(), 'strict', forged)).toMatchObject({
      errorCode: ERROR_CODES.INVALID_PRODUCER_ID_MAPPING,
    })
    expect(await post('strict', 'one', KEYED)).toMatchObject({ status: 200 })
  })
})

it('recognizes a retry after a restore from a backup', async () => {
  await cli('topic create saved -p 2')
  const receipts = await post('saved', 'one', KEYED)
  await cli('topic add-partitions saved --to 3')
  const backups = new MemoryBackups()
  await backups.takeFrom(broker)
  const fileSystem = await backups.restore()
  const restored = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, { fileSystem })
  onTestFinished(() => restored.stop())
  expect(await post('saved', 'one', KEYED, restored)).toEqual(receipts)
})

it('gives each user its own keys and its own share, and evicts no key at the limit', async () => {
  const settings = { 'http.idempotency.keys.max': '12', 'super.users': 'User:admin;User:alice' }
  const api = await AdminApi.start({ isSecured: true, settings })
  onTestFinished(() => api.stop())
  const send = (user: string, key: string) =>
    post('shared', key, { value: 'v' }, api.brokers[0]!, {
      authorization: `Basic ${btoa(`${user}:${passwordOf(user)}`)}`,
    })
  for (const key of ['millrace-slot:s:1', ...'abcdefgh']) expect((await send('alice', key)).status).toBe(200)
  expect(await send('alice', 'new')).toMatchObject(problem(503, 'idempotency-key-too-many'))
  expect(await send('alice', 'a')).toMatchObject({ records: [{ offset: 1 }] })
  expect(await send('admin', 'a')).toMatchObject({ records: [{ offset: 9 }] })
  expect(await send('alice', 'millrace-slot:s:2')).toMatchObject({ records: [{ offset: 10 }] })
  expect(await send('bob', 'a')).toMatchObject({ status: 403 })
})

it('recognizes a retry on any broker, and after its leader has stopped', async () => {
  const api = await AdminApi.start({ brokerCount: 3 })
  const [first, second] = api.brokers as [MemoryBroker, MemoryBroker]
  onTestFinished(() => api.stop())
  await vi.waitFor(() => cli('topic create events -p 3 -r 3', first), 20_000)
  const receipts = await post('events', 'one', KEYED, first)
  expect(await post('events', 'one', KEYED, second)).toEqual(receipts)
  await api.brokers.pop()!.stop()
  expect(await post('events', 'one', KEYED, second)).toEqual(receipts)
  expect(await vi.waitFor(() => read('events', first))).toHaveLength(KEYED.length)
})
