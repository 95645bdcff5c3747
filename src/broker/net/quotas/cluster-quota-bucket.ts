import type { BucketSize } from '../../../base/rate/token-bucket.ts'
import { QuotaBucket } from './quota-buckets.ts'

/** One broker's usage of one cluster-wide quota, as reported to the other brokers. */
export interface BucketUsage {
  /** Identifies the bucket: quota name, user and client id. */
  readonly keyParts: readonly string[]
  /** Changes when the sender restarts its usage counter. */
  readonly epoch: number
  /** The cumulative usage in this epoch, so that the next report makes up for a lost one. */
  readonly used: number
  /** The quota that the sending broker's clients have used since its previous usage report. */
  readonly delta: number
  /**
   * The time until the sending broker's token bucket would be full, excluding the usage since its previous
   * report (`delta`). Negative if it would have been full for that long.
   */
  readonly fullInMs: number
}

/** The last usage that another broker reported. */
interface PeerUsage {
  readonly epoch: number
  readonly used: number
}

/**
 * Is notified of local usage that must be reported to other brokers, and provides the time to which charges
 * are backdated. See `ClusterQuotaTracker`.
 */
export interface ClusterBucketOwner {
  readonly chargeFromMs: number
  onUsage(bucket: ClusterQuotaBucket, nowMs: number): void
}

/**
 * A token bucket shared by the clients of all brokers. Each broker has its own instance and also charges it
 * with the usage that the other brokers report.
 */
export class ClusterQuotaBucket extends QuotaBucket {
  readonly key: string
  /** The version of the quota configuration from which the bucket's size was computed. */
  configVersion = 0
  readonly #keyParts: readonly string[]
  readonly #epoch: number
  readonly #owner: ClusterBucketOwner
  /** The last reported usage by node id, or null before the first report. */
  #peerUsage: Map<number, PeerUsage> | null = null
  #used = 0
  #reportedUsage = 0

  constructor(key: string, epoch: number, size: BucketSize, owner: ClusterBucketOwner) {
    super(size)
    this.key = key
    this.#keyParts = JSON.parse(key) as string[]
    this.#epoch = epoch
    this.#owner = owner
  }

  override charge(cost: number, nowMs: number): number {
    this.#used += cost
    this.#owner.onUsage(this, nowMs)
    return super.charge(cost, nowMs, undefined, this.#owner.chargeFromMs)
  }

  /** Returns the usage to report to the other brokers, and marks it as reported. */
  takeReport(nowMs: number): BucketUsage {
    const delta = this.#used - this.#reportedUsage
    this.#reportedUsage = this.#used
    const fullInMs = Math.ceil(this.fullInMs(nowMs, delta))
    return { keyParts: this.#keyParts, epoch: this.#epoch, used: this.#used, delta, fullInMs }
  }

  /**
   * Charges the usage on broker `node` since its previous report. Without a previous report, earlier usage is
   * inferred from the level of the sender's bucket.
   */
  applyReport(node: number, { epoch, used, delta, fullInMs }: BucketUsage, nowMs: number): void {
    this.#peerUsage ??= new Map()
    const previous = this.#peerUsage.get(node)
    const isSameEpoch = previous?.epoch === epoch
    if (isSameEpoch && used <= previous.used) return
    this.#peerUsage.set(node, { epoch, used })
    if (!isSameEpoch) this.delayFullUntil(nowMs + fullInMs)
    super.charge(isSameEpoch ? used - previous.used : delta, nowMs, undefined, this.#owner.chargeFromMs)
  }

  /** Discards the last report of `node`, so that it is not used as the baseline for the next report. */
  resetPeer(node: number): void {
    this.#peerUsage?.delete(node)
  }
}
