import { type Environment, latestWallMs } from '../../../../base/environment.ts'
import { Turn } from '../../../../base/turn.ts'
import {
  codecLoading,
  type DecompressionLimits,
  unpackedBytesBound,
} from '../../../../protocol/compression.ts'
import type { Recompressed } from '../../../../protocol/recompression.ts'
import { BATCH_HEADER_BYTES, batchCompression, type Compression } from '../../../../protocol/record-batch.ts'
import type { TopicConfig } from '../../../options/topic-config.ts'
import type { BatchThreads } from '../../../partition/batch-threads.ts'
import { taskBytes } from '../../../partition/batch-work.ts'
import { judgeNow, recordDemands, unpackLimits } from '../../../partition/record-verdicts.ts'
import type { PartitionWrite } from './partition-write.ts'

/** Time to unpack and read a byte of records, ns: of plain ones with room to spare, since small records take longer. */
export const BYTE_NS: { readonly [Codec in Compression]: number } = {
  none: 0.5,
  gzip: 3.5,
  snappy: 1.5,
  lz4: 1,
  zstd: 2,
}
/**
 * Largest batch, unpacked, that the event loop unpacks itself: some 2 ms of work, and less where the codec's library
 * makes memory for each batch. That counts for the garbage collector, which then goes through the whole heap of the
 * broker every few dozen batches of a megabyte; a thread has hardly any.
 */
export const LOOP_BYTES: { readonly [Codec in Compression]: number } = {
  none: 8 * 1024 * 1024,
  gzip: 256 * 1024,
  snappy: 256 * 1024,
  lz4: 2 * 1024 * 1024,
  zstd: 1024 * 1024,
}
/** While no thread has started the loop unpacks batches that are so many times as large. */
const STARTING_FACTOR = 4
/** Time that the loop needs to hand a batch to a thread and to take the answer, ns. */
export const HANDING_OVER_NS = 20_000
/**
 * Smallest batch that goes to a thread while the loop is busy: below that, waking the thread and the loop again costs as
 * much as to unpack it.
 */
const HANDED_OVER_BYTES: { readonly [Codec in Compression]: number } = {
  none: Number.POSITIVE_INFINITY,
  gzip: 32 * 1024,
  snappy: 64 * 1024,
  lz4: 256 * 1024,
  zstd: 256 * 1024,
}
/** After a batch that it has unpacked the loop is busy for so many times as long, and unpacks no other. */
const BUSY_FACTOR = 4
/** The most bytes that are copied at once for another thread. */
const COPY_BYTES = 4 * 1024 * 1024

/**
 * Has the records of batches validated before they are appended, once frame and size have been checked: compressed ones
 * in this turn of the event loop where they are small and it is not busy with others, else in another thread, as plain
 * ones are that would hold the loop.
 */
export class BatchJudge {
  readonly #threads: BatchThreads
  readonly #environment: Environment
  /** Small batches that threads have, and until when the loop has unpacked enough. */
  #smallApart = 0
  #busyUntilMs = 0

  constructor(threads: BatchThreads, environment: Environment) {
    this.#threads = threads
    this.#environment = environment
  }

  /**
   * Leaves the verdict of a topic with this config at the batch: now, and then returns what that has taken, ns, or when it
   * resolves.
   */
  judge(write: PartitionWrite, config: TopicConfig): number | Promise<void> {
    const { batch } = write
    const codec = batchCompression(batch, 0) as Compression
    if (codec === 'none') return this.#judgeApart(write, config)
    const loading = codecLoading(codec)
    if (loading !== null)
      return loading.then(async () => {
        await this.judge(write, config)
      })
    const bytes = unpackedBytesBound(codec, batch.subarray(BATCH_HEADER_BYTES))
    const bytesMax = LOOP_BYTES[codec]
    if (bytes > bytesMax * STARTING_FACTOR || (bytes > bytesMax && this.#threads.isReady()))
      return this.#judgeApart(write, config)
    if (bytes <= bytesMax && bytes >= HANDED_OVER_BYTES[codec] && this.#isBusy())
      return this.#judgeSmallApart(write, config, bytes)
    return this.#judgeHere(write, config, codec, Math.max(bytes, bytesMax)) ?? this.#judgeApart(write, config)
  }

  /** Judges a batch in another thread, and compresses it there with `codec` unless something speaks against its records. */
  recompress(write: PartitionWrite, config: TopicConfig, codec: Compression): Promise<Recompressed> {
    return this.#workApart(write, config, codec, unpackLimits(config))
  }

  /**
   * Reads the records in this turn and returns the time that took, by their bytes; null: there are too many to be
   * unpacked here.
   */
  #judgeHere(
    write: PartitionWrite,
    config: TopicConfig,
    codec: Compression,
    bytesMax: number,
  ): number | null {
    const verdict = judgeNow(write.batch, config, latestWallMs(this.#environment), limitsOf(bytesMax))
    if (verdict.unpacking?.kind === 'too-large') return null
    write.judged = { config, verdict }
    const ns = verdict.bytes * BYTE_NS[codec]
    this.#busyUntilMs = this.#environment.monotonicMs() + (ns / 1_000_000) * BUSY_FACTOR
    return ns
  }

  /** Whether the loop should unpack nothing more for now, and there is somebody else who can. */
  #isBusy(): boolean {
    const isBusy = this.#smallApart > 0 || this.#environment.monotonicMs() < this.#busyUntilMs
    return isBusy && this.#threads.isReady()
  }

  async #judgeApart(write: PartitionWrite, config: TopicConfig): Promise<void> {
    const { verdict } = await this.#workApart(write, config, null, unpackLimits(config))
    write.judged = { config, verdict }
  }

  /**
   * Has a thread judge a batch that says to come to `bytes`: it takes several small ones at a time. One that lies is a
   * large one.
   */
  async #judgeSmallApart(write: PartitionWrite, config: TopicConfig, bytes: number): Promise<void> {
    this.#smallApart++
    try {
      const { verdict } = await this.#workApart(write, config, null, limitsOf(bytes))
      if (verdict.unpacking?.kind === 'too-large') await this.#judgeApart(write, config)
      else write.judged = { config, verdict }
    } finally {
      this.#smallApart--
    }
  }

  async #workApart(
    { partition, batch }: PartitionWrite,
    config: TopicConfig,
    codec: Compression | null,
    limits: DecompressionLimits,
  ): Promise<Recompressed> {
    const work = {
      codec,
      level: codec === null ? undefined : config.compressionLevels[codec],
      demands: recordDemands(config, latestWallMs(this.#environment)),
      limits,
    }
    const copy = batch.length > COPY_BYTES ? await this.#copied(batch) : null
    return this.#threads.run(partition, batch, work, copy)
  }

  /** A copy for another thread, of a batch that can't be copied in one turn. */
  async #copied(batch: Buffer): Promise<ArrayBuffer> {
    const turn = new Turn(this.#environment)
    const copy = new Uint8Array(taskBytes(batch.length))
    for (let at = 0; at < batch.length; at += COPY_BYTES) {
      copy.set(batch.subarray(at, at + COPY_BYTES), at)
      await turn.next()
    }
    return copy.buffer
  }
}

function limitsOf(bytesMax: number): DecompressionLimits {
  return { bytesMax, ratioMax: 1, bytesFree: bytesMax }
}
