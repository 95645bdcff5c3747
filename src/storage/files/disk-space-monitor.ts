import { rethrowAssertion } from '../../base/assert.ts'
import { LOW_SPACE_BYTES_MAX } from '../../base/disk-space.ts'
import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { PeriodicTask } from '../../base/timing.ts'
import type { DirectoryHealth } from './directory-health.ts'
import { RESERVE_FILE_NAME } from './file-names.ts'
import { type FileSystem, withFile, writeFully } from './file-system.ts'

const POLL_INTERVAL_MS = 1000
/**
 * How long other brokers get to take over leadership after disk space turns critical, before produce requests
 * are rejected.
 */
const CRITICAL_GRACE_MS = 3000
/** Free space must rise 10% above a threshold to clear it, which prevents flapping. */
const HYSTERESIS_FACTOR = 1.1
const GIB = 1024 ** 3
const CRITICAL_SPACE_BYTES_MAX = 10 * GIB
const RESERVE_BYTES_MAX = 64 * 1024 * 1024
/** The size of the reserve file while space is not low. Another process can fill a disk between two polls. */
const STANDING_RESERVE_BYTES = 1024 * 1024
/** The size of the reserve file as a fraction of the file system. */
const RESERVE_FRACTION = 0.01
/** The level of `DirectoryHealth.isOutOfSpace`, as a multiple of the reserve file's full size. */
const OUT_OF_SPACE_FACTOR = 2
/** The share of the last disk space for `DirectoryHealth.internalBytes`. */
const INTERNAL_SHARE = 1 / 4
const CHUNK_BYTES = 256 * 1024

/** Returns the free space below which a broker rejects produce requests. */
export function criticalSpaceBytes(totalBytes: number, { criticalPercent }: DiskSpaceLimits): number {
  return Math.min((totalBytes * criticalPercent) / 100 || 0, CRITICAL_SPACE_BYTES_MAX)
}

/** The levels below which free disk space counts as low or critical, in percent of the file system's size. */
export interface DiskSpaceLimits {
  readonly lowPercent: number
  readonly criticalPercent: number
}

const DEFAULT_LIMITS: DiskSpaceLimits = { lowPercent: 10, criticalPercent: 5 }

/** The dependencies of the code that accesses or monitors a data directory's disk. */
export interface DiskContext {
  readonly environment: Environment
  readonly logger: Logger
  readonly health: DirectoryHealth
  readonly fileSystem: FileSystem
}

interface DiskSpace {
  readonly freeBytes: number
  readonly totalBytes: number
}

/**
 * Polls free disk space and updates `DirectoryHealth`, so that clients cannot use up the space needed for
 * metadata, failovers and deletions. It keeps a reserve file, which it enlarges while space is low, and
 * deletes when a log or the Raft journal hits ENOSPC.
 */
export class DiskSpaceMonitor {
  readonly #context: DiskContext
  readonly #directory: string
  readonly #limits: DiskSpaceLimits
  #reservedBytes = 0
  #criticalSinceMs: number | null = null
  readonly #task: PeriodicTask
  #currentPoll: Promise<void> = Promise.resolve()

  constructor(context: DiskContext, directory: string, limits: DiskSpaceLimits = DEFAULT_LIMITS) {
    this.#context = context
    this.#directory = directory
    this.#limits = limits
    this.#task = new PeriodicTask(context.environment, POLL_INTERVAL_MS, () => {
      // Ignore disk errors: other operations detect them, and the next poll retries.
      this.#currentPoll = this.#poll().catch(rethrowAssertion)
      return this.#currentPoll
    }).start()
  }

  /** Stops polling and waits for the current poll. The reserve file stays on disk for the next startup. */
  async close(): Promise<void> {
    this.#task.close()
    await this.#currentPoll
  }

  async #poll(): Promise<void> {
    const { health, fileSystem } = this.#context
    if (health.failure !== null) return
    const freeBytes = await fileSystem.freeBytes(this.#directory)
    const totalBytes = await fileSystem.totalBytes(this.#directory)
    if (!Number.isFinite(totalBytes)) return this.#updateLevel({ freeBytes, totalBytes: freeBytes })
    // A previous run may have left the file, or an operator may have deleted it.
    this.#reservedBytes = (await fileSystem.stat(this.#reservePath))?.byteLength ?? 0
    this.#updateLevel({ freeBytes: freeBytes + this.#reservedBytes, totalBytes })
    await this.#updateReserve({ freeBytes, totalBytes })
  }

  #updateLevel({ freeBytes, totalBytes }: DiskSpace): void {
    const { health, logger, environment } = this.#context
    const { lowPercent, criticalPercent } = this.#limits
    const thresholdOf = (percent: number, bytesMax: number) =>
      Math.min((totalBytes * percent) / 100 || 0, bytesMax)
    const isBelow = (percent: number, bytesMax: number, wasBelow: boolean): boolean =>
      freeBytes < thresholdOf(percent, bytesMax) * (wasBelow ? HYSTERESIS_FACTOR : 1)
    const isCritical = isBelow(criticalPercent, CRITICAL_SPACE_BYTES_MAX, health.spaceLevel === 'critical')
    const isLow = isCritical || isBelow(lowPercent, LOW_SPACE_BYTES_MAX, health.spaceLevel !== 'normal')
    const level = isCritical ? 'critical' : isLow ? 'low' : 'normal'
    const previousLevel = health.spaceLevel
    health.spaceLevel = level
    health.totalBytes = totalBytes
    health.spareBytes = isCritical ? 0 : freeBytes - thresholdOf(criticalPercent, CRITICAL_SPACE_BYTES_MAX)
    if (level !== previousLevel) {
      const fields = { path: this.#directory, freeBytes, totalBytes }
      if (level === 'normal') logger.info('free disk space is back to normal', fields)
      else if (level === 'low') logger.warn('disk space is low', fields)
      else
        logger.error(
          'disk space is critically low; handing leadership to other brokers where possible and rejecting produce requests otherwise',
          fields,
        )
    }
    const nowMs = environment.monotonicMs()
    this.#criticalSinceMs = isCritical ? (this.#criticalSinceMs ?? nowMs) : null
    health.isLowOnSpace = isCritical && (health.isFull || nowMs - this.#criticalSinceMs! >= CRITICAL_GRACE_MS)
    if (!isCritical) health.isReserveReleased = false
    const floorPercent = OUT_OF_SPACE_FACTOR * RESERVE_FRACTION * 100
    const isOutOfSpace =
      isCritical && isBelow(floorPercent, OUT_OF_SPACE_FACTOR * RESERVE_BYTES_MAX, health.isOutOfSpace)
    if (isOutOfSpace && !health.isOutOfSpace)
      logger.error(
        'disk space is nearly used up; rejecting offset commits, transactions and writes to services',
        { path: this.#directory, freeBytes },
      )
    health.isOutOfSpace = isOutOfSpace
    health.internalBytes = isOutOfSpace
      ? Math.min(health.internalBytes, freeBytes * INTERNAL_SHARE)
      : Number.POSITIVE_INFINITY
  }

  get #reservePath(): string {
    return `${this.#directory}/${RESERVE_FILE_NAME}`
  }

  async #updateReserve({ freeBytes, totalBytes }: DiskSpace): Promise<void> {
    const { health, logger, fileSystem } = this.#context
    if (this.#reservedBytes > 0 && health.isFull) {
      await fileSystem.unlink(this.#reservePath)
      health.isReserveReleased = true
      health.failoverBytes = this.#reservedBytes / 2
      logger.warn(
        'disk is full; released the reserved space so that metadata changes, failovers and deletions can continue',
        { path: this.#directory },
      )
      return
    }
    const bytesMax = health.spaceLevel === 'normal' ? STANDING_RESERVE_BYTES : RESERVE_BYTES_MAX
    const bytes = Math.floor(Math.min(totalBytes * RESERVE_FRACTION, bytesMax))
    // Some file systems, such as ZFS, report a size that changes slightly all the time.
    const isRightSize = bytes <= this.#reservedBytes * HYSTERESIS_FACTOR && this.#reservedBytes <= bytesMax
    const hasSpace = !health.isFull && !health.isReserveReleased && freeBytes > 2 * bytes
    if (!isRightSize && hasSpace) await this.#resizeReserve(bytes)
  }

  /** If the disk fills up meanwhile, the file keeps the space that it has got. */
  #resizeReserve(byteLength: number): Promise<void> {
    return withFile(this.#context.fileSystem, this.#reservePath, 'append-or-create', async (file) => {
      if (byteLength < this.#reservedBytes) return file.truncate(byteLength)
      const zeros = Buffer.alloc(Math.min(byteLength, CHUNK_BYTES))
      for (let at = this.#reservedBytes; at < byteLength; at += zeros.length)
        await writeFully(file, [zeros.subarray(0, byteLength - at)], at)
      await file.sync()
    })
  }
}
