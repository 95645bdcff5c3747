import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { uuidToString } from '../../base/uuid.ts'
import { encodeBatch } from '../../protocol/records.ts'
import type { Outbox, OwedRange } from './outbox.ts'
import type { OutgoingEffects } from './outcome.ts'
import type { PartitionId } from './system-machine.ts'

/** The answer of a partition to a machine's batch. */
export type Delivery =
  /** It is there, and committed; now or since an earlier time. */
  | { readonly kind: 'committed' }
  /**
   * It does not follow `lastSequence` of this producer and epoch, up to which all is there and committed. null: nothing is known of
   * them.
   */
  | { readonly kind: 'out-of-order'; readonly lastSequence: number | null }
  /** The topic has been deleted, as confirmed by a metadata read barrier. */
  | { readonly kind: 'gone' }
  /** Nothing is known; to be tried again. */
  | { readonly kind: 'unavailable' }

/**
 * The partitions that effects are sent to. Whatever is said of one comes from a broker that led it for certain when it
 * was asked, and no answer goes back behind an earlier one.
 */
export interface EffectTargets {
  /** Appends the batch as its producer's next one, or says what is there. A producer that is not known begins with sequence 0. */
  deliver(target: PartitionId, batch: Buffer): Promise<Delivery>
  /** An id that no other producer ever had, and that every target knows for as long as it exists; null: another time. */
  newProducerId(): Promise<number | null>
}

/** The reports of the sender to the machine. Promises resolve when that is committed; false: it won't be. */
export interface SenderReports {
  producer(producerId: number): Promise<boolean>
  /** Everything up to and with `sequence` is there. */
  answered(target: PartitionId, sequence: number): Promise<boolean>
  /** The target knows less of this machine than that. */
  forgotten(target: PartitionId, sequence: number): Promise<boolean>
  gone(target: PartitionId): Promise<boolean>
}

/** A target, and how far its records are. Sequences are inclusive. */
interface Lane {
  readonly target: PartitionId
  readonly owed: OwedRange
  committed: number
  answered: number
  isSending: boolean
  /** The target has lost what it had, and the machine has not taken note of it yet. */
  isForgotten: boolean
}

const RETRY_MS_MIN = 50
const RETRY_MS_MAX = 5_000

/**
 * The sender of one outbox: brings what is committed in it to its targets, to each one batch at a time, with all that has
 * come together meanwhile. It remembers nothing that matters: another one, after a crash or elsewhere, begins behind what
 * is noted as done, and a target says where it really is. (Kafka's idempotent producer, KIP-98, with a cumulative
 * answer.)
 */
export class Sender {
  readonly #outbox: Outbox
  readonly #targets: EffectTargets
  readonly #reports: SenderReports
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #batchBytesMax: number
  /** Each as long as the machine knows the target. */
  readonly #lanes = new WeakMap<OwedRange, Lane>()
  #producer: Promise<boolean> | null = null
  #isClosed = false

  constructor(options: {
    outbox: Outbox
    targets: EffectTargets
    reports: SenderReports
    environment: Environment
    logger: Logger
    /** Of a batch; a larger record has one of its own. */
    batchBytesMax: number
  }) {
    this.#outbox = options.outbox
    this.#targets = options.targets
    this.#reports = options.reports
    this.#environment = options.environment
    this.#logger = options.logger
    this.#batchBytesMax = options.batchBytesMax
  }

  /** The records up to and with `lastSequence` are committed. */
  committed({ target, lastSequence }: OutgoingEffects): void {
    const owed = this.#outbox.rangeOf(target)
    if (owed === null) return
    let lane = this.#lanes.get(owed)
    if (lane === undefined) {
      const answered = owed.doneSequence
      lane = { target, owed, committed: lastSequence, answered, isSending: false, isForgotten: false }
      this.#lanes.set(owed, lane)
    }
    lane.committed = Math.max(lane.committed, lastSequence)
    if (!lane.isSending) void this.#send(lane)
  }

  /** Sends nothing more; what is under way may still arrive, and does no harm. */
  close(): void {
    this.#isClosed = true
  }

  async #send(lane: Lane): Promise<void> {
    lane.isSending = true
    let retryMs = RETRY_MS_MIN
    while (this.#isOpen(lane) && lane.answered < lane.committed) {
      const isFurther = (await this.#hasProducer()) && (await this.#sendNext(lane))
      if (isFurther) retryMs = RETRY_MS_MIN
      else if (this.#isOpen(lane)) {
        await this.#pause(retryMs)
        retryMs = Math.min(RETRY_MS_MAX, retryMs * 2)
      }
    }
    lane.isSending = false
  }

  /** Whether somebody still waits for an answer: the topic may have gone meanwhile. */
  #isOpen({ target, owed }: Lane): boolean {
    return !this.#isClosed && this.#outbox.rangeOf(target) === owed
  }

  /**
   * Whether the machine has its producer id: one that is committed, so that every sender after this one has the same. The machine
   * is asked even where it has one, which may not be committed yet.
   */
  #hasProducer(): Promise<boolean> {
    this.#producer ??= this.#takeProducer().then((isThere) => {
      if (!isThere) this.#producer = null
      return isThere
    })
    return this.#producer
  }

  async #takeProducer(): Promise<boolean> {
    const producerId = this.#outbox.producerId ?? (await this.#targets.newProducerId())
    return producerId !== null && !this.#isClosed && this.#reports.producer(producerId)
  }

  /** Whether the lane is further on than before. */
  async #sendNext(lane: Lane): Promise<boolean> {
    const { target } = lane
    if (lane.isForgotten) lane.isForgotten = !(await this.#reports.forgotten(target, lane.answered))
    if (lane.isForgotten || !this.#isOpen(lane)) return false
    // What was owed to a topic that is gone may be settled meanwhile.
    lane.answered = Math.max(lane.answered, lane.owed.doneSequence)
    const outgoing = this.#outbox.outgoing(target, lane.answered, lane.committed, this.#batchBytesMax)
    if (outgoing === null) return false
    const batch = encodeBatch({
      records: outgoing.records,
      producerId: this.#outbox.producerId!,
      producerEpoch: outgoing.epoch,
      baseSequence: outgoing.wireSequence,
    })
    const delivery = await this.#targets.deliver(target, batch)
    if (!this.#isOpen(lane)) return false
    switch (delivery.kind) {
      case 'committed':
        return this.#answered(lane, outgoing.firstSequence + outgoing.records.length - 1)
      case 'out-of-order':
        return this.#resume(lane, delivery.lastSequence)
      case 'gone':
        return this.#gone(lane)
      case 'unavailable':
        return false
    }
  }

  /** Whether the machine has settled something, which it does in parts. */
  async #gone({ target, owed }: Lane): Promise<boolean> {
    const { doneSequence } = owed
    return (await this.#reports.gone(target)) && owed.doneSequence > doneSequence
  }

  #answered(lane: Lane, sequence: number): boolean {
    if (sequence <= lane.answered) return false
    lane.answered = sequence
    void this.#report(lane)
    return true
  }

  /** Tells the machine, which keeps the records until then, and takes nothing new when it has too many. */
  async #report(lane: Lane): Promise<void> {
    const { target, answered } = lane
    while (this.#isOpen(lane) && lane.answered === answered) {
      if (await this.#reports.answered(target, answered)) return
      await this.#pause(RETRY_MS_MAX)
    }
  }

  /** Goes on behind what the target has. */
  #resume(lane: Lane, wireSequence: number | null): boolean {
    const { target } = lane
    const there = wireSequence === null ? null : this.#outbox.sequenceOf(target, wireSequence, lane.answered)
    if (there !== null && there >= lane.answered) return this.#answered(lane, there)
    const fields = { topicId: uuidToString(target.topicId), partition: target.partition }
    if (wireSequence === null)
      this.#logger.warn(
        'a partition has no producer state for a built-in service (such as the scheduler), which is expected on a replica created after its earlier records were deleted; unacknowledged records may be written twice',
        fields,
      )
    else
      this.#logger.error(
        'a partition lost records that a built-in service (such as the scheduler) had written; resending them may create duplicates',
        fields,
      )
    lane.isForgotten = true
    return true
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#environment.setTimer(delayMs * (0.5 + this.#environment.random()), resolve)
    })
  }
}
