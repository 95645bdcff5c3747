import { ANONYMOUS, BROKER } from '../../../base/access.ts'
import type { Environment } from '../../../base/environment.ts'
import type { BucketSize } from '../../../base/rate/bucket.ts'
import { GATEWAY_CLIENT_ID, type UserQuotas } from '../../../base/user-traffic.ts'
import type { ApiName } from '../../../protocol/api.ts'
import type { RequestContext } from '../handler.ts'
import { ClusterUse, NO_OTHERS, type OtherBrokers } from './cluster-use.ts'
import { MutationCredit } from './mutation-credit.ts'
import { QuotaBucket, QuotaBuckets } from './quota-buckets.ts'
import {
  type AppliedQuota,
  appliedQuota,
  type QuotaClient,
  type QuotaTable,
  quotaLevels,
} from './quota-levels.ts'
import type { RequestQuotas } from './request-quotas.ts'
import { ThrottleCounters } from './throttle-counters.ts'

/** Ms of the event loop's time in a second, of which a request_percentage is a share. */
const LOOP_MS_OF_PERCENT = 10

/** The APIs that keep groups and transactions going: neither charged for their time nor held back. */
const FREE_APIS: ReadonlySet<ApiName> = new Set<ApiName>([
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

/** Kafka's quotas, and ours that hold over all brokers together. */
type AnyQuotaName = QuotaName | 'cluster_producer_byte_rate' | 'cluster_consumer_byte_rate'

/** A quota that a client is held to, with its bucket. */
interface HeldQuota extends QuotaClient {
  readonly name: AnyQuotaName
  readonly bucket: QuotaBucket
  /** The one of the whole cluster, where there are both: the longer wait counts. */
  readonly ofCluster: HeldQuota | null
}

/** The quotas that apply to a connection, found once and again after a change. */
interface Account {
  readonly user: string
  readonly clientId: string
  readonly generation: number
  readonly quotas: { readonly [Name in QuotaName]: HeldQuota | null }
}

/** Kafka's windows: what is not used of a quota in so many seconds is saved up. */
interface QuotaWindows {
  /** quota.window.num x quota.window.size.seconds. */
  readonly savedSeconds: number
  /** quota.window.size.seconds. */
  readonly windowSeconds: number
  /** The same as the first, of controller.quota. */
  readonly savedMutationSeconds: number
  /** Whether Kafka's byte rates hold over all brokers together; if not said, over each by itself. */
  readonly isOfCluster?: () => boolean
  /** There is no authorizer, so the broker's own clients may be ANONYMOUS, and any client may change quotas. */
  readonly isUnrestricted?: boolean
}

/**
 * Holds clients to their quotas, each broker by itself or all together. A quota is a token bucket: it fills at the rate of the
 * quota, up to what the windows save, and who has taken more than there was is held back until that is made good. The answer comes
 * first and says for how long (KIP-219); the connection is muted for that time.
 */
export class ClientQuotas implements RequestQuotas {
  isActive = false
  readonly throttles = new ThrottleCounters()
  readonly cluster: ClusterUse
  readonly #table: QuotaTable
  readonly #windows: QuotaWindows
  readonly #environment: Environment
  readonly #buckets = new QuotaBuckets((size) => new QuotaBucket(size))
  readonly #accounts = new WeakMap<object, Account>()
  #changeCount = 0

  /** `table` may change at any time, if `changed` is called then. */
  constructor(
    table: QuotaTable,
    windows: QuotaWindows,
    environment: Environment,
    others: OtherBrokers = NO_OTHERS,
  ) {
    this.#table = table
    this.#windows = windows
    this.#environment = environment
    this.cluster = new ClusterUse(environment, others, (sharers) => this.#heardSize(sharers))
    this.changed()
  }

  changed(): void {
    this.isActive = this.#table.size > 0
    this.#changeCount++
    this.cluster.changed()
  }

  worked(request: RequestContext, api: ApiName, ms: number): void {
    if (FREE_APIS.has(api)) return
    const held = this.#quotaOf(request, 'request_percentage')
    held?.bucket.charge(ms, this.#environment.monotonicMs(), this.#windows.windowSeconds * 1000)
  }

  settled(request: RequestContext, api: ApiName, requestBytes: number): number {
    if (FREE_APIS.has(api)) return 0
    const workMs = this.#owed(this.#quotaOf(request, 'request_percentage'))
    if (api !== 'Produce') return workMs
    return Math.max(workMs, this.#charge(this.#quotaOf(request, 'producer_byte_rate'), requestBytes))
  }

  /** How long a consumer is held back for what it has fetched before, ms: until then it gets nothing. */
  fetchDebtMs(request: RequestContext): number {
    return this.#owed(this.#quotaOf(request, 'consumer_byte_rate'), this.#windows.windowSeconds * 1000)
  }

  /** The most bytes that one fetch is to be answered with, so that it owes for no more than it could have saved. */
  fetchBytesMax(request: RequestContext): number {
    const held = this.#quotaOf(request, 'consumer_byte_rate')
    if (held === null) return Number.POSITIVE_INFINITY
    return Math.min(held.bucket.burst, held.ofCluster?.bucket.burst ?? Number.POSITIVE_INFINITY)
  }

  /**
   * Charges fetched records. Returns how long the consumer is held back, ms: a window at most, though it may get nothing for longer.
   * So its heartbeats come through where it sends them by the same connection.
   */
  fetched(request: RequestContext, bytes: number): number {
    const held = this.#quotaOf(request, 'consumer_byte_rate')
    return this.#charge(held, bytes, this.#windows.windowSeconds * 1000)
  }

  /** The credit of a request that creates or deletes partitions; null: it has no bound. */
  mutationsOf(request: RequestContext, isStrict: boolean): MutationCredit | null {
    const held = this.isActive ? this.#quotaOf(request, 'controller_mutation_rate') : null
    if (held === null) return null
    return new MutationCredit(held.bucket, isStrict, this.#environment, (ms) =>
      request.muteAfterAnswer(this.#told(held, ms)),
    )
  }

  /** The quotas of a user of the HTTP, Redis or gRPC listener. */
  ofUser(user: string, clientId: string): UserQuotas {
    const windowMs = this.#windows.windowSeconds * 1000
    const held = (name: QuotaName) => this.#heldBy(quotas, user, clientId, name)
    const quotas: UserQuotas = {
      chargeTime: (ms) => {
        const time = held('request_percentage')
        time?.bucket.charge(ms, this.#environment.monotonicMs(), windowMs)
        return this.#owed(time)
      },
      chargeBytes: (direction, bytes) => {
        for (let rate = held(`${direction}r_byte_rate`); rate !== null; rate = rate.ofCluster)
          rate.bucket.charge(bytes, this.#environment.monotonicMs())
      },
      throttle: (direction) => {
        for (let rate = held(`${direction}r_byte_rate`); rate !== null; rate = rate.ofCluster) {
          const delayMs = rate.bucket.waitMs(0, this.#environment.monotonicMs())
          if (delayMs > 0) return { quota: rate.name, delayMs: this.#told(rate, delayMs) }
        }
        return null
      },
    }
    return quotas
  }

  #charge(held: HeldQuota | null, cost: number, throttleMsMax = Number.POSITIVE_INFINITY): number {
    if (held === null) return 0
    const owedMs = held.bucket.charge(cost, this.#environment.monotonicMs())
    const throttleMs = this.#told(held, Math.min(owedMs, throttleMsMax))
    return Math.max(throttleMs, this.#charge(held.ofCluster, cost, throttleMsMax))
  }

  #owed(held: HeldQuota | null, throttleMsMax = Number.POSITIVE_INFINITY): number {
    if (held === null) return 0
    const owedMs = held.bucket.waitMs(0, this.#environment.monotonicMs())
    const throttleMs = this.#told(held, Math.min(owedMs, throttleMsMax))
    return Math.max(throttleMs, this.#owed(held.ofCluster, throttleMsMax))
  }

  #told(held: HeldQuota, throttleMs: number): number {
    if (throttleMs > 0) this.throttles.count(held.name, held, throttleMs)
    return throttleMs
  }

  #quotaOf({ connection, clientId }: RequestContext, name: QuotaName): HeldQuota | null {
    const { principal } = connection
    const isGateway =
      principal === ANONYMOUS && clientId === GATEWAY_CLIENT_ID && this.#windows.isUnrestricted
    if (principal === BROKER || isGateway) return null
    return this.#heldBy(connection, principal.name, clientId ?? '', name)
  }

  /** `holder` is the key under which the lookup is cached. */
  #heldBy(holder: object, user: string, clientId: string, name: QuotaName): HeldQuota | null {
    const known = this.#accounts.get(holder)
    const isKnown = known?.generation === this.#generation && known.user === user
    if (isKnown && known.clientId === clientId) return known.quotas[name]
    const account = this.#accountOf(user, clientId)
    this.#accounts.set(holder, account)
    return account.quotas[name]
  }

  /** Another one than before: quotas or buckets are to be looked for again. */
  get #generation(): number {
    return this.#changeCount + this.#buckets.sweepCount + this.cluster.sweepCount
  }

  #accountOf(user: string, clientId: string): Account {
    const generation = this.#generation
    const levels = quotaLevels(this.#table, { user, clientId })
    const held = (name: AnyQuotaName, ofCluster: HeldQuota | null = null): HeldQuota | null => {
      const applied = appliedQuota(levels, name)
      if (applied === null) return ofCluster
      const { user, clientId } = applied
      return { name, user, clientId, bucket: this.#bucketOf(name, applied), ofCluster }
    }
    const quotas = {
      producer_byte_rate: held('producer_byte_rate', held('cluster_producer_byte_rate')),
      consumer_byte_rate: held('consumer_byte_rate', held('cluster_consumer_byte_rate')),
      request_percentage: held('request_percentage'),
      controller_mutation_rate: held('controller_mutation_rate'),
    }
    return { user, clientId, generation, quotas }
  }

  #bucketOf(name: AnyQuotaName, { value, user, clientId }: AppliedQuota): QuotaBucket {
    const nowMs = this.#environment.monotonicMs()
    const sharers = [name, user, clientId]
    if (this.#isOfCluster(name)) return this.cluster.of(sharers, this.#clusterSize(value), nowMs)
    const { savedSeconds, savedMutationSeconds } = this.#windows
    const perSecond = name === 'request_percentage' ? value * LOOP_MS_OF_PERCENT : value
    const burst = perSecond * (name === 'controller_mutation_rate' ? savedMutationSeconds : savedSeconds)
    return this.#buckets.of(JSON.stringify(sharers), { perSecond, burst }, nowMs)
  }

  #isOfCluster(name: AnyQuotaName): boolean {
    if (name === 'cluster_producer_byte_rate' || name === 'cluster_consumer_byte_rate') return true
    return this.#windows.isOfCluster?.() === true && name.endsWith('_byte_rate')
  }

  /** One window is saved up, so that the sum of a minute is close to the quota. */
  #clusterSize(perSecond: number): BucketSize {
    return { perSecond, burst: perSecond * this.#windows.windowSeconds }
  }

  /** The size of a bucket of which another broker tells. */
  #heardSize([name = '', user = '', clientId = '']: readonly string[]): BucketSize | null {
    const levels = quotaLevels(this.#table, { user, clientId })
    const own = levels.filter((level) => level.user === user && level.clientId === clientId)
    const applied = appliedQuota(own, name)
    return applied === null ? null : this.#clusterSize(applied.value)
  }
}
