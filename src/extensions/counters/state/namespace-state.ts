import type { Int64 } from '../../../base/int64.ts'
import { type MemoryAccount, MemoryPool, NO_USER } from '../../../base/memory-pool.ts'
import type { SlidingHyperLogLog } from '../../../base/sketch/sliding-hyperloglog.ts'
import { SortedStateMap } from '../../../state-machine/sorted-state-map.ts'
import { StateMap } from '../../../state-machine/state-map.ts'
import type { CounterExpiration } from './expiration/counter-expiration.ts'
import type { ChangeFeed } from './multi-cluster/change-feed.ts'
import type { Contributions } from './multi-cluster/contributions.ts'
import type { CountedRanges } from './record-range.ts'
import type { ActiveSettings } from './settings/namespace-settings.ts'
import type { WindowSums } from './windows/window-sums.ts'

/** The estimated memory of an empty counter namespace, excluding its name. */
const NAMESPACE_BYTES = 900

/**
 * Opens the account that tracks a counter namespace's memory use, and charges it `bytes`. Default: the size
 * of an empty namespace.
 */
export function openNamespaceAccount(
  pool: MemoryPool,
  user: string,
  namespace: string,
  bytes = NAMESPACE_BYTES + namespace.length,
): MemoryAccount {
  const account = pool.of(user).resource(`counter namespace ${namespace}`)
  account.add(bytes)
  return account
}

/** Looks up the state of a partition's counter namespaces by name. */
export type Namespaces = Pick<ReadonlyMap<string, NamespaceState>, 'get'>

/** The values with which counters ended an earlier timeline, by name. See `timelineOf`. */
interface InheritedValues {
  readonly timeline: number
  readonly values: StateMap<string, Int64>
}

const NOTHING_INHERITED: readonly InheritedValues[] = []

/** The in-memory state of one counter namespace on one partition. All maps are keyed by counter name. */
export class NamespaceState {
  readonly name: string
  readonly counts = new SortedStateMap<Int64>()
  /**
   * The time-window sums of counters that were queried with a window, or of all counters if the `windows`
   * setting is on.
   */
  readonly windowSums = new StateMap<string, WindowSums>()
  /**
   * The sliding-window distinct-count sketches of counters that track time windows and have received
   * elements.
   */
  readonly distinctWindows = new StateMap<string, SlidingHyperLogLog>()
  /**
   * The approximate time of each counter's last change, in Unix seconds. Recorded only if the namespace has a
   * TTL; see `expireIdleCounters`.
   */
  readonly lastChangedS = new StateMap<string, number>()
  /** The per-cluster contributions of counters that are shared with other clusters. */
  readonly parts = new StateMap<string, Contributions>()
  /**
   * The values that the counters without `parts` had before each restore, oldest first. Another cluster may have got
   * a later value of that timeline, which must replace exactly this amount.
   */
  inherited = NOTHING_INHERITED
  /** The expiration times of individual counters, set with Redis EXPIRE. */
  readonly expirations = new StateMap<string, CounterExpiration>()
  /** The records of the namespace's topic that were counted, by partition. */
  readonly countedRanges = new Map<number, CountedRanges>()
  /** The order in which the counters changed. Null until another cluster reads the namespace from this leader. */
  feed: ChangeFeed | null = null
  /** The namespace's settings, or null if it has none. */
  settings: ActiveSettings | null = null
  /** The number of sketches that `SketchStore` holds for this namespace. */
  sketchCount = 0
  /** The memory account for everything in the namespace except its settings. */
  memory: MemoryAccount

  constructor(name: string, memory = new MemoryPool().of(NO_USER)) {
    this.name = name
    this.memory = memory
  }

  /** Whether any counter in the namespace may have time-window sums. */
  get hasWindows(): boolean {
    return this.windowSums.size > 0 || this.settings?.config.windows === true
  }

  /** Whether idle counters in the namespace are deleted after a TTL. */
  get hasTtl(): boolean {
    return this.settings !== null && this.settings.ttlS !== null
  }

  /** Whether increments must also update time windows or per-cluster contributions; see `AuxiliaryChanges`. */
  get hasAuxiliaryState(): boolean {
    return this.hasWindows || this.parts.size > 0
  }

  /** Returns a counter's expiration time in Unix milliseconds, or undefined if it has none. */
  expirationMsOf(name: string): number | undefined {
    return this.expirations.size === 0 ? undefined : this.expirations.get(name)?.expiresAtMs
  }

  /** Returns a counter's value, or null if the counter does not exist or has expired. */
  valueAt(name: string, nowMs: number): Int64 | null {
    const expiresAtMs = this.expirationMsOf(name)
    return expiresAtMs !== undefined && expiresAtMs <= nowMs ? null : (this.counts.get(name) ?? null)
  }

  get isEmpty(): boolean {
    const { counts, windowSums, distinctWindows, lastChangedS, parts, expirations, settings } = this
    const maps = [counts, windowSums, distinctWindows, lastChangedS, parts, expirations]
    const hasOthers = settings !== null || this.sketchCount > 0 || this.inherited.length > 0
    return !hasOthers && maps.every(({ size }) => size === 0)
  }
}
