import { chunksOf } from '../../../../base/collections.ts'
import type { ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import type { TimerQueue } from '../../../../state-machine/timers/timer-queue.ts'
import { CHECKPOINT_ENTRIES_MAX, type CounterEvent } from '../counter-event.ts'
import type { NamespaceState } from '../namespace-state.ts'
import { type CounterExpiration, EXPIRATION_BYTES, type ExpirationEntry } from './counter-expiration.ts'

/**
 * Deletes counters at their expiration times. Clients often extend an expiration, so a counter keeps its
 * timer and gets a new one only if the expiration moves before that timer.
 */
export class ExpirationScheduler {
  readonly #timerQueue: TimerQueue
  /**
   * The active timers by ID. Obsolete timers are removed here, but still fire from the timer queue and are
   * then ignored.
   */
  readonly #timers = new Map<number, CounterExpiration>()
  #nextId = 0

  constructor(timerQueue: TimerQueue) {
    this.#timerQueue = timerQueue
  }

  apply(
    { namespace, expirations }: Extract<CounterEvent, { kind: 'expirations' }>,
    stored: NamespaceState,
  ): void {
    for (const [name, expiresAtMs] of expirations) {
      const before = stored.expirations.get(name)
      if (before !== undefined && before.dueMs <= expiresAtMs && expiresAtMs < Number.POSITIVE_INFINITY) {
        before.expiresAtMs = expiresAtMs
        continue
      }
      this.remove(stored, name)
      if (expiresAtMs === Number.POSITIVE_INFINITY) continue
      const expiration = { timerId: this.#nextId++, namespace, name, expiresAtMs, dueMs: expiresAtMs }
      this.#timers.set(expiration.timerId, expiration)
      this.#timerQueue.add(expiresAtMs, expiration.timerId)
      stored.expirations.set(name, expiration)
      stored.memory.add(EXPIRATION_BYTES)
    }
  }

  /** Removes a counter's expiration time and timer. */
  remove({ expirations, memory }: NamespaceState, name: string): void {
    const expiration = expirations.get(name)
    if (expiration === undefined) return
    this.#timers.delete(expiration.timerId)
    expirations.delete(name)
    memory.add(-EXPIRATION_BYTES)
  }

  /**
   * Returns a timer's name, built from its counter and expiration time, or undefined if the timer is
   * obsolete.
   */
  timerName(id: number): string | undefined {
    const timer = this.#timers.get(id)
    return timer && `${timer.namespace}/${timer.name} ${timer.expiresAtMs}`
  }

  /**
   * Handles a fired timer. Returns the deletion event if the counter has expired, and otherwise reschedules
   * the timer.
   */
  onTimer(id: number, { wallMs }: ServiceContext): readonly CounterEvent[] {
    const timer = this.#timers.get(id)
    if (timer === undefined) return []
    const { namespace, name, expiresAtMs } = timer
    if (expiresAtMs <= wallMs) return [{ kind: 'deleted', namespace, name }]
    timer.dueMs = expiresAtMs
    this.#timerQueue.add(expiresAtMs, id)
    return []
  }

  /** Yields the checkpoint events that restore the expiration times of a namespace's counters. */
  *checkpoint(namespace: string, { expirations }: NamespaceState): Generator<CounterEvent, void, undefined> {
    for (const chunk of chunksOf(expirations.checkpointEntries(), CHECKPOINT_ENTRIES_MAX)) {
      const entries = chunk.map(([name, { expiresAtMs }]): ExpirationEntry => [name, expiresAtMs])
      yield { kind: 'expirations', namespace, expirations: entries }
    }
  }
}
