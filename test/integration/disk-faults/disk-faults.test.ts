import { afterEach, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { batchBytes } from '../../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { advanceUntilSettled, nextTurn, until } from '../../support/runtime/wait.ts'

const stops: (() => Promise<unknown>)[] = []
afterEach(async () => {
  for (const stop of stops.splice(0)) await stop().catch(() => {})
})

async function start() {
  const environment = new ManualEnvironment({ wallMs: Date.now() })
  const fileSystem = new MemoryFileSystem()
  const { logger, lines } = recordingLogger('info')
  const broker = await MemoryBroker.start({}, { fileSystem, environment, logger })
  stops.push(() => broker.stop())
  const client = await broker.connect()
  await broker.createTopic(client, 't')
  return { environment, fileSystem, broker, client, lines }
}

describe('a full disk', () => {
  it('D13: rejects writes with KAFKA_STORAGE_ERROR, logs once, serves reads, and recovers when space is freed', async () => {
    const { environment, fileSystem, client, lines } = await start()
    await produce(client, 't', batchOf(['before']))
    fileSystem.capacityBytes = fileSystem.usedBytes() + 10
    // Batches that hit the full disk stay queued, but their producers get an error immediately.
    const failed = await Promise.all(
      [0, 1, 2].map((index) => produce(client, 't', batchOf([`met ${index}`.padEnd(5000, 'x')]))),
    )
    for (const { errorCode, errorMessage } of failed)
      expect([errorCode, errorMessage]).toEqual([
        ERROR_CODES.KAFKA_STORAGE_ERROR,
        "the broker's disk is full: the batch may still be written later",
      ])
    expect((await produce(client, 't', batchOf(['refused']))).errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
    const { records } = await fetchOne(client, 't', { fetchOffset: 0 })
    expect(decodeRecords(records!)[0]!.value!.toString()).toBe('before')
    fileSystem.capacityBytes = Number.POSITIVE_INFINITY
    const after = async () => {
      for (;;) {
        const response = await produce(client, 't', batchOf(['after']))
        if (response.errorCode !== ERROR_CODES.KAFKA_STORAGE_ERROR) return response
        await nextTurn()
      }
    }
    expect((await advanceUntilSettled(environment, after())).errorCode).toBe(0)
    expect(lines.filter((line) => line.includes('disk is full'))).toHaveLength(1)
    expect(lines.filter((line) => line.includes('disk space is available again'))).toHaveLength(1)
  })

  it('deduplicates a retry of a queued batch', async () => {
    const { environment, fileSystem, client } = await start()
    await produce(client, 't', batchOf(['before']))
    fileSystem.capacityBytes = fileSystem.usedBytes() + 10
    const batch = () =>
      batchOf(['queued'.padEnd(5000, 'x')], { producerId: 7, producerEpoch: 0, baseSequence: 0 })
    expect((await produce(client, 't', batch())).errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
    expect((await produce(client, 't', batch())).errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
    fileSystem.capacityBytes = Number.POSITIVE_INFINITY
    const stored = async () => {
      for (;;) {
        const response = await produce(client, 't', batch())
        if (response.errorCode !== ERROR_CODES.KAFKA_STORAGE_ERROR) return response
        await nextTurn()
      }
    }
    expect(await advanceUntilSettled(environment, stored())).toMatchObject({ errorCode: 0, baseOffset: 1 })
    const { highWatermark } = await fetchOne(client, 't', { fetchOffset: 0 })
    expect(highWatermark).toBe(2)
  })
})

describe('a disk that hangs', () => {
  it('delays queued writes within the producer timeout, and acknowledges them when it recovers', async () => {
    const { environment, fileSystem, client } = await start()
    await produce(client, 't', batchOf(['before']))
    let release = (): void => {}
    const blocked = new Promise<void>((resolve) => {
      release = resolve
    })
    fileSystem.delay = async ({ kind, path }) => {
      if (path.endsWith('.log') && kind !== 'read') await blocked
    }
    const sentMs = environment.monotonicMs()
    const queued = produce(client, 't', batchOf(['queued']))
    await until(() => environment.monotonicMs() - sentMs > 15_000, { environment })
    release()
    expect(await advanceUntilSettled(environment, queued)).toMatchObject({ errorCode: 0, baseOffset: 1 })
  })
})

describe('a graceful shutdown with a full disk', () => {
  const idempotentBatch = (value: string, baseSequence: number): Buffer =>
    batchOf([value], { producerId: 7777, producerEpoch: 0, baseSequence })

  it('G1: a retry of an unwritten batch is not treated as a duplicate after the restart', async () => {
    const { environment, fileSystem, broker, client } = await start()
    await produce(client, 't', idempotentBatch('first', 0))
    fileSystem.capacityBytes = fileSystem.usedBytes() + 3000
    const lost = 'lost'.padEnd(5000, 'x')
    const failed = await advanceUntilSettled(environment, produce(client, 't', idempotentBatch(lost, 1)))
    expect(failed.errorCode).not.toBe(0)
    await advanceUntilSettled(environment, broker.stop())
    fileSystem.capacityBytes = Number.POSITIVE_INFINITY
    await advanceUntilSettled(environment, broker.restart())
    const newClient = await broker.connect()
    await produce(newClient, 't', batchOf(['of somebody else']))
    const retried = await advanceUntilSettled(environment, produce(newClient, 't', idempotentBatch(lost, 1)))
    expect([retried.errorCode, retried.baseOffset]).toEqual([0, 2])
    const { records } = await fetchOne(newClient, 't', { fetchOffset: 2 })
    expect(decodeRecords(records!)[0]!.value!.toString()).toBe(lost)
  })

  it('does not log that disk space is available again', async () => {
    const { environment, fileSystem, broker, client, lines } = await start()
    fileSystem.capacityBytes = fileSystem.usedBytes() + 10
    expect((await produce(client, 't', batchOf(['x'.repeat(5000)]))).errorCode).not.toBe(0)
    await advanceUntilSettled(environment, broker.stop())
    expect(lines.filter((line) => line.includes('disk is full'))).toHaveLength(1)
    expect(lines.filter((line) => line.includes('disk space is available again'))).toEqual([])
  })

  it('completes, and the next start serves all acknowledged records', async () => {
    const { environment, fileSystem, broker, client } = await start()
    for (let index = 0; index < 20; index++) await produce(client, 't', batchOf([`v${index}`]))
    fileSystem.capacityBytes = fileSystem.usedBytes()
    await advanceUntilSettled(environment, broker.stop())
    for (let start = 0; start < 3; start++) {
      await advanceUntilSettled(environment, broker.restart())
      const newClient = await broker.connect()
      const fetched = await fetchOne(newClient, 't', { fetchOffset: 0 })
      expect([start, fetched.errorCode, fetched.highWatermark]).toEqual([start, 0, 20])
      await advanceUntilSettled(environment, broker.stop())
    }
  })
})

describe('retention on a full disk', () => {
  it('frees disk space, even if an entire log has expired', async () => {
    const environment = new ManualEnvironment({ wallMs: Date.now() })
    const fileSystem = new MemoryFileSystem()
    const settings = { 'log.segment.bytes': '1048576', 'log.retention.check.interval.ms': '10000' }
    const broker = await MemoryBroker.start(settings, { fileSystem, environment })
    stops.push(() => broker.stop())
    const client = await broker.connect()
    const configs = { 'retention.ms': '3600000', 'file.delete.delay.ms': '1000' }
    const record = { timestamp: environment.wallMs(), key: null, value: Buffer.alloc(400_000, 1) }
    for (const [topic, count] of [['whole', 3] as const, ['other', 20] as const]) {
      await broker.createTopic(client, topic, configs)
      for (let index = 0; index < count; index++)
        await produce(client, topic, batchOf([], { records: [record] }))
    }
    fileSystem.capacityBytes = fileSystem.usedBytes()
    environment.advance(2 * 3600_000)
    const before = fileSystem.usedBytes()
    await until(() => fileSystem.usedBytes() < before / 4, { environment })
  })
})

describe('topic creation on a full disk', () => {
  const tryCreateTopic = (broker: MemoryBroker, name: string): Promise<string> =>
    broker.connect().then((client) =>
      broker.createTopic(client, name).then(
        () => 'created',
        (error) => String(error),
      ),
    )

  for (const scenario of ['a full disk', 'a disk that hangs'] as const)
    it(`completes after the request has timed out: ${scenario}`, async () => {
      const { environment, fileSystem, broker } = await start()
      const blocked: (() => void)[] = []
      if (scenario === 'a full disk') fileSystem.capacityBytes = fileSystem.usedBytes() + 10
      else
        fileSystem.delay = ({ kind, path }) =>
          kind === 'sync' && path.includes('__millrace_metadata')
            ? new Promise((resolve) => blocked.push(resolve))
            : Promise.resolve()
      expect(await advanceUntilSettled(environment, tryCreateTopic(broker, 'slow'))).not.toBe('created')
      fileSystem.capacityBytes = Number.POSITIVE_INFINITY
      fileSystem.delay = () => Promise.resolve()
      for (const release of blocked) release()
      const client = await broker.connect()
      const written = async () => {
        for (;;) {
          const response = await produce(client, 'slow', batchOf(['x']))
          if (response.errorCode === 0) return response
          await nextTurn()
        }
      }
      expect((await advanceUntilSettled(environment, written())).baseOffset).toBe(0)
      expect(await advanceUntilSettled(environment, tryCreateTopic(broker, 'after'))).toBe('created')
    })

  it('logs the failure once and opens the topic when space is freed, even after a restart', async () => {
    const { environment, fileSystem, broker, lines } = await start()
    const failWrites = (): void => {
      fileSystem.onOperation = ({ kind, path }) =>
        kind === 'write' && path.includes('/new-') ? 'no-space' : null
    }
    failWrites()
    await advanceUntilSettled(environment, tryCreateTopic(broker, 'new'))
    expect(lines.filter((line) => line.includes('failed to open'))).toHaveLength(1)
    await advanceUntilSettled(environment, broker.restart())
    const client = await broker.connect()
    expect((await produce(client, 't', batchOf(['its neighbour']))).errorCode).toBe(0)
    expect((await produce(client, 'new', batchOf(['x']))).errorCode).not.toBe(0)
    fileSystem.onOperation = null
    await until(() => lines.some((line) => line.includes('opened a topic that was waiting')), { environment })
    expect((await advanceUntilSettled(environment, produce(client, 'new', batchOf(['x'])))).errorCode).toBe(0)
  })
})

describe('an unreadable segment file', () => {
  for (const kind of ['open', 'read'] as const)
    for (const fault of ['io', 'no-descriptors'] as const)
      it(`fails only the requests that read it: ${kind}, ${fault}`, async () => {
        const fileSystem = new MemoryFileSystem()
        const { logger, lines } = recordingLogger('error')
        const settings = { 'log.segment.bytes': '1048576', 'log.scrub.interval.ms': '-1' }
        const broker = await MemoryBroker.start(settings, { fileSystem, logger })
        stops.push(() => broker.stop())
        let client = await broker.connect()
        for (const topic of ['t', 'u']) await broker.createTopic(client, topic)
        for (let index = 0; index < 40; index++) await produce(client, 't', batchOf(['v'.repeat(100_000)]))
        await broker.restart()
        client = await broker.connect()
        fileSystem.onOperation = (operation) =>
          operation.kind === kind && operation.path.endsWith('t-0/00000000000000000000.log') ? fault : null
        // A read error after the response has started closes the connection, but only the first time.
        let lost = 0
        const fetched = () =>
          fetchOne(client, 't', { fetchOffset: 0 }).catch(async () => {
            lost++
            client = await broker.connect()
            return fetchOne(client, 't', { fetchOffset: 0 })
          })
        for (let round = 0; round < 3; round++) {
          expect((await fetched()).errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
          const listed = await client.call('ListOffsets', 7, {
            replicaId: -1,
            isolationLevel: 0,
            timeoutMs: 0,
            topics: [
              { name: 't', partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: 1000 }] },
            ],
          })
          expect(listed.topics[0]!.partitions[0]!.errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
          expect((await produce(client, 'u', batchOf(['goes on']))).errorCode).toBe(0)
        }
        expect(lines.filter((line) => line.includes('failed to read a partition log'))).toHaveLength(1)
        expect(lost).toBeLessThan(2)
        fileSystem.onOperation = null
        expect((await fetchOne(client, 't', { fetchOffset: 0 })).errorCode).toBe(0)
      })
})

describe('a flipped bit in a batch header', () => {
  for (const bit of [0, 8, 16, 23] as const)
    it(`fails fetches of that batch after every restart: byte ${bit}`, async () => {
      const fileSystem = new MemoryFileSystem()
      const broker = await MemoryBroker.start({ 'log.segment.bytes': '1048576' }, { fileSystem })
      stops.push(() => broker.stop())
      let client = await broker.connect()
      for (const topic of ['t', 'u']) await broker.createTopic(client, topic)
      for (let index = 0; index < 40; index++) await produce(client, 't', batchOf(['v'.repeat(100_000)]))
      await broker.stop()
      const path = '/data/t-0/00000000000000000000.log'
      const bytes = fileSystem.peek(path)
      let at = 0
      for (let index = 0; index < 4; index++) at += batchBytes(bytes, at)
      fileSystem.poke(path, at + bit, Buffer.from([bytes[at + bit]! ^ 0x40]))
      for (let start = 0; start < 2; start++) {
        await broker.restart()
        client = await broker.connect()
        // The first fetch gets the error too, although the file is not open yet.
        const first = await fetchOne(client, 't', { fetchOffset: 4, partitionMaxBytes: 2_000_000 })
        expect(first.errorCode).toBe(ERROR_CODES.CORRUPT_MESSAGE)
        const before = await fetchOne(client, 't', { fetchOffset: 0, partitionMaxBytes: 2_000_000 })
        expect(before.errorCode).toBe(0)
        expect(before.records!.subarray(0, at).equals(bytes.subarray(0, at))).toBe(true)
        const { errorCode } = await fetchOne(client, 't', { fetchOffset: 4, partitionMaxBytes: 1 })
        expect(errorCode).toBe(ERROR_CODES.CORRUPT_MESSAGE)
        expect((await fetchOne(client, 't', { fetchOffset: 0, partitionMaxBytes: 1 })).errorCode).toBe(0)
        expect((await produce(client, 'u', batchOf(['goes on']))).errorCode).toBe(0)
        await broker.stop()
      }
      await broker.restart()
    })
})

describe('a failed fsync', () => {
  it('stops all acknowledgements and reports one fatal error', async () => {
    const { environment, fileSystem, broker, client } = await start()
    await produce(client, 't', batchOf(['kept']))
    const failures: Error[] = []
    broker.broker.onFailure((error) => failures.push(error))
    let syncs = 0
    fileSystem.onOperation = ({ kind }) => {
      if (kind !== 'sync') return null
      syncs++
      return 'io'
    }
    const lost = await advanceUntilSettled(environment, produce(client, 't', batchOf(['lost'])))
    expect(lost.errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
    const next = await produce(client, 't', batchOf(['later']))
    expect([ERROR_CODES.KAFKA_STORAGE_ERROR, ERROR_CODES.NOT_LEADER_OR_FOLLOWER]).toContain(next.errorCode)
    expect(failures.length).toBe(1)
    expect(syncs).toBe(1)
  })
})
