import { type Environment, expiryMs, type Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { Turn } from '../../base/turn.ts'
import type { Partition } from './partition.ts'
import type { PartitionRegistry } from './registry.ts'

/** While there is little room on the disk retention is looked at so often. */
const HURRIED_MS = 10_000

/** The periodic work on every log: old segments and silent producers are deleted. */
export class Housekeeping {
  /** Segments that retention has deleted, and passes over a log that failed. */
  deletedSegments = 0
  failures = 0
  readonly #registry: PartitionRegistry
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #intervalMs: number
  readonly #producerExpirationMs: () => number
  readonly #neededFrom: (partition: Partition) => Promise<number> | null
  readonly #passBarrier: () => Promise<boolean>
  readonly #isRoomLow: () => boolean
  #timer: Timer | null = null
  #closed = false

  constructor(options: {
    registry: PartitionRegistry
    environment: Environment
    logger: Logger
    intervalMs: number
    producerExpirationMs: () => number
    /** The first offset that somebody still needs, whatever retention says; null: it alone says. */
    neededFrom: (partition: Partition) => Promise<number> | null
    /** See `ReadBarrier.pass`. Stale configs could delete records that the topic must now keep. */
    passBarrier: () => Promise<boolean>
    /** Whether there is little room on the disk. */
    isRoomLow?: () => boolean
  }) {
    this.#registry = options.registry
    this.#environment = options.environment
    this.#logger = options.logger
    this.#intervalMs = options.intervalMs
    this.#producerExpirationMs = options.producerExpirationMs
    this.#neededFrom = options.neededFrom
    this.#passBarrier = options.passBarrier
    this.#isRoomLow = options.isRoomLow ?? (() => false)
  }

  start(): void {
    this.#wait(this.#intervalMs)
  }

  #wait(leftMs: number): void {
    if (this.#closed) return
    const waitMs = Math.min(leftMs, HURRIED_MS)
    this.#timer = this.#environment.setTimer(waitMs, () => {
      // Reading the clock detects a forward step, and starts the hour for which expiry ignores it.
      expiryMs(this.#environment)
      if (leftMs > waitMs && !this.#isRoomLow()) this.#wait(leftMs - waitMs)
      else void this.#passIfCurrent()
    })
  }

  async #passIfCurrent(): Promise<void> {
    if (!(await this.#passBarrier())) return this.#wait(Math.min(this.#intervalMs, HURRIED_MS))
    await this.pass()
    this.start()
  }

  close(): void {
    this.#closed = true
    this.#timer?.cancel()
  }

  /** One pass over all partitions, one after the other. A log that fails is reported and does not stop the others. */
  async pass(): Promise<void> {
    const turn = new Turn(this.#environment)
    for (const partition of [...this.#registry.partitions()]) {
      if (this.#closed) return
      if (!isEmpty(partition)) await this.#tend(partition, turn)
      if (turn.isOver) await turn.next()
    }
  }

  async #tend(partition: Partition, turn: Turn): Promise<void> {
    const nowMs = expiryMs(this.#environment)
    await partition.producers.expire(nowMs, this.#producerExpirationMs(), turn)
    try {
      // Only a leader moves the log start offset. A follower deletes the segments below the start that it has adopted.
      const neededFrom = partition.replica.isLed
        ? await this.#neededFrom(partition)
        : partition.log.startOffset
      const { startOffset } = partition.log
      const deleted = await partition.log.applyRetention(nowMs, neededFrom ?? undefined)
      if (deleted === 0 && partition.log.startOffset === startOffset) return
      this.deletedSegments += deleted
      partition.replica.startMoved()
      const { topic, index, log } = partition
      const fields = { topic, partition: index, deleted, logStartOffset: log.startOffset }
      this.#logger.info('retention deleted segments', fields)
    } catch (error) {
      this.failures++
      this.#logger.error('failed to apply log retention', {
        topic: partition.topic,
        partition: partition.index,
        reason: String(error),
      })
    }
  }
}

/** Whether there is nothing that could go. */
function isEmpty({ log, producers }: Partition): boolean {
  return log.segmentCount === 1 && log.sizeBytes === 0 && producers.count === 0
}
