import type { Environment } from '../../base/environment.ts'
import type { Authorizer } from '../../model/security/access-control.ts'
import type { RequestContext } from '../net/handler.ts'
import type { ClientQuotas } from '../net/quotas/client-quotas.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { DelayedFetch, type FetchPurgatory } from '../partition/purgatory.ts'
import type { BrokerEndpointLookup } from './leader-endpoints.ts'

/** The dependencies and limits that Fetch, ShareFetch and ShareAcknowledge have in common. */
export interface CommonFetchOptions {
  readonly registry: PartitionRegistry
  readonly environment: Environment
  /** The broker's `fetch.max.bytes`. A response exceeds this limit only if its first batch is larger. */
  readonly responseBytesMax: number
  /** The client quotas, or null if none are enforced. */
  readonly quotas: ClientQuotas | null
  readonly brokersFor: BrokerEndpointLookup
  /** Checks ACLs. If null, every client may read every topic. */
  readonly authorizer: Authorizer | null
}

/** The estimated memory use of a fetch that waits for records, without its partitions. */
const PARKED_BYTES = 1024
/** The estimated memory use of each partition of a fetch that waits for records. */
const PARKED_TARGET_BYTES = 512
/**
 * The maximum throttle time for a client whose fetch returned early because there was no memory to keep it
 * waiting.
 */
const THROTTLE_MS_MAX = 500
/** How long an otherwise empty fetch waits for the archive at least. Kafka's `remote.fetch.max.wait.ms` has this default. */
const DOWNLOAD_WAIT_MS = 500

/**
 * The flow control of one Fetch or ShareFetch request: size limits, quota, deadline and waiting. It does not
 * retain the request.
 */
export class FetchFlow {
  /** The request's `minBytes`, capped by the quota. */
  readonly minBytes: number
  /** The request's `maxBytes`, capped by the quota and by `fetch.max.bytes`. */
  readonly maxBytes: number
  /** Whether the client has requested no wait. It may then take an empty result for the end of the records. */
  readonly isImmediate: boolean
  readonly #options: CommonFetchOptions
  readonly #context: RequestContext
  #deadlineMs: number
  #hasWaitedForDownload = false

  constructor(
    options: CommonFetchOptions,
    request: { readonly minBytes: number; readonly maxBytes: number; readonly maxWaitMs: number },
    context: RequestContext,
  ) {
    this.#options = options
    this.#context = context
    const { quotas, responseBytesMax } = options
    const quotaBytes = quotas?.isActive === true ? quotas.fetchBytesMax(context) : Number.POSITIVE_INFINITY
    this.maxBytes = Math.min(request.maxBytes, responseBytesMax, quotaBytes)
    this.minBytes = Math.min(request.minBytes, quotaBytes)
    this.isImmediate = request.maxWaitMs <= 0
    const sessionEndsMs = context.connection.session?.expiresAtMs ?? Number.POSITIVE_INFINITY
    this.#deadlineMs = Math.min(options.environment.monotonicMs() + request.maxWaitMs, sessionEndsMs)
  }

  /** How much longer the fetch may wait. 0 once its SASL session expires or the broker shuts down. */
  get waitMs(): number {
    const { registry, environment } = this.#options
    return registry.isDraining ? 0 : Math.max(0, this.#deadlineMs - environment.monotonicMs())
  }

  /** Makes the fetch time out within `waitMs` from now. */
  shortenWait(waitMs: number): void {
    this.#deadlineMs = Math.min(this.#deadlineMs, this.#options.environment.monotonicMs() + waitMs)
  }

  /** Lets the fetch wait for the archive, even if the client has requested no wait. Only the first call counts. */
  allowDownloadWait(): void {
    if (this.#hasWaitedForDownload) return
    this.#hasWaitedForDownload = true
    const sessionEndsMs = this.#context.connection.session?.expiresAtMs ?? Number.POSITIVE_INFINITY
    const deadlineMs = Math.min(this.#options.environment.monotonicMs() + DOWNLOAD_WAIT_MS, sessionEndsMs)
    this.#deadlineMs = Math.max(this.#deadlineMs, deadlineMs)
  }

  /** Whether the connection is closed or its SASL session was revoked, so that no records may be sent. */
  get isClientGone(): boolean {
    const { closed, session } = this.#context.connection
    return closed || session?.isRevoked?.() === true
  }

  /** Reserves the memory for `park`. If this returns false, the fetch must `throttle` and respond. */
  reserveWaitMemory(partitionCount: number): boolean {
    return this.#context.tryPark(PARKED_BYTES + partitionCount * PARKED_TARGET_BYTES)
  }

  /** Waits for `neededBytes`, a wake-up from a purgatory, a download of `reads`, the deadline or the end of the connection. */
  async park(
    purgatories: readonly FetchPurgatory[],
    neededBytes: number,
    reads: readonly { readonly download?: Promise<void> | undefined }[] = [],
  ): Promise<void> {
    let unsubscribe = (): void => {}
    await new Promise<void>((resolve) => {
      const watch = new DelayedFetch(neededBytes, resolve)
      for (const purgatory of purgatories) watch.watch(purgatory)
      for (const { download } of reads) void download?.then(() => watch.wake())
      watch.start(this.#options.environment, this.waitMs)
      unsubscribe = this.#context.connection.onClose(() => watch.wake())
    })
    unsubscribe()
  }

  /**
   * Throttles a client whose fetch could not wait, so that it does not retry immediately (KIP-219). Returns
   * the throttle time in milliseconds.
   */
  throttle(): number {
    const throttleMs = Math.ceil(Math.min(this.waitMs, THROTTLE_MS_MAX))
    this.#context.muteAfterResponse(throttleMs)
    return throttleMs
  }

  /** Charges `bytes` to the consumer's fetch quota. Returns the throttle time in milliseconds. */
  chargeQuota(bytes: number): number {
    const { quotas } = this.#options
    if (quotas?.isActive !== true || bytes === 0) return 0
    const throttleMs = quotas.recordFetch(this.#context, bytes)
    this.#context.muteAfterResponse(throttleMs)
    return throttleMs
  }
}
