import type { Int64 } from '../../../base/int64.ts'
import type { Turn } from '../../../base/turn.ts'
import type { SourceTopic, SourceTopics } from '../../../machine/system/source-topics.ts'
import type { TopicPositions } from '../../../machine/system/system-machine.ts'
import { incrementOf } from '../../../protocol/increment.ts'
import { type Account, wrappedSum } from './history.ts'

/** A counter as it is, and how far its topic was counted then. */
export interface DatedAccount extends Account {
  readonly until: TopicPositions | null
}

/** The result of counting a counter again. */
export interface Recounted {
  readonly name: string
  readonly value: Int64
  /** The value that came of it; null: it could not be counted again. */
  readonly recounted: Int64 | null
  /** The time since which all was counted again, whole seconds since 1970; null: since the counter was there. */
  readonly sinceS: number | null
  /** The reason why it could not be seen whether the value is right; null: it could. */
  readonly unseen: string | null
}

/** A counter while it is counted again. */
interface Plan {
  readonly account: DatedAccount
  /** The part of the topic that counts for it, by partition. */
  readonly from: readonly number[]
  readonly until: readonly number[]
  readonly sinceS: number | null
  /** Whether nothing is known of it but its value. */
  readonly isGuess: boolean
  sum: Int64
  unseen: string | null
}

const GONE =
  'some counted records have been deleted from the topic that feeds this counter, so its value cannot be verified'
const NO_HISTORY =
  'the namespace has no history of direct increments or resets for this counter, so its value cannot be verified (see the namespace setting history_retention)'
const OTHER_TOPIC =
  'the topic that fed this counter was deleted or no longer has counter.enable=true, so its value cannot be verified'
const UNREADABLE =
  'the topic that feeds this counter is currently unreadable, so its value cannot be verified'
/** Pages between two signs of life. */
const PAGES_PER_SIGN = 100

/** The part of a counter's life that can be counted again. A text: why there is none. */
function planOf(account: DatedAccount, source: SourceTopic | null, starts: readonly number[]): Plan | string {
  const { history, until } = account
  const isCounted = source !== null && until?.topicId === source.topicId
  const ends = isCounted ? until.offsets : []
  let why = history.length === 0 ? NO_HISTORY : GONE
  for (const [index, { from, sinceS, value }] of history.entries()) {
    const begins = from?.offsets ?? []
    const isOther = isCounted ? from !== null && from.topicId !== source.topicId : !isSame(from, until)
    if (isOther) why = OTHER_TOPIC
    if (isOther || (isCounted && starts.some((start, partition) => start > (begins[partition] ?? 0))))
      continue
    const sum = history.slice(index).reduce((all, { direct }) => wrappedSum(all, direct), value)
    return { account, from: begins, until: ends, sinceS, isGuess: false, sum, unseen: null }
  }
  if (history.length > 0 || !isCounted) return why
  if (starts.some((start) => start > 0)) return GONE
  return { account, from: [], until: ends, sinceS: null, isGuess: true, sum: 0, unseen: null }
}

/** Whether nothing of a topic was counted between. */
function isSame(one: TopicPositions | null, other: TopicPositions | null): boolean {
  const total = (positions: TopicPositions | null) =>
    (positions?.offsets ?? []).reduce((all, offset) => all + offset, 0)
  return total(one) === total(other) && (one?.topicId === other?.topicId || total(one) === 0)
}

/**
 * Counts counters again: from what requests have added as far as that is kept, and from the records of their topic. It yields null
 * now and then while it reads.
 */
export async function* recount(
  accounts: readonly DatedAccount[],
  source: SourceTopic | null,
  topics: SourceTopics | null,
  turn: Turn,
): AsyncGenerator<Recounted | null, void, undefined> {
  const starts = source === null || topics === null ? [] : await startsOf(source, topics)
  const plans = new Map<string, Plan>()
  for (const account of accounts) {
    if (turn.isOver) await turn.next()
    const plan = starts === null ? UNREADABLE : planOf(account, source, starts)
    if (typeof plan === 'string') yield resultOf(account, null, null, plan)
    else plans.set(account.name, plan)
  }
  if (source !== null && topics !== null && plans.size > 0)
    for (let partition = 0; partition < source.partitionCount; partition++)
      yield* addRecords(plans, topics, source, partition)
  for (const { account, sum, sinceS, isGuess, unseen } of plans.values()) {
    if (turn.isOver) await turn.next()
    const isEqual = sum === account.value
    yield resultOf(account, sum, sinceS, unseen ?? (isGuess && !isEqual ? NO_HISTORY : null))
  }
}

function resultOf(
  { name, value }: Account,
  recounted: Int64 | null,
  sinceS: number | null,
  unseen: string | null,
): Recounted {
  return { name, value, recounted: unseen === null ? recounted : null, sinceS, unseen }
}

/** The first offset of each partition; null: one can't be asked now. */
async function startsOf(
  { topicId, partitionCount, owner }: SourceTopic,
  topics: SourceTopics,
): Promise<readonly number[] | null> {
  const starts: number[] = []
  for (let partition = 0; partition < partitionCount; partition++) {
    const page = await topics.read({ topicId, partition }, Number.MAX_SAFE_INTEGER, () => [owner])
    if (page === null) return null
    starts.push(page.startOffset)
  }
  return starts
}

/** Adds to each plan what the records of one partition say. */
async function* addRecords(
  plans: ReadonlyMap<string, Plan>,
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
    // Retention may have been faster.
    const seenFrom = page === null ? end : page.startOffset
    if (seenFrom > offset)
      for (const plan of plans.values())
        if ((plan.from[partition] ?? 0) < seenFrom) plan.unseen = page === null ? UNREADABLE : GONE
    if (page === null) return
    for (const record of page.records) {
      const increment = incrementOf(record)
      const plan = typeof increment === 'string' ? undefined : plans.get(increment.name)
      const isCounted =
        record.offset >= (plan?.from[partition] ?? 0) && record.offset < (plan?.until[partition] ?? 0)
      if (isCounted) plan!.sum = wrappedSum(plan!.sum, (increment as { by: Int64 }).by)
    }
    // It may end with a transaction that is open: nothing of that was counted.
    if (page.endOffset <= offset) return
    offset = page.endOffset
    if (pages % PAGES_PER_SIGN === 0) yield null
  }
}
