import { rethrowAssertion } from '../../../base/assert.ts'
import { backoffMs } from '../../../base/backoff.ts'
import type { ByteBudget } from '../../../base/byte-budget.ts'
import { readByteSource } from '../../../base/byte-source.ts'
import type { Environment } from '../../../base/environment.ts'
import { RateThrottle } from '../../../base/rate-throttle.ts'
import type { SerialQueue } from '../../../base/serial-queue.ts'
import { sleep } from '../../../base/timing.ts'
import { isKafkaError } from '../../../kafka-client/client-error.ts'
import type { FetchOutcome } from '../../../kafka-client/consume/fetch-request.ts'
import type { TopicPartition } from '../../../kafka-client/topic-partition.ts'
import type { Link, OffsetRange, PartitionComparison } from '../../../model/broker/link.ts'
import { errorName } from '../../../protocol/error-codes.ts'
import { batchNextOffset } from '../../../protocol/record-batch.ts'
import type { Partition } from '../../partition/partition.ts'
import { sourceErrorMessage } from '../source-cluster.ts'
import { acceptedRangesOf, coversRange } from './accepted-gaps.ts'
import { type ComparedLog, compareLogs, type Difference } from './compare-logs.ts'
import type { MirrorErasures } from './mirror-erasures.ts'
import { batchAt } from './source-batches.ts'

const READ_BYTES = 4 * 1024 * 1024
const POLL_MS = 50
const RETRY_MS_MAX = 2_000
/** How long a failed read is repeated. After that, the comparison makes way for that of another partition. */
const READ_MS_MAX = 20_000
/** How long a comparison waits for a mirror that does not advance, as behind a long transaction. */
const STALL_MS_MAX = 60_000
/** A failure is reported for this long. A later request tries again. */
const FAILURE_MS = 5_000
/** A comparison of fewer offsets needs little memory. */
const LARGE_OFFSET_COUNT = 100_000

/** The access of a comparison to the source of a link. Its methods throw a `ClientError`. */
export interface ComparedSource {
  readonly link: Link
  /** Limit the comparisons that run at a time, and the large ones among them. */
  readonly comparisons: ByteBudget
  readonly largeComparisons: ByteBudget
  readonly comparisonTurns: SerialQueue
  /** Resolves to the log start offset and the last stable offset, or with `isolation` 0 the high watermark. */
  rangeOf(address: TopicPartition, isolation?: 0): Promise<OffsetRange>
  /** Fetches committed records, within the link's throttle unless `isUrgent`. */
  read(address: TopicPartition, offset: number, bytesMax: number, isUrgent: boolean): Promise<FetchOutcome>
}

/** The comparison that a caller needs. */
interface WantedComparison {
  /** A comparison that started longer ago does not count. */
  readonly ageMsMax: number
  /** Whether it must also cover the records that the mirror has got since. */
  readonly isToEnd: boolean
  /** Shared by the comparisons that one request starts. Null also ends the throttle of a running one. */
  readonly throttle?: ReturnType<typeof comparisonThrottle> | null
}

export const ANY_COMPARISON: WantedComparison = { ageMsMax: Number.POSITIVE_INFINITY, isToEnd: false }

/** Returns a throttle whose reads take half a second of its rate. */
export function comparisonThrottle(environment: Environment, bytesPerSecond: number) {
  return { rate: new RateThrottle(environment, bytesPerSecond), bytesMax: Math.ceil(bytesPerSecond / 2) }
}

/** A comparison in progress, or its result. */
interface Run {
  state: PartitionComparison['state']
  /** Earlier comparisons have found the logs equal below this offset. */
  readonly startOffset: number
  /** The monotonic time at which the first of those, or else this one, began to read. Null while it waits. */
  beganMs: number | null
  endedMs: number | null
  /** The offset that is being read, and the end of the offsets that the comparison covers. */
  offset: number
  endOffset: number
  message: string | null
  /** Aborted when the throttle no longer applies. */
  readonly unthrottled: AbortController
  /** Set once a promotion waits for it. The source's clients have stopped, so the link's throttle only prolongs their outage. */
  isUrgent: boolean
}

/** Returns the part of a log that ends at `endOffset` which must be compared now, or null if the `last` run is enough. */
function planRun(
  last: Run | null,
  { ageMsMax, isToEnd }: WantedComparison,
  { endOffset, isArchived }: { readonly endOffset: number; readonly isArchived: boolean },
  nowMs: number,
): Pick<Run, 'startOffset' | 'beganMs'> | null {
  if (last === null || nowMs - (last.beganMs ?? nowMs) > ageMsMax) return { startOffset: 0, beganMs: null }
  if (last.state === 'failed' && nowMs - last.endedMs! > FAILURE_MS)
    return { startOffset: last.startOffset, beganMs: last.beganMs }
  // A promotion lists the archive once more, even if there are no new records.
  if (last.state === 'equal' && isToEnd && (last.endOffset < endOffset || (isArchived && !last.isUrgent)))
    return { startOffset: last.endOffset, beganMs: last.beganMs }
  return null
}

/**
 * Compares a partition with its source by reading both, and remembers the result. It is all that a promotion trusts.
 *
 * The result lives in the memory of one leader, so it ends with a restart, a repair of the log or a new leader. While the
 * same replicas only add the same batches, equal logs stay equal. `reset` is for everything else: a gap in the copy, a new
 * leader of the source, or a change of the topic's config.
 */
export class PartitionVerifier {
  readonly partition: Partition
  readonly #environment: Environment
  readonly #erasures: MirrorErasures
  readonly #onDifference: (difference: Difference) => void
  /** A comparison ends once it is no longer this one. */
  #run: Run | null = null

  constructor(
    partition: Partition,
    environment: Environment,
    erasures: MirrorErasures,
    onDifference: (difference: Difference) => void,
  ) {
    this.partition = partition
    this.#environment = environment
    this.#erasures = erasures
    this.#onDifference = onDifference
  }

  /** Forgets the result, and ends a comparison in progress. */
  reset(): void {
    this.#run?.unthrottled.abort()
    this.#run = null
  }

  status(): PartitionComparison {
    const { topic, index: partition, replica } = this.partition
    const { state = 'running', offset = 0, endOffset = 0, message = null } = this.#run ?? {}
    const leftCount = state === 'running' ? Math.max(0, endOffset - offset) : 0
    return { topic, partition, leaderEpoch: replica.leaderEpoch, state, endOffset, leftCount, message }
  }

  /** Starts a comparison of whatever the current one does not cover, and resolves when that has ended. Never rejects. */
  async compare(source: ComparedSource, wanted: WantedComparison): Promise<void> {
    const { partition } = this
    const endOffset = partition.config.mirror ? partition.log.endOffset : partition.log.marks.mirroredEnd
    const isArchived = !partition.isLocal(partition.startOffset)
    const plan = planRun(this.#run, wanted, { endOffset, isArchived }, this.#environment.monotonicMs())
    // A promotion must not wait for the throttle of an abandoned `link verify`.
    if (plan !== null || wanted.throttle === null) this.#run?.unthrottled.abort()
    if (this.#run !== null) this.#run.isUrgent ||= wanted.isToEnd
    if (plan === null) return
    const offset = Math.max(plan.startOffset, partition.startOffset)
    const run: Run = {
      ...plan,
      state: 'running',
      endedMs: null,
      offset,
      endOffset,
      message: null,
      unthrottled: new AbortController(),
      isUrgent: wanted.isToEnd,
    }
    this.#run = run
    try {
      const read = () => source.comparisons.run(1, () => this.#read(run, source, wanted))
      const erased = this.#erasures.recordsOf(partition)
      let difference = await read()
      // A request that the link has copied meanwhile can explain a record that was already compared.
      if (difference !== null && erased !== this.#erasures.recordsOf(partition)) difference = await read()
      if (isArchived) await partition.archive!.confirmObjects()
      this.#requireCurrent(run)
      run.state = difference === null || difference.isExcused ? 'equal' : 'different'
      if (run.state === 'different') this.#onDifference(difference!)
    } catch (error) {
      rethrowAssertion(error)
      run.state = 'failed'
      run.message = sourceErrorMessage(error)
    }
    run.endedMs = this.#environment.monotonicMs()
  }

  #requireCurrent(run: Run): void {
    if (this.#run !== run) throw new Error('the comparison was replaced')
  }

  async #read(run: Run, source: ComparedSource, wanted: WantedComparison): Promise<Difference | null> {
    const { partition } = this
    const isPromoted = partition.config.mirror === null
    const address = { topic: partition.topic.slice(source.link.prefix.length), partition: partition.index }
    this.#requireCurrent(run)
    // The source may have compacted a record because of any other that it had at that time, so its end is kept current.
    let [sourceStart, sourceEnd] = await source.rangeOf(address)
    const { mirroredEnd } = partition.log.marks.last()
    // An open transaction must not hide the records that follow it.
    const writtenEnd = isPromoted ? (await source.rangeOf(address, 0))[1] : sourceEnd
    if (isPromoted && mirroredEnd === undefined && sourceStart < writtenEnd)
      throw new Error('the link has never copied it')
    const switchOffset = mirroredEnd ?? writtenEnd
    const otherEnd =
      isPromoted && writtenEnd !== switchOffset
        ? `the switch was at offset ${switchOffset}, but the source ends at ${writtenEnd}`
        : null
    run.endOffset = isPromoted ? Math.min(run.endOffset, sourceEnd) : sourceEnd
    if (!isPromoted) run.endOffset = await this.#catchUp(run, sourceEnd)
    const startOffset = () => Math.max(run.startOffset, partition.startOffset, sourceStart)
    const accepted = acceptedRangesOf(source.link, partition)
    const readSource = async (offset: number) => {
      run.offset = offset
      const { signal } = run.unthrottled
      const throttle = signal.aborted ? null : wanted.throttle
      await throttle?.rate.wait(signal)
      const outcome = await source
        .read(address, offset, Math.min(READ_BYTES, throttle?.bytesMax ?? READ_BYTES), run.isUrgent)
        .catch(async (error) => {
          if (isKafkaError(error, 'OFFSET_OUT_OF_RANGE')) [sourceStart] = await source.rangeOf(address)
          throw error
        })
      throttle?.rate.charge(outcome.bytes.length)
      sourceStart = Math.max(sourceStart, outcome.logStartOffset)
      sourceEnd = Math.max(sourceEnd, outcome.lastStableOffset)
      return outcome
    }
    const readMirror = async (offset: number) => {
      const read = await partition.readWithTimeout(offset, READ_BYTES, 'committed')
      if (read.errorCode !== 0) throw new Error(`cannot read the mirror (${errorName(read.errorCode)})`)
      return { bytes: await readByteSource(read.source), aborted: read.abortedTransactions }
    }
    const compare = () => {
      run.beganMs ??= this.#environment.monotonicMs()
      return compareLogs({
        environment: this.#environment,
        turns: source.comparisonTurns,
        startOffset,
        isCompacted: partition.config.isCompacted,
        isExcepted: (record) =>
          coversRange(accepted, record.offset) ||
          this.#erasures.recordsOf(partition)?.isErased(record) === true,
        source: this.#withRetries(run, startOffset, readSource),
        mirror: this.#withRetries(run, startOffset, readMirror),
        catchUp: async () => (isPromoted ? run.endOffset : this.#catchUp(run, sourceEnd)),
        ...(isPromoted && {
          ends: () => ({ source: sourceEnd, mirror: partition.replica.lastStableOffset }),
        }),
      })
    }
    const isLarge = run.endOffset - run.offset >= LARGE_OFFSET_COUNT
    let difference = await (isLarge ? source.largeComparisons.run(1, compare) : compare())
    if (otherEnd !== null && writtenEnd > switchOffset) {
      const reason = `${otherEnd}: stop any producer that still writes there, and copy its later records`
      difference = { reason: difference === null ? reason : `${reason}; ${difference.reason}`, gaps: null }
    }
    run.message = difference?.reason ?? otherEnd
    return difference
  }

  /** Waits until the mirror has committed its own log and the source's `sourceEnd`, and resolves to its last stable offset. */
  async #catchUp(run: Run, sourceEnd: number): Promise<number> {
    const { log, replica } = this.partition
    const end = Math.max(log.endOffset, sourceEnd)
    for (let stalledMs = 0; replica.lastStableOffset < end; ) {
      if (stalledMs > STALL_MS_MAX) throw new Error(`the mirror has not committed offset ${end - 1} yet`)
      const before = replica.lastStableOffset
      await sleep(this.#environment, POLL_MS)
      this.#requireCurrent(run)
      stalledMs = replica.lastStableOffset === before ? stalledMs + POLL_MS : 0
    }
    return replica.lastStableOffset
  }

  #withRetries(run: Run, startOffset: () => number, read: ComparedLog['read']): ComparedLog {
    const readWithRetries = async (offset: number) => {
      const deadlineMs = this.#environment.monotonicMs() + READ_MS_MAX
      for (let attempt = 0; ; attempt++) {
        await sleep(this.#environment, attempt === 0 ? 0 : backoffMs(attempt, POLL_MS, RETRY_MS_MAX))
        this.#requireCurrent(run)
        // The stream moves on to the new start by itself.
        if (offset < startOffset()) return { bytes: Buffer.alloc(0), aborted: null }
        try {
          const result = await read(offset)
          const batch = batchAt(result.bytes, 0, offset)
          if (batch !== null && batchNextOffset(batch, 0) > offset) return result
          throw new Error(`no records were returned for offset ${offset}`)
        } catch (error) {
          rethrowAssertion(error)
          if (this.#environment.monotonicMs() > deadlineMs) throw error
        }
      }
    }
    return { read: readWithRetries }
  }
}
