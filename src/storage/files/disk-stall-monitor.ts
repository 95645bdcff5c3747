import { PeriodicTask } from '../../base/timing.ts'
import type { DiskContext } from './disk-space-monitor.ts'

const POLL_INTERVAL_MS = 1000
/** A disk wait of `SLOW_MS` logs a warning. After `STALLED_MS`, writes are rejected (ADR 8). */
const SLOW_MS = 2000
const STALLED_MS = 10_000
/**
 * The event loop iterations that a wait must last. Each file operation takes at least one, and a segment roll
 * chains dozens. An overloaded broker can thus need seconds for a write although its disk is fast.
 */
const ITERATIONS_MIN = 100

/** The write progress of a log, which `DiskStallMonitor` polls to detect a hung disk. */
export interface MonitoredLog {
  readonly path: string
  readonly endOffset: number
  readonly durableEndOffset: number
  /** Whether the log waits for the syncs of other logs. They can take long in all, although the disk responds to each. */
  readonly isInLine?: boolean
  appendRejection(): string | null
}

interface WaitState {
  readonly durableEnd: number
  readonly sinceMs: number
  pollCount: number
  iterationCount: number
  isSlow: boolean
}

/**
 * Detects a slow or hung disk by polling whether logs with pending writes make progress. A wait counts only
 * after two polls and many event loop iterations without progress, so that neither a process pause nor a lack
 * of CPU is mistaken for a disk stall.
 */
export class DiskStallMonitor {
  /** The number of times that a log has waited more than 2 s for the disk. */
  slowCount = 0
  readonly #context: DiskContext
  readonly #busyLogs: Set<MonitoredLog>
  readonly #journal: MonitoredLog
  readonly #waiting = new Map<MonitoredLog, WaitState>()
  readonly #task: PeriodicTask

  /**
   * Creates a monitor that detects a slow or hung disk. `busyLogs` must include every log with unsynced
   * writes; the monitor removes logs that have none. `journal` is the Raft journal, whose writes can stall
   * while all logs are idle.
   */
  constructor(context: DiskContext, busyLogs: Set<MonitoredLog>, journal: MonitoredLog) {
    this.#context = context
    this.#busyLogs = busyLogs
    this.#journal = journal
    this.#task = new PeriodicTask(context.environment, POLL_INTERVAL_MS, () => this.#poll()).start()
  }

  close(): void {
    this.#task.close()
    this.#waiting.clear()
  }

  #poll(): void {
    const { environment, logger, health } = this.#context
    const nowMs = environment.monotonicMs()
    let longestMs = 0
    let newlySlow: MonitoredLog | null = null
    this.#busyLogs.add(this.#journal)
    for (const log of this.#busyLogs) {
      if (log.endOffset <= log.durableEndOffset) {
        this.#busyLogs.delete(log)
        continue
      }
      const waitedMs = this.#trackWaitMs(log, nowMs)
      if (waitedMs < SLOW_MS) continue
      longestMs = Math.max(longestMs, waitedMs)
      const waiting = this.#waiting.get(log)!
      if (waiting.isSlow) continue
      waiting.isSlow = true
      this.slowCount++
      newlySlow ??= log
    }
    for (const log of this.#waiting.keys()) if (!this.#busyLogs.has(log)) this.#waiting.delete(log)
    if (newlySlow !== null)
      logger.warn('disk is slow; writes are delayed', { path: newlySlow.path, ms: Math.round(longestMs) })
    health.isSlow = longestMs >= SLOW_MS
    const isStalled = longestMs >= STALLED_MS
    if (isStalled === health.isStalled) return
    health.isStalled = isStalled
    if (isStalled)
      logger.error('disk is not responding; rejecting writes until it recovers', {
        ms: Math.round(longestMs),
      })
    else logger.info('disk is responding again; accepting writes', {})
  }

  /**
   * Returns how long the log has made no progress, or 0 until that is confirmed. A full disk does not
   * count as a stall.
   */
  #trackWaitMs(log: MonitoredLog, nowMs: number): number {
    const state = this.#waiting.get(log)
    const rejection = log.appendRejection()
    const isStuck = state !== undefined && state.durableEnd === log.durableEndOffset
    if (!isStuck || log.isInLine || (rejection !== null && rejection !== 'stalled')) {
      const durableEnd = log.durableEndOffset
      this.#waiting.set(log, { durableEnd, sinceMs: nowMs, pollCount: 0, iterationCount: 0, isSlow: false })
      return 0
    }
    if (++state.pollCount === 1) this.#countIterations(state)
    return state.pollCount < 2 || state.iterationCount < ITERATIONS_MIN ? 0 : nowMs - state.sinceMs
  }

  #countIterations(state: WaitState): void {
    this.#context.environment.defer(() => {
      if (++state.iterationCount < ITERATIONS_MIN) this.#countIterations(state)
    })
  }
}
