import type { CounterEvent } from '../counter-event.ts'
import type { CounterLimitError, MemoryReservations } from '../memory-reservations.ts'
import type { NamespaceState } from '../namespace-state.ts'
import { StagedMap } from '../staged-map.ts'
import { EXPIRATION_BYTES } from './counter-expiration.ts'

/** Stages the updates to counter expiration times for one batch of counter operations. */
export class ExpirationChanges {
  readonly #memory: MemoryReservations
  /**
   * The staged expiration times in Unix milliseconds, by namespace and counter name. Infinity marks a removed
   * expiration.
   */
  readonly #staged = new StagedMap<number>()

  constructor(memory: MemoryReservations) {
    this.#memory = memory
  }

  /**
   * Returns a counter's expiration time in Unix milliseconds, including staged changes, or Infinity if it has
   * none.
   */
  expirationMsOf(namespace: string, stored: NamespaceState | undefined, name: string): number {
    const staged = this.#staged.size === 0 ? undefined : this.#staged.get(namespace)?.get(name)
    return staged ?? stored?.expirationMsOf(name) ?? Number.POSITIVE_INFINITY
  }

  /**
   * Stages a counter's expiration time. Returns null on success, or an error if the memory limit was reached.
   */
  expireAt(
    namespace: string,
    stored: NamespaceState | undefined,
    name: string,
    expiresAtMs: number,
  ): CounterLimitError | null {
    if (this.expirationMsOf(namespace, stored, name) === Number.POSITIVE_INFINITY) {
      const rejection = this.#memory.reserve(namespace, EXPIRATION_BYTES)
      if (rejection !== null) return rejection
    }
    this.#staged.in(namespace).set(name, expiresAtMs)
    return null
  }

  /** Removes a counter's expiration time. Returns false if it had none. */
  persist(namespace: string, stored: NamespaceState | undefined, name: string): boolean {
    if (this.expirationMsOf(namespace, stored, name) === Number.POSITIVE_INFINITY) return false
    this.#staged.in(namespace).set(name, Number.POSITIVE_INFINITY)
    return true
  }

  /**
   * Yields the log events for the staged expiration times. They must follow the events for the counter
   * values.
   */
  *events(): Generator<CounterEvent, void, undefined> {
    for (const [namespace, byName] of this.#staged)
      yield { kind: 'expirations', namespace, expirations: [...byName] }
  }
}
