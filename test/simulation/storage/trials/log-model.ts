import assert from 'node:assert/strict'
import { ManualEnvironment } from '../../../../src/base/environment.ts'
import { createProducerHooks } from '../../../../src/broker/partition/producer-state-log-hooks.ts'
import { batchBytes, batchNextOffset, isBatchCrcValid } from '../../../../src/protocol/record-batch.ts'
import type { DataDirectory, DataDirectoryOptions } from '../../../../src/storage/directory/data-directory.ts'
import type { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { StorageError } from '../../../../src/storage/files/storage-error.ts'
import type { Log } from '../../../../src/storage/log/log.ts'
import type { LogConfig } from '../../../../src/storage/log/log-config.ts'
import { TailCache } from '../../../../src/storage/log/tail-cache.ts'
import type { ProducerStateManager } from '../../../../src/storage/producers/producer-state-manager.ts'
import { appendKeyed, type Writer } from '../../../support/fixtures/compaction.ts'
import { openAsLeader, openDirectory, readBytes } from '../../../support/fixtures/storage.ts'

export const START_MS = 1_700_000_000_000
const STEP_MS = 10

type Options = Partial<DataDirectoryOptions> & { config?: Partial<LogConfig> }

/** Small limits, so that a few batches roll segments and write index entries. */
const LOG_CONFIG = { segmentBytesMax: 1500, indexIntervalBytes: 200, fileDeleteDelayMs: 10 }

/** Tracks the acknowledged records of one log, and validates the log against them after a restart. */
export class LogModel {
  readonly environment: ManualEnvironment
  readonly writer: Writer = { producerId: 7, sequence: 0, isTransactional: false }
  /** The acknowledged batches by offset: one record each. */
  readonly acknowledged: Buffer[] = []
  readonly #options: Options

  constructor(options: Options = {}) {
    this.environment = new ManualEnvironment()
    this.#options = options
  }

  /** Opens the data directory of `t-0` with the tail cache disabled, so that all reads go to disk. */
  async open(
    fileSystem: MemoryFileSystem,
  ): Promise<{ directory: DataDirectory; log: Log | undefined; producers: ProducerStateManager }> {
    const { producers, hooks } = createProducerHooks()
    const directory = await openDirectory(fileSystem, {
      environment: this.environment,
      tailCache: new TailCache(0),
      hooksOf: () => hooks,
      ...this.#options,
      config: { ...LOG_CONFIG, ...this.#options.config },
    })
    return { directory, log: directory.get('t', 0), producers }
  }

  /** Opens the data directory and starts a new leader term. */
  async openAsLeader(
    fileSystem: MemoryFileSystem,
  ): Promise<{ directory: DataDirectory; log: Log; producers: ProducerStateManager }> {
    const opened = await this.open(fileSystem)
    return { ...opened, log: await openAsLeader(opened.directory) }
  }

  /** Appends single-record batches without flushing. Timestamps increase by 10 ms per record. */
  append(log: Log, producers: ProducerStateManager, count: number, valueBytes = 40): Buffer[] {
    return Array.from({ length: count }, () => {
      const timestamp = START_MS + log.endOffset * STEP_MS
      const record = { key: `k${log.endOffset % 5}`, value: 'v'.repeat(valueBytes), timestamp }
      return appendKeyed(log, producers, [record], { writer: this.writer })
    })
  }

  /** Appends and flushes batches, and records them as acknowledged. */
  async write(log: Log, producers: ProducerStateManager, count: number): Promise<void> {
    const batches = this.append(log, producers, count)
    await log.flushAll()
    this.acknowledged.push(...batches)
    log.highWatermark = log.endOffset
  }

  /**
   * Checks that every acknowledged record reads back unchanged. If `mayFail`, a storage error is also
   * accepted.
   */
  async checkReads(log: Log, mayFail: boolean): Promise<void> {
    for (let offset = log.startOffset; offset < this.acknowledged.length; offset++)
      await this.checkRead(log, offset, mayFail)
  }

  /** Checks one record. If `mayFail`, corruption that a client would detect by CRC is also accepted. */
  async checkRead(log: Log, offset: number, mayFail = false): Promise<void> {
    const read = await this.#read(log, offset)
    if (!Buffer.isBuffer(read)) return assert(mayFail, `offset ${offset}: ${read.message}`)
    const isIntact = read.equals(this.acknowledged[offset]!)
    assert(isIntact || (mayFail && !isBatchCrcValid(read, 0)), `offset ${offset} has the wrong content`)
  }

  /** Returns the first batch of a read from `offset`, or the read error. */
  async #read(log: Log, offset: number): Promise<Buffer | StorageError> {
    try {
      const { bytes } = await readBytes(log, offset, 1, log.writtenEndOffset)
      if (bytes.length === 0) return new StorageError('corrupt', log.path, 'empty read')
      assert(batchNextOffset(bytes, 0) === offset + 1, `a read from offset ${offset} returned another batch`)
      return bytes.subarray(0, batchBytes(bytes, 0))
    } catch (error) {
      if (error instanceof StorageError) return error
      if (error instanceof Error && error.message.includes('out of range'))
        return new StorageError('corrupt', log.path, error.message)
      throw error
    }
  }

  /** Checks that looking up each record's timestamp returns its offset. */
  async checkTimes(log: Log): Promise<void> {
    for (let offset = log.startOffset; offset < this.acknowledged.length; offset++) {
      const found = await log.offsetForTimestamp(START_MS + offset * STEP_MS, log.endOffset)
      assert.equal(found?.offset, offset, `the timestamp of offset ${offset} resolved to ${found?.offset}`)
    }
  }
}
