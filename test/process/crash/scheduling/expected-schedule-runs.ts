import type { DueRecord } from './checker.ts'

/** The lifetime of a schedule that runs at every multiple of `periodMs`. Times are Unix times. */
export interface ScheduleLifetime {
  readonly id: string
  readonly periodMs: number
  /** When the create request was first sent. */
  readonly putMs: number
  /** When the creation was acknowledged. */
  readonly createdMs: number
  /** The next run time that the broker reported just before the deletion. */
  readonly nextMs: number
  /** When the deletion was acknowledged. */
  readonly deletedMs: number
}

/**
 * Yields the possible runs of a schedule, named by `run-id`. No run is required if clocks were skewed, by up
 * to `errorMs`.
 */
export function* runsOf(lifetime: ScheduleLifetime, errorMs = 0): Generator<DueRecord> {
  const { id, periodMs, putMs, createdMs, nextMs, deletedMs } = lifetime
  const fromMs = Math.ceil((putMs - errorMs) / periodMs) * periodMs
  for (let dueMs = fromMs; dueMs <= deletedMs + errorMs; dueMs += periodMs)
    yield {
      name: `${id}@${new Date(dueMs).toISOString()}`,
      dueMs,
      isRequired: errorMs === 0 && dueMs > createdMs && dueMs < nextMs,
    }
}
