import { textBytes } from '../../base/byte-account.ts'
import type { LockTokens } from '../../base/fence.ts'
import type { Page } from '../../base/first-names.ts'

/** A request for a lock. */
export interface Ask {
  readonly name: string
  /** Tells this request from all others: one that comes again with it is the same, and keeps its place. */
  readonly id: string
  /** How often it has come before, as far as its broker has asked again; absent: 0. */
  readonly attempt?: number
  /** The user that is charged for the memory of the grant or waiter. Set by the machine. */
  readonly user?: string
  readonly owner: string
  /** The words of the owner for others. */
  readonly data: string
  /** The most that may hold the lock at a time, itself among them. */
  readonly limit: number
  /** The time for which it holds the lock without renewing it. */
  readonly ttlMs: number
  /** The time for which nobody else has the lock where it was not renewed. */
  readonly delayMs: number
}

/** A lock as somebody holds it. */
export interface Grant extends Ask {
  /** Larger than that of any grant of the lock before. */
  readonly token: number
}

/** A grant, and how long it lasts if it is not renewed. */
export interface Held extends Grant {
  readonly expiresInMs: number
}

/** A lock by now. */
export interface LockState {
  readonly name: string
  /** By their tokens; none: it is free. */
  readonly holders: readonly Held[]
  /** The number of requests that wait for it. */
  readonly waiting: number
}

/** A command to the machine that owns a lock. */
export type LockCommand =
  | { readonly kind: 'acquire'; readonly ask: Ask; readonly waitMs: number }
  | { readonly kind: 'renew' | 'release'; readonly name: string; readonly token: number }
  /** Takes a request back, whether it waits or holds the lock by now. With `attempt` not where a later one has come: its client may have heard of that. */
  | { readonly kind: 'leave'; readonly name: string; readonly id: string; readonly attempt?: number }
  /** Answers as soon as others hold the lock than those of `known`, see `holdersKey`, and after some seconds all the same. */
  | { readonly kind: 'watch'; readonly name: string; readonly known: string }
  /** A grant was not renewed. */
  | { readonly kind: 'expire'; readonly name: string; readonly token: number }
  /** A request has waited for as long as it is to be kept without an answer, or to be kept at all. */
  | { readonly kind: 'waited'; readonly name: string; readonly id: string }
  | { readonly kind: 'watched'; readonly name: string; readonly asked: number }

export type LockQuery =
  | { readonly kind: 'show'; readonly name: string }
  | { readonly kind: 'list'; readonly page: Page }
  /** Asks for the tokens of the lock that count. */
  | { readonly kind: 'tokens'; readonly name: string }

export type LockReply =
  /** To `acquire` and `renew`. */
  | { readonly kind: 'held'; readonly held: Held }
  /** To `acquire`: it still waits, and is to ask again soon if it wants to keep its place. */
  | { readonly kind: 'waiting' }
  /** To `acquire`: others hold the lock. */
  | { readonly kind: 'busy'; readonly lock: LockState }
  /** To `acquire`: the limit that `detail` names was reached. */
  | { readonly kind: 'too-many'; readonly detail: string }
  /** To `release`, and to a request that was taken back. */
  | { readonly kind: 'released' }
  /** To `renew` and `release`: the lock is not held by that token, or not any more. */
  | { readonly kind: 'lost' }
  /** To `watch` and `show`. */
  | { readonly kind: 'lock'; readonly lock: LockState }
  /** To `tokens`. */
  | { readonly kind: 'tokens'; readonly tokens: LockTokens }
  /** To `list`: those that are held. */
  | { readonly kind: 'locks'; readonly locks: readonly LockState[] }

/** The memory of a grant or a waiter, including its timer. */
export function askBytes({ name, owner, data }: Ask): number {
  return 1_000 + name.length + textBytes(owner) + textBytes(data)
}

/** A text that is another whenever others hold the lock. */
export function holdersKey(holders: readonly Grant[]): string {
  return holders.map(({ token }) => token).join(' ')
}
