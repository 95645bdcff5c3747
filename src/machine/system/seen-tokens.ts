import type { Fence } from '../../base/fence.ts'
import { StateMap } from '../state-map.ts'
import type { MemoryPool } from './memory-account.ts'
import type { OwnEvent, TokenEvent } from './own-event.ts'

/** A fence, and the smallest token by which its lock could be held when the command was sent; null: nobody could say. */
export interface KnownFence extends Fence {
  readonly floor: number | null
}

/** The reply to a command under a lock that was not decided. `oldest`: the smallest token that counts; null: it is not known. */
export interface FenceRefusal {
  readonly refusedFence: Fence
  readonly oldest: number | null
}

/** The memory of an entry, without its lock name. */
const ENTRY_BYTES = 200

/**
 * The largest token of each lock under which commands were decided: a machine decides none by a smaller one any more. It is state of the
 * machine, and lies in the same batch as what came of the command. A user that has used its share of the memory evicts its own
 * oldest entry, never another user's. Until an evicted lock is seen again, only `floor` rejects its stale tokens.
 */
export class SeenTokens {
  readonly #tokens = new StateMap<string, TokenEvent>()
  /** The locks of each user, oldest first. */
  readonly #locksOf = new Map<string, Set<string>>()
  readonly #memory: MemoryPool

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /** The reason why a command may not be decided; null: it may. */
  refusal({ lock, token, floor }: KnownFence): FenceRefusal | null {
    const oldest = Math.max(floor ?? 0, this.#tokens.get(lock)?.token ?? 0)
    if (token >= oldest && floor !== null) return null
    return { refusedFence: { lock, token }, oldest: token < oldest ? oldest : null }
  }

  /** The event that keeps the token of a command; null: it is known. */
  seen({ lock, token }: Fence, user: string): TokenEvent | null {
    const known = this.#tokens.get(lock)
    if (known?.token === token) return null
    const isFull = known?.user !== user && !this.#memory.of(user).fits(ENTRY_BYTES + lock.length)
    const [oldest = null] = isFull ? (this.#locksOf.get(user) ?? []) : []
    return { kind: 'token', user, lock, token, forgotten: oldest }
  }

  apply(event: OwnEvent): void {
    if (event.kind !== 'token') return
    const { user, lock, forgotten } = event
    if (forgotten !== null) this.#forget(forgotten)
    this.#forget(lock)
    this.#tokens.set(lock, { ...event, forgotten: null })
    this.#locksOf.set(user, (this.#locksOf.get(user) ?? new Set<string>()).add(lock))
    this.#memory.of(user).add(ENTRY_BYTES + lock.length)
  }

  #forget(lock: string): void {
    const known = this.#tokens.get(lock)
    if (known === undefined) return
    this.#tokens.delete(lock)
    const locks = this.#locksOf.get(known.user)!
    locks.delete(lock)
    if (locks.size === 0) this.#locksOf.delete(known.user)
    this.#memory.of(known.user).add(-ENTRY_BYTES - lock.length)
  }

  *checkpoint(): Generator<OwnEvent, void, undefined> {
    for (const [, event] of this.#tokens.entriesOfNow()) yield event
  }
}

export function isFenceRefusal(reply: unknown): reply is FenceRefusal {
  return typeof reply === 'object' && reply !== null && 'refusedFence' in reply
}
