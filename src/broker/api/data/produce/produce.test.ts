import { beforeAll, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../../../base/environment.ts'
import { ZERO_UUID } from '../../../../base/uuid.ts'
import { compress, loadCompression, UnpackScratch } from '../../../../protocol/compression.ts'
import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import { BATCH_HEADER_BYTES, batchCompression, sealBatch } from '../../../../protocol/record-batch.ts'
import { type BatchInput, encodeBatch } from '../../../../protocol/records.ts'
import { withBody } from '../../../../protocol/records-body.ts'
import { type Answer, CLOSE_CONNECTION, NO_RESPONSE, type RequestContext } from '../../../net/handler.ts'
import { BrokerOptions } from '../../../options/broker-options.ts'
import { type TopicConfig, topicConfigOf } from '../../../options/topic-config.ts'
import type { BatchThreads } from '../../../partition/batch-threads.ts'
import { type BatchWork, workOn } from '../../../partition/batch-work.ts'
import type { Partition } from '../../../partition/partition.ts'
import { RecentRefusal } from '../../../partition/recent-refusal.ts'
import { type JudgedBatch, recordsRefusal } from '../../../partition/record-verdicts.ts'
import type { PartitionRegistry } from '../../../partition/registry.ts'
import { produceHandler } from './produce.ts'

const CONFIG = topicConfigOf(new Map(), BrokerOptions.from({ 'log.dirs': '/data' }))

/** A topic that takes large batches. */
const ROOMY: TopicConfig = { ...CONFIG, messageBytesMax: 20_000_000 }

type Produced = Answer<'Produce'> | Promise<Answer<'Produce'>>

/** An append that the partition was given: null as the verdict where it has to judge the batch itself. */
interface Appended {
  readonly index: number
  readonly batch: Buffer
  readonly judged: JudgedBatch | null
}

/** Partitions of a topic that take all they get, `appendMs` each; and threads that answer when the test lets them. */
function start(config: TopicConfig = CONFIG, { appendMs = 0, partitionCount = 5 } = {}) {
  const environment = new ManualEnvironment()
  const appended: Appended[] = []
  const partitionOf = (index: number) => ({
    index,
    config,
    refused: new RecentRefusal(environment),
    refusal: () => null,
    log: { writtenEndOffset: 1 },
    append: (batch: Buffer, _: unknown, judged: JudgedBatch | null) => {
      appended.push({ index, batch, judged })
      environment.advance(appendMs)
      return { errorCode: 0, baseOffset: 0, endOffset: 1, logAppendTimeMs: -1 }
    },
    replica: {
      answersAsLeader: true,
      whenReached: (_: unknown, _end: number, _ms: number, waiter: { reached(errorCode: number): void }) =>
        waiter.reached(0),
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
        waiting.push(() => resolve(workOn(batch, work, new UnpackScratch(0))))
        failing.push(reject)
      }),
  } as unknown as BatchThreads
  const gate = { admit: () => Promise.reject(new Error('no transactions here')) }
  const handler = produceHandler(registry, gate, threads, environment)
  const produceWith = (acks: number, index: number, batches: readonly (Buffer | null)[]): Produced => {
    const partitionData = batches.map((records, at) => ({ index: index + at, records }))
    const topicData = [{ name: 't', topicId: ZERO_UUID, partitionData }]
    const request = { transactionalId: null, acks, timeoutMs: 1000, topicData }
    return handler(request, { apiVersion: 9 } as RequestContext)
  }
  const produceTo = (index: number, ...batches: (Buffer | null)[]) => produceWith(1, index, batches)
  const sendUnanswered = (...batches: (Buffer | null)[]) => produceWith(0, 0, batches)
  const send = (...batches: (Buffer | null)[]) => produceTo(0, ...batches)
  /** The order in which these have been appended: −1 is another. */
  const order = (...batches: readonly Buffer[]) => appended.map(({ batch }) => batches.indexOf(batch))
  return {
    environment,
    threads,
    waiting,
    failing,
    send,
    sendUnanswered,
    produceTo,
    appended,
    order,
    partitions,
  }
}

/** The error codes of an answer, by partition. Fails where the request waits. */
function errorsNow(answer: Produced): number[] {
  if (answer instanceof Promise || typeof answer === 'symbol')
    throw new Error('not answered in the same turn')
  return answer.responses.flatMap(({ partitionResponses }) => partitionResponses.map((one) => one.errorCode))
}

async function errorsOf(answer: Produced): Promise<number[]> {
  return errorsNow(await answer)
}

/** Why a batch that was appended with a verdict is refused for it. */
function refusalOf({ judged }: Appended): unknown {
  return judged === null ? 'not judged' : recordsRefusal(judged.verdict, judged.config)
}

function batchOf(bytes: number, more: Partial<BatchInput> = {}): Buffer {
  const value = Buffer.alloc(1000, 'some words that repeat, ')
  const records = Array.from({ length: Math.ceil(bytes / 1000) }, () => ({ timestamp: 5, key: null, value }))
  return encodeBatch({ records, ...more })
}

/** Sizes of records that are read in one turn of the loop, and of ones that are not. */
const SMALL = 20_000
const LARGE = 9_000_000
const CODECS = ['gzip', 'snappy', 'lz4', 'zstd'] as const

beforeAll(loadCompression)

describe('a request', () => {
  it.each(CODECS)('of a small batch is judged and appended in the same turn (%s)', (compression) => {
    const { send, appended, order } = start()
    const batch = batchOf(SMALL, { compression })
    expect(errorsNow(send(batch))).toEqual([0])
    expect([order(batch), appended.map(refusalOf)]).toEqual([[0], [null]])
  })

  it('of plain batches leaves them to the partition', () => {
    const { send, appended, order } = start()
    const batches = [batchOf(SMALL), batchOf(3_000_000)]
    expect(errorsNow(send(...batches))).toEqual([0, 0])
    expect(order(...batches)).toEqual([0, 1])
    expect(appended.map(refusalOf)).toEqual(['not judged', 'not judged'])
  })

  it.each(CODECS)('of a large batch waits for another thread (%s)', async (compression) => {
    const { send, appended, order, waiting } = start()
    const batch = batchOf(LARGE, { compression })
    const answer = send(batch)
    await Promise.resolve()
    expect([appended.length, waiting.length]).toEqual([0, 1])
    waiting[0]!()
    expect(await errorsOf(answer)).toEqual([0])
    expect([order(batch), appended.map(refusalOf)]).toEqual([[0], [null]])
  })

  it('says what a topic asked for when its batch was judged, though it has come to ask for more', async () => {
    const { send, waiting, appended, partitions } = start()
    const answer = send(batchOf(LARGE, { compression: 'lz4' }))
    await Promise.resolve()
    partitions[0]!.config = { ...CONFIG, requiresKeys: true }
    waiting[0]!()
    await answer
    expect(appended[0]!.judged!.config).toBe(CONFIG)
  })

  it('of gzip that says too little of itself is unpacked by another thread all the same', async () => {
    const { send, appended, waiting } = start()
    const batch = batchOf(LARGE, { compression: 'gzip' })
    batch.writeUInt32LE(100, batch.length - 4)
    sealBatch(batch, 0)
    const answer = send(batch)
    await Promise.resolve()
    waiting[0]!()
    await answer
    expect(appended.map(refusalOf)).toMatchObject([
      { errorCode: 87, message: expect.stringContaining('gzip') },
    ])
  })

  it('of a plain batch that holds the loop alone waits for another thread, which gets a copy of its own', async () => {
    const { send, environment, appended, waiting } = start(ROOMY)
    const answer = send(batchOf(LARGE))
    while (waiting.length === 0) {
      environment.advance(1)
      await Promise.resolve()
    }
    waiting[0]!()
    await answer
    expect(appended.map(refusalOf)).toEqual([null])
  })

  it('of what is not a batch is refused, and what is larger than its topic takes is not looked into', () => {
    const { send, appended, order } = start()
    const damaged = batchOf(SMALL, { compression: 'gzip' })
    damaged[damaged.length - 1]! ^= 1
    const large = batchOf(2_000_000)
    const batches = [null, Buffer.alloc(0), Buffer.alloc(60, 0xff), damaged, large]
    const { INVALID_RECORD, CORRUPT_MESSAGE } = ERROR_CODES
    const errors = [INVALID_RECORD, INVALID_RECORD, CORRUPT_MESSAGE, CORRUPT_MESSAGE, 0]
    expect(errorsNow(send(...batches))).toEqual(errors)
    expect([order(large), appended.map(refusalOf)]).toEqual([[0], ['not judged']])
  })
})

describe('a request that is more than one turn has time for', () => {
  async function nextTurn(environment: ManualEnvironment): Promise<void> {
    environment.advance(0)
    for (let step = 0; step < 10; step++) await Promise.resolve()
  }

  /** Lets the turns pass until there is an answer. */
  async function answered(environment: ManualEnvironment, answer: Produced): Promise<number[]> {
    let errors: number[] | null = null
    const done = errorsOf(answer).then((codes) => {
      errors = codes
    })
    while (errors === null) await nextTurn(environment)
    await done
    return errors
  }

  it('for its bytes is appended in several, between which others are served', async () => {
    const { environment, send, produceTo, appended, order } = start(ROOMY, { appendMs: 5 })
    const batches = [batchOf(5_000_000), batchOf(5_000_000)]
    const other = batchOf(SMALL)
    const answer = send(...batches)
    expect(appended.length).toBe(0)
    await nextTurn(environment)
    expect(order(...batches)).toEqual([0])
    expect(errorsNow(produceTo(3, other))).toEqual([0])
    expect(await answered(environment, answer)).toEqual([0, 0])
    expect(order(...batches, other)).toEqual([0, 2, 1])
  })

  it('for its partitions too, in their order, and is answered as one', async () => {
    const partitionCount = 1200
    const { environment, send, appended } = start(CONFIG, { appendMs: 1, partitionCount })
    const batches = Array.from({ length: partitionCount }, (_, index) => (index === 7 ? null : batchOf(1)))
    const answer = send(...batches)
    expect(appended.length).toBe(0)
    await nextTurn(environment)
    expect(appended.length).toBe(5)
    const errors = await answered(environment, answer)
    expect(errors).toEqual(batches.map((batch) => (batch === null ? ERROR_CODES.INVALID_RECORD : 0)))
    expect(appended.map(({ index }) => index)).toEqual([...batches.keys()].filter((index) => index !== 7))
  })
})

describe('a long request without an answer', () => {
  it.each([
    ['closes the connection where a batch is refused', null, CLOSE_CONNECTION],
    ['has none where all are taken', batchOf(1), NO_RESPONSE],
  ])('%s', async (_, last, outcome) => {
    const { environment, sendUnanswered, appended } = start(CONFIG, { partitionCount: 600 })
    const answer = sendUnanswered(...Array.from({ length: 599 }, () => batchOf(1)), last)
    expect(appended.length).toBe(0)
    environment.advance(0)
    expect(await answer).toBe(outcome)
    expect(appended.length).toBe(last === null ? 599 : 600)
  })
})

describe('small batches', () => {
  const MEDIUM = 100_000

  it.each(CODECS)('that come while the loop unpacks others are for the threads (%s)', async (compression) => {
    const { environment, produceTo, appended, order, waiting } = start()
    // What is unpacked as quickly as it is handed over stays on the loop.
    const bytes = compression === 'lz4' || compression === 'zstd' ? 4 * MEDIUM : MEDIUM
    const batches = [0, 1, 2, 3].map(() => batchOf(bytes, { compression }))
    expect(errorsNow(produceTo(0, batches[0]!))).toEqual([0])
    const second = produceTo(1, batches[1]!)
    expect(order(...batches)).toEqual([0])
    environment.advance(100)
    const third = produceTo(2, batches[2]!)
    await Promise.resolve()
    expect([appended.length, waiting.length]).toEqual([1, 2])
    for (const answer of waiting) answer()
    await Promise.all([second, third])
    expect(appended.map(refusalOf)).toEqual([null, null, null])
    environment.advance(100)
    expect(errorsNow(produceTo(3, batches[3]!))).toEqual([0])
  })

  it('that are not worth the way to a thread stay on the loop, and all do until one has started', () => {
    const { produceTo, threads } = start()
    const produceTwice = (bytes: number) => {
      for (const index of [0, 1])
        expect(errorsNow(produceTo(index, batchOf(bytes, { compression: 'snappy' })))).toEqual([0])
    }
    produceTwice(SMALL)
    Object.assign(threads, { isReady: () => false })
    produceTwice(MEDIUM)
    produceTwice(1_000_000)
  })

  it('that come to more than they say are unpacked as large ones are', async () => {
    const { produceTo, appended, waiting } = start()
    produceTo(0, batchOf(MEDIUM, { compression: 'gzip' }))
    // Two members, of which the last tells its own size only.
    const plain = batchOf(MEDIUM)
    const body = plain.subarray(BATCH_HEADER_BYTES)
    const halves = [body.subarray(0, 60_000), body.subarray(60_000)].map((half) => compress('gzip', half))
    const answer = produceTo(1, withBody(plain, 0, Buffer.concat(halves), 'gzip'))
    for (const step of [0, 1]) {
      while (waiting.length === step) await Promise.resolve()
      waiting[step]!()
    }
    await answer
    expect(appended.map(refusalOf)).toEqual([null, null])
  })
})

describe('requests behind one that waits', () => {
  it('G6: to the same partition keep their order; those to another do not wait', async () => {
    const { produceTo, order, waiting } = start()
    const large = batchOf(LARGE, { compression: 'gzip' })
    const [next, other] = [batchOf(SMALL), batchOf(SMALL, { compression: 'lz4' })]
    const first = produceTo(0, large)
    const second = produceTo(0, next)
    expect(errorsNow(produceTo(1, other))).toEqual([0])
    expect(order(other)).toEqual([0])
    await Promise.resolve()
    waiting[0]!()
    await Promise.all([first, second])
    expect(order(large, next, other)).toEqual([2, 0, 1])
    expect(errorsNow(produceTo(0, batchOf(SMALL)))).toEqual([0])
  })

  it('G6: do not pass it because one between them fails by a fault of the broker', async () => {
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

describe('a topic with a codec of its own', () => {
  it('gets batches of that codec, which were judged on the way', async () => {
    const { send, appended, waiting } = start({ ...CONFIG, codec: 'lz4' })
    const answer = send(batchOf(SMALL, { compression: 'gzip' }))
    await Promise.resolve()
    waiting[0]!()
    await answer
    expect([batchCompression(appended[0]!.batch, 0), refusalOf(appended[0]!)]).toEqual(['lz4', null])
  })

  it('gets what is larger than it takes as it came, whatever another codec would make of it', async () => {
    const { send, appended, order } = start({ ...CONFIG, codec: 'lz4' })
    const batch = batchOf(2_000_000)
    await send(batch)
    expect([order(batch), appended.map(refusalOf)]).toEqual([[0], ['not judged']])
  })

  it('is not given what takes more than its batches may', async () => {
    const { send, appended, waiting } = start({ ...CONFIG, codec: 'none' })
    const answer = send(batchOf(8_000_000, { compression: 'gzip' }))
    await Promise.resolve()
    waiting[0]!()
    expect(await errorsOf(answer)).toEqual([ERROR_CODES.MESSAGE_TOO_LARGE])
    expect(appended).toEqual([])
  })

  it('is given a bounded number of bytes by one request, and of requests at a time', async () => {
    const { produceTo, appended, waiting } = start({ ...ROOMY, codec: 'none' })
    const bombs = Array.from({ length: 5 }, () => batchOf(15_000_000, { compression: 'gzip' }))
    const answers: Produced[] = [produceTo(0, ...bombs)]
    for (let index = 0; index < 5; index++)
      answers.push(produceTo(index, batchOf(SMALL, { compression: 'lz4' })))
    for (let index = 0; index < 5; index++) await Promise.resolve()
    expect(waiting.length).toBe(5 + 3)
    for (let at = 0; at < waiting.length; at++) {
      waiting[at]!()
      for (let turn = 0; turn < 20; turn++) await Promise.resolve()
    }
    const errors = await Promise.all(answers.map(errorsOf))
    expect(errors).toEqual([[0, 0, 0, 0, ERROR_CODES.MESSAGE_TOO_LARGE], [0], [0], [0], [0], [0]])
    expect(appended.length).toBe(4 + 5)
  })

  it('says what it asked for when the request came, however long that waits for its room', async () => {
    const config: TopicConfig = { ...ROOMY, codec: 'none' }
    const { produceTo, appended, waiting, partitions } = start(config)
    const answers = [0, 1, 2, 3, 4].map((index) => produceTo(index, batchOf(SMALL, { compression: 'lz4' })))
    partitions[4]!.config = { ...config, unpacksBatches: true }
    for (let at = 0; at < answers.length; at++) {
      while (waiting.length <= at) await Promise.resolve()
      waiting[at]!()
    }
    await Promise.all(answers)
    expect(appended[4]!.judged!.config).toBe(config)
  })

  it('gets what can’t be read as it came, with what is wrong', async () => {
    const { send, appended, order, waiting } = start({ ...CONFIG, codec: 'lz4' })
    const batch = batchOf(SMALL)
    batch[61] = 3
    sealBatch(batch, 0)
    const answer = send(batch)
    await Promise.resolve()
    waiting[0]!()
    await answer
    expect([order(batch), appended.map(refusalOf)]).toMatchObject([[0], [{ errorCode: 87 }]])
  })
})
