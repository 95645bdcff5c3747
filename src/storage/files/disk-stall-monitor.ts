import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import type { DirectoryHealth } from './directory-health.ts'

const POLL_INTERVAL_MS = 1000
/** A disk wait of `SLOW_MS` logs a warning. After `STALLED_MS`, writes are rejected (ADR 8). */
const SLOW_MS = 2000
const STALLED_MS = 10_000

/** The write progress of a log, which `DiskStallMonitor` polls to detect a hung disk. */
export interface MonitoredLog {
  readonly path: string
  readonly endOffset: number
  readonly durableEndOffset: number
  appendRejection(): string | null
}

interface WaitState {
  readonly durableEnd: number
  readonly sinceMs: number
  pollCount: number
  isSlow: boolean
}

/**
 * Detects a slow or hung disk by polling whether logs with pending writes make progress. A wait counts only
 * after two polls without progress, so that a process pause is not mistaken for a disk stall.
 */
export class DiskStallMonitor {
  /** The number of times that a log has waited more than 2 s for the disk. */
  slowCount = 0
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #health: DirectoryHealth
  readonly #busyLogs: Set<MonitoredLog>
  readonly #journal: MonitoredLog
  readonly #waiting = new Map<MonitoredLog, WaitState>()
  #timer: Timer | null = null

  constructor(options: {
    environment: Environment
    logger: Logger
    health: DirectoryHealth
    /** Must include every log with unsynced writes. The monitor removes logs that have none. */
    busyLogs: Set<MonitoredLog>
    /**
     * The Raft journal, whose writes of terms, votes and durability claims can stall while all logs are idle.
     */
    journal: MonitoredLog
  }) {
    this.#environment = options.environment
    this.#logger = options.logger
    this.#health = options.health
    this.#busyLogs = options.busyLogs
    this.#journal = options.journal
  }

  start(): void {
    this.#timer = this.#environment.setTimer(POLL_INTERVAL_MS, () => {
      this.#poll()
      this.start()
    })
  }

  close(): void {
    this.#timer?.cancel()
    this.#waiting.clear()
  }

  #poll(): void {
    const nowMs = this.#environment.monotonicMs()
    let longestMs = 0
    let newlySlow: MonitoredLog | null = null
    const noLongerWaiting = this.#waiting.size === 0 ? null : new Map(this.#waiting)
    this.#busyLogs.add(this.#journal)
    for (const log of this.#busyLogs) {
      if (log.endOffset <= log.durableEndOffset) {
        this.#busyLogs.delete(log)
        continue
      }
      noLongerWaiting?.delete(log)
      const waitedMs = this.#trackWaitMs(log, nowMs)
      if (waitedMs < SLOW_MS) continue
      longestMs = Math.max(longestMs, waitedMs)
      const waiting = this.#waiting.get(log)!
      if (waiting.isSlow) continue
      waiting.isSlow = true
      this.slowCount++
      newlySlow ??= log
    }
    for (const log of noLongerWaiting?.keys() ?? []) this.#waiting.delete(log)
    if (newlySlow !== null)
      this.#logger.warn('disk is slow; writes are delayed', { path: newlySlow.path, ms: longestMs })
    this.#health.isSlow = longestMs >= SLOW_MS
    this.#setStalled(longestMs >= STALLED_MS, longestMs)
  }

  /**
   * Returns how long the log has made no progress, or 0 until two polls confirm that. A full disk does not
   * count as a stall.
   */
  #trackWaitMs(log: MonitoredLog, nowMs: number): number {
    const state = this.#waiting.get(log)
    const rejection = log.appendRejection()
    const isStuck = state !== undefined && state.durableEnd === log.durableEndOffset
    if (!isStuck || (rejection !== null && rejection !== 'stalled')) {
      const durableEnd = log.durableEndOffset
      this.#waiting.set(log, { durableEnd, sinceMs: nowMs, pollCount: 0, isSlow: false })
      return 0
    }
    state.pollCount++
    return state.pollCount < 2 ? 0 : nowMs - state.sinceMs
  }

  #setStalled(isStalled: boolean, longestMs: number): void {
    if (isStalled === this.#health.isStalled) return
    this.#health.isStalled = isStalled
    if (isStalled)
      this.#logger.error('disk is not responding; rejecting writes until it recovers', { ms: longestMs })
    else this.#logger.info('disk is responding again; accepting writes', {})
  }
}
