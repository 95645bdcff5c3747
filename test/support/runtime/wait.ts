import type { ManualEnvironment } from '../../../src/base/environment.ts'
import { isThreadPoolBusy } from './thread-pool-work.ts'

/* Wait helpers for tests and harnesses. By default they rely on the test runner's timeout. */

/** Resolves after one event loop iteration. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

/**
 * Runs the event loop until the thread pool is idle or `isDone`, for at least one iteration. Await it before each step
 * of a manual clock, which would otherwise pass a timeout of 10 s during a password hash or an import of 20 ms.
 */
export async function nextIdleTurn(isDone = () => false): Promise<void> {
  do await nextTurn()
  while (isThreadPoolBusy() && !isDone())
}

/** Waits for several event loop iterations, so that pending callbacks run. */
export async function settled(turnCount = 20): Promise<void> {
  for (let left = turnCount; left > 0; left--) await nextTurn()
}

/** Lets pending promise callbacks run, without yielding to I/O. */
export async function promisesSettled(): Promise<void> {
  for (let left = 50; left > 0; left--) await Promise.resolve()
}

/** A manual clock to advance while waiting for real I/O. */
interface Clock {
  readonly environment: ManualEnvironment
  /** The amount to advance per event loop iteration. */
  readonly stepMs?: number
  /** Throws after this many iterations. For programs without a test runner's timeout. */
  readonly turnsMax?: number
}

/** Runs the event loop until `condition` is true, advancing `clock` if provided. */
export async function until(condition: () => boolean, clock?: Clock): Promise<void> {
  const turnsMax = clock?.turnsMax ?? Number.POSITIVE_INFINITY
  for (let turnCount = 0; !condition(); turnCount++) {
    if (turnCount === turnsMax) throw new Error(`condition not met after ${turnsMax} event loop iterations`)
    await (clock === undefined ? nextTurn() : nextIdleTurn(condition))
    if (!condition()) clock?.environment.advance(clock.stepMs ?? 5)
  }
}

/** Runs the event loop and advances a manual clock until `promise` settles. */
export async function advanceUntilSettled<T>(
  environment: ManualEnvironment,
  promise: Promise<T>,
  steps: Omit<Clock, 'environment'> = {},
): Promise<T> {
  let isSettled = false
  const mark = (): void => {
    isSettled = true
  }
  promise.then(mark, mark)
  await until(() => isSettled, { environment, ...steps })
  return promise
}

/** Waits in real time. For load and crash harnesses, not for unit tests. */
export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** A promise with its `resolve` and `reject` functions. */
export interface Deferred<Value> {
  readonly promise: Promise<Value>
  resolve(value: Value): void
  reject(error: Error): void
}

/** Creates a promise that the test settles explicitly. */
export function deferred<Value>(): Deferred<Value> {
  let resolve: (value: Value) => void = () => {}
  let reject: (error: Error) => void = () => {}
  const promise = new Promise<Value>((onResolve, onReject) => {
    resolve = onResolve
    reject = onReject
  })
  return { promise, resolve: (value) => resolve(value), reject: (error) => reject(error) }
}
