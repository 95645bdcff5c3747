import { type MemoryAccount, type MemoryPool, NO_USER } from '../../../base/memory-pool.ts'
import type { CounterEvent } from './counter-event.ts'
import { type Namespaces, openNamespaceAccount } from './namespace-state.ts'

/**
 * The result of a counter operation that was rejected because of a limit, usually on memory. `detail`
 * describes the limit.
 */
export interface CounterLimitError {
  readonly error: 'limit-exceeded'
  readonly detail: string
}

interface Reservation {
  readonly account: MemoryAccount
  /**
   * Whether this batch of counter operations sets the user who is charged for the namespace's memory. If so,
   * the reservation uses a temporary memory account.
   */
  readonly assignsOwner: boolean
  bytes: number
  /**
   * The memory limit error for this counter namespace, or null. All rejected operations of the batch share
   * it, so that a stored response contains the text once.
   */
  rejection: CounterLimitError | null
}

/**
 * Reserves the memory that a batch of counter changes will need once it is applied. A namespace is charged to
 * the first user that adds state to it. Call `release` before the events are applied.
 */
export class MemoryReservations {
  /** The user whose counter operations are being staged. */
  user = NO_USER
  /**
   * Whether new state may exceed the memory limit until `release`. Set for topic records, because no client
   * would retry them.
   */
  canOverdraw = false
  readonly #pool: MemoryPool
  readonly #namespaces: Namespaces
  readonly #byNamespace = new Map<string, Reservation>()

  constructor(pool: MemoryPool, namespaces: Namespaces) {
    this.#pool = pool
    this.#namespaces = namespaces
  }

  /** Reserves memory for new state. Returns null on success. */
  reserve(namespace: string, bytes: number): CounterLimitError | null {
    if (bytes <= 0) return null
    const reservation = this.#reservationFor(namespace)
    const { account } = reservation
    if (!this.canOverdraw && !account.fits(bytes)) {
      reservation.rejection ??= {
        error: 'limit-exceeded',
        detail: `${account.rejection(bytes)}: delete unused counters`,
      }
      return reservation.rejection
    }
    account.add(bytes)
    reservation.bytes += bytes
    return null
  }

  /** Reserves memory for the growth of existing state. See `MemoryAccount.canGrow`. */
  reserveGrowth(namespace: string, bytes: number): boolean {
    const reservation = this.#reservationFor(namespace)
    if (!reservation.account.canGrow(bytes)) return false
    reservation.account.add(bytes)
    reservation.bytes += bytes
    return true
  }

  /**
   * Releases all reservations. Returns the events that record new namespace owners, which must follow the
   * batch's other events.
   */
  release(): readonly CounterEvent[] {
    const events: CounterEvent[] = []
    for (const [namespace, { account, assignsOwner, bytes }] of this.#byNamespace) {
      account.add(assignsOwner ? -account.usedBytes : -bytes)
      const { user } = account
      if (assignsOwner && bytes > 0 && user !== NO_USER) events.push({ kind: 'owned', namespace, user })
    }
    this.#byNamespace.clear()
    this.canOverdraw = false
    return events
  }

  #reservationFor(namespace: string): Reservation {
    const existing = this.#byNamespace.get(namespace)
    if (existing !== undefined) return existing
    const storedAccount = this.#namespaces.get(namespace)?.memory
    const assignsOwner =
      storedAccount === undefined || (storedAccount.user === NO_USER && this.user !== NO_USER)
    const account = assignsOwner
      ? openNamespaceAccount(this.#pool, this.user, namespace, storedAccount?.usedBytes)
      : storedAccount
    const reservation = { account, assignsOwner, bytes: 0, rejection: null }
    this.#byNamespace.set(namespace, reservation)
    return reservation
  }
}
