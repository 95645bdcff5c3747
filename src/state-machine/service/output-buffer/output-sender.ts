import { backoffMs } from '../../../base/backoff.ts'
import { getOrCreate } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import type { Logger } from '../../../base/logger.ts'
import { sleep } from '../../../base/timing.ts'
import { encodeBatch } from '../../../protocol/records.ts'
import type { AdapterCommand, OutgoingEffects } from '../adapter/adapter-command.ts'
import { type PartitionId, partitionLogFields } from '../service-machine.ts'
import type { OutputBuffer, PendingSequenceRange } from './output-buffer.ts'

/** The result of producing a batch of output records to a partition. */
export type OutputProduceResult =
  /** The batch is committed, by this attempt or an earlier one. */
  | { readonly kind: 'committed' }
  /**
   * The batch does not follow `lastSequence`, the last committed sequence of this producer and epoch.
   * `lastSequence` is null if the partition has no state for them.
   */
  | { readonly kind: 'out-of-order'; readonly lastSequence: number | null }
  /** The topic has been deleted, as confirmed by a metadata read barrier. */
  | { readonly kind: 'topic-deleted' }
  /** The outcome is unknown, and the sender must retry. */
  | { readonly kind: 'unavailable' }

/**
 * Produces output records to their target partitions. Results are linearizable: each comes from a confirmed
 * leader and is never older than an earlier result.
 */
export interface EffectTargets {
  /**
   * Appends a batch as an idempotent producer, or reports the partition's last sequence if the batch is out
   * of order. A new producer must start at sequence 0.
   */
  deliver(target: PartitionId, batch: Buffer): Promise<OutputProduceResult>
  /**
   * Resolves to whether a target's topic was deleted, or to null if that is unknown. A leader with stale metadata
   * still commits batches to a deleted topic. Passes a metadata read barrier if `needsBarrier` is set or the
   * metadata is in doubt. Default: false.
   */
  isDeleted?(target: PartitionId, needsBarrier: boolean): Promise<boolean | null>
  /**
   * Allocates a unique producer ID whose state never expires in any partition. Resolves to null if the caller
   * should retry later.
   */
  newProducerId(): Promise<number | null>
}

/** The sending progress for one target partition. Sequences are inclusive. */
interface TargetProgress {
  readonly target: PartitionId
  readonly range: PendingSequenceRange
  committedSequence: number
  ackedSequence: number
  isSending: boolean
  /** True until the topic is confirmed to exist, which a previous sender may have been waiting for. */
  needsBarrier: boolean
  /** True if the target lost its producer state and the new producer epoch is not committed yet. */
  needsEpochBump: boolean
}

interface OutputSenderOptions {
  readonly outputBuffer: OutputBuffer
  readonly targets: EffectTargets
  /** Updates the state machine. Resolves to true after the commit, or to false if it was rejected. */
  submit(command: AdapterCommand<never>): Promise<boolean>
  readonly environment: Environment
  readonly logger: Logger
  /** The maximum size of a batch. A larger record is sent in its own batch. */
  readonly batchBytesMax: number
}

const RETRY_MS_MIN = 50
const RETRY_MS_MAX = 5_000
const CONFIRM_RETRY_MS = 250

/**
 * Delivers the committed records of an output buffer, with one batch in flight per target partition. It works like
 * Kafka's idempotent producer (KIP-98), with cumulative acknowledgements.
 *
 * The sender has no durable state. After a crash or failover, a new sender starts after the last recorded
 * delivery, and the target reports its actual last sequence.
 */
export class OutputSender {
  readonly #outputBuffer: OutputBuffer
  readonly #options: OutputSenderOptions
  /** The progress of each target. An entry lives as long as the output buffer has the target. */
  readonly #progressByRange = new WeakMap<PendingSequenceRange, TargetProgress>()
  #producerIdCommit: Promise<boolean> | null = null
  #isClosed = false

  constructor(options: OutputSenderOptions) {
    this.#outputBuffer = options.outputBuffer
    this.#options = options
  }

  /**
   * Starts sending a target's records up to and including `lastSequence`, which are now committed in the
   * output buffer.
   */
  onCommitted({ target, lastSequence }: OutgoingEffects): void {
    const range = this.#outputBuffer.rangeOf(target)
    if (range === null) return
    const progress = getOrCreate(this.#progressByRange, range, () => ({
      target,
      range,
      committedSequence: lastSequence,
      ackedSequence: range.deliveredSequence,
      isSending: false,
      needsBarrier: true,
      needsEpochBump: false,
    }))
    progress.committedSequence = Math.max(progress.committedSequence, lastSequence)
    if (!progress.isSending) void this.#send(progress)
  }

  /** Stops sending. Batches in flight may still arrive, which is harmless. */
  close(): void {
    this.#isClosed = true
  }

  async #send(progress: TargetProgress): Promise<void> {
    progress.isSending = true
    let retryCount = 0
    while (this.#isActive(progress) && progress.ackedSequence < progress.committedSequence) {
      const hasAdvanced = (await this.#ensureProducerId()) && (await this.#sendNext(progress))
      if (hasAdvanced) retryCount = 0
      else if (this.#isActive(progress))
        await this.#backOff(backoffMs(retryCount++, RETRY_MS_MIN, RETRY_MS_MAX))
    }
    progress.isSending = false
  }

  /** Returns false if the sender was closed or the target's topic was deleted. */
  #isActive({ target, range }: TargetProgress): boolean {
    return !this.#isClosed && this.#outputBuffer.rangeOf(target) === range
  }

  /**
   * Resolves to true once the producer ID is committed, so that every later sender uses the same ID. An
   * existing ID is submitted again, because it may not be committed yet.
   */
  #ensureProducerId(): Promise<boolean> {
    this.#producerIdCommit ??= this.#commitProducerId().then((isCommitted) => {
      if (!isCommitted) this.#producerIdCommit = null
      return isCommitted
    })
    return this.#producerIdCommit
  }

  async #commitProducerId(): Promise<boolean> {
    const producerId = this.#outputBuffer.producerId ?? (await this.#options.targets.newProducerId())
    return producerId !== null && !this.#isClosed && this.#options.submit({ kind: 'producer', producerId })
  }

  /** Sends the next batch to a target and resolves to whether delivery has advanced. */
  async #sendNext(progress: TargetProgress): Promise<boolean> {
    const { target } = progress
    const { submit, targets, batchBytesMax } = this.#options
    if (progress.needsEpochBump) {
      const sequence = progress.ackedSequence
      progress.needsEpochBump = !(await submit({ kind: 'producer-state-lost', target, sequence }))
    }
    if (progress.needsEpochBump || !this.#isActive(progress)) return false
    // If the topic was deleted, its records may have been returned to the state machine in the meantime.
    progress.ackedSequence = Math.max(progress.ackedSequence, progress.range.deliveredSequence)
    const { ackedSequence, committedSequence } = progress
    const outgoing = this.#outputBuffer.nextBatch(target, ackedSequence, committedSequence, batchBytesMax)
    if (outgoing === null) return false
    const batch = encodeBatch({
      records: outgoing.records,
      producerId: this.#outputBuffer.producerId!,
      producerEpoch: outgoing.epoch,
      baseSequence: outgoing.wireSequence,
    })
    const result = await targets.deliver(target, batch)
    if (!this.#isActive(progress)) return false
    switch (result.kind) {
      case 'committed':
        return this.#onAcknowledged(progress, outgoing.firstSequence + outgoing.records.length - 1)
      case 'out-of-order':
        return this.#resume(progress, result.lastSequence)
      case 'topic-deleted':
        return this.#onTopicDeleted(progress)
      case 'unavailable':
        return false
    }
  }

  /**
   * Reports a deleted topic, and resolves to whether the state machine took back any pending records. It
   * handles a limited number per call.
   */
  async #onTopicDeleted({ target, range }: TargetProgress): Promise<boolean> {
    const { deliveredSequence } = range
    const isCommitted = await this.#options.submit({ kind: 'topic-deleted', topicId: target.topicId })
    return isCommitted && range.deliveredSequence > deliveredSequence
  }

  #onAcknowledged(progress: TargetProgress, sequence: number): boolean {
    if (sequence <= progress.ackedSequence) return false
    progress.ackedSequence = sequence
    void this.#reportAcknowledged(progress)
    return true
  }

  /**
   * Reports an acknowledgement, with retries. The output buffer retains the records until then, and a full
   * output buffer blocks new work. If the topic turns out to be deleted, the state machine takes the records
   * back (ADR 36).
   */
  async #reportAcknowledged(progress: TargetProgress): Promise<void> {
    const { target, ackedSequence } = progress
    const { targets, submit } = this.#options
    const isLatest = () => this.#isActive(progress) && progress.ackedSequence === ackedSequence
    while (isLatest()) {
      const isDeleted = targets.isDeleted ? await targets.isDeleted(target, progress.needsBarrier) : false
      progress.needsBarrier = isDeleted === null
      if (!isLatest()) return
      if (isDeleted === false) {
        if (await submit({ kind: 'acknowledged', target, sequence: ackedSequence })) return
        await this.#backOff(RETRY_MS_MAX)
      } else if (isDeleted === null || !(await this.#onTopicDeleted(progress)))
        await this.#backOff(CONFIRM_RETRY_MS)
    }
  }

  /**
   * Handles an out-of-order result: continues after the target's last sequence, or requests a new epoch if
   * the target lost its state.
   */
  #resume(progress: TargetProgress, wireSequence: number | null): boolean {
    const { target } = progress
    const targetSequence =
      wireSequence === null
        ? null
        : this.#outputBuffer.sequenceOf(target, wireSequence, progress.ackedSequence)
    if (targetSequence !== null && targetSequence >= progress.ackedSequence)
      return this.#onAcknowledged(progress, targetSequence)
    const fields = partitionLogFields(target)
    if (wireSequence === null)
      this.#options.logger.warn(
        'a partition has no producer state for a built-in service (such as the scheduler), which is expected on a replica created after its earlier records were deleted; unacknowledged records may be written twice',
        fields,
      )
    else
      this.#options.logger.error(
        'a partition lost records that a built-in service (such as the scheduler) had written; resending them may create duplicates',
        fields,
      )
    progress.needsEpochBump = true
    return true
  }

  #backOff(delayMs: number): Promise<void> {
    return sleep(this.#options.environment, delayMs * (0.5 + this.#options.environment.random()))
  }
}
