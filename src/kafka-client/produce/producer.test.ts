import { createHook } from 'node:async_hooks'
import { describe, expect, it, onTestFinished } from 'vitest'
import { type FakeBroker, HANG_UP, NO_RESPONSE } from '../../../test/support/fakes/fake-broker.ts'
import { FakeCluster, type Leaders, topicId } from '../../../test/support/fakes/fake-cluster.ts'
import { advanceUntilSettled, nextTurn, until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { RequestOf, ResponseOf } from '../../protocol/api.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import {
  defaultProduceResponse,
  defaultProduceResponseResponse,
  defaultProduceResponseResponsePartitionResponse,
} from '../../protocol/generated/produce-fetch.ts'
import { defaultInitProducerIdResponse } from '../../protocol/generated/transactions.ts'
import {
  batchBaseSequence,
  batchProducerEpoch,
  batchProducerId,
  batchRecordCount,
} from '../../protocol/record-batch.ts'
import { decodeRecords } from '../../protocol/records.ts'
import { InvalidOperationError } from '../client-error.ts'
import { Cluster } from '../cluster.ts'
import { Producer, type ProducerOptions } from './producer.ts'

/** Returns the error code of the fake broker for a batch, or 0 to store the batch. */
type BatchValidator = (batch: Buffer, partition: number) => number

async function setUp(leaders: Leaders, options: ProducerOptions, brokers = 1) {
  const environment = new ManualEnvironment()
  const fake = await FakeCluster.listen(brokers, leaders)
  onTestFinished(() => fake.close())
  const log = new Map<string, string[]>()
  const validator: { current: BatchValidator } = { current: () => 0 }
  for (const broker of fake.brokers)
    broker.handlers.Produce = (request) =>
      request.acks === 0 ? NO_RESPONSE : store(request, log, validator.current)
  const cluster = await Cluster.open({ bootstrap: fake.bootstrap, environment })
  onTestFinished(() => cluster.close())
  const producer = new Producer(cluster, options)
  const settle = <T>(promise: Promise<T>): Promise<T> => advanceUntilSettled(environment, promise)
  return { environment, fake, cluster, producer, log, validator, settle, broker: fake.broker(1) }
}

function store(
  request: RequestOf<'Produce'>,
  log: Map<string, string[]>,
  validate: BatchValidator,
): ResponseOf<'Produce'> {
  return {
    ...defaultProduceResponse(),
    responses: request.topicData.map(({ name, topicId: id, partitionData }) => ({
      ...defaultProduceResponseResponse(),
      name,
      topicId: id,
      partitionResponses: partitionData.map(({ index, records }) => {
        const errorCode = validate(records!, index)
        const stored = log.get(`${index}`) ?? []
        log.set(`${index}`, stored)
        const baseOffset = errorCode === 0 ? stored.length : -1
        if (errorCode === 0) stored.push(...valuesOf(records!))
        return { ...defaultProduceResponseResponsePartitionResponse(), index, errorCode, baseOffset }
      }),
    })),
  }
}

const valuesOf = (batch: Buffer): string[] => decodeRecords(batch).map(({ value }) => `${value}`)
const record = (value: string, partition = 0) => ({ value: Buffer.from(value), partition })
const batchesOf = (broker: FakeBroker): Buffer[] =>
  broker
    .requestsOf('Produce')
    .flatMap(({ topicData }) =>
      topicData.flatMap((topic) => topic.partitionData.map(({ records }) => records!)),
    )

describe('batching', () => {
  it('accumulates records for lingerMs and sends them as one batch', async () => {
    const { environment, producer, broker, cluster } = await setUp({ t: [1] }, { lingerMs: 50 })
    await cluster.topic('t')
    const sent = Promise.all(['a', 'b', 'c'].map((value) => producer.send('t', record(value))))
    await until(() => environment.pendingTimers > 0)
    environment.advance(49)
    expect(broker.requestsOf('Produce')).toHaveLength(0)
    environment.advance(1)
    expect((await sent).map(({ offset }) => offset)).toEqual([0, 1, 2])
    expect(batchesOf(broker).map(valuesOf)).toEqual([['a', 'b', 'c']])
  })

  it('creates no promise for each record of sendAll, and reports each offset', async () => {
    const { producer, log } = await setUp({ t: [1] }, { lingerMs: 1e9 })
    const values = Array.from({ length: 3_000 }, (_, index) => String(index))
    const offsets: string[] = []
    let promiseCount = 0
    const hook = createHook({ init: (_id, type) => (promiseCount += Number(type === 'PROMISE')) }).enable()
    onTestFinished(() => void hook.disable())
    producer.sendAll(
      't',
      values.map((value) => record(value)),
      {
        onStored: (_partition, offset) => offsets.push(String(offset)),
        onFailed: (error) => offsets.push(String(error)),
      },
    )
    await producer.flush()
    expect(promiseCount).toBeLessThan(values.length / 5)
    expect([offsets.join(), log.get('0')!.join()]).toEqual([values.join(), values.join()])
  })

  it('sends nothing after a record of sendAll that names a missing partition', async () => {
    const { producer, log } = await setUp({ t: [1] }, { lingerMs: 1e9 })
    const errors: unknown[] = []
    const records = [record('a'), record('b', 7), record('c')]
    producer.sendAll('t', records, { onStored: () => {}, onFailed: (error) => errors.push(error) })
    await producer.flush()
    expect(errors).toEqual([expect.any(InvalidOperationError), errors[0]])
    expect(log.get('0')).toEqual(['a'])
  })

  it('puts an oversized record in its own batch', async () => {
    const { producer, broker } = await setUp({ t: [1] }, { lingerMs: 1e9, batchBytesMax: 200 })
    const values = ['a', 'x'.repeat(500), 'b']
    const sent = Promise.all(values.map((value) => producer.send('t', record(value))))
    await producer.flush()
    await sent
    expect(batchesOf(broker).map(valuesOf)).toEqual([['a'], ['x'.repeat(500)], ['b']])
  })

  it('accumulates records while a batch for the partition is in flight', async () => {
    const { producer, broker, log } = await setUp({ t: [1] }, { lingerMs: 0 })
    let release = (): void => {}
    const gate = new Promise<void>((resolve) => {
      release = resolve
    })
    const original = broker.handlers.Produce!
    broker.handlers.Produce = async (request, call) => {
      if (valuesOf(request.topicData[0]!.partitionData[0]!.records!)[0] === 'first') await gate
      return original(request, call)
    }
    const first = producer.send('t', record('first'))
    const flushing = producer.flush()
    await until(() => broker.requestsOf('Produce').length === 1)
    const rest = Promise.all(['a', 'b'].map((value) => producer.send('t', record(value))))
    release()
    await flushing
    await producer.flush()
    expect((await rest).map(({ offset }) => offset)).toEqual([1, 2])
    expect((await first).offset).toBe(0)
    expect(log.get('0')).toEqual(['first', 'a', 'b'])
    expect(broker.requestsOf('Produce')).toHaveLength(2)
  })

  it('sends one request per leader, with topic IDs', async () => {
    const { producer, fake } = await setUp({ t: [1, 2, 1] }, {}, 2)
    const sent = Promise.all([0, 1, 2].map((partition) => producer.send('t', record('v', partition))))
    await producer.flush()
    await sent
    expect(
      fake.brokers.map((broker) =>
        broker.requestsOf('Produce').map(({ topicData }) => topicData[0]!.partitionData.length),
      ),
    ).toEqual([[2], [1]])
    expect(fake.broker(1).requestsOf('Produce')[0]!.topicData[0]!.topicId).toBe(topicId('t'))
  })

  it('applies backpressure while the buffer is full', async () => {
    const { producer, settle, log } = await setUp({ t: [1] }, { bufferBytesMax: 100, batchBytesMax: 60 })
    const values = Array.from({ length: 20 }, (_, index) => `record ${index}`)
    await settle(Promise.all(values.map((value) => producer.send('t', record(value)))))
    expect(log.get('0')).toEqual(values)
  })

  it('splits a batch on MESSAGE_TOO_LARGE', async () => {
    const { producer, settle, validator, log } = await setUp({ t: [1] }, {})
    validator.current = (batch) => (batchRecordCount(batch, 0) > 2 ? ERROR_CODES.MESSAGE_TOO_LARGE : 0)
    const values = ['a', 'b', 'c', 'd', 'e']
    const receipts = await settle(Promise.all(values.map((value) => producer.send('t', record(value)))))
    expect(log.get('0')).toEqual(values)
    expect(receipts.map(({ offset }) => offset)).toEqual([0, 1, 2, 3, 4])
  })
})

describe('error handling', () => {
  it('retries in order on the new leader', async () => {
    const { producer, fake, settle, validator, log } = await setUp({ t: [1] }, {}, 2)
    let rejected = 0
    validator.current = () => {
      if (fake.leaders['t']![0] === 2) return 0
      if (++rejected === 3) fake.leaders = { t: [2] }
      return ERROR_CODES.NOT_LEADER_OR_FOLLOWER
    }
    const sent = Promise.all(['a', 'b', 'c'].map((value) => producer.send('t', record(value))))
    await settle(sent)
    expect(log.get('0')).toEqual(['a', 'b', 'c'])
    expect(fake.broker(2).requestsOf('Produce')).toHaveLength(1)
  })

  it('preserves order while records wait for topic metadata', async () => {
    for (let seed = 1; seed <= 20; seed++) {
      const { environment, producer, fake, broker, settle, validator, log } = await setUp(
        { t: [1] },
        { lingerMs: 0 },
      )
      const random = new ManualEnvironment({ seed })
      // Half of the metadata lookups fail, as do the first writes. Both are retried after random delays.
      broker.handlers.Metadata = (request) => {
        if (random.random() < 0.5) return fake.metadata(request)
        const topics = request.topics?.map(({ name }) => ({ name: name === 't' ? 'elsewhere' : name }))
        const original = fake.metadata({ ...request, topics: topics as typeof request.topics })
        return { ...original, topics: original.topics.map((topic) => ({ ...topic, name: 't' })) }
      }
      let tries = 0
      validator.current = () => (++tries < 8 ? ERROR_CODES.NOT_LEADER_OR_FOLLOWER : 0)
      const values = Array.from({ length: 30 }, (_, index) => String(index))
      const sent: Promise<unknown>[] = []
      for (const value of values) {
        sent.push(producer.send('t', record(value)))
        for (let turn = random.random() * 6; turn > 0; turn--) {
          await nextTurn()
          environment.advance(random.random() * 40)
        }
      }
      await settle(Promise.all(sent))
      expect(log.get('0')).toEqual(values)
    }
  })

  it('fails only the affected records on a non-retriable error', async () => {
    const { producer, settle, validator, log } = await setUp({ t: [1, 1] }, {})
    validator.current = (_, partition) => (partition === 1 ? ERROR_CODES.INVALID_RECORD : 0)
    const [good, bad] = await settle(
      Promise.allSettled([producer.send('t', record('a')), producer.send('t', record('b', 1))]),
    )
    expect(good).toMatchObject({ status: 'fulfilled' })
    expect(bad).toMatchObject({
      reason: { name: 'INVALID_RECORD', message: expect.stringContaining('cannot write to t [1]') },
    })
    validator.current = () => 0
    await settle(producer.send('t', record('c', 1)))
    expect(log.get('1')).toEqual(['c'])
  })

  it('fails with the last error when the delivery timeout expires', async () => {
    const { producer, settle, broker } = await setUp({ t: [1] }, { deliveryTimeoutMs: 2_000 })
    broker.handlers.Produce = () => HANG_UP
    await expect(settle(producer.send('t', record('a')))).rejects.toMatchObject({ name: 'ConnectionError' })
    expect(broker.requestsOf('Produce').length).toBeGreaterThan(2)
  })

  it('rejects a record for an unknown partition or after close', async () => {
    const { producer } = await setUp({ t: [1] }, {})
    await expect(producer.send('t', record('a', 5))).rejects.toEqual(
      new InvalidOperationError('partition 5 does not exist: topic t has only partition 0'),
    )
    await producer.close()
    await expect(producer.send('t', record('a'))).rejects.toEqual(
      new InvalidOperationError('the producer is closed'),
    )
  })
})

describe('acks', () => {
  it('B3: acks=0 resolves without a response or an offset', async () => {
    const { producer, settle, broker } = await setUp({ t: [1] }, { acks: 0 })
    expect(await settle(producer.send('t', record('a')))).toMatchObject({ offset: -1 })
    await until(() => broker.requestsOf('Produce').length === 1)
  })

  it('idempotence requires acks=all', async () => {
    const { cluster } = await setUp({}, {})
    expect(() => new Producer(cluster, { idempotent: true, acks: 1 })).toThrow(InvalidOperationError)
  })
})

describe('idempotence', () => {
  it('G1: assigns sequence numbers per partition and keeps them on retry', async () => {
    const { producer, settle, validator, broker } = await setUp({ t: [1, 1] }, { idempotent: true })
    broker.handlers.InitProducerId = () => ({
      ...defaultInitProducerIdResponse(),
      producerId: 77,
      producerEpoch: 0,
    })
    broker.dropConnections()
    let tries = 0
    validator.current = () => (++tries === 2 ? ERROR_CODES.REQUEST_TIMED_OUT : 0)
    const sendAll = async (...values: string[]): Promise<void> => {
      await settle(Promise.all(values.map((value) => producer.send('t', record(value)))))
    }
    await sendAll('a', 'b')
    await sendAll('c')
    await sendAll('d')
    const sequences = batchesOf(broker).map((batch) => batchBaseSequence(batch, 0))
    expect(sequences).toEqual([0, 2, 2, 3])
    expect(batchesOf(broker).every((batch) => batchProducerId(batch, 0) === 77)).toBe(true)
    expect(broker.requestsOf('InitProducerId')).toHaveLength(1)
  })

  it('preserves sequence numbers when splitting a batch', async () => {
    const { producer, settle, validator, broker } = await setUp({ t: [1] }, { idempotent: true })
    broker.handlers.InitProducerId = () => ({
      ...defaultInitProducerIdResponse(),
      producerId: 1,
      producerEpoch: 0,
    })
    broker.dropConnections()
    validator.current = (batch) => (batchRecordCount(batch, 0) > 2 ? ERROR_CODES.MESSAGE_TOO_LARGE : 0)
    await settle(Promise.all(['a', 'b', 'c', 'd'].map((value) => producer.send('t', record(value)))))
    await settle(producer.send('t', record('e')))
    expect(batchesOf(broker).map((batch) => batchBaseSequence(batch, 0))).toEqual([0, 0, 2, 4])
  })

  it.each([
    ['INVALID_RECORD', [100, 1, 0]],
    ['OUT_OF_ORDER_SEQUENCE_NUMBER', [100, 1, 0]],
    ['INVALID_PRODUCER_EPOCH', [101, 0, 0]],
  ] as const)('restarts the sequence of only the partition that returned %s', async (name, restarted) => {
    const { producer, settle, validator, broker } = await setUp({ t: [1], other: [1] }, { idempotent: true })
    let next = 100
    broker.handlers.InitProducerId = () => ({
      ...defaultInitProducerIdResponse(),
      producerId: next++,
      producerEpoch: 0,
    })
    broker.dropConnections()
    await settle(producer.send('other', record('a')))
    validator.current = () => ERROR_CODES[name]
    await expect(settle(producer.send('t', record('b')))).rejects.toMatchObject({ name })
    validator.current = () => 0
    for (const topic of ['t', 'other']) await settle(producer.send(topic, record('c')))
    const fields = [batchProducerId, batchProducerEpoch, batchBaseSequence]
    expect(batchesOf(broker).map((batch) => fields.map((field) => field(batch, 0)))).toEqual([
      [100, 0, 0],
      [100, 0, 0],
      restarted,
      [100, 0, 1],
    ])
  })
})
