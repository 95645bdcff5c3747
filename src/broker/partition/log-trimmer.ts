import { rethrowAssertion } from '../../base/assert.ts'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { PeriodicTask } from '../../base/timing.ts'
import type { Partition } from './partition.ts'

const HOLD_MS = 60_000
const HOLDS_MAX = 16
const CHECK_INTERVAL_MS = 1000

interface Hold {
  readonly expiresAtMs: number
  /** The first offset to keep, for each log that has completed a checkpoint during the hold. */
  readonly keptOffsets: Map<Partition, number>
}

interface PendingTrim {
  readonly offset: number
  readonly leaderEpoch: number
}

/**
 * Trims the logs of state machines after their checkpoints. A backup can hold the records that it must read.
 * A hold keeps only what was live at its start or is written later, so overlapping holds cannot keep a record
 * forever. Holds are not persisted, and yield to a shortage of disk space.
 */
export class LogTrimmer {
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #holds = new Map<string, Hold>()
  readonly #pending = new Map<Partition, PendingTrim>()
  readonly #task: PeriodicTask

  constructor(environment: Environment, logger: Logger) {
    this.#environment = environment
    this.#logger = logger
    this.#task = new PeriodicTask(environment, CHECK_INTERVAL_MS, () => this.#check())
  }

  /** Creates or renews a hold for 60 s. If there are too many holds, the oldest ends. */
  hold(id: string): void {
    const keptOffsets = this.#holds.get(id)?.keptOffsets ?? new Map()
    this.#holds.set(id, { expiresAtMs: this.#environment.monotonicMs() + HOLD_MS, keptOffsets })
    if (this.#holds.size > HOLDS_MAX) this.release(this.#holds.keys().next().value!)
    this.#task.start()
  }

  release(id: string): void {
    this.#holds.delete(id)
    this.#check()
  }

  /** Returns the start offset that a log would have without holds. */
  startOffsetOf(partition: Partition): number {
    const pending = this.#pending.get(partition)
    const offset = pending?.leaderEpoch === partition.replica.leaderEpoch ? pending.offset : 0
    return Math.max(offset, partition.log.startOffset)
  }

  /** Deletes the records before `offset`, the start of a committed checkpoint, once no hold needs them. */
  trim(partition: Partition, offset: number): void {
    for (const { keptOffsets } of this.#holds.values())
      if (!keptOffsets.has(partition)) keptOffsets.set(partition, this.startOffsetOf(partition))
    this.#pending.set(partition, { offset, leaderEpoch: partition.replica.leaderEpoch })
    this.#check()
  }

  close(): void {
    this.#task.close()
  }

  #check(): void {
    const nowMs = this.#environment.monotonicMs()
    for (const [id, { expiresAtMs }] of this.#holds) if (expiresAtMs <= nowMs) this.#holds.delete(id)
    if (this.#holds.size === 0) this.#task.stop()
    for (const [partition, { offset, leaderEpoch }] of this.#pending) {
      const { replica, log } = partition
      // After a leader change or a failure, the next checkpoint deletes these records.
      if (!replica.isReadyLeader || replica.leaderEpoch !== leaderEpoch) {
        this.#pending.delete(partition)
        continue
      }
      const startOffset = Math.min(offset, this.#firstKeptOffset(partition))
      if (startOffset === offset) this.#pending.delete(partition)
      if (startOffset > log.startOffset) replica.deleteBefore(startOffset).catch(rethrowAssertion)
    }
  }

  #firstKeptOffset(partition: Partition): number {
    const { topic, index, log } = partition
    const offsets = [...this.#holds.values()]
      .flatMap(({ keptOffsets }) => keptOffsets.get(partition) ?? [])
      // A hold that has lost its first records is useless.
      .filter((offset) => offset >= log.startOffset)
    if (offsets.length === 0 || log.sizeBytes < log.spareDiskBytes) return Math.min(...offsets)
    const fields = { topic, partition: index, sizeBytes: log.sizeBytes }
    this.#logger.warn('trimmed a log during a backup to save disk space', fields)
    return Number.POSITIVE_INFINITY
  }
}
