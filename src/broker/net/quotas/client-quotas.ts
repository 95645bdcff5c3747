import type { Environment } from '../../../base/environment.ts'
import type { BucketSize } from '../../../base/rate/token-bucket.ts'
import { GATEWAY_CLIENT_ID, type UserQuotas } from '../../../model/broker/user-traffic.ts'
import { ANONYMOUS, BROKER_PRINCIPAL } from '../../../model/security/access-control.ts'
import type { ApiName } from '../../../protocol/api.ts'
import type { RequestContext } from '../handler.ts'
import { ClusterQuotaTracker, NO_QUOTA_PEERS, type QuotaPeers } from './cluster-quota-tracker.ts'
import { ControllerMutationQuota } from './controller-mutation-quota.ts'
import { QuotaBucket, QuotaBuckets } from './quota-buckets.ts'
import {
  type AppliedQuota,
  appliedQuota,
  type QuotaClient,
  type QuotaTable,
  quotaLevels,
} from './quota-levels.ts'
import { ThrottleCounters } from './throttle-counters.ts'

/** One percent of request_percentage allows this much event loop time per second. */
const LOOP_MS_PER_PERCENT = 10

/**
 * The APIs that keep groups and transactions alive. They are neither charged for request time nor throttled.
 */
const EXEMPT_APIS: ReadonlySet<ApiName> = new Set<ApiName>([
  'Heartbeat',
  'JoinGroup',
  'SyncGroup',
  'LeaveGroup',
  'ConsumerGroupHeartbeat',
  'OffsetCommit',
  'TxnOffsetCommit',
  'AddPartitionsToTxn',
  'AddOffsetsToTxn',
  'EndTxn',
  'WriteTxnMarkers',
])

type QuotaName =
  | 'producer_byte_rate'
  | 'consumer_byte_rate'
  | 'request_percentage'
  | 'controller_mutation_rate'

/** Kafka's quota names, plus Millrace's cluster-wide byte rates. */
type AnyQuotaName = QuotaName | 'cluster_producer_byte_rate' | 'cluster_consumer_byte_rate'

/** A quota that applies to a client, with its token bucket. */
interface EnforcedQuota extends QuotaClient {
  readonly name: AnyQuotaName
  readonly bucket: QuotaBucket
  /** The cluster-wide quota, if one applies in addition. The longer throttle time wins. */
  readonly clusterQuota: EnforcedQuota | null
}

/** The quotas that apply to a connection, cached until they change. */
interface CachedQuotas {
  readonly user: string
  readonly clientId: string
  readonly generation: number
  readonly quotas: { readonly [Name in QuotaName]: EnforcedQuota | null }
}

/**
 * The quota settings. Kafka's sample windows determine how many seconds of unused quota can accumulate as a
 * burst.
 */
interface ClientQuotaOptions {
  /**
   * How many seconds of unused quota can accumulate as a burst: quota.window.num x quota.window.size.seconds.
   */
  readonly burstSeconds: number
  /** The duration of one quota sample window (quota.window.size.seconds). */
  readonly windowSeconds: number
  /**
   * How many seconds of unused controller_mutation_rate quota can accumulate as a burst, from the
   * controller.quota.window settings.
   */
  readonly mutationBurstSeconds: number
  /**
   * Returns whether Kafka's byte rate quotas apply to the cluster as a whole. Default: they apply per broker.
   */
  readonly isClusterWide?: () => boolean
  /**
   * There is no authorizer, so the broker's own clients may be ANONYMOUS, and any client may change quotas.
   */
  readonly isUnrestricted?: boolean
}

/**
 * Enforces client quotas, per broker or cluster-wide. Each quota is a token bucket that refills at the
 * quota's rate, up to the burst that the quota windows allow. A client that overdraws the bucket is throttled
 * until the deficit is refilled. The response is sent first and carries the throttle time (KIP-219); then the
 * connection is muted.
 */
export class ClientQuotas {
  /** Whether any quota is configured. If false, callers can skip charging requests. */
  isActive = false
  readonly throttles = new ThrottleCounters()
  readonly cluster: ClusterQuotaTracker
  readonly #table: QuotaTable
  readonly #options: ClientQuotaOptions
  readonly #environment: Environment
  readonly #buckets = new QuotaBuckets((size) => new QuotaBucket(size))
  readonly #cache = new WeakMap<object, CachedQuotas>()
  #changeCount = 0

  /**
   * Creates the enforcer of the client quotas in `table`. Call `onQuotasChanged` after every change to
   * `table`.
   */
  constructor(
    table: QuotaTable,
    options: ClientQuotaOptions,
    environment: Environment,
    peers: QuotaPeers = NO_QUOTA_PEERS,
  ) {
    this.#table = table
    this.#options = options
    this.#environment = environment
    this.cluster = new ClusterQuotaTracker(environment, peers, (keyParts) =>
      this.#reportedBucketSize(keyParts),
    )
    this.onQuotasChanged()
  }

  onQuotasChanged(): void {
    this.isActive = this.#table.size > 0
    this.#changeCount++
    this.cluster.onQuotasChanged()
  }

  /** Charges the event loop time spent on a request (KIP-124). */
  recordRequestTime(request: RequestContext, api: ApiName, ms: number): void {
    if (EXEMPT_APIS.has(api)) return
    const quota = this.#quotaOf(request, 'request_percentage')
    quota?.bucket.charge(ms, this.#environment.monotonicMs(), this.#options.windowSeconds * 1000)
  }

  /** Charges a request just before its response is sent, and returns the client's throttle time in ms. */
  recordAndGetThrottleMs(request: RequestContext, api: ApiName, requestBytes: number): number {
    if (EXEMPT_APIS.has(api)) return 0
    const requestThrottleMs = this.#currentThrottleMs(this.#quotaOf(request, 'request_percentage'))
    if (api !== 'Produce') return requestThrottleMs
    return Math.max(
      requestThrottleMs,
      this.#charge(this.#quotaOf(request, 'producer_byte_rate'), requestBytes),
    )
  }

  /**
   * Returns how long a consumer is still throttled for earlier fetches, in ms, capped at one quota window. It
   * receives no records meanwhile.
   */
  fetchThrottleMs(request: RequestContext): number {
    return this.#currentThrottleMs(
      this.#quotaOf(request, 'consumer_byte_rate'),
      this.#options.windowSeconds * 1000,
    )
  }

  /**
   * Returns the size limit for one fetch response: the burst size of the consumer's quota, which bounds the
   * resulting deficit.
   */
  fetchBytesMax(request: RequestContext): number {
    const quota = this.#quotaOf(request, 'consumer_byte_rate')
    if (quota === null) return Number.POSITIVE_INFINITY
    return Math.min(quota.bucket.burst, quota.clusterQuota?.bucket.burst ?? Number.POSITIVE_INFINITY)
  }

  /**
   * Charges fetched bytes and returns the throttle time in ms. The result is capped at one quota window so
   * that heartbeats on the same connection get through; fetches may stay empty for longer.
   */
  recordFetch(request: RequestContext, bytes: number): number {
    const quota = this.#quotaOf(request, 'consumer_byte_rate')
    return this.#charge(quota, bytes, this.#options.windowSeconds * 1000)
  }

  /**
   * Returns the quota for a request that creates or deletes partitions, or null if the client has no
   * controller_mutation_rate.
   */
  mutationQuotaFor(request: RequestContext, isStrict: boolean): ControllerMutationQuota | null {
    const quota = this.isActive ? this.#quotaOf(request, 'controller_mutation_rate') : null
    if (quota === null) return null
    return new ControllerMutationQuota(quota.bucket, isStrict, this.#environment, (ms) =>
      request.muteAfterResponse(this.#recordThrottle(quota, ms)),
    )
  }

  /** Returns the quotas of a user of the HTTP, Redis or gRPC listener. */
  forUser(user: string, clientId: string): UserQuotas {
    const windowMs = this.#options.windowSeconds * 1000
    const findQuota = (name: QuotaName) => this.#lookUpQuota(quotas, user, clientId, name)
    const quotas: UserQuotas = {
      chargeTime: (ms) => {
        const time = findQuota('request_percentage')
        time?.bucket.charge(ms, this.#environment.monotonicMs(), windowMs)
        return this.#currentThrottleMs(time)
      },
      chargeBytes: (direction, bytes) => {
        for (let rate = findQuota(`${direction}r_byte_rate`); rate !== null; rate = rate.clusterQuota)
          rate.bucket.charge(bytes, this.#environment.monotonicMs())
      },
      throttle: (direction) => {
        for (let rate = findQuota(`${direction}r_byte_rate`); rate !== null; rate = rate.clusterQuota) {
          const delayMs = rate.bucket.waitMs(0, this.#environment.monotonicMs())
          if (delayMs > 0) return { quota: rate.name, delayMs: this.#recordThrottle(rate, delayMs) }
        }
        return null
      },
    }
    return quotas
  }

  #charge(quota: EnforcedQuota | null, cost: number, throttleMsMax = Number.POSITIVE_INFINITY): number {
    if (quota === null) return 0
    const delayMs = quota.bucket.charge(cost, this.#environment.monotonicMs())
    const throttleMs = this.#recordThrottle(quota, Math.min(delayMs, throttleMsMax))
    return Math.max(throttleMs, this.#charge(quota.clusterQuota, cost, throttleMsMax))
  }

  #currentThrottleMs(quota: EnforcedQuota | null, throttleMsMax = Number.POSITIVE_INFINITY): number {
    if (quota === null) return 0
    const delayMs = quota.bucket.waitMs(0, this.#environment.monotonicMs())
    const throttleMs = this.#recordThrottle(quota, Math.min(delayMs, throttleMsMax))
    return Math.max(throttleMs, this.#currentThrottleMs(quota.clusterQuota, throttleMsMax))
  }

  #recordThrottle(quota: EnforcedQuota, throttleMs: number): number {
    if (throttleMs > 0) this.throttles.record(quota.name, quota, throttleMs)
    return throttleMs
  }

  #quotaOf({ connection, clientId }: RequestContext, name: QuotaName): EnforcedQuota | null {
    const { principal } = connection
    const isGateway =
      principal === ANONYMOUS && clientId === GATEWAY_CLIENT_ID && this.#options.isUnrestricted
    if (principal === BROKER_PRINCIPAL || isGateway) return null
    return this.#lookUpQuota(connection, principal.name, clientId ?? '', name)
  }

  /**
   * Returns the client's quota of this name, or null if it has none. The lookup is cached under `cacheKey`.
   */
  #lookUpQuota(cacheKey: object, user: string, clientId: string, name: QuotaName): EnforcedQuota | null {
    const cached = this.#cache.get(cacheKey)
    const isCurrent = cached?.generation === this.#generation && cached.user === user
    if (isCurrent && cached.clientId === clientId) return cached.quotas[name]
    const resolved = this.#resolveQuotas(user, clientId)
    this.#cache.set(cacheKey, resolved)
    return resolved.quotas[name]
  }

  /** A number that changes whenever cached quotas and buckets become stale. */
  get #generation(): number {
    return this.#changeCount + this.#buckets.sweepCount + this.cluster.sweepCount
  }

  #resolveQuotas(user: string, clientId: string): CachedQuotas {
    const generation = this.#generation
    const levels = quotaLevels(this.#table, { user, clientId })
    const resolve = (name: AnyQuotaName, clusterQuota: EnforcedQuota | null = null): EnforcedQuota | null => {
      const applied = appliedQuota(levels, name)
      if (applied === null) return clusterQuota
      const { user, clientId } = applied
      return { name, user, clientId, bucket: this.#bucketOf(name, applied), clusterQuota }
    }
    const quotas = {
      producer_byte_rate: resolve('producer_byte_rate', resolve('cluster_producer_byte_rate')),
      consumer_byte_rate: resolve('consumer_byte_rate', resolve('cluster_consumer_byte_rate')),
      request_percentage: resolve('request_percentage'),
      controller_mutation_rate: resolve('controller_mutation_rate'),
    }
    return { user, clientId, generation, quotas }
  }

  #bucketOf(name: AnyQuotaName, { value, user, clientId }: AppliedQuota): QuotaBucket {
    const nowMs = this.#environment.monotonicMs()
    const keyParts = [name, user, clientId]
    if (this.#isClusterWide(name))
      return this.cluster.getOrCreate(keyParts, this.#clusterBucketSize(value), nowMs)
    const { burstSeconds, mutationBurstSeconds } = this.#options
    const perSecond = name === 'request_percentage' ? value * LOOP_MS_PER_PERCENT : value
    const burst = perSecond * (name === 'controller_mutation_rate' ? mutationBurstSeconds : burstSeconds)
    return this.#buckets.getOrCreate(JSON.stringify(keyParts), { perSecond, burst }, nowMs)
  }

  #isClusterWide(name: AnyQuotaName): boolean {
    if (name === 'cluster_producer_byte_rate' || name === 'cluster_consumer_byte_rate') return true
    return this.#options.isClusterWide?.() === true && name.endsWith('_byte_rate')
  }

  /**
   * Returns the size of a cluster-wide bucket. The burst is one window, so that usage over a minute stays
   * close to the quota.
   */
  #clusterBucketSize(perSecond: number): BucketSize {
    return { perSecond, burst: perSecond * this.#options.windowSeconds }
  }

  /**
   * Returns the size of a bucket named in another broker's usage report, or null if the quota is unknown
   * here.
   */
  #reportedBucketSize([name = '', user = '', clientId = '']: readonly string[]): BucketSize | null {
    const levels = quotaLevels(this.#table, { user, clientId })
    const matching = levels.filter((level) => level.user === user && level.clientId === clientId)
    const applied = appliedQuota(matching, name)
    return applied === null ? null : this.#clusterBucketSize(applied.value)
  }
}
