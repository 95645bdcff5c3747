import type { Environment } from './environment.ts'

/** Returns the milliseconds since it was started. */
export type Stopwatch = () => number

/**
 * Starts a stopwatch that never reads too little. The monotonic clock stops while the machine is suspended, and the
 * wall clock can be set back, so it returns the larger of the two durations.
 */
export function startStopwatch(environment: Environment): Stopwatch {
  const monotonicMs = environment.monotonicMs()
  const wallMs = environment.wallMs()
  return () => Math.max(environment.monotonicMs() - monotonicMs, environment.wallMs() - wallMs)
}
