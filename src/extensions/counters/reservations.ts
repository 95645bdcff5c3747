import { type MemoryAccount, type MemoryPool, NO_USER } from '../../machine/system/memory-account.ts'
import type { CounterEvent } from './counter-event.ts'
import { type Namespace, namespaceAccount } from './namespace.ts'

/** The result of a change that was rejected because of a limit. `detail` names the limit. */
export interface NoRoom {
  readonly fault: 'no-room'
  readonly detail: string
}

interface Reservation {
  readonly account: MemoryAccount
  /** Whether the namespace gets its owner in this decision. The account is then temporary. */
  readonly isClaim: boolean
  bytes: number
  /** Shared by all rejected changes, so that a stored response contains the text once. */
  rejection: NoRoom | null
}

/**
 * The memory that the changes of one decision will need once they are applied. A namespace is charged to the first user that adds state
 * to it. Call `release` before the events are applied.
 */
export class Reservations {
  /** The user whose changes are being decided. */
  user = NO_USER
  /** Whether new state may exceed the limit until `release`. Set for records of a topic, which no client sends again. */
  canOverdraw = false
  readonly #pool: MemoryPool
  readonly #namespaces: Pick<ReadonlyMap<string, Namespace>, 'get'>
  readonly #open = new Map<string, Reservation>()

  constructor(pool: MemoryPool, namespaces: Pick<ReadonlyMap<string, Namespace>, 'get'>) {
    this.#pool = pool
    this.#namespaces = namespaces
  }

  /** Reserves memory for new state. Returns null on success. */
  reserve(namespace: string, bytes: number): NoRoom | null {
    if (bytes <= 0) return null
    const reservation = this.#of(namespace)
    const { account } = reservation
    if (!this.canOverdraw && !account.fits(bytes)) {
      reservation.rejection ??= {
        fault: 'no-room',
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
    const reservation = this.#of(namespace)
    if (!reservation.account.canGrow(bytes)) return false
    reservation.account.add(bytes)
    reservation.bytes += bytes
    return true
  }

  /** Ends all reservations. Returns the events that record new owners, which must follow the decision's other events. */
  release(): readonly CounterEvent[] {
    const events: CounterEvent[] = []
    for (const [namespace, { account, isClaim, bytes }] of this.#open) {
      account.add(isClaim ? -account.usedBytes : -bytes)
      const { user } = account
      if (isClaim && bytes > 0 && user !== NO_USER) events.push({ kind: 'owned', namespace, user })
    }
    this.#open.clear()
    this.canOverdraw = false
    return events
  }

  #of(namespace: string): Reservation {
    const open = this.#open.get(namespace)
    if (open !== undefined) return open
    const known = this.#namespaces.get(namespace)?.memory
    const isClaim = known === undefined || (known.user === NO_USER && this.user !== NO_USER)
    const account = isClaim ? namespaceAccount(this.#pool, this.user, namespace, known?.usedBytes) : known
    const reservation = { account, isClaim, bytes: 0, rejection: null }
    this.#open.set(namespace, reservation)
    return reservation
  }
}
