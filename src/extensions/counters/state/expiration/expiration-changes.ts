import type { CounterEvent } from '../counter-event.ts'
import type { CounterLimitError, MemoryReservations } from '../memory-reservations.ts'
import type { NamespaceState } from '../namespace-state.ts'
import { EXPIRATION_BYTES, type ExpirationEntry } from './counter-expiration.ts'

/** Stages the updates to counter expiration times for one batch of counter operations. */
export class ExpirationChanges {
  readonly #memory: MemoryReservations
  /**
   * The staged expiration times in Unix milliseconds, by namespace and counter name. Infinity marks a removed
   * expiration.
   */
  readonly #staged = new Map<string, Map<string, number>>()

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
    this.#set(namespace, name, expiresAtMs)
    return null
  }

  /** Removes a counter's expiration time. Returns false if it had none. */
  persist(namespace: string, stored: NamespaceState | undefined, name: string): boolean {
    if (this.expirationMsOf(namespace, stored, name) === Number.POSITIVE_INFINITY) return false
    this.#set(namespace, name, Number.POSITIVE_INFINITY)
    return true
  }

  #set(namespace: string, name: string, expiresAtMs: number): void {
    const byName = this.#staged.get(namespace)
    if (byName === undefined) this.#staged.set(namespace, new Map([[name, expiresAtMs]]))
    else byName.set(name, expiresAtMs)
  }

  /**
   * Yields the log events for the staged expiration times. They must follow the events for the counter
   * values.
   */
  *events(): Generator<CounterEvent, void, undefined> {
    for (const [namespace, byName] of this.#staged) {
      const expirations: ExpirationEntry[] = [...byName]
      yield { kind: 'expirations', namespace, expirations }
    }
  }
}
