import type { CounterEvent } from '../counter-event.ts'
import type { Namespace } from '../namespace.ts'
import type { NoRoom, Reservations } from '../reservations.ts'
import { type CounterEnd, LIFETIME_BYTES } from './lifetime.ts'

/** The changes of the times at which counters end that come of changes which are decided together. */
export class LifetimeChanges {
  readonly #memory: Reservations
  /** By namespace and name, ms since 1970; infinity: it does not end any more. */
  readonly #ends = new Map<string, Map<string, number>>()

  constructor(memory: Reservations) {
    this.#memory = memory
  }

  /** The time at which a counter ends, ms since 1970; infinity: it does not. */
  endMsOf(namespace: string, known: Namespace | undefined, name: string): number {
    const changed = this.#ends.size === 0 ? undefined : this.#ends.get(namespace)?.get(name)
    return changed ?? known?.endMsOf(name) ?? Number.POSITIVE_INFINITY
  }

  /** Returns null on success. */
  end(namespace: string, known: Namespace | undefined, name: string, endMs: number): NoRoom | null {
    if (this.endMsOf(namespace, known, name) === Number.POSITIVE_INFINITY) {
      const rejection = this.#memory.reserve(namespace, LIFETIME_BYTES)
      if (rejection !== null) return rejection
    }
    this.#set(namespace, name, endMs)
    return null
  }

  /** Has a counter not end any more. False: it would not have. */
  persist(namespace: string, known: Namespace | undefined, name: string): boolean {
    if (this.endMsOf(namespace, known, name) === Number.POSITIVE_INFINITY) return false
    this.#set(namespace, name, Number.POSITIVE_INFINITY)
    return true
  }

  #set(namespace: string, name: string, endMs: number): void {
    const own = this.#ends.get(namespace)
    if (own === undefined) this.#ends.set(namespace, new Map([[name, endMs]]))
    else own.set(name, endMs)
  }

  /** The events that make them last, behind those of the counters. */
  *events(): Generator<CounterEvent, void, undefined> {
    for (const [namespace, own] of this.#ends) {
      const ends: CounterEnd[] = [...own]
      yield { kind: 'ends', namespace, ends }
    }
  }
}
