import { textBytes } from '../../../base/byte-account.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import type { Owner } from '../../../model/security/owner.ts'
import { partitionOfKey } from '../../../state-machine/partition-of-key.ts'
import type { Shard } from '../../../state-machine/service/service-machine.ts'
import { StateMap } from '../../../state-machine/state-map.ts'
import { type CheckResult, type LimitLevel, redirectTo } from '../checks/evaluate-check.ts'
import { partitionOfLimitKey, THROTTLE_DOMAIN } from '../rules/key-partitioning.ts'
import type { LimitRule } from '../rules/limit-rule.ts'
import type { LeaderLimit } from './leader-limit-state.ts'
import { THROTTLE_RULE } from './throttle-check.ts'

/** A limit's definition. `secret` identifies the limit until it is deleted, and `revision` this version of it. */
export interface StoredDefinition {
  readonly rule: LimitRule
  readonly owner?: Owner | undefined
  readonly secret: number
  readonly revision?: number | undefined
}

/** The limits that other partitions must have, as the domain's home partition had them at `revision`. */
export interface DefinitionSnapshot {
  readonly revision: number
  readonly index: readonly (readonly [name: string, secret: number, revision: number])[]
  /** The definitions that were requested. All of them might not fit in one message. */
  readonly definitions: readonly StoredDefinition[]
}

/** A partition's progress after it received a snapshot. `missing` names the definitions to send next. */
export interface AdoptionReply {
  readonly isComplete: boolean
  readonly missing: readonly string[]
}

/** A home partition stores a domain's setting, and another partition the newest snapshot from each home. */
export type PartitioningEvent =
  | {
      readonly kind: 'partitioning'
      readonly domain: string
      readonly isByKey: boolean
      readonly user: string | null
    }
  | { readonly kind: 'adopted'; readonly home: number; readonly revision: number }

type Limits = Pick<StateMap<string, LeaderLimit>, 'get' | 'entries' | 'size'>

const DOMAIN_BYTES = 200

/**
 * One partition's part in the domains that are partitioned by key (ADR 90). A domain's home partition stores that
 * setting and the authoritative definitions. Any other partition knows the domain only by its copies of them.
 */
export class DomainPartitioning {
  /** Called when the definitions of one of `domains` change. */
  onChanged: (domain: string) => void = () => {}
  readonly #shard: Shard
  readonly #memory: MemoryPool
  /** The key-partitioned domains whose home is this partition. `revision` is that of the latest change. */
  readonly #domains = new StateMap<string, { readonly user: string | null; revision: number }>()
  /** The revision of the newest snapshot from each home partition. Older snapshots must not undo it. */
  readonly #adopted = new Map<number, number>()
  #revision: number

  /** Revisions start at `revisionFloor`, so that they also increase across a failover and a restore. */
  constructor(shard: Shard, memory: MemoryPool, revisionFloor: number) {
    this.#shard = shard
    this.#memory = memory
    this.#revision = revisionFloor
  }

  get domains(): readonly string[] {
    return Array.from(this.#domains.entries(), ([domain]) => domain)
  }

  isHome(domain: string): boolean {
    return this.#homeOf(domain) === this.#shard.partition
  }

  #homeOf(domain: string): number {
    return partitionOfKey(domain, this.#shard.partitionCount)
  }

  isByKey(domain: string, limits: Limits): boolean {
    return (
      domain === THROTTLE_DOMAIN || this.#domains.has(domain) || (limits.size > 0 && !this.isHome(domain))
    )
  }

  /** Returns a function that yields the error or redirect for a check that this partition must not evaluate. */
  guardOf(domain: string, limits: Limits): CheckGuard | null {
    if (!this.isByKey(domain, limits))
      return this.isHome(domain) ? null : () => redirectTo(this.#homeOf(domain))
    return (levels) => {
      if (typeof levels === 'string' || levels.length === 0) return null
      const { key, limit } = levels[0]!
      const other = levels.find((level) => level.key !== key)
      if (other !== undefined) {
        const error = `domain ${domain} is partitioned by key, so one check cannot use different keys, as this one does for the limits ${limit.rule.name} and ${other.limit.rule.name}; check them separately, or use a domain that is not partitioned by key`
        return { error, isInvalid: true }
      }
      const owner = partitionOfLimitKey(domain, key, this.#shard.partitionCount)
      return owner === this.#shard.partition ? null : redirectTo(owner)
    }
  }

  /**
   * Decides a change of the setting. The domain must have no limits, and the other partitions must have deleted
   * their copies (`copiedRevision`), so that no key ever has usage in two partitions.
   */
  decideSwitch(
    domain: string,
    limits: Limits,
    isByKey: boolean,
    copiedRevision: number,
    user: string | null,
  ): PartitioningEvent | { invalid: string } | { notEmpty: string } | { capacityError: string } | null {
    if (isByKey === this.isByKey(domain, limits)) return null
    if (domain === THROTTLE_DOMAIN)
      return { invalid: `domain ${domain} stores CL.THROTTLE, and is always partitioned by key` }
    if (limits.size > 0 || copiedRevision < (this.#domains.get(domain)?.revision ?? 0))
      return {
        notEmpty: `cannot change the partitioning of domain ${domain} while it has rate limits, because their usage cannot move; delete the limits first, or use a new domain`,
      }
    const reason = isByKey ? this.#memory.of(user).rejection(DOMAIN_BYTES + textBytes(domain)) : null
    if (reason !== null) return { capacityError: `cannot save the rate limit domain: ${reason}` }
    return { kind: 'partitioning', domain, isByKey, user }
  }

  /** Returns the revision for a change to a definition of a key-partitioned domain, and events to store first. */
  recordChange(domain: string): { readonly revision: number; readonly events: readonly PartitioningEvent[] } {
    const revision = ++this.#revision
    const stored = this.#domains.get(domain)
    if (stored !== undefined) stored.revision = revision
    this.onChanged(domain)
    return { revision, events: stored ? [] : [{ kind: 'partitioning', domain, isByKey: true, user: null }] }
  }

  snapshot(domain: string, limits: Limits, names: readonly string[]): DefinitionSnapshot {
    const copied = this.isByKey(domain, limits) ? [...limits.entries()] : []
    return {
      revision: this.#revision,
      index: copied.map(([name, { secret, revision }]) => [name, secret, revision]),
      definitions: copied
        .filter(([name]) => names.includes(name))
        .map(([, { rule, owner, secret, revision }]) => ({ rule, owner, secret, revision })),
    }
  }

  /** Compares this partition's copies with a snapshot. `events` is null if a newer snapshot has already arrived. */
  compare(domain: string, limits: Limits, { revision, index }: DefinitionSnapshot) {
    const home = this.#homeOf(domain)
    const adopted = this.#adopted.get(home) ?? 0
    const events: PartitioningEvent[] = revision > adopted ? [{ kind: 'adopted', home, revision }] : []
    const secrets = new Map(index.map(([name, secret]) => [name, secret]))
    // Each partition creates the limit for CL.THROTTLE by itself.
    const isObsolete = ([name, { secret }]: [string, LeaderLimit]) =>
      secrets.get(name) !== secret && !(domain === THROTTLE_DOMAIN && name === THROTTLE_RULE.name)
    return {
      obsolete: [...limits.entries()].filter(isObsolete).map(([name]) => name),
      missing: index
        .filter(([name, , version]) => limits.get(name)?.revision !== version)
        .map(([name]) => name),
      events: revision < adopted ? null : events,
    }
  }

  apply(event: PartitioningEvent): void {
    if (event.kind === 'adopted') return void this.#adopted.set(event.home, event.revision)
    const { domain, isByKey, user } = event
    const bytes = DOMAIN_BYTES + textBytes(domain)
    const stored = this.#domains.get(domain)
    if (stored !== undefined) this.#memory.of(stored.user).add(-bytes)
    if (!isByKey) return void this.#domains.delete(domain)
    this.#memory.of(user).add(bytes)
    this.#domains.set(domain, { user, revision: this.#revision })
  }

  *checkpoint(): Generator<PartitioningEvent, void, undefined> {
    for (const [home, revision] of this.#adopted) yield { kind: 'adopted', home, revision }
    for (const [domain, { user }] of this.#domains.checkpointEntries())
      yield { kind: 'partitioning', domain, isByKey: true, user }
  }
}

/** Returns the result for a check with these levels, or null if the check may be evaluated. */
export type CheckGuard = (levels: readonly LimitLevel<LeaderLimit>[] | string) => CheckResult | null
