import { beforeAll, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../../../base/environment.ts'
import { ZERO_UUID } from '../../../../base/uuid.ts'
import { compress, DecompressionScratch, loadCompression } from '../../../../protocol/compression.ts'
import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import { BATCH_HEADER_BYTES, batchCompression, writeBatchCrc } from '../../../../protocol/record-batch.ts'
import { type BatchInput, encodeBatch } from '../../../../protocol/records.ts'
import { replaceBatchBody } from '../../../../protocol/records-body.ts'
import {
  CLOSE_CONNECTION,
  type HandlerResult,
  NO_RESPONSE,
  type RequestContext,
} from '../../../net/handler.ts'
import { BrokerOptions } from '../../../options/broker-options.ts'
import { type TopicConfig, topicConfigOf } from '../../../options/topic-config.ts'
import { recordsRejection, type ValidatedBatch } from '../../../partition/batch-validation.ts'
import { type BatchWork, processBatch } from '../../../partition/batch-work.ts'
import type { BatchWorkerPool } from '../../../partition/batch-worker-pool.ts'
import type { Partition } from '../../../partition/partition.ts'
import type { PartitionRegistry } from '../../../partition/partition-registry.ts'
import { RecentRejections } from '../../../partition/recent-produce-rejections.ts'
import { produceHandler } from './produce.ts'

const CONFIG = topicConfigOf(new Map(), BrokerOptions.from({ 'log.dirs': '/data' }))

const LARGE_BATCH_CONFIG: TopicConfig = { ...CONFIG, messageBytesMax: 20_000_000 }

type ProduceResult = HandlerResult<'Produce'> | Promise<HandlerResult<'Produce'>>

/** A recorded append. `validated` is null if the partition must validate the batch itself. */
interface Appended {
  readonly index: number
  readonly batch: Buffer
  readonly validated: ValidatedBatch | null
}

/**
 * Creates the handler with stubs: partitions that accept every batch in `appendMs`, and worker threads that
 * the test completes manually.
 */
function start(config: TopicConfig = CONFIG, { appendMs = 0, partitionCount = 5 } = {}) {
  const environment = new ManualEnvironment()
  const appended: Appended[] = []
  const partitionOf = (index: number) => ({
    index,
    config,
    recentRejections: new RecentRejections(environment),
    appendRejection: () => null,
    log: { writtenEndOffset: 1, appendRejection: () => null },
    append: (batch: Buffer, _: unknown, validated: ValidatedBatch | null) => {
      appended.push({ index, batch, validated })
      environment.advance(appendMs)
      return { errorCode: 0, baseOffset: 0, endOffset: 1, logAppendTimeMs: -1 }
    },
    producers: { needsTagCheck: () => false },
    replica: {
      isLeaderForClients: true,
      whenReached: (_: unknown, _end: number, _ms: number, waiter: { onComplete(errorCode: number): void }) =>
        waiter.onComplete(0),
    },
  })
  const partitions = Array.from({ length: partitionCount }, (_, index) => partitionOf(index))
  const registry = {
    get: (_: string, index: number) => partitions[index] as unknown as Partition,
    isInternal: () => false,
  } as unknown as PartitionRegistry
  const waiting: (() => void)[] = []
  const failing: ((error: Error) => void)[] = []
  const threads = {
    isReady: () => true,
    run: (_: object, batch: Buffer, work: BatchWork) =>
      new Promise((resolve, reject) => {
        waiting.push(() => resolve(processBatch(batch, work, new DecompressionScratch(0))))
        failing.push(reject)
      }),
  } as unknown as BatchWorkerPool
  const verifier = { admit: () => Promise.reject(new Error('unexpected transactional write')) }
  const handler = produceHandler(registry, verifier, threads, environment)
  const produceWith = (acks: number, index: number, batches: readonly (Buffer | null)[]): ProduceResult => {
    const partitionData = batches.map((records, at) => ({ index: index + at, records }))
    const topicData = [{ name: 't', topicId: ZERO_UUID, partitionData }]
    const request = { transactionalId: null, acks, timeoutMs: 1000, topicData }
    return handler(request, { apiVersion: 9, keepFrame() {} } as RequestContext)
  }
  const produceTo = (index: number, ...batches: (Buffer | null)[]) => produceWith(1, index, batches)
  const sendWithoutAcks = (...batches: (Buffer | null)[]) => produceWith(0, 0, batches)
  const send = (...batches: (Buffer | null)[]) => produceTo(0, ...batches)
  /** Returns the append order as indexes into `batches`, with -1 for any other batch. */
  const order = (...batches: readonly Buffer[]) => appended.map(({ batch }) => batches.indexOf(batch))
  return {
    environment,
    threads,
    waiting,
    failing,
    send,
    sendWithoutAcks,
    produceTo,
    produceWith,
    appended,
    order,
    partitions,
  }
}

/** Returns the error code of each partition. Throws unless the response was synchronous. */
function syncErrors(response: ProduceResult): number[] {
  if (response instanceof Promise || typeof response === 'symbol')
    throw new Error('expected a synchronous response')
  return response.responses.flatMap(({ partitionResponses }) =>
    partitionResponses.map((one) => one.errorCode),
  )
}

async function errorsOf(response: ProduceResult): Promise<number[]> {
  return syncErrors(await response)
}

/** Returns the validation error of an appended batch, or null if the batch is valid. */
function rejectionOf({ validated }: Appended): unknown {
  return validated === null ? 'not validated' : recordsRejection(validated.validation, validated.config)
}

function batchOf(bytes: number, overrides: Partial<BatchInput> = {}): Buffer {
  const value = Buffer.alloc(1000, 'some words that repeat, ')
  const records = Array.from({ length: Math.ceil(bytes / 1000) }, () => ({ timestamp: 5, key: null, value }))
  return encodeBatch({ records, ...overrides })
}

/** Record bytes below and above the limit for validation on the event loop. */
const SMALL = 20_000
const LARGE = 9_000_000
const CODECS = ['gzip', 'snappy', 'lz4', 'zstd'] as const

beforeAll(loadCompression)

describe('Produce batch validation', () => {
  it.each(CODECS)('validates and appends a small batch synchronously (%s)', (compression) => {
    const { send, appended, order } = start()
    const batch = batchOf(SMALL, { compression })
    expect(syncErrors(send(batch))).toEqual([0])
    expect([order(batch), appended.map(rejectionOf)]).toEqual([[0], [null]])
  })

  it('leaves uncompressed batches to the partition', () => {
    const { send, appended, order } = start()
    const batches = [batchOf(SMALL), batchOf(3_000_000)]
    expect(syncErrors(send(...batches))).toEqual([0, 0])
    expect(order(...batches)).toEqual([0, 1])
    expect(appended.map(rejectionOf)).toEqual(['not validated', 'not validated'])
  })

  it.each(CODECS)('validates a large batch on a worker thread (%s)', async (compression) => {
    const { send, appended, order, waiting } = start()
    const batch = batchOf(LARGE, { compression })
    const response = send(batch)
    await Promise.resolve()
    expect([appended.length, waiting.length]).toEqual([0, 1])
    waiting[0]!()
    expect(await errorsOf(response)).toEqual([0])
    expect([order(batch), appended.map(rejectionOf)]).toEqual([[0], [null]])
  })

  it('passes on the config used for validation even if the topic config has changed', async () => {
    const { send, waiting, appended, partitions } = start()
    const response = send(batchOf(LARGE, { compression: 'lz4' }))
    await Promise.resolve()
    partitions[0]!.config = { ...CONFIG, requiresKeys: true }
    waiting[0]!()
    await response
    expect(appended[0]!.validated!.config).toBe(CONFIG)
  })

  it('decompresses a gzip batch that understates its size on a worker thread', async () => {
    const { send, appended, waiting } = start()
    const batch = batchOf(LARGE, { compression: 'gzip' })
    batch.writeUInt32LE(100, batch.length - 4)
    writeBatchCrc(batch, 0)
    const response = send(batch)
    await Promise.resolve()
    waiting[0]!()
    await response
    expect(appended.map(rejectionOf)).toMatchObject([
      { errorCode: 87, message: expect.stringContaining('gzip') },
    ])
  })

  it('validates a very large uncompressed batch on a worker thread', async () => {
    const { send, environment, appended, waiting } = start(LARGE_BATCH_CONFIG)
    const response = send(batchOf(LARGE))
    while (waiting.length === 0) {
      environment.advance(1)
      await Promise.resolve()
    }
    waiting[0]!()
    await response
    expect(appended.map(rejectionOf)).toEqual([null])
  })

  it('rejects malformed batches and skips validation of oversized ones', () => {
    const { send, appended, order } = start()
    const damaged = batchOf(SMALL, { compression: 'gzip' })
    damaged[damaged.length - 1]! ^= 1
    const large = batchOf(2_000_000)
    const batches = [null, Buffer.alloc(0), Buffer.alloc(60, 0xff), damaged, large]
    const { INVALID_RECORD, CORRUPT_MESSAGE } = ERROR_CODES
    const errors = [INVALID_RECORD, INVALID_RECORD, CORRUPT_MESSAGE, CORRUPT_MESSAGE, 0]
    expect(syncErrors(send(...batches))).toEqual(errors)
    expect([order(large), appended.map(rejectionOf)]).toEqual([[0], ['not validated']])
  })
})

it('applies the timeout of a Produce request only to acks=all', () => {
  const { partitions, produceWith } = start()
  const writeMs = 2_000
  partitions[0]!.replica.whenReached = (_kind, _end, timeoutMs, waiter) =>
    waiter.onComplete(timeoutMs < writeMs ? ERROR_CODES.REQUEST_TIMED_OUT : 0)
  const errors = [1, -1].flatMap((acks) => syncErrors(produceWith(acks, 0, [batchOf(1)])))
  expect(errors).toEqual([0, ERROR_CODES.REQUEST_TIMED_OUT])
})

describe('time-sliced Produce', () => {
  async function nextIteration(environment: ManualEnvironment): Promise<void> {
    environment.advance(0)
    for (let step = 0; step < 10; step++) await Promise.resolve()
  }

  /** Runs event loop iterations until the handler responds, and returns the error codes. */
  async function runUntilResponse(
    environment: ManualEnvironment,
    response: ProduceResult,
  ): Promise<number[]> {
    let errors: number[] | null = null
    const done = errorsOf(response).then((codes) => {
      errors = codes
    })
    while (errors === null) await nextIteration(environment)
    await done
    return errors
  }

  it('serves other requests between large batches', async () => {
    const { environment, send, produceTo, appended, order } = start(LARGE_BATCH_CONFIG, { appendMs: 5 })
    const batches = [batchOf(5_000_000), batchOf(5_000_000)]
    const other = batchOf(SMALL)
    const response = send(...batches)
    expect(appended.length).toBe(0)
    await nextIteration(environment)
    expect(order(...batches)).toEqual([0])
    expect(syncErrors(produceTo(3, other))).toEqual([0])
    expect(await runUntilResponse(environment, response)).toEqual([0, 0])
    expect(order(...batches, other)).toEqual([0, 2, 1])
  })

  it('appends to many partitions in order and returns one response', async () => {
    const partitionCount = 1200
    const { environment, send, appended } = start(CONFIG, { appendMs: 1, partitionCount })
    const batches = Array.from({ length: partitionCount }, (_, index) => (index === 7 ? null : batchOf(1)))
    const response = send(...batches)
    expect(appended.length).toBe(0)
    await nextIteration(environment)
    expect(appended.length).toBe(5)
    const errors = await runUntilResponse(environment, response)
    expect(errors).toEqual(batches.map((batch) => (batch === null ? ERROR_CODES.INVALID_RECORD : 0)))
    expect(appended.map(({ index }) => index)).toEqual([...batches.keys()].filter((index) => index !== 7))
  })
})

describe('time-sliced Produce with acks=0', () => {
  it.each([
    ['closes the connection if a batch is rejected', null, CLOSE_CONNECTION],
    ['sends no response if all batches are accepted', batchOf(1), NO_RESPONSE],
  ])('%s', async (_, last, outcome) => {
    const { environment, sendWithoutAcks, appended } = start(CONFIG, { partitionCount: 600 })
    const response = sendWithoutAcks(...Array.from({ length: 599 }, () => batchOf(1)), last)
    expect(appended.length).toBe(0)
    environment.advance(0)
    expect(await response).toBe(outcome)
    expect(appended.length).toBe(last === null ? 599 : 600)
  })
})

describe('small compressed batches', () => {
  const MEDIUM = 100_000

  it.each(CODECS)(
    'go to worker threads while the event loop is busy decompressing (%s)',
    async (compression) => {
      const { environment, produceTo, appended, order, waiting } = start()
      // Fast codecs need larger batches to outweigh the cost of the thread handoff.
      const bytes = compression === 'lz4' || compression === 'zstd' ? 4 * MEDIUM : MEDIUM
      const batches = [0, 1, 2, 3].map(() => batchOf(bytes, { compression }))
      expect(syncErrors(produceTo(0, batches[0]!))).toEqual([0])
      const second = produceTo(1, batches[1]!)
      expect(order(...batches)).toEqual([0])
      environment.advance(100)
      const third = produceTo(2, batches[2]!)
      await Promise.resolve()
      expect([appended.length, waiting.length]).toEqual([1, 2])
      for (const finish of waiting) finish()
      await Promise.all([second, third])
      expect(appended.map(rejectionOf)).toEqual([null, null, null])
      environment.advance(100)
      expect(syncErrors(produceTo(3, batches[3]!))).toEqual([0])
    },
  )

  it('stay on the event loop if they are cheap or no worker thread is ready', () => {
    const { produceTo, threads } = start()
    const produceTwice = (bytes: number) => {
      for (const index of [0, 1])
        expect(syncErrors(produceTo(index, batchOf(bytes, { compression: 'snappy' })))).toEqual([0])
    }
    produceTwice(SMALL)
    Object.assign(threads, { isReady: () => false })
    produceTwice(MEDIUM)
    produceTwice(1_000_000)
  })

  it('are retried as large batches if they exceed their declared size', async () => {
    const { produceTo, appended, waiting } = start()
    produceTo(0, batchOf(MEDIUM, { compression: 'gzip' }))
    // Two gzip members: the final trailer holds the size of the last member only.
    const plain = batchOf(MEDIUM)
    const body = plain.subarray(BATCH_HEADER_BYTES)
    const halves = [body.subarray(0, 60_000), body.subarray(60_000)].map((half) => compress('gzip', half))
    const response = produceTo(1, replaceBatchBody(plain, 0, Buffer.concat(halves), 'gzip'))
    for (const step of [0, 1]) {
      while (waiting.length === step) await Promise.resolve()
      waiting[step]!()
    }
    await response
    expect(appended.map(rejectionOf)).toEqual([null, null])
  })
})

describe('Produce requests that follow a pending request', () => {
  it('G6: stay in order per partition and do not wait for other partitions', async () => {
    const { produceTo, order, waiting } = start()
    const large = batchOf(LARGE, { compression: 'gzip' })
    const next = batchOf(SMALL)
    const other = batchOf(SMALL, { compression: 'lz4' })
    const first = produceTo(0, large)
    const second = produceTo(0, next)
    expect(syncErrors(produceTo(1, other))).toEqual([0])
    expect(order(other)).toEqual([0])
    await Promise.resolve()
    waiting[0]!()
    await Promise.all([first, second])
    expect(order(large, next, other)).toEqual([2, 0, 1])
    expect(syncErrors(produceTo(0, batchOf(SMALL)))).toEqual([0])
  })

  it('G6: stay in order if a request in between fails with an internal error', async () => {
    const { produceTo, order, waiting, failing } = start()
    const batches = [LARGE, LARGE, SMALL].map((bytes) => batchOf(bytes, { compression: 'gzip' }))
    const [first, second, third] = batches.map((batch) => produceTo(0, batch))
    await Promise.resolve()
    failing[1]!(new Error('no memory'))
    await expect(second).rejects.toThrow('no memory')
    expect(order(...batches)).toEqual([])
    waiting[0]!()
    await Promise.all([first, third])
    expect(order(...batches)).toEqual([0, 2])
  })
})

describe('recompression', () => {
  it('validates a batch and converts it to the codec of the topic', async () => {
    const { send, appended, waiting } = start({ ...CONFIG, codec: 'lz4' })
    const response = send(batchOf(SMALL, { compression: 'gzip' }))
    await Promise.resolve()
    waiting[0]!()
    await response
    expect([batchCompression(appended[0]!.batch, 0), rejectionOf(appended[0]!)]).toEqual(['lz4', null])
  })

  it('passes an oversized batch on unchanged, even if it would fit when compressed', async () => {
    const { send, appended, order } = start({ ...CONFIG, codec: 'lz4' })
    const batch = batchOf(2_000_000)
    await send(batch)
    expect([order(batch), appended.map(rejectionOf)]).toEqual([[0], ['not validated']])
  })

  it('rejects a batch that is too large after conversion', async () => {
    const { send, appended, waiting } = start({ ...CONFIG, codec: 'none' })
    const response = send(batchOf(8_000_000, { compression: 'gzip' }))
    await Promise.resolve()
    waiting[0]!()
    expect(await errorsOf(response)).toEqual([ERROR_CODES.MESSAGE_TOO_LARGE])
    expect(appended).toEqual([])
  })

  it('limits output bytes per request and the number of concurrent requests', async () => {
    const { produceTo, appended, waiting } = start({ ...LARGE_BATCH_CONFIG, codec: 'none' })
    const bombs = Array.from({ length: 5 }, () => batchOf(15_000_000, { compression: 'gzip' }))
    const responses: ProduceResult[] = [produceTo(0, ...bombs)]
    for (let index = 0; index < 5; index++)
      responses.push(produceTo(index, batchOf(SMALL, { compression: 'lz4' })))
    for (let index = 0; index < 5; index++) await Promise.resolve()
    expect(waiting.length).toBe(5 + 3)
    for (let at = 0; at < waiting.length; at++) {
      waiting[at]!()
      for (let turn = 0; turn < 20; turn++) await Promise.resolve()
    }
    const errors = await Promise.all(responses.map(errorsOf))
    expect(errors).toEqual([[0, 0, 0, 0, ERROR_CODES.MESSAGE_TOO_LARGE], [0], [0], [0], [0], [0]])
    expect(appended.length).toBe(4 + 5)
  })

  it('uses the topic config from arrival time after waiting for memory', async () => {
    const config: TopicConfig = { ...LARGE_BATCH_CONFIG, codec: 'none' }
    const { produceTo, appended, waiting, partitions } = start(config)
    const responses = [0, 1, 2, 3, 4].map((index) => produceTo(index, batchOf(SMALL, { compression: 'lz4' })))
    partitions[4]!.config = { ...config, decompressesBatches: true }
    for (let at = 0; at < responses.length; at++) {
      while (waiting.length <= at) await Promise.resolve()
      waiting[at]!()
    }
    await Promise.all(responses)
    expect(appended[4]!.validated!.config).toBe(config)
  })

  it('passes an unreadable batch on unchanged, with its validation error', async () => {
    const { send, appended, order, waiting } = start({ ...CONFIG, codec: 'lz4' })
    const batch = batchOf(SMALL)
    batch[61] = 3
    writeBatchCrc(batch, 0)
    const response = send(batch)
    await Promise.resolve()
    waiting[0]!()
    await response
    expect([order(batch), appended.map(rejectionOf)]).toMatchObject([[0], [{ errorCode: 87 }]])
  })
})
