import { FirstNames } from '../../base/first-names.ts'
import type { TicketReply, TimerChange } from '../../machine/machine.ts'
import { MemoryPool } from '../../machine/system/memory-account.ts'
import type { SystemDecision, SystemMachine, SystemNow } from '../../machine/system/system-machine.ts'
import type { SystemSample } from '../../machine/system/system-metric.ts'
import { HeldLocks, type LockEvent } from './held-locks.ts'
import {
  type Ask,
  askBytes,
  type Grant,
  type Held,
  holdersKey,
  type LockCommand,
  type LockQuery,
  type LockReply,
  type LockState,
} from './lock-command.ts'
import type { LockCounts } from './lock-metrics.ts'
import { countOf } from './lock-metrics.ts'
import { type Waiter, WaitingLists } from './waiting-list.ts'

/** The most requests that wait for one lock. Its queue is searched linearly. */
export const WAITERS_MAX = 1_000
/** The longest that a request is kept without an answer: brokers that ask each other do not wait for ever. */
export const UNANSWERED_MS_MAX = 10_000
/** The time for which a request keeps its place that was told to ask again. */
const AWAY_MS = 5_000

type Decision = SystemDecision<LockCommand, LockEvent, LockReply>

/** A decision about one lock, while it is made: `holders` are those that the lock has after it. */
interface Draft {
  readonly name: string
  readonly holders: readonly Grant[]
  readonly events: readonly LockEvent[]
  readonly replies?: readonly TicketReply<LockReply>[]
  readonly timers?: readonly TimerChange<LockCommand>[]
  /** The id of the request that has just arrived. */
  readonly arrived?: string
}

/**
 * Locks by name. Who holds one is in the log before anybody hears of it. How long, is known to the leader alone, by its monotonic clock:
 * another one begins to count anew, so that no grant ends early. Who waits is in memory.
 */
export class LockMachine implements SystemMachine<LockCommand, LockEvent, LockReply, LockQuery> {
  readonly #held: HeldLocks
  readonly #waiting: WaitingLists
  readonly #memory: MemoryPool
  /** The times at which grants end that are not renewed, by token; monotonic. */
  readonly #endsMs = new Map<number, number>()
  /** The tickets of those who watch a lock. */
  readonly #watching = new Map<string, Set<number>>()
  readonly #counts = { grants: 0, expired: 0 }

  constructor(leastToken = 0, memory = new MemoryPool()) {
    this.#memory = memory
    this.#held = new HeldLocks(memory)
    this.#waiting = new WaitingLists(memory)
    this.#held.apply({ kind: 'counted', token: leastToken })
  }

  decide(command: LockCommand, ticket: number, now: SystemNow): Decision {
    switch (command.kind) {
      case 'acquire':
        return this.#acquire(
          now.principal === null ? command.ask : { ...command.ask, user: now.principal },
          command.waitMs,
          ticket,
          now,
        )
      case 'renew': {
        const grant = this.#held.get(command.name, command.token)
        return grant === undefined ? this.#certain(ticket, { kind: 'lost' }) : this.#renew(grant, ticket, now)
      }
      case 'release': {
        const grant = this.#held.get(command.name, command.token)
        return grant === undefined
          ? this.#certain(ticket, { kind: 'lost' })
          : this.#release(grant, ticket, now)
      }
      case 'leave':
        return this.#leave(command, ticket, now)
      case 'expire':
        return this.#expire(command.name, command.token, now)
      case 'waited':
        return this.#waited(command.name, command.id, now)
      case 'watch':
        return this.#watch(command.name, command.known, ticket, now)
      case 'watched': {
        const { name, asked } = command
        const watchers = this.#watching.get(name)!
        watchers.delete(asked)
        if (watchers.size === 0) this.#watching.delete(name)
        return answer(asked, { kind: 'lock', lock: this.#state(name, this.#held.of(name), now) })
      }
    }
  }

  /** All that is held lasts as long again as it would if it were just granted. */
  resume(now: SystemNow): Decision {
    return { events: [], timers: Array.from(this.#held.all(), (grant) => this.#lasting(grant, now)) }
  }

  answer(query: LockQuery, now: SystemNow): LockReply {
    const state = (name: string) => this.#state(name, this.#held.of(name), now)
    if (query.kind === 'show') return { kind: 'lock', lock: state(query.name) }
    if (query.kind === 'tokens') {
      const holders = this.#held.of(query.name)
      const newest = holders.at(-1)?.token ?? this.#held.lastToken
      return { kind: 'tokens', tokens: { oldest: holders[0]?.token ?? newest + 1, newest } }
    }
    const names = new FirstNames(query.page)
    for (const name of this.#held.names()) names.add(name)
    return { kind: 'locks', locks: names.inOrder().map(state) }
  }

  apply(event: LockEvent): void {
    this.#held.apply(event)
    if (event.kind === 'gone') this.#endsMs.delete(event.token)
  }

  checkpoint(): Iterator<LockEvent, void> {
    return this.#held.checkpoint()
  }

  *samples(metric: string): Generator<SystemSample, void, undefined> {
    const counts: LockCounts = { ...this.#counts, held: this.#held.count, waiting: this.#waiting.count }
    yield { labels: {}, value: counts[countOf(metric)] }
  }

  #acquire(ask: Ask, waitMs: number, ticket: number, now: SystemNow): Decision {
    const { name, id } = ask
    const holders = this.#held.of(name)
    const known = holders.find((grant) => grant.id === id)
    if (known !== undefined) return this.#renew(withAttemptOf(known, ask), ticket, now)
    const waiter = this.#waiting.find(name, id)
    if (waiter === undefined) {
      const isFree =
        this.#waiting.of(name).length === 0 && holders.length < Math.min(ask.limit, leastOf(holders))
      if (!isFree && waitMs === 0)
        return this.#certain(ticket, { kind: 'busy', lock: this.#state(name, holders, now) })
      const detail =
        this.#waiting.of(name).length >= WAITERS_MAX
          ? `the maximum of ${WAITERS_MAX} requests are already waiting for it`
          : this.#memory.of(ask.user).rejection(askBytes(ask))
      if (detail !== null) return answer(ticket, { kind: 'too-many', detail })
    }
    this.#waiting.put({
      ask: withAttemptOf(ask, waiter?.ask ?? ask),
      ticket,
      untilMs: now.monotonicMs + waitMs,
      mustConfirm: now.isKept(ticket),
    })
    const before = waiter === undefined || waiter.ticket === null ? [] : [waiter.ticket]
    const replies = before.map(askAgain)
    const decision = this.#settled({ name, holders, events: [], replies, arrived: id }, now)
    if (this.#waiting.find(name, id) === undefined) return decision
    return { ...decision, timers: [lookAfter(ask, Math.min(waitMs, UNANSWERED_MS_MAX))] }
  }

  /** An event that changes nothing, so that the answer beside it leaves when it is committed: whoever has been replaced as the leader has none. */
  #counted(): LockEvent {
    return { kind: 'counted', token: this.#held.lastToken }
  }

  #certain(ticket: number, reply: LockReply): Decision {
    return { events: [this.#counted()], replies: [{ ticket, reply }] }
  }

  /** The event is for a new leader: one that has it begins to count no earlier. */
  #renew(grant: Grant, ticket: number, now: SystemNow): Decision {
    const timers = [this.#lasting(grant, now)]
    const reply: LockReply = { kind: 'held', held: this.#shown(grant, now) }
    return { events: [{ kind: 'granted', grant }], replies: [{ ticket, reply }], timers }
  }

  #release(grant: Grant, ticket: number, now: SystemNow): Decision {
    const replies = [{ ticket, reply: { kind: 'released' } as const }]
    return this.#settled({ ...this.#without(grant), replies }, now)
  }

  #without(grant: Grant): Draft {
    return {
      name: grant.name,
      holders: this.#held.of(grant.name).filter(({ token }) => token !== grant.token),
      events: [{ kind: 'gone', token: grant.token }],
      timers: [{ key: expiryKey(grant), delayMs: null }],
    }
  }

  #leave(command: Extract<LockCommand, { kind: 'leave' }>, ticket: number, now: SystemNow): Decision {
    const { name, id, attempt = Number.POSITIVE_INFINITY } = command
    const isMeant = (ask: Ask): boolean => ask.id === id && (ask.attempt ?? 0) <= attempt
    const grant = this.#held.of(name).find(isMeant)
    if (grant !== undefined) return this.#release(grant, ticket, now)
    const waiter = this.#waiting.find(name, id)
    if (waiter === undefined || !isMeant(waiter.ask)) return this.#certain(ticket, { kind: 'released' })
    return this.#withdrawn(waiter, { kind: 'released' }, now, [{ ticket, reply: { kind: 'released' } }])
  }

  #expire(name: string, token: number, now: SystemNow): Decision {
    const grant = this.#held.get(name, token)
    if (grant === undefined || now.monotonicMs < this.#endsMs.get(token)!) return { events: [] }
    this.#counts.expired++
    return this.#settled(this.#without(grant), now)
  }

  #waited(name: string, id: string, now: SystemNow): Decision {
    const waiter = this.#waiting.find(name, id)
    if (waiter === undefined) return { events: [] }
    const { ask, ticket, untilMs } = waiter
    if (ticket === null || untilMs <= now.monotonicMs) {
      const lock = this.#state(name, this.#held.of(name), now)
      const { events, ...decision } = this.#withdrawn(waiter, { kind: 'busy', lock }, now)
      return { ...decision, events: [...events, this.#counted()] }
    }
    this.#waiting.put({ ...waiter, ticket: null })
    return { events: [], replies: [askAgain(ticket)], timers: [lookAfter(ask, AWAY_MS)] }
  }

  /** Takes a request off its list, behind which others may have waited for it alone. */
  #withdrawn(
    waiter: Waiter,
    reply: LockReply,
    now: SystemNow,
    replies: readonly TicketReply<LockReply>[] = [],
  ): Decision {
    const { ticket } = waiter
    const { name } = waiter.ask
    this.#waiting.remove(waiter)
    const all = ticket === null ? replies : [...replies, { ticket, reply }]
    const timers = [{ key: waitKey(waiter.ask), delayMs: null }]
    return this.#settled({ name, holders: this.#held.of(name), events: [], replies: all, timers }, now)
  }

  #watch(name: string, known: string, ticket: number, now: SystemNow): Decision {
    const holders = this.#held.of(name)
    if (holdersKey(holders) !== known)
      return answer(ticket, { kind: 'lock', lock: this.#state(name, holders, now) })
    const watchers = this.#watching.get(name)
    if (watchers === undefined) this.#watching.set(name, new Set([ticket]))
    else watchers.add(ticket)
    const command: LockCommand = { kind: 'watched', name, asked: ticket }
    return { events: [], timers: [{ key: `watch ${ticket}`, delayMs: UNANSWERED_MS_MAX, command }] }
  }

  /** Gives the lock to those who wait for it, in their order, as far as it goes, and tells those who watch it. */
  #settled({ name, holders, events, replies = [], timers = [], arrived }: Draft, now: SystemNow): Decision {
    const after = [...holders]
    const decision = { events: [...events], replies: [...replies], timers: [...timers] }
    let limit = leastOf(after)
    for (let [first] = this.#waiting.of(name); first !== undefined; [first] = this.#waiting.of(name)) {
      const { ask, ticket } = first
      limit = Math.min(limit, ask.limit)
      if (after.length >= limit) break
      if (first.mustConfirm && ask.id !== arrived) {
        if (ticket === null) break
        this.#waiting.put({ ...first, ticket: null })
        decision.replies.push(askAgain(ticket))
        decision.timers.push(lookAfter(ask, AWAY_MS))
        break
      }
      this.#waiting.remove(first)
      const grant: Grant = { ...ask, token: Math.max(this.#held.lastToken, after.at(-1)?.token ?? 0) + 1 }
      after.push(grant)
      this.#counts.grants++
      decision.events.push({ kind: 'granted', grant })
      decision.timers.push(this.#lasting(grant, now), { key: waitKey(ask), delayMs: null })
      if (ticket !== null)
        decision.replies.push({ ticket, reply: { kind: 'held', held: this.#shown(grant, now) } })
    }
    if (decision.events.length === 0) return decision
    const watchers = this.#watching.get(name)
    if (watchers === undefined) return decision
    this.#watching.delete(name)
    const reply: LockReply = { kind: 'lock', lock: this.#state(name, after, now) }
    for (const ticket of watchers) {
      decision.replies.push({ ticket, reply })
      decision.timers.push({ key: `watch ${ticket}`, delayMs: null })
    }
    return decision
  }

  /** Has a grant last for its whole time from now on. */
  #lasting(grant: Grant, now: SystemNow): TimerChange<LockCommand> {
    const { name, token, ttlMs, delayMs } = grant
    this.#endsMs.set(token, now.monotonicMs + ttlMs + delayMs)
    return { key: expiryKey(grant), delayMs: ttlMs + delayMs, command: { kind: 'expire', name, token } }
  }

  #shown(grant: Grant, now: SystemNow): Held {
    const leftMs = this.#endsMs.get(grant.token)! - grant.delayMs - now.monotonicMs
    return { ...grant, expiresInMs: Math.max(0, Math.floor(leftMs)) }
  }

  #state(name: string, holders: readonly Grant[], now: SystemNow): LockState {
    return {
      name,
      holders: holders.map((grant) => this.#shown(grant, now)),
      waiting: this.#waiting.of(name).length,
    }
  }
}

function answer(ticket: number, reply: LockReply): Decision {
  return { events: [], replies: [{ ticket, reply }] }
}

function askAgain(ticket: number): TicketReply<LockReply> {
  return { ticket, reply: { kind: 'waiting' }, isInterim: true }
}

/** A request or its grant, with the later of the two attempts: they may overtake each other. */
function withAttemptOf<Asked extends Ask>(asked: Asked, { attempt = 0 }: Ask): Asked {
  return attempt > (asked.attempt ?? 0) ? { ...asked, attempt } : asked
}

/** The most that may hold a lock together, as far as these say. */
function leastOf(holders: readonly Grant[]): number {
  return holders.reduce((least, { limit }) => Math.min(least, limit), Number.POSITIVE_INFINITY)
}

function expiryKey({ token }: Grant): string {
  return `expire ${token}`
}

function waitKey({ id }: Ask): string {
  return `wait ${id}`
}

/** The timer of a request that waits. */
function lookAfter(ask: Ask, delayMs: number): TimerChange<LockCommand> {
  const { name, id } = ask
  return { key: waitKey(ask), delayMs, command: { kind: 'waited', name, id } }
}
