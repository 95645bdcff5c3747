import type { RequestReply, TimerChange } from '../../../state-machine/state-machine.ts'
import { LEASE_POLL_MS, type LeaseCommand, type LeaseState, type WaiterId } from './messages.ts'

/** A broker that has not polled for this long loses its waiters. */
const LEASE_MS = 5_000

interface Lease {
  leaseId: string
  /** The IDs of the broker's waiters, ordered by their last change. */
  readonly ids: Set<number>
  readonly reservedIds: Set<number>
  /** Whether an element was reserved since the last reply. */
  hasNews: boolean
  /** The poll that has no reply yet. */
  requestId: number | null
}

/** The leader's record of which broker has which waiters. A lease is not logged: a new leader grants new ones. */
export class Leases {
  /** The replies and timers that the current decision must include. The caller removes them. */
  readonly replies: RequestReply<LeaseState>[] = []
  readonly timers: TimerChange<LeaseCommand>[] = []
  readonly #leases = new Map<string, Lease>()
  readonly #withNews = new Set<Lease>()
  readonly #leaderId: string
  #leaseCount = 0

  constructor(leaderId: string) {
    this.#leaderId = leaderId
  }

  add({ sender, id }: WaiterId, isReserved: boolean): void {
    const lease = this.#leases.get(sender) ?? this.#renew(sender)
    lease.ids.add(id)
    if (!isReserved) return
    lease.reservedIds.add(id)
    lease.hasNews = true
    this.#withNews.add(lease)
  }

  remove({ sender, id }: WaiterId): void {
    const lease = this.#leases.get(sender)!
    lease.ids.delete(id)
    lease.reservedIds.delete(id)
  }

  /** Replies to the polls of the brokers that have new reservations. Call it at the end of a decision. */
  notify(): void {
    if (this.#withNews.size === 0) return
    for (const lease of this.#withNews) this.#endPoll(lease)
    this.#withNews.clear()
  }

  /** Returns the waiters that must be cancelled. */
  decide(command: LeaseCommand, requestId: number): WaiterId[] {
    const { sender } = command
    const previous = this.#leases.get(sender)
    if (previous !== undefined) this.#endPoll(previous)
    if (command.kind === 'lease-poll') {
      const lease = this.#renew(sender)
      lease.requestId = requestId
      if (lease.hasNews || command.leaseId !== lease.leaseId) this.#endPoll(lease)
      else
        this.timers.push({
          key: `poll ${sender}`,
          delayMs: LEASE_POLL_MS,
          command: { kind: 'lease-wake', sender },
        })
      return []
    }
    const isFromTimer = requestId < 0
    if (!isFromTimer) this.replies.push({ requestId, reply: { kind: 'lease', leaseId: '', reservedIds: [] } })
    if (command.kind === 'lease-wake' || previous === undefined) return []
    // The lease stays until it is empty, so that a cancellation that fails is repeated.
    if (previous.ids.size === 0) this.#leases.delete(sender)
    else this.#renew(sender).leaseId = this.#nextId()
    return [...previous.ids].map((id) => ({ sender, id }))
  }

  #renew(sender: string): Lease {
    const lease = this.#leases.get(sender) ?? {
      leaseId: this.#nextId(),
      ids: new Set(),
      reservedIds: new Set(),
      hasNews: false,
      requestId: null,
    }
    this.#leases.set(sender, lease)
    this.timers.push({ key: `lease ${sender}`, delayMs: LEASE_MS, command: { kind: 'lease-expire', sender } })
    return lease
  }

  #nextId(): string {
    return `${this.#leaderId} ${this.#leaseCount++}`
  }

  #endPoll(lease: Lease): void {
    const { requestId, leaseId } = lease
    if (requestId === null) return
    lease.requestId = null
    lease.hasNews = false
    this.replies.push({ requestId, reply: { kind: 'lease', leaseId, reservedIds: [...lease.reservedIds] } })
  }
}
