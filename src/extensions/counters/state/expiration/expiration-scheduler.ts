import { chunksOf } from '../../../../base/collections.ts'
import type { ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import type { TimerQueue } from '../../../../state-machine/timers/timer-queue.ts'
import { CHECKPOINT_ENTRIES_MAX, type CounterEvent } from '../counter-event.ts'
import type { NamespaceState, Namespaces } from '../namespace-state.ts'
import { EXPIRATION_BYTES, type ExpirationEntry, type ExpirationTimer } from './counter-expiration.ts'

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
  readonly #timers = new Map<number, ExpirationTimer>()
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
      if (
        before !== undefined &&
        before.timer.dueMs <= expiresAtMs &&
        expiresAtMs < Number.POSITIVE_INFINITY
      ) {
        stored.expirations.set(name, { expiresAtMs, timer: before.timer })
        continue
      }
      this.remove(stored, name)
      if (expiresAtMs === Number.POSITIVE_INFINITY) continue
      const timer = { id: this.#nextId++, namespace, name, dueMs: expiresAtMs }
      this.#timers.set(timer.id, timer)
      this.#timerQueue.add(expiresAtMs, timer.id)
      stored.expirations.set(name, { expiresAtMs, timer })
      stored.memory.add(EXPIRATION_BYTES)
    }
  }

  /** Removes a counter's expiration time and timer. */
  remove({ expirations, memory }: NamespaceState, name: string): void {
    const expiration = expirations.get(name)
    if (expiration === undefined) return
    this.#timers.delete(expiration.timer.id)
    expirations.delete(name)
    memory.add(-EXPIRATION_BYTES)
  }

  /**
   * Returns a timer's name, built from its counter and expiration time, or undefined if the timer is
   * obsolete.
   */
  timerName(id: number, namespaces: Namespaces): string | undefined {
    const timer = this.#timers.get(id)
    if (timer === undefined) return undefined
    const { namespace, name } = timer
    return `${namespace}/${name} ${namespaces.get(namespace)!.expirationMsOf(name)}`
  }

  /**
   * Handles a fired timer. Returns the deletion event if the counter has expired, and otherwise reschedules
   * the timer.
   */
  onTimer(id: number, namespaces: Namespaces, { wallMs }: ServiceContext): readonly CounterEvent[] {
    const timer = this.#timers.get(id)
    if (timer === undefined) return []
    const { namespace, name } = timer
    const expiresAtMs = namespaces.get(namespace)!.expirationMsOf(name)!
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
