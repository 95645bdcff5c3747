import assert from 'node:assert/strict'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { batchBytes, isBatchCrcValid } from '../../../src/protocol/record-batch.ts'
import { RecordCursor } from '../../../src/protocol/record-cursor.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import type { DataDirectory } from '../../../src/storage/directory/data-directory.ts'
import { encryptSegments } from '../../../src/storage/encryption/encrypted-file-system.ts'
import { eraseSegment } from '../../../src/storage/erasure/erase-records.ts'
import type { FileSystem } from '../../../src/storage/files/file-system.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { StorageError } from '../../../src/storage/files/storage-error.ts'
import type { Log } from '../../../src/storage/log/log.ts'
import { DEFAULT_LOG_CONFIG } from '../../../src/storage/log/log-config.ts'
import { listWalFiles } from '../../../src/storage/wal/wal-replay.ts'
import { openDirectory, readAll, startTerm, TOPIC_ID } from '../../support/fixtures/storage.ts'
import { nextTurn } from '../../support/runtime/wait.ts'
import { OfflineTools } from './offline-tools.ts'

const POWER_FAILURES_PER_RUN = 5
const STEPS_MAX = 300
const LARGE_VALUE_BYTES = 66_000
const KEYS = { currentId: 1, get: () => Buffer.alloc(32, 'data key') }

/** The bounds for one partition after a recovery. */
class ExpectedLog {
  /** The key of each record that may exist, by offset. A record is dropped here once its removal is acknowledged. */
  keys = new Map<number, string>()
  /** The offsets of the records that must exist. */
  acknowledged = new Set<number>()

  /** Runs an operation that removes records. They may or may not exist until it resolves. */
  async remove(isRemoved: (offset: number) => boolean, operation: () => Promise<unknown>): Promise<void> {
    const offsets = [...this.keys.keys()].filter(isRemoved)
    for (const offset of offsets) this.acknowledged.delete(offset)
    if ((await operation()) !== false) for (const offset of offsets) this.keys.delete(offset)
  }
}

/**
 * Appends to many partitions at once, truncates, resets, erases and deletes them, and cuts the power at random moments,
 * also during recovery. Disk operations complete in random order, and any subset of the unsynced pages survives.
 * With `usesTools`, the offline tools inspect the directory before each complete start, and sometimes repair it.
 * @throws AssertionError if an acknowledged record is lost, or a removed one returns
 */
export function runPowerFailures(
  random: () => number,
  partitionCount: number,
  isEncrypted: boolean,
  usesTools = false,
) {
  return new PowerFailureRun(random, partitionCount, isEncrypted).run(usesTools)
}

class PowerFailureRun {
  readonly #random: () => number
  readonly #expected: readonly ExpectedLog[]
  readonly #isEncrypted: boolean
  readonly #counts = {
    powerFailures: 0,
    replays: 0,
    interruptedRecoveries: 0,
    records: 0,
    removals: 0,
    repairs: 0,
  }
  #disk = new MemoryFileSystem()
  #environment = new ManualEnvironment()
  #pending: (() => void)[] = []

  constructor(random: () => number, partitionCount: number, isEncrypted: boolean) {
    this.#random = random
    this.#expected = Array.from({ length: partitionCount }, () => new ExpectedLog())
    this.#isEncrypted = isEncrypted
  }

  async run(usesTools: boolean) {
    for (;;) {
      if ((await listWalFiles(this.#disk, '/data').catch(() => [])).length > 0) this.#counts.replays++
      while (this.#counts.powerFailures > 0 && this.#random() < 0.3) {
        await this.#drive(this.#open(), this.#below(STEPS_MAX / 3))
        this.#counts.interruptedRecoveries++
        this.#disk = this.#random() < 0.5 ? this.#disk.kill() : this.#disk.crash(this.#random)
      }
      const compare = usesTools && this.#counts.records > 0 ? await this.#runTools() : null
      const directory = await this.#open()
      await compare?.(directory)
      for (const [partition, expected] of this.#expected.entries())
        await verify(directory.get('t', partition), expected)
      if (this.#counts.powerFailures === POWER_FAILURES_PER_RUN) return this.#counts
      const logs = await Promise.all(this.#expected.map((_, partition) => lead(directory, partition)))
      this.#injectErrors()
      await this.#drive(Promise.all(logs.map((log) => this.#work(directory, log))), this.#below(STEPS_MAX))
      assert(directory.failure?.message.includes('injected') ?? true, directory.failure!)
      const isKill = this.#random() < 0.2
      if (!isKill) this.#counts.powerFailures++
      this.#disk = isKill
        ? this.#disk.kill()
        : this.#disk.crash(this.#random() < 0.8 ? this.#random : undefined)
    }
  }

  /** Resolves to the comparison of the tools' results with the next start, or to null after a repair. */
  async #runTools() {
    const randomBytes = (count: number) => this.#randomBytes(count)
    const encrypt = (disk: FileSystem) => encryptSegments(disk, KEYS, randomBytes)
    const tools = new OfflineTools(this.#disk, this.#isEncrypted ? encrypt : null)
    const compare = await tools.inspect()
    if (this.#random() < 0.5) return compare
    const path = this.#random() < 0.5 ? '/data' : `/data/t-${this.#below(this.#expected.length)}`
    if ((await this.#disk.stat(`${path}/partition.metadata`)) === null && path !== '/data') return compare
    await tools.repair(path)
    this.#counts.repairs++
    this.#disk = this.#disk.crash(this.#random)
    return null
  }

  #randomBytes(count: number): Buffer {
    return Buffer.from(Array.from({ length: count }, () => this.#below(256)))
  }

  #below(end: number): number {
    return Math.floor(this.#random() * end)
  }

  #open(): Promise<DataDirectory> {
    const environment = new ManualEnvironment()
    environment.randomBytes = (count) => this.#randomBytes(count)
    this.#environment = environment
    this.#pending = []
    const fileSystem = this.#isEncrypted
      ? encryptSegments(this.#disk, KEYS, environment.randomBytes)
      : this.#disk
    const walLimits = { writeRateMin: 0, fileBytes: this.#expected.length * (1 + this.#below(8)) * 2048 }
    return openDirectory(fileSystem, { environment, walLimits, config: { segmentBytesMax: 150_000 } })
  }

  /** Lets writes of records run out of space now and then, or lets one fsync fail. */
  #injectErrors(): void {
    const mode = this.#below(6)
    const rate = 0.05 / this.#expected.length
    this.#disk.onOperation = ({ kind, path }) => {
      const isWal = path.includes('/wal.')
      if (mode > 1 || !(isWal || path.endsWith('.log')) || this.#random() > (isWal ? 0.05 : rate)) return null
      if (mode === 0) return kind === 'write' ? 'no-space' : null
      return kind === 'sync' ? 'io' : null
    }
  }

  /** Completes a random half of the pending disk operations in each step. Throws if `work` fails meanwhile. */
  async #drive(work: Promise<unknown>, stepCount: number): Promise<void> {
    const errors: unknown[] = []
    work.catch((error) => errors.push(error))
    this.#disk.delay = () => this.#pause()
    for (let step = 0; step <= stepCount; step++) {
      for (const resume of this.#pending.splice(0))
        if (this.#random() < 0.5) resume()
        else this.#pending.push(resume)
      this.#environment.advance(10)
      await nextTurn()
    }
    if (errors.length > 0) throw errors[0]
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => this.#pending.push(resolve))
  }

  async #work(directory: DataDirectory, first: Log): Promise<void> {
    const expected = this.#expected[first.partition]!
    let log = first
    try {
      for (; ; await this.#pause()) {
        const choice = this.#random()
        if (log.appendRejection() !== null) continue
        if (choice < 0.95) this.#append(log, expected)
        else if (choice < 0.96)
          log.config = {
            ...log.config,
            durability: this.#random() < 0.3 ? 'cached' : DEFAULT_LOG_CONFIG.durability,
          }
        else if (choice < 0.963) await log.checkpoint()
        else if (choice < 0.963 + 0.01 / this.#expected.length) void directory.wal.purge()
        else if (choice < 0.998) await this.#remove(log, expected)
        else {
          log.onProgress = null
          await expected.remove(
            () => true,
            () => directory.deletePartition(log),
          )
          log = await lead(directory, log.partition)
        }
      }
    } catch (error) {
      if (!(error instanceof StorageError && error.message.includes('injected'))) throw error
    }
  }

  #append(log: Log, expected: ExpectedLog): void {
    const key = `record-${++this.#counts.records}`
    const value = Buffer.alloc(this.#random() < 0.01 ? LARGE_VALUE_BYTES : this.#below(1500), key)
    const records = [{ timestamp: 1, key: Buffer.from(key), value }]
    let end = log.durableEndOffset
    log.onProgress = () => {
      for (; end < log.durableEndOffset; end++) expected.acknowledged.add(end)
    }
    expected.keys.set(log.endOffset, key)
    log.append(encodeBatch({ baseOffset: log.endOffset, leaderEpoch: log.marks.last().term, records }))
  }

  async #remove(log: Log, expected: ExpectedLog): Promise<void> {
    const choice = this.#random()
    const mark = log.marks.last()
    const from = Math.max(log.highWatermark, mark.startOffset)
    if (from >= log.endOffset) return
    const offset = from + this.#below(log.endOffset - from)
    this.#counts.removals++
    log.onProgress = null
    if (choice < 0.5)
      return expected.remove(
        (at) => at >= offset,
        () => log.replica.truncateTo({ term: mark.term, minor: mark.minor, offset }),
      )
    if (choice < 0.6)
      return expected.remove(
        () => true,
        () => log.replica.resetTo(mark, from),
      )
    await log.flushAll()
    log.highWatermark = log.endOffset
    if (choice < 0.7)
      return expected.remove(
        (at) => at < offset,
        () => log.advanceStartTo(offset),
      )
    const erased = {
      endOffset: offset + 1,
      cost: 1,
      isErased: (record: RecordCursor) => record.offset === offset,
    }
    const options = { bytesPerSecondMax: Number.POSITIVE_INFINITY, isStopped: () => false }
    await expected.remove(
      (at) => at === offset,
      async () => (await eraseSegment(log, offset, erased, options)).endOffset > offset,
    )
  }
}

/** Creates a partition of topic `t` if it is missing, and starts a new term in it. */
export async function lead(directory: DataDirectory, partition: number): Promise<Log> {
  const request = { topic: 't', topicId: TOPIC_ID, partition, replicaId: '1', voters: ['1'] }
  const log = directory.get('t', partition) ?? (await directory.createPartition(request))
  await directory.journal.durable(startTerm(log, log.replica.hardState.term + 1))
  return log
}

/** Checks a recovered log. Recovery makes it durable, so it must stay as it is. */
async function verify(log: Log | undefined, expected: ExpectedLog): Promise<void> {
  assert.ifError(log?.damage)
  const bytes = log === undefined ? Buffer.alloc(0) : await readAll(log)
  const keys = new Map<number, string>()
  for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) {
    assert(isBatchCrcValid(bytes, at), `${log!.path} has a corrupt batch`)
    for (const record = new RecordCursor(bytes, at); record.next(); )
      keys.set(
        record.offset,
        bytes.toString('latin1', record.keyPosition, record.keyPosition + record.keyLength),
      )
  }
  for (const [offset, key] of keys)
    assert(key === expected.keys.get(offset), `${log!.path}: the removed ${key} is back at offset ${offset}`)
  for (const offset of expected.acknowledged)
    assert(keys.has(offset), `${log?.path}: the acknowledged offset ${offset} is lost`)
  expected.keys = keys
  expected.acknowledged = new Set(keys.keys())
}
