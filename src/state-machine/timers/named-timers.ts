import type { TimerQueue } from './timer-queue.ts'

/**
 * Wall-clock timers that each have a name, such as a schedule name or run ID. A cancelled timer stays in
 * the timer queue and is ignored when it fires.
 */
export class NamedTimers {
  readonly #timerQueue: TimerQueue
  readonly #names = new Map<number, string>()
  #lastId = 0

  constructor(timerQueue: TimerQueue) {
    this.#timerQueue = timerQueue
  }

  /** Adds a timer that fires at `dueMs` (Unix milliseconds) and returns its ID. */
  add(dueMs: number, name: string): number {
    const timerId = ++this.#lastId
    this.#names.set(timerId, name)
    this.#timerQueue.add(dueMs, timerId)
    return timerId
  }

  /** Makes a timer that has already fired fire again at `dueMs`. */
  reschedule(dueMs: number, timerId: number): void {
    this.#timerQueue.add(dueMs, timerId)
  }

  cancel(timerId: number): void {
    this.#names.delete(timerId)
  }

  /** Returns the name of a timer, or undefined if the timer was cancelled. */
  nameOf(timerId: number): string | undefined {
    return this.#names.get(timerId)
  }
}
