import type { Environment } from '../../../../base/environment.ts'
import { TimeSlice } from '../../../../base/time-slice.ts'
import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import { batchIsCompressed, type Compression } from '../../../../protocol/record-batch.ts'
import type { TopicConfig } from '../../../options/topic-config.ts'
import { batchSizeRejection } from '../../../partition/batch-validation.ts'
import type { BatchWorkerPool } from '../../../partition/batch-worker-pool.ts'
import {
  BatchValidator,
  INLINE_VALIDATION_BYTES_MAX,
  OFFLOAD_COST_NS,
  VALIDATION_NS_PER_BYTE,
} from './batch-validator.ts'
import type { PartitionWrite } from './partition-write.ts'
import { type ProducePlan, validateBatchFraming } from './produce-plan.ts'
import type { RecompressionLease } from './recompression-budget.ts'

/** The maximum time that one Produce request may use in one event loop iteration. */
const TIME_SLICE_NS = 4_000_000
/**
 * The estimated fixed cost of appending to one partition and building its response. One time slice fits 500
 * partitions.
 */
const PARTITION_COST_NS = 8000

/**
 * Prepares the batches of a Produce request for appending. Checks their framing, validates records that are
 * too expensive to validate during the append, and recompresses batches for topics that set their own codec.
 */
export class BatchPreparer {
  readonly #validator: BatchValidator
  readonly #environment: Environment

  constructor(threads: BatchWorkerPool, environment: Environment) {
    this.#validator = new BatchValidator(threads, environment)
    this.#environment = environment
  }

  /**
   * Prepares all batches of a request. Returns null if they can be appended in this event loop iteration, or
   * else a promise that resolves when all are ready. `lease` provides the memory for recompression, if the
   * request needs any.
   */
  prepare(plan: ProducePlan, lease: RecompressionLease | null): Promise<void> | null {
    const { writes } = plan
    const pending: Promise<void>[] = []
    let remainingNs = TIME_SLICE_NS - plan.partitionCount * PARTITION_COST_NS
    let index = 0
    for (; index < writes.length && remainingNs >= 0; index++) {
      const work = this.#prepareBatch(writes[index]!, plan, lease)
      if (typeof work === 'number') remainingNs -= work
      else {
        remainingNs -= OFFLOAD_COST_NS
        pending.push(work)
      }
    }
    if (remainingNs < 0) pending.push(this.#prepareRemaining(plan, index, lease))
    return pending.length === 0 ? null : Promise.all(pending).then(() => {})
  }

  /**
   * Checks, and if needed recompresses, a Produce request's batches from index `from` onward, in later event
   * loop iterations.
   */
  async #prepareRemaining(plan: ProducePlan, from: number, lease: RecompressionLease | null): Promise<void> {
    const timeSlice = new TimeSlice(this.#environment)
    const pending: Promise<void>[] = []
    await timeSlice.next()
    for (const write of plan.writes.slice(from)) {
      if (timeSlice.isExpired) await timeSlice.next()
      const work = this.#prepareBatch(write, plan, lease)
      if (typeof work === 'number') continue
      // Prevents an unhandled rejection until `Promise.all` below rethrows the error.
      work.catch(() => {})
      pending.push(work)
    }
    await Promise.all(pending)
  }

  /**
   * Checks one batch, and validates or recompresses it if needed. Returns the estimated event loop time in
   * nanoseconds, or a promise if the work is asynchronous.
   */
  #prepareBatch(
    write: PartitionWrite,
    plan: ProducePlan,
    lease: RecompressionLease | null,
  ): number | Promise<void> {
    const { batch, codec, partition } = write
    // Rejects a request to the wrong broker now, before a worker thread wastes time decompressing the batch.
    const rejection =
      partition.appendRejection(plan.responseBuilder.acknowledgement) ?? validateBatchFraming(batch, plan)
    if (rejection !== null) {
      write.reject(rejection)
      return 0
    }
    if (codec === null && !batchIsCompressed(batch, 0) && batch.length <= INLINE_VALIDATION_BYTES_MAX.none)
      return batch.length * VALIDATION_NS_PER_BYTE.none
    // The validation result applies only to this config. The partition validates again if the config changes
    // before the append.
    const { config } = partition
    // The partition will reject an oversized batch, so its records need no validation.
    if (batchSizeRejection(batch, config) !== null) return 0
    if (codec !== null && lease !== null)
      return lease.granted.then(() => this.#recompress(write, config, codec, lease))
    return this.#validator.validate(write, config)
  }

  async #recompress(
    write: PartitionWrite,
    config: TopicConfig,
    codec: Compression,
    lease: RecompressionLease,
  ): Promise<void> {
    const { validation: result, batch } = await this.#validator.recompress(write, config, codec)
    write.validation = { config, validation: result }
    if (batch === null) return
    const bytesMax = Math.min(config.messageBytesMax, lease.bytesLeft)
    if (batch.length > bytesMax) {
      const message = `the batch is ${batch.length} bytes after recompression with the topic's codec, which exceeds the limit of ${bytesMax} bytes`
      write.reject({ errorCode: ERROR_CODES.MESSAGE_TOO_LARGE, message })
      return
    }
    lease.bytesLeft -= batch.length
    write.batch = batch
  }
}
