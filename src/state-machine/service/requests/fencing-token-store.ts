import type { MemoryPool } from '../../../base/memory-pool.ts'
import { defineProblems } from '../../../endpoint/http-problem.ts'
import type { HttpResponse } from '../../../endpoint/http-route.ts'
import type { Fence } from '../../../model/broker/fencing-token.ts'
import { StateMap } from '../../state-map.ts'
import type { FencingTokenEvent, InternalEvent } from '../adapter/adapter-event.ts'

/**
 * A request's fencing token, together with the lock's smallest valid token (`floor`) when the request was
 * sent. `floor` is null if the lock service was unavailable.
 */
export interface ResolvedFence extends Fence {
  readonly floor: number | null
}

/**
 * The reply to a command whose fencing token was rejected. `oldest` is the smallest valid token, or null if
 * the token could not be verified.
 */
export interface FenceRejection {
  readonly rejectedFence: Fence
  readonly oldest: number | null
}

/** The memory of one stored fencing token, without its lock name. */
const ENTRY_BYTES = 200

/**
 * Stores the highest fencing token that a state machine has accepted for each lock, and rejects lower tokens.
 * A token is written in the same batch as its command's events.
 *
 * A user that has used its share of the memory evicts its own oldest entry, never another user's. Until an
 * evicted lock is used again, only `ResolvedFence.floor` rejects its stale tokens.
 */
export class FencingTokenStore {
  readonly #tokens = new StateMap<string, FencingTokenEvent>()
  /** The locks of each user, oldest first. */
  readonly #locksByUser = new Map<string, Set<string>>()
  readonly #memory: MemoryPool

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /** Returns a rejection if the fencing token is stale or cannot be verified, or null if it is valid. */
  rejection({ lock, token, floor }: ResolvedFence): FenceRejection | null {
    const oldest = Math.max(floor ?? 0, this.#tokens.get(lock)?.token ?? 0)
    if (token >= oldest && floor !== null) return null
    return { rejectedFence: { lock, token }, oldest: token < oldest ? oldest : null }
  }

  /** Returns the event that stores a fencing token, or null if the token is already stored. */
  eventFor({ lock, token }: Fence, user: string): FencingTokenEvent | null {
    const existing = this.#tokens.get(lock)
    if (existing?.token === token) return null
    const isFull = existing?.user !== user && !this.#memory.of(user).fits(ENTRY_BYTES + lock.length)
    const [oldest = null] = isFull ? (this.#locksByUser.get(user) ?? []) : []
    return { kind: 'token', user, lock, token, evictedLock: oldest }
  }

  apply(event: InternalEvent): void {
    if (event.kind !== 'token') return
    const { user, lock, evictedLock } = event
    if (evictedLock !== null) this.#remove(evictedLock)
    this.#remove(lock)
    this.#tokens.set(lock, { ...event, evictedLock: null })
    this.#locksByUser.set(user, (this.#locksByUser.get(user) ?? new Set<string>()).add(lock))
    this.#memory.of(user).add(ENTRY_BYTES + lock.length)
  }

  #remove(lock: string): void {
    const existing = this.#tokens.get(lock)
    if (existing === undefined) return
    this.#tokens.delete(lock)
    const locks = this.#locksByUser.get(existing.user)!
    locks.delete(lock)
    if (locks.size === 0) this.#locksByUser.delete(existing.user)
    this.#memory.of(existing.user).add(-ENTRY_BYTES - lock.length)
  }

  *checkpoint(): Generator<InternalEvent, void, undefined> {
    for (const [, event] of this.#tokens.checkpointEntries()) yield event
  }
}

export function isFenceRejection(reply: unknown): reply is FenceRejection {
  return typeof reply === 'object' && reply !== null && 'rejectedFence' in reply
}

const problem = defineProblems({
  'fence-stale': { status: 409, title: 'Stale fencing token' },
  'fence-unknown': { status: 503, title: 'Fencing token cannot be verified' },
  'fence-never-issued': { status: 409, title: 'Fencing token was never issued' },
})

/** Returns the HTTP 409 response for a fencing token that is larger than any token issued for its lock. */
export function tokenNeverIssuedProblem({ lock, token }: Fence): HttpResponse {
  return problem('fence-never-issued', `fencing token ${token} was never issued for lock ${lock}`)
}

/**
 * Returns the HTTP error response for a rejected fencing token: 409 if the token is stale, or 503 if it
 * cannot be verified.
 */
export function fenceProblem({ rejectedFence: { lock, token }, oldest }: FenceRejection): HttpResponse {
  if (oldest === null)
    return problem('fence-unknown', `the state of lock ${lock} is temporarily unavailable: retry shortly`)
  return problem(
    'fence-stale',
    `fencing token ${token} for lock ${lock} is stale: the oldest valid token is ${oldest}`,
  )
}
