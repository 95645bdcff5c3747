import { getOrCreate } from '../../../base/collections.ts'
import { fixedLimits, MemoryPool } from '../../../base/memory-pool.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { LinkedResource } from '../../../state-machine/service/linked-resource.ts'
import type { ServicePort } from '../../../state-machine/service/service-port.ts'
import { CHECK_WORK_PER_ITERATION_MAX, type CheckResult } from '../checks/evaluate-check.ts'
import type { LimitCheck } from '../checks/limit-check.ts'
import { limiterUnavailableMessage } from '../http/problems.ts'
import { partitionOfLimitKey } from '../rules/key-partitioning.ts'
import type { LimiterCommand, LimiterReply } from '../state/limiter-machine.ts'
import { CachedDomain, type DomainOptions } from './cached-domain.ts'
import { LinkedDomain } from './linked-domain.ts'
import {
  type CheckBatchResult,
  type CheckOrigin,
  needsLeader,
  type PartitionResult,
  sendChecks,
} from './send-checks.ts'

/** A batch of checks whose results are being collected. */
interface OpenBatch {
  readonly domain: string
  readonly cached: CachedDomain | null
  readonly checks: readonly LimitCheck[]
  readonly origin: CheckOrigin
  readonly results: CheckResult[]
  /**
   * Each partition's reply, if the request has an Idempotency-Key or only one check. Every partition then gets the whole batch,
   * once, so that its stored reply does not depend on how a broker has split the batch.
   */
  readonly replies: Map<number, Promise<PartitionResult>> | null
  /** The time of evaluation, or null while no check has been decided. */
  nowMs: number | null
  rejection: Rejected | null
}

/** The indexes of a batch's checks, by the partition to send them to. */
type Destinations = Map<number, number[]>

/** Enough for a check to go from an outdated partition to the home partition, and then to its key's. */
const ATTEMPTS_MAX = 3
/** The percentage of the free cache memory that one domain may take. */
const DOMAIN_PERCENT = 50
/**
 * Maximum cached domains. Checks in further domains go to the leader, and their `on_error` settings are
 * unknown if the leader is unavailable.
 */
const DOMAINS_MAX = 4_000

/**
 * Entry point for rate limit checks from HTTP, gRPC and RESP. Decides a check locally if it can and all its
 * limits are `leased` or `eventual`. Forwards other checks to the leader of their domain or key. If a
 * link names another cluster as the domain's home, that cluster takes the place of the leader.
 */
export class LimitChecker {
  readonly port: ServicePort<LimiterCommand, LimiterReply>
  readonly #domains = new Map<string, CachedDomain>()
  readonly #linked = new WeakMap<LinkedResource, LinkedDomain>()
  readonly #usageMemory: MemoryPool
  readonly #reportMemory: MemoryPool

  constructor(port: ServicePort<LimiterCommand, LimiterReply>) {
    this.port = port
    // A full cache rejects nothing: the check goes to the leader. Each domain counts as a user.
    const limits = { ...fixedLimits(0, () => DOMAIN_PERCENT), capacityBytes: () => port.cacheBytes / 2 }
    this.#usageMemory = new MemoryPool(limits)
    this.#reportMemory = new MemoryPool(limits)
  }

  /** Evaluates a batch of checks. Returns a rejection only if none of the checks could be decided. */
  async check(
    domain: string,
    checks: readonly LimitCheck[],
    origin: CheckOrigin,
  ): Promise<CheckBatchResult | Rejected> {
    const home = this.port.links.delegated.get(domain)
    if (home !== undefined) return this.linkedDomain(home).check(checks, origin)
    const cached = this.#getOrCreateDomain(domain)
    cached?.markActive()
    if (cached?.isByKey !== false || cached.hasLocalLimits || checks.length > 1)
      return this.#checkAll(
        domain,
        cached,
        checks,
        origin,
        origin?.idempotency === undefined ? null : new Map(),
      )
    // The most common request needs no splitting by partition.
    const partition = origin?.partition ?? this.port.partitionOf(domain)
    const reply = await sendChecks(this.port, domain, partition, checks, origin)
    if (
      !isRejected(reply) &&
      reply.isByKey !== true &&
      !reply.results.some((result) => 'partition' in result)
    )
      return reply
    return this.#checkAll(domain, cached, checks, origin, new Map([[partition, Promise.resolve(reply)]]))
  }

  async #checkAll(
    domain: string,
    cached: CachedDomain | null,
    checks: readonly LimitCheck[],
    origin: CheckOrigin,
    replies: OpenBatch['replies'],
  ): Promise<CheckBatchResult | Rejected> {
    const isLocal = cached?.hasLocalLimits === true && !needsLeader(origin) && !this.port.isLeaderFor(domain)
    const results = new Array<CheckResult>(checks.length)
    const batch: OpenBatch = {
      domain,
      cached,
      checks,
      origin,
      results,
      replies,
      nowMs: null,
      rejection: null,
    }
    let destinations: Destinations = new Map()
    for (let index = 0, work = 0; index < checks.length; index++) {
      const check = checks[index]!
      const result = isLocal ? cached.decide(check) : null
      if (result === null)
        addIndex(destinations, origin?.partition ?? this.#partitionOf(domain, cached, check), index)
      else {
        results[index] = result
        batch.nowMs = cached!.nowMs
      }
      work += cached?.takeWork() ?? 0
      if (work < CHECK_WORK_PER_ITERATION_MAX) continue
      work = 0
      await new Promise<void>((resolve) => this.port.environment!.defer(resolve))
    }
    for (let attempt = 0; attempt < ATTEMPTS_MAX && destinations.size > 0; attempt++) {
      const next: Destinations = new Map()
      const sent: Promise<void>[] = []
      for (const [partition, indexes] of destinations)
        sent.push(this.#forward(batch, partition, indexes, next))
      await (sent.length === 1 ? sent[0] : Promise.all(sent))
      destinations = next
    }
    for (const indexes of destinations.values()) this.#fail(batch, indexes, { rejected: 'loading' })
    return batch.nowMs === null ? batch.rejection! : { results, nowMs: batch.nowMs }
  }

  /** Whether this broker is cut off from its cluster, whose rate limiter may be working. */
  get isIsolated(): boolean {
    return this.port.isIsolated
  }

  /** Returns whether a domain is partitioned by key, as of this broker's latest check in it. */
  isByKey(domain: string): boolean {
    return this.#domains.get(domain)?.isByKey === true
  }

  /** Returns the partition that evaluates a check, according to this broker's cache. */
  partitionOf(domain: string, check: LimitCheck): number {
    return this.#partitionOf(domain, this.#domains.get(domain) ?? null, check)
  }

  #partitionOf(domain: string, cached: CachedDomain | null, { target }: LimitCheck): number {
    if (cached?.isByKey !== true) return this.port.partitionOf(domain)
    return partitionOfLimitKey(domain, cached.keyOf(target), this.port.partitionCount)
  }

  /** Sends some checks of a batch to a partition. Adds those that belong to another partition to `next`. */
  async #forward(
    batch: OpenBatch,
    partition: number,
    indexes: readonly number[],
    next: Destinations,
  ): Promise<void> {
    const { domain, cached, checks, origin, results, replies } = batch
    const isWhole = replies !== null || indexes.length === checks.length
    const wasByKey = cached?.isByKey
    const send = () =>
      sendChecks(
        this.port,
        domain,
        partition,
        isWhole ? checks : indexes.map((index) => checks[index]!),
        origin,
      )
    const reply = await (replies === null ? send() : getOrCreate(replies, partition, send))
    if (isRejected(reply)) {
      this.#fail(batch, indexes, reply)
      if (wasByKey !== false) return
      await cached!.fetchCopy()
      for (const index of indexes) {
        const owner = this.#partitionOf(domain, cached, checks[index]!)
        if (owner !== partition) addIndex(next, owner, index)
      }
      return
    }
    // A partition that has no copies cannot tell how the domain is partitioned.
    if (cached !== null && (reply.isByKey || partition === this.port.partitionOf(domain)))
      cached.isByKey = reply.isByKey === true
    for (let position = 0; position < indexes.length; position++) {
      const index = indexes[position]!
      const result = reply.results[isWhole ? index : position]!
      if ('partition' in result) addIndex(next, result.partition, index)
      else {
        results[index] = result
        batch.nowMs = reply.nowMs
      }
    }
  }

  #fail(batch: OpenBatch, indexes: readonly number[], rejection: Rejected): void {
    const error = limiterUnavailableMessage(rejection)
    batch.rejection = rejection
    for (const index of indexes)
      batch.results[index] = { allowed: this.allowsOnError(batch.domain, batch.checks[index]!), error }
  }

  /**
   * Returns whether to allow a check while the rate limiter is unavailable. Always false for other actions,
   * such as a refund, because they were not applied.
   */
  allowsOnError(domain: string, check: LimitCheck): boolean {
    return check.action.kind === 'check' && !this.deniesOnError(domain, check)
  }

  /** Returns whether any limit of the check has `on_error: deny`, according to this broker's cached rules. */
  deniesOnError(domain: string, { target }: LimitCheck): boolean {
    const home = this.port.links.delegated.get(domain)
    return (home ? this.linkedDomain(home).cached : this.#domains.get(domain))?.deniesOnError(target) ?? false
  }

  /** Returns this broker's state for a domain whose home is another cluster. */
  linkedDomain(home: LinkedResource): LinkedDomain {
    const linked = this.#linked.get(home) ?? new LinkedDomain(home, this.#optionsFor(home.name))
    this.#linked.set(home, linked)
    return linked
  }

  #optionsFor(name: string): DomainOptions {
    const environment = this.port.environment!
    return {
      port: this.port,
      environment,
      sessionId: environment.randomBytes(16).toString('hex'),
      account: this.#usageMemory.of(name),
      reportAccount: this.#reportMemory.of(name),
    }
  }

  #getOrCreateDomain(name: string): CachedDomain | null {
    const cached = this.#domains.get(name)
    if (cached !== undefined) return cached
    if (this.port.environment === null) return null
    if (this.#domains.size >= DOMAINS_MAX) {
      // Clients can fill the cache by naming empty domains, so evict the idle entries.
      for (const [cachedName, domain] of this.#domains) {
        if (!domain.isIdle) continue
        domain.close()
        this.#domains.delete(cachedName)
      }
      if (this.#domains.size >= DOMAINS_MAX) return null
    }
    const domain = new CachedDomain(name, this.#optionsFor(name))
    this.#domains.set(name, domain)
    return domain
  }
}

function addIndex(destinations: Destinations, partition: number, index: number): void {
  if (destinations.get(partition)?.push(index) === undefined) destinations.set(partition, [index])
}
