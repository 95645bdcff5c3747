import { afterEach, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, fetchOne, offsetAt, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { advanceUntilSettled } from '../../support/runtime/wait.ts'

const stops: (() => Promise<unknown>)[] = []
afterEach(async () => {
  for (const stop of stops.splice(0)) await stop()
})

/**
 * Starts a broker whose fsync of files ending in `suffix` blocks until `release` is called. Produces one
 * acks=1 batch, which is acknowledged but not committed.
 */
async function startWithBlockedSync(suffix = '.log') {
  const environment = new ManualEnvironment({ wallMs: 1_700_000_000_000 })
  const fileSystem = new MemoryFileSystem()
  let release = (): void => {}
  let blocked: Promise<void> | null = null
  fileSystem.delay = async ({ kind, path }) => {
    if (blocked !== null && kind === 'sync' && path.endsWith(suffix)) await blocked
  }
  const broker = await MemoryBroker.start({}, { fileSystem, environment })
  const writer = await broker.connect()
  const reader = await broker.connect()
  const other = await broker.connect()
  await broker.createTopic(writer, 't')
  await produce(writer, 't', batchOf(['committed'], { records: [record(1_000)] }))
  blocked = new Promise((resolve) => {
    release = () => {
      blocked = null
      resolve()
    }
  })
  stops.push(async () => {
    release()
    await broker.stop()
  })
  const acknowledged = await produce(writer, 't', batchOf([], { records: [record(2_000)] }), { acks: 1 })
  expect([acknowledged.errorCode, acknowledged.baseOffset]).toEqual([0, 1])
  return { environment, reader, other, release: () => release() }
}

function record(timestamp: number) {
  return { timestamp, key: Buffer.from('k'), value: Buffer.from('v') }
}

async function listOffset(client: WireClient, timestamp: number, version = 9, isolationLevel = 0) {
  const { errorCode, offset } = await offsetAt(client, 't', timestamp, { version, isolationLevel })
  return errorCode === 0 ? offset : `error ${errorCode}`
}

async function deleteBefore(client: WireClient, offset: number) {
  const partitions = [{ partitionIndex: 0, offset }]
  const { topics } = await client.call('DeleteRecords', 2, {
    topics: [{ name: 't', partitions }],
    timeoutMs: 2_000,
  })
  const { errorCode, lowWatermark } = topics[0]!.partitions[0]!
  return errorCode === 0 ? lowWatermark : `error ${errorCode}`
}

/** Whether `response` resolves within one request round trip on `client`. */
async function hasResponded(response: Promise<unknown>, client: WireClient): Promise<boolean> {
  let isResolved = false
  void response.then(() => {
    isResolved = true
  })
  await client.call('ApiVersions', 0, { clientSoftwareName: '', clientSoftwareVersion: '' })
  return isResolved
}

const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3

describe('an acks=1 record that is not committed yet', () => {
  for (const [label, timestamp, expected] of [
    ['the latest offset', LATEST, 2],
    ['the max timestamp', MAX_TIMESTAMP, 1],
    ['a timestamp that only this record matches', 1_500, 1],
    ['a timestamp that no record matches', 3_000, -1],
  ] as const)
    it(`E14: delays ListOffsets for ${label} until the commit`, async () => {
      const { environment, reader, other, release } = await startWithBlockedSync()
      const responses = [listOffset(reader, timestamp), listOffset(reader, timestamp, 11, 1)]
      for (const response of responses) expect(await hasResponded(response, other)).toBe(false)
      environment.advance(900)
      release()
      expect(await Promise.all(responses)).toEqual([expected, expected])
    })

  it('E14: does not delay ListOffsets for the earliest offset', async () => {
    const { reader } = await startWithBlockedSync()
    expect(await listOffset(reader, EARLIEST)).toBe(0)
  })

  it('E14: fails ListOffsets with REQUEST_TIMED_OUT if the fsync takes too long', async () => {
    const { environment, reader } = await startWithBlockedSync()
    const responses = [listOffset(reader, LATEST), listOffset(reader, LATEST, 11)]
    const error = `error ${ERROR_CODES.REQUEST_TIMED_OUT}`
    expect(await advanceUntilSettled(environment, Promise.all(responses))).toEqual([error, error])
  })

  it('H1: delays DeleteRecords until the commit, for an explicit offset and for -1', async () => {
    const { reader, other, release } = await startWithBlockedSync()
    const named = deleteBefore(reader, 2)
    const all = deleteBefore(reader, -1)
    for (const response of [named, all]) expect(await hasResponded(response, other)).toBe(false)
    release()
    expect(await Promise.all([named, all])).toEqual([2, 2])
  })

  it('H1: fails DeleteRecords with REQUEST_TIMED_OUT if the disk hangs', async () => {
    const { environment, reader } = await startWithBlockedSync()
    const error = `error ${ERROR_CODES.REQUEST_TIMED_OUT}`
    expect(await advanceUntilSettled(environment, deleteBefore(reader, 2))).toBe(error)
    expect(await deleteBefore(reader, 3)).toBe(`error ${ERROR_CODES.OFFSET_OUT_OF_RANGE}`)
  })

  it('H1: DeleteRecords also times out if the new log start offset is not persisted in time', async () => {
    const { environment, reader } = await startWithBlockedSync('')
    const error = `error ${ERROR_CODES.REQUEST_TIMED_OUT}`
    expect(await advanceUntilSettled(environment, deleteBefore(reader, 1))).toBe(error)
  })

  it('E7: a fetch at or right after it is empty, not out of range', async () => {
    const { reader } = await startWithBlockedSync()
    for (const fetchOffset of [1, 2]) {
      const { errorCode, highWatermark, records } = await fetchOne(reader, 't', { fetchOffset })
      expect([errorCode, highWatermark, records!.length]).toEqual([0, 1, 0])
    }
    expect((await fetchOne(reader, 't', { fetchOffset: 3 })).errorCode).toBe(ERROR_CODES.OFFSET_OUT_OF_RANGE)
  })
})

describe('a record queued behind a full disk', () => {
  /** Commits one record, then fills the disk. The next record fails with a storage error but stays queued. */
  async function startWithFullDisk() {
    const environment = new ManualEnvironment({ wallMs: 1_700_000_000_000 })
    const fileSystem = new MemoryFileSystem()
    const broker = await MemoryBroker.start({}, { fileSystem, environment })
    stops.push(() => advanceUntilSettled(environment, broker.stop()))
    const client = await broker.connect()
    await broker.createTopic(client, 't')
    await produce(client, 't', batchOf([], { records: [record(1_000)] }))
    fileSystem.capacityBytes = fileSystem.usedBytes() + 10
    const value = Buffer.alloc(5_000)
    const queued = await produce(client, 't', batchOf([], { records: [{ ...record(2_000), value }] }))
    expect(queued.errorCode).toBe(ERROR_CODES.KAFKA_STORAGE_ERROR)
    return { environment, client }
  }

  for (const [label, timestamp, expected] of [
    ['the latest offset', LATEST, 1],
    ['the max timestamp', MAX_TIMESTAMP, -1],
    ['a timestamp that only this record matches', 1_500, -1],
  ] as const)
    it(`E14: does not delay ListOffsets for ${label}`, async () => {
      const { environment, client } = await startWithFullDisk()
      expect(await advanceUntilSettled(environment, listOffset(client, timestamp))).toBe(expected)
    })

  it('H1: does not delay a DeleteRecords request that frees disk space', async () => {
    const { environment, client } = await startWithFullDisk()
    expect(await advanceUntilSettled(environment, deleteBefore(client, -1))).toBe(1)
  })

  it('H1: is out of range for DeleteRecords, because it is not readable', async () => {
    const { environment, client } = await startWithFullDisk()
    expect(await advanceUntilSettled(environment, deleteBefore(client, 2))).toBe(
      `error ${ERROR_CODES.OFFSET_OUT_OF_RANGE}`,
    )
  })
})
