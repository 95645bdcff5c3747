import { AssertionError } from '../../base/assert.ts'
import { PeriodicTask } from '../../base/timing.ts'
import { SegmentPatcher } from '../../storage/recovery/segment-patcher.ts'
import type { ReplicaBatchSource } from '../../storage/recovery/segment-repair.ts'
import type { Partition } from './partition.ts'
import type { PartitionTaskContext } from './partition-registry.ts'

/**
 * The time between attempts to repair the corrupt log of a leaderless partition. It is longer than an
 * election, because a leader is the usual source of a repair.
 */
const RETRY_MS = 2000
/** The number of failed attempts after which the operator is asked to intervene. The attempts continue. */
const QUIET_ATTEMPTS_MAX = 5

interface LeaderlessRepairOptions extends PartitionTaskContext {
  /** Returns the other replicas of a partition, as sources of batches that may be uncommitted. */
  sourcesOf(partition: Partition): readonly ReplicaBatchSource[]
  /** Stops the replica, runs `patch` on its files and replaces it. Resolves to false if that is not possible now. */
  rebuild(partition: Partition, patch: () => Promise<void>): Promise<boolean>
  /** Called with the partition that replaces a repaired one. Its other segments may still need a repair. */
  onReopened?(partition: Partition): void
}

/**
 * Repairs logs that were found damaged at startup, if their partition elects no leader (ADR 43). That happens
 * when every up-to-date replica is damaged. One replica that is repaired from the others can then lead.
 */
export class LeaderlessRepair {
  readonly #options: LeaderlessRepairOptions
  readonly #patches = new Map<Partition, SegmentPatcher | null>()
  readonly #failureCounts = new WeakMap<Partition, number>()
  readonly #task: PeriodicTask
  #currentRun: Promise<void> | null = null

  constructor(options: LeaderlessRepairOptions) {
    this.#options = options
    this.#task = new PeriodicTask(options.environment, RETRY_MS, () => {
      this.#currentRun = this.#repairAll()
      return this.#currentRun
    })
    for (const partition of options.registry.partitions()) this.#add(partition)
    if (this.#patches.size > 0) this.#task.start()
  }

  /** Resolves when no repair is in progress. */
  async close(): Promise<void> {
    this.#task.close()
    await this.#currentRun
  }

  #add(partition: Partition): void {
    if (partition.log.damage === null || partition.replica.isDamagedSoleReplica) return
    const patch = SegmentPatcher.forLog(partition.log, () => this.#task.isClosed)
    this.#patches.set(partition, patch)
  }

  async #repairAll(): Promise<void> {
    const { registry, logger } = this.#options
    for (const [partition, patch] of this.#patches) {
      const { topic, index, log } = partition
      if (this.#task.isClosed) return
      if (log.damage === null || registry.replicaOf(log.topicId, index) !== partition)
        this.#patches.delete(partition)
      else
        await this.#repair(partition, patch).catch((error: unknown) => {
          if (error instanceof AssertionError) throw error
          this.#patches.delete(partition)
          logger.warn('failed to repair a corrupt log', { topic, partition: index, reason: String(error) })
        })
    }
    if (this.#patches.size === 0) this.#task.stop()
  }

  async #repair(partition: Partition, patch: SegmentPatcher | null): Promise<void> {
    const { registry, logger } = this.#options
    const { topic, index, log, replica } = partition
    const sources = this.#options.sourcesOf(partition)
    const { path } = log.damage!
    // DamageGuard starts to truncate the log as soon as there is a leader.
    const isWaiting = (): boolean => replica.consensus.leader === null && log.damage?.path === path
    const canPatch = patch !== null && isWaiting() && (await patch.canPatch(sources))
    if (!isWaiting() || log.replica.isTruncating) return
    if (!canPatch) return this.#countFailure(partition, path)
    if (!(await this.#options.rebuild(partition, () => patch.apply(sources)))) return
    logger.info('repaired corrupt records from another replica', { topic, partition: index, path })
    this.#patches.delete(partition)
    const reopened = registry.get(topic, index)
    if (reopened === undefined) return
    this.#add(reopened)
    this.#options.onReopened?.(reopened)
  }

  #countFailure(partition: Partition, path: string): void {
    const count = (this.#failureCounts.get(partition) ?? 0) + 1
    this.#failureCounts.set(partition, count)
    if (count !== QUIET_ATTEMPTS_MAX) return
    this.#options.logger.error(
      'failed to repair a corrupt log that has no leader: no reachable replica has the damaged batch',
      {
        topic: partition.topic,
        partition: partition.index,
        path,
        action:
          "start all brokers; if that does not help, restore a backup, or accept a loss with 'millrace log repair --accept-loss' here or 'millrace unsafe-recover' on an intact replica",
      },
    )
  }
}
