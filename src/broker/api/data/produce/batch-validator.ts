import { appendTimeMs, type Environment } from '../../../../base/environment.ts'
import { TimeSlice } from '../../../../base/time-slice.ts'
import {
  type DecompressionLimits,
  decompressedBytesBound,
  loadCodecIfNeeded,
} from '../../../../protocol/compression.ts'
import type { RecompressionResult } from '../../../../protocol/recompression.ts'
import {
  BATCH_HEADER_BYTES,
  batchBaseTimestamp,
  batchCompression,
  type Compression,
} from '../../../../protocol/record-batch.ts'
import type { TopicConfig } from '../../../options/topic-config.ts'
import {
  decompressionLimitsOf,
  recordConstraintsOf,
  validateRecordsInline,
} from '../../../partition/batch-validation.ts'
import { taskBytes } from '../../../partition/batch-work.ts'
import type { BatchWorkerPool } from '../../../partition/batch-worker-pool.ts'
import type { PartitionWrite } from './partition-write.ts'

/**
 * The estimated time to decompress and validate one byte of records, by codec. The estimate for uncompressed
 * batches has a margin, because small records take longer.
 */
export const VALIDATION_NS_PER_BYTE: { readonly [Codec in Compression]: number } = {
  none: 0.5,
  gzip: 3.5,
  snappy: 1.5,
  lz4: 1,
  zstd: 2,
}
/**
 * The maximum decompressed size of a batch that is validated on the event loop, by codec: about 2 ms of work.
 *
 * The limit is lower for codecs whose library allocates memory per batch. Those allocations trigger a full
 * garbage collection every few dozen 1 MiB batches, which is slow on the broker's heap but cheap on a worker
 * thread's.
 */
export const INLINE_VALIDATION_BYTES_MAX: { readonly [Codec in Compression]: number } = {
  none: 8 * 1024 * 1024,
  gzip: 256 * 1024,
  snappy: 256 * 1024,
  lz4: 2 * 1024 * 1024,
  zstd: 1024 * 1024,
}
/**
 * Until a worker thread has started, the event loop decompresses batches up to this multiple of its usual
 * size limit.
 */
const COLD_START_FACTOR = 4
/** The estimated event loop time to send a batch to a worker thread and receive the result. */
export const OFFLOAD_COST_NS = 20_000
/**
 * The minimum decompressed size of a batch that a busy event loop sends to a worker thread. For smaller
 * batches, waking both threads costs as much as decompressing.
 */
const OFFLOAD_BYTES_MIN: { readonly [Codec in Compression]: number } = {
  none: Number.POSITIVE_INFINITY,
  gzip: 32 * 1024,
  snappy: 64 * 1024,
  lz4: 256 * 1024,
  zstd: 256 * 1024,
}
/**
 * After decompressing a batch, the event loop counts as busy for this multiple of the time spent, and
 * offloads further batches.
 */
const BUSY_FACTOR = 4
/** The maximum bytes of a batch that are copied for a worker thread in one event loop iteration. */
const COPY_CHUNK_BYTES = 4 * 1024 * 1024

/**
 * Validates the records of produced batches whose framing and size have already been checked. Small
 * compressed batches are validated synchronously unless the event loop is busy. Other batches, including
 * large uncompressed ones, go to a worker thread.
 */
export class BatchValidator {
  readonly #threads: BatchWorkerPool
  readonly #environment: Environment
  /** The number of small batches that worker threads are validating. */
  #smallBatchesInFlight = 0
  #busyUntilMs = 0

  constructor(threads: BatchWorkerPool, environment: Environment) {
    this.#threads = threads
    this.#environment = environment
  }

  /**
   * Validates a batch against the topic's config and stores the result in `write.validation`. Returns the
   * estimated time spent in nanoseconds if validation was synchronous, or else a promise for its completion.
   */
  validate(write: PartitionWrite, config: TopicConfig): number | Promise<void> {
    const { batch } = write
    const codec = batchCompression(batch, 0) as Compression
    if (codec === 'none') return this.#validateInWorker(write, config)
    const loading = loadCodecIfNeeded(codec)
    if (loading !== null)
      return loading.then(async () => {
        await this.validate(write, config)
      })
    const bytes = decompressedBytesBound(codec, batch.subarray(BATCH_HEADER_BYTES))
    const bytesMax = INLINE_VALIDATION_BYTES_MAX[codec]
    if (bytes > bytesMax * COLD_START_FACTOR || (bytes > bytesMax && this.#threads.isReady()))
      return this.#validateInWorker(write, config)
    if (bytes <= bytesMax && bytes >= OFFLOAD_BYTES_MIN[codec] && this.#shouldOffload())
      return this.#validateSmallInWorker(write, config, bytes)
    return (
      this.#validateInline(write, config, codec, Math.max(bytes, bytesMax)) ??
      this.#validateInWorker(write, config)
    )
  }

  /**
   * Validates a batch in a worker thread, and recompresses it there with `codec` if its records are valid.
   */
  recompress(write: PartitionWrite, config: TopicConfig, codec: Compression): Promise<RecompressionResult> {
    return this.#runInWorker(write, config, codec, decompressionLimitsOf(config))
  }

  /**
   * Validates a batch synchronously. Returns the estimated time spent in nanoseconds, or null if the batch
   * decompresses to more than `bytesMax`.
   */
  #validateInline(
    write: PartitionWrite,
    config: TopicConfig,
    codec: Compression,
    bytesMax: number,
  ): number | null {
    const result = validateRecordsInline(
      write.batch,
      config,
      appendTimeMs(this.#environment, batchBaseTimestamp(write.batch, 0)),
      limitsOf(bytesMax),
    )
    if (result.decompressionError?.kind === 'too-large') return null
    write.validation = { config, validation: result }
    const costNs = result.bytes * VALIDATION_NS_PER_BYTE[codec]
    this.#busyUntilMs = this.#environment.monotonicMs() + (costNs / 1_000_000) * BUSY_FACTOR
    return costNs
  }

  /**
   * Returns whether the event loop should stop decompressing batches for now and a worker thread is ready to
   * take over.
   */
  #shouldOffload(): boolean {
    const isBusy = this.#smallBatchesInFlight > 0 || this.#environment.monotonicMs() < this.#busyUntilMs
    return isBusy && this.#threads.isReady()
  }

  async #validateInWorker(write: PartitionWrite, config: TopicConfig): Promise<void> {
    const { validation: result } = await this.#runInWorker(write, config, null, decompressionLimitsOf(config))
    write.validation = { config, validation: result }
  }

  /**
   * Validates a batch with a declared decompressed size of `bytes` in a worker thread, which accepts several
   * small batches at a time. A batch that exceeds its declared size is retried as a large batch.
   */
  async #validateSmallInWorker(write: PartitionWrite, config: TopicConfig, bytes: number): Promise<void> {
    this.#smallBatchesInFlight++
    try {
      const { validation: result } = await this.#runInWorker(write, config, null, limitsOf(bytes))
      if (result.decompressionError?.kind === 'too-large') await this.#validateInWorker(write, config)
      else write.validation = { config, validation: result }
    } finally {
      this.#smallBatchesInFlight--
    }
  }

  async #runInWorker(
    { partition, batch }: PartitionWrite,
    config: TopicConfig,
    codec: Compression | null,
    limits: DecompressionLimits,
  ): Promise<RecompressionResult> {
    const work = {
      codec,
      level: codec === null ? undefined : config.compressionLevels[codec],
      constraints: recordConstraintsOf(config, appendTimeMs(this.#environment, batchBaseTimestamp(batch, 0))),
      limits,
    }
    const copy = batch.length > COPY_CHUNK_BYTES ? await this.#copyInChunks(batch) : null
    return this.#threads.run(partition, batch, work, copy)
  }

  /** Copies a large batch for a worker thread, and yields to the event loop after each chunk. */
  async #copyInChunks(batch: Buffer): Promise<ArrayBuffer> {
    const timeSlice = new TimeSlice(this.#environment)
    const copy = new Uint8Array(taskBytes(batch.length))
    for (let position = 0; position < batch.length; position += COPY_CHUNK_BYTES) {
      copy.set(batch.subarray(position, position + COPY_CHUNK_BYTES), position)
      await timeSlice.next()
    }
    return copy.buffer
  }
}

function limitsOf(bytesMax: number): DecompressionLimits {
  return { bytesMax, ratioMax: 1, ratioExemptBytes: bytesMax }
}
