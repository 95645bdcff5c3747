import { sumBy } from '../../../base/collections.ts'
import type { Int64 } from '../../../base/int64.ts'
import type { TimeSlice } from '../../../base/time-slice.ts'
import type { SourceTopic, SourceTopics } from '../../../state-machine/service/input/source-topics.ts'
import type { TopicPositions } from '../../../state-machine/service/service-machine.ts'
import { parseIncrement } from '../counter-increment.ts'
import { type CounterSnapshot, wrappedSum } from '../state/history/counter-history.ts'

/** A snapshot of a counter, with the source topic offsets that had been counted when it was taken. */
export interface RecountInput extends CounterSnapshot {
  readonly until: TopicPositions | null
}

/** The result of recomputing a counter to verify its stored value. */
export interface RecountResult {
  readonly name: string
  readonly value: Int64
  /** The recomputed value, or null if the counter could not be recomputed. */
  readonly recounted: Int64 | null
  /**
   * The start of the recomputed period in Unix seconds, or null if it covers the counter's entire lifetime.
   */
  readonly sinceS: number | null
  /** Why the counter's value could not be verified, or null if it could. */
  readonly unverifiedReason: string | null
}

/** The offset range and running sum for recomputing one counter. */
interface RecountPlan {
  readonly snapshot: RecountInput
  /** The first offset to count in each partition of the source topic. */
  readonly from: readonly number[]
  readonly until: readonly number[]
  /**
   * The start of the period to recompute, in Unix seconds. Null if the counter has no history, so that a
   * mismatch does not prove its value wrong.
   */
  readonly sinceS: number | null
  sum: Int64
  unverifiedReason: string | null
}

const RECORDS_DELETED =
  'some counted records have been deleted from the topic that feeds this counter, so its value cannot be verified'
const NO_HISTORY =
  'the namespace has no history of direct increments or resets for this counter, so its value cannot be verified (see the namespace setting history_retention)'
const TOPIC_CHANGED =
  'the topic that fed this counter was deleted or no longer has counter.enable=true, so its value cannot be verified'
const UNREADABLE =
  'the topic that feeds this counter is currently unreadable, so its value cannot be verified'
/** The number of record pages that a recount reads between keepalives to the client. */
const PAGES_PER_KEEPALIVE = 100

/**
 * Chooses the oldest baseline from which a counter can still be recomputed. Returns the reason as a string if
 * there is none.
 */
function planRecount(
  snapshot: RecountInput,
  source: SourceTopic | null,
  logStartOffsets: readonly number[],
): RecountPlan | string {
  const { history, until } = snapshot
  const isCounted = source !== null && until?.topicId === source.topicId
  const endOffsets = isCounted ? until.offsets : []
  let reason = history.length === 0 ? NO_HISTORY : RECORDS_DELETED
  for (const [index, { from, sinceS, value }] of history.entries()) {
    const fromOffsets = from?.offsets ?? []
    const isOtherTopic = isCounted
      ? from !== null && from.topicId !== source.topicId
      : !isSamePosition(from, until)
    if (isOtherTopic) reason = TOPIC_CHANGED
    if (
      isOtherTopic ||
      (isCounted && logStartOffsets.some((start, partition) => start > (fromOffsets[partition] ?? 0)))
    )
      continue
    const sum = history
      .slice(index)
      .reduce((subtotal, { directSum }) => wrappedSum(subtotal, directSum), value)
    return { snapshot, from: fromOffsets, until: endOffsets, sinceS, sum, unverifiedReason: null }
  }
  if (history.length > 0 || !isCounted) return reason
  if (logStartOffsets.some((start) => start > 0)) return RECORDS_DELETED
  return { snapshot, from: [], until: endOffsets, sinceS: null, sum: 0, unverifiedReason: null }
}

/** Returns whether no topic records were counted between two sets of offsets. */
function isSamePosition(a: TopicPositions | null, b: TopicPositions | null): boolean {
  const total = (positions: TopicPositions | null) => sumBy(positions?.offsets ?? [], (offset) => offset)
  return total(a) === total(b) && (a?.topicId === b?.topicId || total(a) === 0)
}

/**
 * Recomputes counters from their history of direct increments and the records of their source topic, and
 * yields a result for each. Yields null periodically as a keepalive while reading.
 */
export async function* recount(
  snapshots: readonly RecountInput[],
  source: SourceTopic | null,
  topics: SourceTopics | null,
  timeSlice: TimeSlice,
): AsyncGenerator<RecountResult | null, void, undefined> {
  const logStartOffsets = source === null || topics === null ? [] : await fetchLogStartOffsets(source, topics)
  const plans = new Map<string, RecountPlan>()
  for (const snapshot of snapshots) {
    if (timeSlice.isExpired) await timeSlice.next()
    const { name, value } = snapshot
    const plan = logStartOffsets === null ? UNREADABLE : planRecount(snapshot, source, logStartOffsets)
    if (typeof plan === 'string') yield { name, value, recounted: null, sinceS: null, unverifiedReason: plan }
    else plans.set(name, plan)
  }
  if (source !== null && topics !== null && plans.size > 0)
    for (let partition = 0; partition < source.partitionCount; partition++)
      yield* addRecords(plans, topics, source, partition)
  for (const { snapshot, sum, sinceS, unverifiedReason } of plans.values()) {
    if (timeSlice.isExpired) await timeSlice.next()
    const { name, value } = snapshot
    const isInconclusive = sinceS === null && sum !== value
    const reason = unverifiedReason ?? (isInconclusive ? NO_HISTORY : null)
    yield { name, value, recounted: reason === null ? sum : null, sinceS, unverifiedReason: reason }
  }
}

/** Returns the log start offset of each partition, or null if any partition is unavailable. */
async function fetchLogStartOffsets(
  { topicId, partitionCount, owner }: SourceTopic,
  topics: SourceTopics,
): Promise<readonly number[] | null> {
  const logStartOffsets: number[] = []
  for (let partition = 0; partition < partitionCount; partition++) {
    const page = await topics.read({ topicId, partition }, Number.MAX_SAFE_INTEGER, () => [owner])
    if (page === null) return null
    logStartOffsets.push(page.startOffset)
  }
  return logStartOffsets
}

/**
 * Reads one partition of the source topic and adds each record's increment to the running sum of its counter.
 */
async function* addRecords(
  plans: ReadonlyMap<string, RecountPlan>,
  topics: SourceTopics,
  { topicId, owner }: SourceTopic,
  partition: number,
): AsyncGenerator<null, void, undefined> {
  let offset = Number.MAX_SAFE_INTEGER
  let end = 0
  for (const { from, until } of plans.values()) {
    offset = Math.min(offset, from[partition] ?? 0)
    end = Math.max(end, until[partition] ?? 0)
  }
  for (let pages = 1; offset < end; pages++) {
    const page = await topics.read({ topicId, partition }, offset, () => [owner])
    // Retention may have deleted records since the recount was planned.
    const readableFrom = page === null ? end : page.startOffset
    if (readableFrom > offset)
      for (const plan of plans.values())
        if ((plan.from[partition] ?? 0) < readableFrom)
          plan.unverifiedReason = page === null ? UNREADABLE : RECORDS_DELETED
    if (page === null) return
    for (const record of page.records) {
      const increment = parseIncrement(record)
      const plan = typeof increment === 'string' ? undefined : plans.get(increment.name)
      const isCounted =
        record.offset >= (plan?.from[partition] ?? 0) && record.offset < (plan?.until[partition] ?? 0)
      if (isCounted) plan!.sum = wrappedSum(plan!.sum, (increment as { by: Int64 }).by)
    }
    // The partition may end with an open transaction, whose records were not counted.
    if (page.endOffset <= offset) return
    offset = page.endOffset
    if (pages % PAGES_PER_KEEPALIVE === 0) yield null
  }
}
