import { type AskedLock, lockFault } from './lock-history.ts'

/** A wish of a client about a lock. `id` tells an acquisition from all others. */
export type LockWish =
  | {
      readonly kind: 'acquire'
      readonly name: string
      readonly id: string
      /** How often it was asked for before. */
      readonly attempt: number
      readonly ttlMs: number
      readonly waitMs: number
    }
  | { readonly kind: 'renew' | 'release'; readonly name: string; readonly token: number }

/** The answer that it hears. */
export type LockWord =
  | { readonly kind: 'held'; readonly token: number }
  | { readonly kind: 'busy'; readonly holder: { readonly id: string; readonly token: number } }
  | { readonly kind: 'waiting' | 'released' | 'lost' }

/** A client of locks, in its time and by its chance. */
export interface LockUser {
  readonly random: () => number
  readonly nowMs: () => number
  readonly sleep: (ms: number) => Promise<void>
  /** Waits a little before it asks again. */
  readonly pause: () => Promise<void>
  /** null: refused, or nothing was heard. */
  readonly ask: (wish: LockWish) => Promise<LockWord | null>
}

const NAMES = ['a', 'b', 'c', 'd', 'e']
const TTL_MS = 3_000
const WAIT_MS_MAX = 5_000
const WAIT_CHANCE = 0.5
const RENEW_CHANCE = 0.6
const RELEASE_CHANCE = 0.7

/**
 * Clients that share some locks: they acquire one, hold it for a while, renew, release or forget it. In the end there has to be an order in
 * which each lock could have done what they were told.
 */
export class LockUsers {
  /** By the names of the locks. */
  readonly #asked = new Map<string, AskedLock[]>(NAMES.map((name) => [name, []]))

  /** All that was asked by now. */
  get asked(): readonly AskedLock[] {
    return [...this.#asked.values()].flat()
  }

  /** One line for each lock that can't have done what clients were told. */
  faults(): readonly string[] {
    return [...this.#asked].flatMap(([name, asked]) => {
      const fault = lockFault(asked, TTL_MS)
      return fault === null ? [] : [`${name}: ${fault}`]
    })
  }

  /** Uses one of the locks, under an id that no other use has. */
  async use(user: LockUser, id: string): Promise<void> {
    const name = NAMES[Math.floor(user.random() * NAMES.length)]!
    const token = await this.#acquire(user, name, id)
    if (token === null) return
    while (user.random() < RENEW_CHANCE) {
      await user.sleep(user.random() * TTL_MS * 1.2)
      if (!(await this.#tell(user, { kind: 'renew', name, token }))) return
    }
    if (user.random() < RELEASE_CHANCE) await this.#tell(user, { kind: 'release', name, token })
  }

  /** Asks for a lock under one id, again where nothing is heard. The token; null: others have it, or nobody says. */
  async #acquire(user: LockUser, name: string, id: string): Promise<number | null> {
    const sentMs = user.nowMs()
    const endMs = sentMs + (user.random() < WAIT_CHANCE ? user.random() * WAIT_MS_MAX : 0)
    const asked = this.#asked.get(name)!
    let isUnknown = false
    let attempt = 0
    do {
      const waitMs = Math.max(0, endMs - user.nowMs())
      const reply = await user.ask({ kind: 'acquire', name, id, attempt: attempt++, ttlMs: TTL_MS, waitMs })
      const answeredMs = user.nowMs()
      if (reply?.kind === 'held') {
        asked.push({ kind: 'given', id, token: reply.token, sentMs, answeredMs })
        return reply.token
      }
      if (reply?.kind === 'busy') asked.push({ kind: 'busy', holder: reply.holder, sentMs, answeredMs })
      isUnknown ||= reply === null || reply.kind === 'waiting'
      if (reply === null) await user.pause()
    } while (user.nowMs() < endMs)
    if (isUnknown) asked.push({ kind: 'given', id, token: null, sentMs, answeredMs: null })
    return null
  }

  /** Renews or releases a lock. False: it is held no more. */
  async #tell(user: LockUser, wish: Exclude<LockWish, { readonly kind: 'acquire' }>): Promise<boolean> {
    const { kind, name, token } = wish
    const sentMs = user.nowMs()
    const reply = await user.ask(wish)
    const answeredMs = reply === null ? null : user.nowMs()
    const asked = this.#asked.get(name)!
    if (reply?.kind === 'lost') asked.push({ kind: 'lost', token, sentMs, answeredMs })
    else if (kind === 'release') asked.push({ kind: 'released', token, sentMs, answeredMs })
    else if (reply !== null) asked.push({ kind: 'renewed', token, sentMs, answeredMs })
    return reply?.kind !== 'lost'
  }
}
