import { getOrCreate } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import type { BucketSize } from '../../../base/rate/token-bucket.ts'
import { PeriodicTask } from '../../../base/timing.ts'
import { type BucketUsage, type ClusterBucketOwner, ClusterQuotaBucket } from './cluster-quota-bucket.ts'
import { QuotaBuckets } from './quota-buckets.ts'

/** The interval between usage reports to the other brokers. */
const REPORT_INTERVAL_MS = 200
/** Reporting stops after this long without local usage or incoming reports. */
const IDLE_TIMEOUT_MS = 2000
/**
 * A broker that was unreachable for this long must discard this broker's earlier quota usage reports, so that
 * it does not charge clients for the usage that it missed.
 */
const RESET_AFTER_MS = 1000
/** The maximum number of buckets in one usage report. The rest follow in the next report. */
export const REPORT_BUCKETS_MAX = 1000
const KEY_CHARACTERS_MAX = 256 * 1024
/**
 * The maximum number of buckets queued for reporting. Further buckets are reported when they are next used.
 */
const UNREPORTED_BUCKETS_MAX = 100_000

/**
 * An inter-broker message that reports how much of the cluster-wide quotas the sender's clients have used.
 */
export interface QuotaUsageReport {
  /** Whether the receiver must discard the sender's earlier reports, because it may have missed many. */
  readonly isReset: boolean
  readonly usages: readonly BucketUsage[]
}

/** The transport for quota usage reports to the other brokers. */
export interface QuotaPeers {
  readonly nodes: Iterable<number>
  /**
   * Sends a report to `node`. Rejects if it may not have arrived. Reports from one broker arrive in order.
   */
  sendReport(node: number, report: QuotaUsageReport): Promise<unknown>
}

/** The quota transport of a standalone broker. */
export const NO_QUOTA_PEERS: QuotaPeers = { nodes: [], sendReport: () => Promise.resolve() }

/** The delivery state of usage reports to one broker. */
interface PeerState {
  /** When sending started to fail, or null if the broker is reachable. */
  unreachableSinceMs: number | null
}

/**
 * Tracks the usage of cluster-wide quotas. Each broker charges its own clients immediately and reports the
 * usage to the other brokers several times per second, so requests never wait for coordination. Clients can
 * exceed a quota until the reports arrive, and are then throttled for the excess.
 */
export class ClusterQuotaTracker implements ClusterBucketOwner {
  /**
   * The time to which charges are backdated: the second most recent reporting round. Usage that arrives late
   * after a process pause is thus attributed to the elapsed time.
   */
  chargeFromMs = 0
  /** The number of usage reports to other brokers, by outcome. */
  readonly counters = { sent: 0, failed: 0 }
  readonly #environment: Environment
  readonly #peers: QuotaPeers
  readonly #sizeOf: (keyParts: readonly string[]) => BucketSize | null
  readonly #buckets: QuotaBuckets<ClusterQuotaBucket>
  readonly #unreported = new Set<ClusterQuotaBucket>()
  readonly #peerStates = new Map<number, PeerState>()
  #epoch = 0
  #configVersion = 0
  #lastRoundMs = 0
  #lastActivityMs = 0
  readonly #rounds: PeriodicTask
  #isIdle = true

  /**
   * Creates a tracker of cluster-wide quota usage. `sizeOf` returns a token bucket's size under the current
   * quotas, or null if the quota does not exist.
   */
  constructor(
    environment: Environment,
    peers: QuotaPeers,
    sizeOf: (keyParts: readonly string[]) => BucketSize | null,
  ) {
    this.#environment = environment
    this.#peers = peers
    this.#sizeOf = sizeOf
    this.#rounds = new PeriodicTask(environment, REPORT_INTERVAL_MS, this.#runRound)
    this.#buckets = new QuotaBuckets((size, key) => new ClusterQuotaBucket(key, ++this.#epoch, size, this))
  }

  /**
   * The number of eviction passes over the quota token buckets. When it changes, callers must look up their
   * cached buckets again.
   */
  get sweepCount(): number {
    return this.#buckets.sweepCount
  }

  /**
   * Returns the bucket for `keyParts` (quota name, user and client id), creating or resizing it as needed.
   */
  getOrCreate(keyParts: readonly string[], size: BucketSize, nowMs: number): ClusterQuotaBucket {
    const bucket = this.#buckets.getOrCreate(JSON.stringify(keyParts), size, nowMs)
    bucket.configVersion = this.#configVersion
    return bucket
  }

  /** Invalidates the bucket sizes after a change of the quota configuration. */
  onQuotasChanged(): void {
    this.#configVersion++
  }

  onUsage(bucket: ClusterQuotaBucket, nowMs: number): void {
    if (this.#unreported.size < UNREPORTED_BUCKETS_MAX) this.#unreported.add(bucket)
    this.#startReporting(nowMs, nowMs)
  }

  /** Charges the usage that another broker has reported. */
  applyReport(node: number, { isReset, usages }: QuotaUsageReport): void {
    const nowMs = this.#environment.monotonicMs()
    this.#startReporting(nowMs, nowMs - REPORT_INTERVAL_MS)
    if (isReset) for (const bucket of this.#buckets.all) bucket.resetPeer(node)
    for (const usage of usages)
      this.#findReportedBucket(usage.keyParts, nowMs)?.applyReport(node, usage, nowMs)
  }

  /** Returns the bucket named in a report, or null if this broker does not know the quota yet or any more. */
  #findReportedBucket(keyParts: readonly string[], nowMs: number): ClusterQuotaBucket | null {
    const existing = this.#buckets.get(JSON.stringify(keyParts))
    if (existing?.configVersion === this.#configVersion) return existing
    const size = this.#sizeOf(keyParts)
    return size === null ? null : this.getOrCreate(keyParts, size, nowMs)
  }

  /** Stops reporting. The tracker must not be used afterwards. */
  close(): void {
    this.#rounds.close()
  }

  /**
   * Records activity and starts the reporting timer if it is stopped. `usedMs` is the earliest time at which
   * the usage occurred.
   */
  #startReporting(nowMs: number, usedMs: number): void {
    this.#lastActivityMs = nowMs
    if (!this.#isIdle) return
    this.#isIdle = false
    this.chargeFromMs = usedMs
    this.#lastRoundMs = nowMs
    this.#rounds.start()
  }

  readonly #runRound = (): void => {
    const nowMs = this.#environment.monotonicMs()
    this.chargeFromMs = this.#lastRoundMs
    this.#lastRoundMs = nowMs
    const usages = this.#takeUsages(nowMs)
    if (usages.length > 0) for (const node of this.#peers.nodes) void this.#sendReport(node, usages, nowMs)
    this.#isIdle = this.#unreported.size === 0 && nowMs - this.#lastActivityMs >= IDLE_TIMEOUT_MS
    if (this.#isIdle) this.#rounds.stop()
  }

  #takeUsages(nowMs: number): readonly BucketUsage[] {
    const usages: BucketUsage[] = []
    let characters = 0
    for (const bucket of this.#unreported) {
      if (usages.length >= REPORT_BUCKETS_MAX || characters >= KEY_CHARACTERS_MAX) break
      this.#unreported.delete(bucket)
      usages.push(bucket.takeReport(nowMs))
      characters += bucket.key.length
    }
    return usages
  }

  async #sendReport(node: number, usages: readonly BucketUsage[], nowMs: number): Promise<void> {
    const peer = getOrCreate(this.#peerStates, node, () => ({ unreachableSinceMs: Number.NEGATIVE_INFINITY }))
    const { unreachableSinceMs } = peer
    const isReset = unreachableSinceMs !== null && nowMs - unreachableSinceMs >= RESET_AFTER_MS
    try {
      await this.#peers.sendReport(node, { isReset, usages })
      peer.unreachableSinceMs = null
      this.counters.sent++
    } catch {
      peer.unreachableSinceMs ??= nowMs
      this.counters.failed++
      if (this.#environment.monotonicMs() - peer.unreachableSinceMs >= RESET_AFTER_MS) return
      for (const { keyParts } of usages) {
        const bucket = this.#buckets.get(JSON.stringify(keyParts))
        if (bucket !== undefined) this.#unreported.add(bucket)
      }
    }
  }
}
