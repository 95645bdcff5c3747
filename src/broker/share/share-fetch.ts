import { getOrCreate, sumBy } from '../../base/collections.ts'
import type { RequestOf } from '../../protocol/api.ts'
import { type ApiError, apiError, ERROR_CODES } from '../../protocol/error-codes.ts'
import { FetchFlow } from '../fetch/fetch-flow.ts'
import { CLOSE_CONNECTION, type HandlerResult } from '../net/handler.ts'
import type { Partition } from '../partition/partition.ts'
import { isolationOf } from './partition-share-log.ts'
import { type Acquisition, NOTHING_ACQUIRED, type SharePartition } from './share-partition.ts'
import {
  type AcknowledgeResult,
  failedResponse,
  outcomeOf,
  type ShareRequest,
  SUCCESS,
} from './share-request.ts'
import type { ShareTarget } from './share-sessions.ts'
import type { AcquiredRange, AcquireRequest } from './share-window.ts'

/** The values of ShareAcquireMode (KIP-1206). */
export const ACQUIRE_MODE = { batchOptimized: 0, recordLimit: 1 } as const

/** The cap on MaxRecords, so that the acknowledgements for one response fit in one request. */
const RECORDS_MAX = 10_000
/** The maximum number of share-partitions that one fetch loads concurrently. */
const LOADS_MAX = 100
/**
 * The longest wait of a fetch whose member blocks other consumers with its locks. A client cannot acknowledge
 * while its fetch is in flight, so a prefetch would otherwise stall the partition for all of MaxWaitMs.
 */
const BLOCKING_WAIT_MS_MAX = 10

const GROUP_DENIED = apiError('GROUP_AUTHORIZATION_FAILED', 'The client may no longer read the group')

/** The result for one partition in one pass of a share fetch. */
interface FetchResult {
  readonly target: ShareTarget
  partition: Partition | null
  share: SharePartition | null
  /** The share-partition's revision before it was read. */
  revision: number
  outcome: ApiError
  acknowledged: ApiError | null
  acquisition: Acquisition
}

/**
 * A ShareFetch in progress. It alternates between acquiring and waiting until it has records or times out. It
 * holds no locks while it waits, whether for new records or for the archive, and checks the ACLs again after each wait.
 */
export class PendingShareFetch {
  readonly #request: ShareRequest
  readonly #flow: FetchFlow
  readonly #limits: AcquireRequest

  constructor(request: ShareRequest, body: RequestOf<'ShareFetch'>) {
    this.#request = request
    this.#flow = new FetchFlow(request.options, body, request.context)
    this.#limits = {
      owner: request.session.owner,
      recordsMax: Math.min(body.maxRecords, RECORDS_MAX),
      isRecordLimit: body.shareAcquireMode === ACQUIRE_MODE.recordLimit,
      batchSize: body.batchSize,
    }
  }

  /** Runs the fetch while the request's acknowledgements are being stored. */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
  async run(stored: Promise<AcknowledgeResult[]>): Promise<HandlerResult<'ShareFetch'>> {
    const request = this.#request
    const { options, context, session } = request
    const flow = this.#flow
    const debtMs = options.quotas?.isActive === true ? options.quotas.fetchThrottleMs(context) : 0
    context.muteAfterResponse(debtMs)
    if (debtMs > 0 || this.#limits.recordsMax <= 0 || flow.maxBytes <= 0)
      return this.#respond([], await stored, debtMs)
    let throttleMs = 0
    while (!session.isClosed) {
      const results = await this.#resolveTargets()
      const isLastPass = throttleMs > 0 || flow.waitMs <= 0 || results.length === 0 || results.some(hasError)
      const neededBytes = isLastPass ? 0 : await this.#missingBytes(results)
      if (neededBytes <= 0) await this.#acquire(results)
      const [acknowledged] = await Promise.all([stored, this.#confirmLeadership(results)])
      const isAllowed = request.resume()
      for (const result of results) if (hasRecords(result)) this.#verify(result, isAllowed)
      if (flow.isClientGone) return CLOSE_CONNECTION
      if (!isAllowed) return failedResponse(GROUP_DENIED)
      const hasFailed = results.some(hasError) || acknowledged.some(({ errorCode }) => errorCode !== 0)
      if (isLastPass || hasFailed || results.some(hasRecords))
        return this.#respond(results, acknowledged, throttleMs)
      if (flow.reserveWaitMemory(results.length)) await this.#wait(results, Math.max(1, neededBytes))
      else throttleMs = flow.throttle()
      if (!request.resume()) return failedResponse(GROUP_DENIED)
    }
    return this.#respond([], await stored, 0)
  }

  /** Looks up or loads the session's share-partitions. The first one rotates with the session epoch. */
  async #resolveTargets(): Promise<FetchResult[]> {
    const { session, state, options, timeSlice } = this.#request
    const stateError = await state.partitions.validate(session)
    await options.registry.whenLeadershipFresh()
    const results = Array.from(session.targets.values(), emptyResult)
    results.push(...results.splice(0, (session.nextEpoch - 1) % results.length))
    const loads: Promise<void>[] = []
    for (const result of results) {
      if (timeSlice.isExpired) await timeSlice.next()
      const partition = this.#request.resolve(result.target)
      if (typeof partition === 'number') {
        result.outcome = outcomeOf(partition)
        continue
      }
      if (stateError !== null) {
        result.outcome = stateError
        continue
      }
      result.partition = partition
      this.#attach(result)
      if (!needsLoad(result) || loads.length === LOADS_MAX) continue
      const load = state.partitions.load(session.groupId, partition, session.user).then((error) => {
        if (error === null) this.#attach(result)
        else result.outcome = error
      })
      loads.push(load)
    }
    if (loads.length > 0) await Promise.all(loads)
    return results
  }

  #attach(result: FetchResult): void {
    const { state, session } = this.#request
    result.share = state.partitions.get(session.groupId, result.target.key)
    result.revision = result.share?.revision ?? 0
  }

  /** Resolves to the number of bytes that the partitions lack to reach MinBytes. */
  async #missingBytes(results: readonly FetchResult[]): Promise<number> {
    const { timeSlice } = this.#request
    let bytes = this.#flow.minBytes > 1 ? this.#flow.minBytes : 0
    for (const { share } of results) {
      if (bytes <= 0) break
      bytes -= (await share?.deliverableBytes(bytes)) ?? 0
      if (timeSlice.isExpired) await timeSlice.next()
    }
    return bytes
  }

  /** Acquires records in partition order. MaxBytes is divided evenly among the partitions that have some. */
  async #acquire(results: readonly FetchResult[]): Promise<void> {
    const { timeSlice } = this.#request
    const ready: FetchResult[] = []
    for (const result of results) {
      if (result.share?.hasDeliverableRecords()) ready.push(result)
      if (timeSlice.isExpired) await timeSlice.next()
    }
    let { recordsMax } = this.#limits
    let { maxBytes } = this.#flow
    const partitionBytesMax = Math.ceil(maxBytes / ready.length)
    for (const result of ready) {
      result.acquisition = await result.share!.acquire({ ...this.#limits, recordsMax }, partitionBytesMax)
      const { errorCode, ranges, source } = result.acquisition
      if (errorCode !== 0) result.outcome = outcomeOf(errorCode)
      recordsMax -= sumBy(ranges, sizeOf)
      maxBytes -= source.byteLength
      if (recordsMax <= 0 || maxBytes <= 0) break
      if (timeSlice.isExpired) await timeSlice.next()
    }
  }

  /** Keeps a deposed leader from delivering records that were already accepted through its successor. */
  async #confirmLeadership(results: readonly FetchResult[]): Promise<void> {
    const confirm = async ({ partition, share }: FetchResult) => {
      if ((await partition!.replica.confirmLeadership()) === false) share!.close()
    }
    await Promise.all(results.filter(hasRecords).map(confirm))
  }

  /** Cancels an acquisition if its locks, the session or the client's permission were lost in the meantime. */
  #verify(result: FetchResult, isAllowed: boolean): void {
    const { owner, isClosed } = this.#request.session
    const share = result.share!
    const partition = this.#request.resolve(result.target)
    if (typeof partition === 'number') result.outcome = outcomeOf(partition)
    else if (!share.isOpen) result.outcome = outcomeOf(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
    else if (isAllowed && !isClosed && !this.#flow.isClientGone && share.isHeldBy(owner, result.acquisition))
      return
    share.cancel(owner, result.acquisition)
    result.acquisition = NOTHING_ACQUIRED
  }

  /** Waits for more records. Only yields to the event loop if a partition has changed during the pass. */
  #wait(results: readonly FetchResult[], neededBytes: number): Promise<void> {
    const { session, settings, options } = this.#request
    const purgatories = [session.waiters]
    for (const result of results) {
      const { partition, share, revision } = result
      const hasChanged = share === null ? needsLoad(result) : !share.isOpen || share.revision !== revision
      if (hasChanged || session.isClosed) return new Promise((resolve) => options.environment.defer(resolve))
      purgatories.push(partition!.replica.fetchPurgatory(isolationOf(settings)))
      if (share !== null) purgatories.push(share.waiters)
      if (share?.isBlockedBy(session.owner)) this.#flow.shortenWait(BLOCKING_WAIT_MS_MAX)
    }
    return this.#flow.park(
      purgatories,
      neededBytes,
      results.map(({ acquisition }) => acquisition),
    )
  }

  #respond(results: readonly FetchResult[], acknowledged: readonly AcknowledgeResult[], throttleMs: number) {
    const listed = new Map<string, FetchResult>()
    for (const result of results) {
      const { target } = result
      if (target.mustReport || hasError(result) || hasRecords(result)) listed.set(target.key, result)
      target.mustReport = hasError(result)
      if (hasRecords(result)) this.#recordDelivery(result)
    }
    for (const result of acknowledged)
      getOrCreate(listed, result.target.key, () => emptyResult(result.target)).acknowledged = result
    const bytes = sumBy(results, ({ acquisition }) => acquisition.source.byteLength)
    const fieldsOf = ({ target, outcome, acknowledged, acquisition }: FetchResult) => ({
      partitionIndex: target.index,
      errorCode: outcome.errorCode,
      errorMessage: outcome.errorMessage,
      acknowledgeErrorCode: acknowledged?.errorCode ?? 0,
      acknowledgeErrorMessage: acknowledged?.errorMessage ?? null,
      currentLeader: this.#request.currentLeader(target, outcome.errorCode, acknowledged?.errorCode ?? 0),
      records: acquisition.source,
      acquiredRecords: acquisition.ranges,
    })
    return this.#request.respond(
      listed.values(),
      fieldsOf,
      Math.max(throttleMs, this.#flow.chargeQuota(bytes)),
    )
  }

  #recordDelivery({ target, partition, acquisition: { ranges, source } }: FetchResult): void {
    const { counters } = this.#request.state
    target.lastDeliveredOffset = Math.max(target.lastDeliveredOffset ?? 0, ranges.at(-1)!.lastOffset)
    partition!.traffic.recordFetch(source.byteLength, ranges[0]!.firstOffset, ranges.at(-1)!.lastOffset + 1)
    for (const range of ranges) {
      counters.deliveredRecords += sizeOf(range)
      if (range.deliveryCount > 1) counters.redeliveredRecords += sizeOf(range)
    }
  }
}

function emptyResult(target: ShareTarget): FetchResult {
  return {
    target,
    partition: null,
    share: null,
    revision: 0,
    outcome: SUCCESS,
    acknowledged: null,
    acquisition: NOTHING_ACQUIRED,
  }
}

/** A new leader loads share state only once it knows the high watermark. */
function needsLoad({ partition, share }: FetchResult): boolean {
  return share === null && partition!.replica.isHighWatermarkCurrent
}

function hasError({ outcome }: FetchResult): boolean {
  return outcome.errorCode !== 0
}

function hasRecords({ acquisition }: FetchResult): boolean {
  return acquisition.ranges.length > 0
}

function sizeOf({ firstOffset, lastOffset }: AcquiredRange): number {
  return lastOffset - firstOffset + 1
}
