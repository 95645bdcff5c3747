import type { Int64 } from '../../base/int64.ts'
import type { RecentSketch } from '../../base/sketch/recent-sketch.ts'
import { StateMap } from '../../machine/state-map.ts'
import { type MemoryAccount, MemoryPool, NO_USER } from '../../machine/system/memory-account.ts'
import type { Account, History } from './history/history.ts'
import type { Lifetime } from './lifetime/lifetime.ts'
import type { Parts } from './parts/parts.ts'
import type { HeldSettings } from './settings/settings.ts'
import type { TimeSums } from './time-sums.ts'

/** The memory of an empty namespace, without its name. */
const NAMESPACE_BYTES = 900

/** Opens the account of a namespace, and charges it `bytes`. Default: the size of an empty namespace. */
export function namespaceAccount(
  pool: MemoryPool,
  user: string,
  namespace: string,
  bytes = NAMESPACE_BYTES + namespace.length,
): MemoryAccount {
  const account = pool.of(user).resource(`counter namespace ${namespace}`)
  account.add(bytes)
  return account
}

/** The counters of one namespace that one machine owns. */
export class Namespace {
  readonly counts = new StateMap<string, Int64>()
  /** Of those counters that were asked for a window, or of all. */
  readonly timeSums = new StateMap<string, TimeSums>()
  /** Of those counters with sums by time that elements were added to. */
  readonly recents = new StateMap<string, RecentSketch>()
  /** The times at which counters were changed, seconds since 1970, where they have a time to live; see `Expiry`. */
  readonly changedS = new StateMap<string, number>()
  /** Of counters that were changed since their history is kept. */
  readonly histories = new StateMap<string, History>()
  /** Of counters that count together with those of other clusters. */
  readonly parts = new StateMap<string, Parts>()
  /** Of counters that end by themselves. */
  readonly lifetimes = new StateMap<string, Lifetime>()
  /** null: it has none. */
  settings: HeldSettings | null = null
  /** The number of its sketches, which `Sketches` stores. */
  sketchCount = 0
  /** Everything in the namespace is charged here, except its settings. */
  memory: MemoryAccount

  constructor(memory = new MemoryPool().of(NO_USER)) {
    this.memory = memory
  }

  /** Whether there may be sums by time of its counters. */
  get isTimed(): boolean {
    return this.timeSums.size > 0 || this.settings?.given.windows === true
  }

  /** Whether counters go that are not changed. */
  get isMortal(): boolean {
    return this.settings !== null && this.settings.ttlS !== null
  }

  get hasHistory(): boolean {
    return this.settings !== null && this.settings.historyS !== null
  }

  /** Whether additions leave more than new values; see `Traces`. */
  get isTraced(): boolean {
    return this.isTimed || this.hasHistory || this.parts.size > 0
  }

  /** The time at which a counter ends, ms since 1970; undefined: it does not. */
  endMsOf(name: string): number | undefined {
    return this.lifetimes.size === 0 ? undefined : this.lifetimes.get(name)?.endMs
  }

  /** The value of a counter; null: there is none, or it is over and about to be deleted. */
  valueAt(name: string, nowMs: number): Int64 | null {
    const endMs = this.endMsOf(name)
    return endMs !== undefined && endMs <= nowMs ? null : (this.counts.get(name) ?? null)
  }

  /** The accounts of those of these counters that there are. */
  accountsOf(names: readonly string[]): readonly Account[] {
    const accounts: Account[] = []
    for (const name of names) {
      const value = this.counts.get(name)
      const history = this.historyOf(name)
      if (value !== undefined) accounts.push({ name, value, history })
    }
    return accounts
  }

  /** The history of a counter, if it has gone on since then: changes may have been left out before history was kept again. */
  historyOf(name: string): History {
    const history = this.histories.get(name) ?? []
    const isWhole = this.hasHistory && history[0]?.revision === this.settings!.historyRevision
    return isWhole ? history : []
  }

  get isEmpty(): boolean {
    const { counts, timeSums, recents, changedS, histories, parts, lifetimes, settings } = this
    const all = [counts, timeSums, recents, changedS, histories, parts, lifetimes]
    return settings === null && this.sketchCount === 0 && all.every(({ size }) => size === 0)
  }
}
