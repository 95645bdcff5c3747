import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { DirectoryHealth } from './directory-health.ts'
import { RESERVE_NAME } from './file-names.ts'
import { type FileSystem, type OpenFile, writeFully, writeSynced } from './file-system.ts'

const LOOK_MS = 1000
/** Others have so long to take over before producers are refused. */
const SHORT_AFTER_MS = 3000
/** A state ends when there is a tenth more room than where it begins: else it would come and go. */
const ENDS_ABOVE = 1.1
const GIB = 1024 ** 3
/** A share of a large disk is more than anybody needs: then these count. */
export const LOW_BYTES_MAX = 20 * GIB
const SCARCE_BYTES_MAX = 10 * GIB
const RESERVE_BYTES_MAX = 64 * 1024 * 1024
/** Of the file system. */
const RESERVE_SHARE = 0.01
const PIECE_BYTES = 1024 * 1024

/** The free room below which something is done about it, in percent of the file system. */
export interface RoomLimits {
  readonly lowPercent: number
  readonly scarcePercent: number
}

const ROOM_LIMITS: RoomLimits = { lowPercent: 10, scarcePercent: 5 }

/** The disk of a directory, and who hears of it. */
interface Disk {
  readonly environment: Environment
  readonly logger: Logger
  readonly health: DirectoryHealth
  readonly fileSystem: FileSystem
}

interface Room {
  readonly freeBytes: number
  readonly totalBytes: number
}

/**
 * The watch for the room on the disk, so that it is never used up by records: metadata, offsets and deletions need some. While there is little a file is
 * kept as a reserve, which is given back when a log finds no room at all.
 */
export class RoomWatch {
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #health: DirectoryHealth
  readonly #fileSystem: FileSystem
  readonly #directory: string
  readonly #limits: RoomLimits
  #reservedBytes = 0
  #scarceSinceMs: number | null = null
  #timer: Timer | null = null
  #looking: Promise<void> = Promise.resolve()

  constructor(context: Disk, directory: string, limits: RoomLimits = ROOM_LIMITS) {
    this.#environment = context.environment
    this.#logger = context.logger
    this.#health = context.health
    this.#fileSystem = context.fileSystem
    this.#directory = directory
    this.#limits = limits
    this.#wait()
  }

  #wait(): void {
    this.#timer = this.#environment.setTimer(LOOK_MS, () => {
      // What a disk does not answer or do is seen by others, or at the next look.
      this.#looking = this.#look().catch(() => {})
      void this.#looking.then(() => {
        if (this.#timer !== null) this.#wait()
      })
    })
  }

  /** Resolves when nothing is under way. The reserve stays for the next start. */
  async close(): Promise<void> {
    this.#timer?.cancel()
    this.#timer = null
    await this.#looking
  }

  async #look(): Promise<void> {
    const health = this.#health
    if (health.failure !== null) return
    const freeBytes = await this.#fileSystem.freeBytes(this.#directory)
    const totalBytes = await this.#fileSystem.totalBytes(this.#directory)
    if (!Number.isFinite(totalBytes)) return this.#judge({ freeBytes, totalBytes: freeBytes })
    if (this.#reservedBytes === 0 && health.room === 'ample') await this.#findReserve()
    this.#judge({ freeBytes: freeBytes + this.#reservedBytes, totalBytes })
    await this.#keepReserve({ freeBytes, totalBytes })
  }

  #judge({ freeBytes, totalBytes }: Room): void {
    const health = this.#health
    const { lowPercent, scarcePercent } = this.#limits
    const isBelow = (percent: number, bytesMax: number, isSo: boolean): boolean =>
      freeBytes < Math.min((totalBytes * percent) / 100, bytesMax) * (isSo ? ENDS_ABOVE : 1)
    const isScarce = isBelow(scarcePercent, SCARCE_BYTES_MAX, health.room === 'scarce')
    const isLow = isScarce || isBelow(lowPercent, LOW_BYTES_MAX, health.room !== 'ample')
    const room = isScarce ? 'scarce' : isLow ? 'low' : 'ample'
    const before = health.room
    health.room = room
    if (room !== before) {
      const fields = { path: this.#directory, freeBytes, totalBytes }
      if (room === 'ample') this.#logger.info('free disk space is back to normal', fields)
      else if (room === 'low') this.#logger.warn('disk space is low', fields)
      else
        this.#logger.error(
          'disk space is critically low; handing leadership to other brokers where possible and rejecting produce requests otherwise',
          fields,
        )
    }
    const nowMs = this.#environment.monotonicMs()
    this.#scarceSinceMs = isScarce ? (this.#scarceSinceMs ?? nowMs) : null
    health.isShort = isScarce && (health.isFull || nowMs - this.#scarceSinceMs! >= SHORT_AFTER_MS)
    if (!isScarce) health.isReserveUsed = false
  }

  get #path(): string {
    return `${this.#directory}/${RESERVE_NAME}`
  }

  /** The reserve of the process before. */
  async #findReserve(): Promise<void> {
    this.#reservedBytes = (await this.#fileSystem.stat(this.#path))?.byteLength ?? 0
  }

  async #keepReserve({ freeBytes, totalBytes }: Room): Promise<void> {
    const health = this.#health
    const bytes = Math.floor(Math.min(totalBytes * RESERVE_SHARE, RESERVE_BYTES_MAX))
    if (this.#reservedBytes > 0 && (health.isFull || health.room === 'ample')) {
      await this.#fileSystem.unlink(this.#path)
      this.#reservedBytes = 0
      if (!health.isFull) return
      health.isReserveUsed = true
      this.#logger.warn(
        'disk is full; released the reserved space so that metadata changes, offset commits and deletions can continue',
        {
          path: this.#directory,
        },
      )
    } else if (
      this.#reservedBytes === 0 &&
      health.room !== 'ample' &&
      !health.isReserveUsed &&
      freeBytes > 2 * bytes
    )
      await this.#reserve(bytes)
  }

  async #reserve(byteLength: number): Promise<void> {
    const zeros = Buffer.alloc(Math.min(byteLength, PIECE_BYTES))
    const write = async (file: OpenFile): Promise<void> => {
      for (let at = 0; at < byteLength; at += zeros.length)
        await writeFully(file, [zeros.subarray(0, byteLength - at)], at)
    }
    try {
      await writeSynced(this.#fileSystem, this.#path, write)
      this.#reservedBytes = byteLength
    } catch {
      await this.#fileSystem.unlink(this.#path)
    }
  }
}
