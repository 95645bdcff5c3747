import { groupBy } from '../../../base/collections.ts'
import { parseRfc3339, TIMESTAMP_REQUIREMENT } from '../../../base/rfc3339.ts'
import type { JsonOf } from '../../../endpoint/json-schemas.ts'
import type { SourceTopics } from '../../../state-machine/service/input/source-topics.ts'
import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import type { PartitionReplay, Webhook, WebhookState } from '../state/commands.ts'
import type { AttemptLog, LoggedAttempt } from './attempt-log.ts'
import type { WEBHOOK_REPLAY_SCHEMA } from './delivery-schemas.ts'
import { badRequest, notReady } from './problems.ts'
import type { Position } from './stored-messages.ts'

/** The body of a replay request, which selects the records to deliver to a webhook again. */
export type ReplayRequest = JsonOf<typeof WEBHOOK_REPLAY_SCHEMA>

/** A replay request with its timestamps parsed to Unix milliseconds. */
interface ParsedReplayRequest extends Omit<ReplayRequest, 'since' | 'until'> {
  readonly sinceMs: number | null
  readonly untilMs: number | null
}

/** The maximum number of records that a replay can select by status or message ID. */
export const RECORDS_MAX = 10_000
/** The maximum number of distinct message IDs tracked during a search of the attempt log. */
const SEEN_MESSAGES_MAX = 200_000
/** The time limit for searching a webhook's logged delivery attempts, or its dead letters, for records to replay. */
export const SEARCH_TIMEOUT_MS = 20_000

/**
 * Returns whether a replay selects records by status or message ID, which requires searching the attempt log.
 */
export function needsAttemptSearch({ status, messages }: ReplayRequest): boolean {
  return status !== undefined || messages !== undefined
}

/** Validates a replay request without `status` and `messages`, and resolves it to a range in each partition. */
export async function selectRanges(
  request: ReplayRequest,
  state: WebhookState,
  topics: SourceTopics,
): Promise<readonly PartitionReplay[]> {
  return resolveRanges(parseReplayRequest(request, state), state, topics)
}

/** Validates a replay request with `status` or `messages`, and resolves to the latest attempt of each message. */
export async function selectAttempts(
  request: ReplayRequest,
  state: WebhookState,
  log: AttemptLog,
): Promise<readonly LoggedAttempt[]> {
  return findAttempts(parseReplayRequest(request, state), state.webhook, log)
}

function parseReplayRequest(request: ReplayRequest, state: WebhookState): ParsedReplayRequest {
  const parsed = { ...request, sinceMs: parseRfc3339(request.since), untilMs: parseRfc3339(request.until) }
  const error = validateReplayRequest(request, parsed, state)
  if (error !== null) throw badRequest(error)
  return parsed
}

function validateReplayRequest(
  request: ReplayRequest,
  { sinceMs, untilMs }: ParsedReplayRequest,
  { webhook }: WebhookState,
): string | null {
  const { topic, partition, since, until, from_offset: fromOffset, until_offset: untilOffset } = request
  const { topics } = webhook.definition
  const isByOffset = fromOffset !== undefined || untilOffset !== undefined
  if (since !== undefined && sinceMs === null) return `since must ${TIMESTAMP_REQUIREMENT}; got '${since}'`
  if (until !== undefined && untilMs === null) return `until must ${TIMESTAMP_REQUIREMENT}; got '${until}'`
  if (sinceMs !== null && untilMs !== null && untilMs <= sinceMs)
    return "the webhook replay's since time must be before its until time"
  if (partition !== undefined && topic === undefined)
    return 'to replay one partition to a webhook, set topic as well as partition'
  if (needsAttemptSearch(request))
    return isByOffset
      ? 'in a webhook replay, from_offset and until_offset cannot be combined with status or messages'
      : null
  if (since === undefined && fromOffset === undefined)
    return 'specify which records to replay to the webhook: set since, from_offset, status or messages'
  if (topic !== undefined && !topics.includes(topic))
    return `the webhook does not subscribe to topic ${topic}; its topics are ${topics.join(', ')}`
  if (!isByOffset) return null
  if (partition === undefined)
    return 'in a webhook replay, from_offset and until_offset require topic and partition'
  if (since !== undefined && fromOffset !== undefined)
    return 'set either since or from_offset as the start of the webhook replay, not both'
  if (until !== undefined && untilOffset !== undefined)
    return 'set either until or until_offset as the end of the webhook replay, not both'
  const isEmpty = fromOffset !== undefined && untilOffset !== undefined && untilOffset <= fromOffset
  return isEmpty ? 'in a webhook replay, from_offset must be less than until_offset' : null
}

/**
 * Returns the requested offset range of each partition, limited to the records that the webhook has already
 * read.
 */
async function resolveRanges(
  { topic, partition, ...parsed }: ParsedReplayRequest,
  { webhook, positions }: WebhookState,
  topics: SourceTopics,
): Promise<readonly PartitionReplay[]> {
  const positionsByPartition = new Map(positions.map((position) => [partitionKey(position.source), position]))
  const lookups: Promise<PartitionReplay>[] = []
  for (const name of topic === undefined ? webhook.definition.topics : [topic]) {
    const found = topics.find(name)
    if (found === null) continue
    if (partition !== undefined && partition >= found.partitionCount)
      throw badRequest(
        `topic ${name} has no partition ${partition}; its partitions are 0 to ${found.partitionCount - 1}`,
      )
    for (let index = partition ?? 0; index < (partition ?? found.partitionCount - 1) + 1; index++) {
      const source = { topicId: found.topicId, partition: index }
      const position = positionsByPartition.get(partitionKey(source))
      // Records that the webhook has not read yet will be delivered anyway.
      const offsetMax = position?.isDetached === true ? position.offset : Number.POSITIVE_INFINITY
      lookups.push(resolveRange(source, parsed, offsetMax, topics))
    }
  }
  const ranges = await Promise.all(lookups)
  return ranges.filter(({ startOffset, endOffset }) => startOffset < endOffset)
}

/** Returns the offset range to replay in one partition. Throws if the partition's leader is unavailable. */
async function resolveRange(
  source: PartitionId,
  { sinceMs, untilMs, from_offset: fromOffset, until_offset: untilOffset }: ParsedReplayRequest,
  offsetMax: number,
  topics: SourceTopics,
): Promise<PartitionReplay> {
  const end = await topics.endOf(source, Number.MAX_SAFE_INTEGER)
  const from = sinceMs === null ? (fromOffset ?? 0) : await topics.offsetAt(source, sinceMs)
  const until = untilMs === null ? (untilOffset ?? offsetMax) : await topics.offsetAt(source, untilMs)
  if (end === null || from === null || until === null) throw notReady()
  return {
    source,
    startOffset: Math.max(from, end.startOffset),
    endOffset: Math.min(until, offsetMax, end.endOffset),
    offsets: [],
  }
}

/**
 * Searches the attempt log for the requested message IDs, or for messages that failed and were not delivered
 * later.
 */
async function findAttempts(
  parsed: ParsedReplayRequest,
  webhook: Webhook,
  log: AttemptLog,
): Promise<readonly LoggedAttempt[]> {
  const { topic, partition, messages, status, sinceMs, untilMs } = parsed
  const attempted: LoggedAttempt[] = []
  const remainingIds = messages === undefined ? null : new Set(messages)
  /** The messages whose latest attempt has been visited. */
  const seenIds = new Set<string>()
  const nextOffset = await log.search(
    { webhooks: [webhook], sinceMs, beforeOffset: null, timeoutMs: SEARCH_TIMEOUT_MS },
    (attempt) => {
      if (attempt.type !== 'attempt' || seenIds.has(attempt.message)) return true
      const { message, state } = attempt
      if (remainingIds !== null && !remainingIds.has(message)) return true
      const atMs = Date.parse(attempt.at)
      if (status === 'failed' && state !== 'delivered' && untilMs !== null && atMs >= untilMs) return true
      seenIds.add(message)
      remainingIds?.delete(message)
      // A failure without a next attempt was in flight while a replay succeeded.
      const isStatusMatch =
        status === undefined || state === 'dead' || (state === 'failed' && attempt.next !== null)
      const isPartitionMatch =
        (topic ?? attempt.topic) === attempt.topic && (partition ?? attempt.partition) === attempt.partition
      if (isStatusMatch && isPartitionMatch) attempted.push(attempt)
      return attempted.length <= RECORDS_MAX && seenIds.size < SEEN_MESSAGES_MAX && remainingIds?.size !== 0
    },
  )
  if (attempted.length > RECORDS_MAX)
    throw badRequest(
      `more than ${RECORDS_MAX} failed records match this webhook replay: narrow the time range with since and until`,
    )
  if (remainingIds?.size === 0) return attempted
  if (nextOffset !== null)
    throw badRequest(
      'too many delivery attempts to search for this webhook replay: set since to a later time',
    )
  if (remainingIds !== null)
    throw badRequest(
      `no webhook delivery attempt was found for these message IDs: ${[...remainingIds].slice(0, 10).join(', ')}`,
    )
  return attempted
}

/** Returns replays of individual offsets, omitting offsets that are no longer in their partition. */
export async function replaysOfOffsets(
  attempted: readonly Position[],
  topics: SourceTopics,
): Promise<readonly PartitionReplay[]> {
  const replays: PartitionReplay[] = []
  for (const group of groupBy(attempted, ({ topic, partition }) => `${topic} ${partition}`).values()) {
    const { topic, partition } = group[0]!
    const found = topics.find(topic)
    if (found === null) continue
    const source = { topicId: found.topicId, partition }
    const end = await topics.endOf(source, Number.MAX_SAFE_INTEGER)
    if (end === null) throw notReady()
    const candidates = new Set(group.map(({ offset }) => offset))
    const offsets = [...candidates].filter((offset) => offset >= end.startOffset && offset < end.endOffset)
    if (offsets.length > 0) replays.push({ source, ...listedRange(offsets) })
  }
  return replays
}

/** Returns the fields of a replay of individual offsets. Its range is empty, so only the listed offsets are read. */
export function listedRange(offsets: readonly number[]): Omit<PartitionReplay, 'source'> {
  const sorted = offsets.toSorted((a, b) => a - b)
  return { startOffset: sorted[0] ?? 0, endOffset: sorted[0] ?? 0, offsets: sorted }
}
