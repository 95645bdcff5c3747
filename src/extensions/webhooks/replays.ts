import { TIME_FORM, timeOf } from '../../base/time-text.ts'
import { partitionKey } from '../../machine/system/outbox.ts'
import type { SourceTopics } from '../../machine/system/source-topics.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import type { AttemptLog } from './attempt-log.ts'
import { type Fault, malformed, notReady } from './problem.ts'
import type { Replay, Webhook, WebhookState } from './webhook-command.ts'

/** The records that are to be sent again, as a client names them. */
export interface ReplayRequest {
  readonly topic?: string
  readonly partition?: number
  readonly since?: string
  readonly until?: string
  readonly from_offset?: number
  readonly until_offset?: number
  readonly status?: 'failed'
  readonly messages?: readonly string[]
}

/** A request whose times are read. */
interface Asked extends Omit<ReplayRequest, 'since' | 'until'> {
  readonly sinceMs: number | null
  readonly untilMs: number | null
}

/** The most records that are sent again one by one. */
const RECORDS_MAX = 10_000
/** The most messages whose last attempt is remembered. */
const SETTLED_MAX = 200_000
/** The time for which attempts are looked through. */
const LOOK_MS = 20_000

/** Whether the attempts of the past have to be looked through. */
export function isByAttempts({ status, messages }: ReplayRequest): boolean {
  return status !== undefined || messages !== undefined
}

/** Finds the places of what is to be sent again. */
export async function replaysOf(
  request: ReplayRequest,
  state: WebhookState,
  topics: SourceTopics,
  log: AttemptLog,
): Promise<readonly Replay[] | Fault> {
  const asked = { ...request, sinceMs: timeOf(request.since), untilMs: timeOf(request.until) }
  const fault = faultOf(request, asked, state)
  if (fault !== null) return malformed(fault)
  if (!isByAttempts(request)) return rangesOf(asked, state, topics)
  const found = await triedRecords(asked, state.webhook, log)
  return 'fault' in found ? found : singlesOf(found, topics)
}

function faultOf(
  request: ReplayRequest,
  { sinceMs, untilMs }: Asked,
  { webhook }: WebhookState,
): string | null {
  const { topic, partition, since, until, from_offset: fromOffset, until_offset: untilOffset } = request
  const { topics } = webhook.definition
  const isByOffset = fromOffset !== undefined || untilOffset !== undefined
  if (since !== undefined && sinceMs === null) return `since must ${TIME_FORM}; got '${since}'`
  if (until !== undefined && untilMs === null) return `until must ${TIME_FORM}; got '${until}'`
  if (sinceMs !== null && untilMs !== null && untilMs <= sinceMs)
    return "the webhook replay's since time must be before its until time"
  if (partition !== undefined && topic === undefined)
    return 'to replay one partition to a webhook, set topic as well as partition'
  if (isByAttempts(request))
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

/** The part of each partition that was asked for, as far as the webhook has come there. */
async function rangesOf(
  { topic, partition, ...asked }: Asked,
  { webhook, positions }: WebhookState,
  topics: SourceTopics,
): Promise<readonly Replay[] | Fault> {
  const places = new Map(positions.map((position) => [partitionKey(position.source), position]))
  const asking: Promise<Replay | null>[] = []
  for (const name of topic === undefined ? webhook.definition.topics : [topic]) {
    const found = topics.find(name)
    if (found === null) continue
    if (partition !== undefined && partition >= found.partitionCount)
      return malformed(
        `topic ${name} has no partition ${partition}; its partitions are 0 to ${found.partitionCount - 1}`,
      )
    for (let index = partition ?? 0; index < (partition ?? found.partitionCount - 1) + 1; index++) {
      const source = { topicId: found.topicId, partition: index }
      const place = places.get(partitionKey(source))
      // What it has not come to yet it gets anyway.
      const most = place?.isApart === true ? place.offset : Number.POSITIVE_INFINITY
      asking.push(rangeOf(source, asked, most, topics))
    }
  }
  const ranges = await Promise.all(asking)
  if (ranges.includes(null)) return notReady()
  return (ranges as Replay[]).filter(({ from, until }) => from < until)
}

/** null: the leader can't be asked now. */
async function rangeOf(
  source: PartitionId,
  { sinceMs, untilMs, from_offset: fromOffset, until_offset: untilOffset }: Asked,
  most: number,
  topics: SourceTopics,
): Promise<Replay | null> {
  const end = await topics.endOf(source, Number.MAX_SAFE_INTEGER)
  const from = sinceMs === null ? (fromOffset ?? 0) : await topics.offsetAt(source, sinceMs)
  const until = untilMs === null ? (untilOffset ?? most) : await topics.offsetAt(source, untilMs)
  if (end === null || from === null || until === null) return null
  return {
    source,
    from: Math.max(from, end.startOffset),
    until: Math.min(until, most, end.endOffset),
    offsets: [],
  }
}

/** The records of attempts, by topic and partition. */
type Tried = ReadonlyMap<
  string,
  { readonly topic: string; readonly partition: number; readonly offsets: Set<number> }
>

/** Looks through the attempts for messages, or for those that have failed and were not delivered since. */
async function triedRecords(asked: Asked, webhook: Webhook, log: AttemptLog): Promise<Tried | Fault> {
  const { topic, partition, messages, status, sinceMs, untilMs } = asked
  const tried = new Map<string, { topic: string; partition: number; offsets: Set<number> }>()
  const left = messages === undefined ? null : new Set(messages)
  /** Messages whose last attempt was seen. */
  const settled = new Set<string>()
  let count = 0
  const rest = await log.search({ webhook, sinceMs, before: null, lookMs: LOOK_MS }, (attempt) => {
    if (attempt.type !== 'attempt' || settled.has(attempt.message)) return true
    const { message, offset, state } = attempt
    if (left !== null && !left.has(message)) return true
    const atMs = Date.parse(attempt.at)
    if (status === 'failed' && state !== 'delivered' && untilMs !== null && atMs >= untilMs) return true
    settled.add(message)
    left?.delete(message)
    const isWanted = status === undefined || state === 'dead' || state === 'failed'
    const isThere =
      (topic ?? attempt.topic) === attempt.topic && (partition ?? attempt.partition) === attempt.partition
    if (isWanted && isThere) {
      const key = `${attempt.topic} ${attempt.partition}`
      const known = tried.get(key) ?? {
        topic: attempt.topic,
        partition: attempt.partition,
        offsets: new Set(),
      }
      tried.set(key, known)
      known.offsets.add(offset)
      count++
    }
    return count <= RECORDS_MAX && settled.size < SETTLED_MAX && left?.size !== 0
  })
  if (rest === undefined) return notReady()
  if (count > RECORDS_MAX)
    return malformed(
      `more than ${RECORDS_MAX} failed records match this webhook replay: narrow the time range with since and until`,
    )
  if (left?.size === 0) return tried
  if (rest !== null)
    return malformed(
      'too many delivery attempts to search for this webhook replay: set since to a later time',
    )
  if (left !== null)
    return malformed(
      `no webhook delivery attempt was found for these message IDs: ${[...left].slice(0, 10).join(', ')}`,
    )
  return tried
}

/** The replays of these records, as far as they are still there. */
async function singlesOf(tried: Tried, topics: SourceTopics): Promise<readonly Replay[] | Fault> {
  const replays: Replay[] = []
  for (const { topic, partition, offsets: all } of tried.values()) {
    const found = topics.find(topic)
    if (found === null) continue
    const source = { topicId: found.topicId, partition }
    const end = await topics.endOf(source, Number.MAX_SAFE_INTEGER)
    if (end === null) return notReady()
    const offsets = [...all].filter((offset) => offset >= end.startOffset && offset < end.endOffset)
    // It is at its end from the beginning: nothing else is read for it.
    const from = Math.min(...offsets)
    if (offsets.length > 0)
      replays.push({ source, from, until: from, offsets: offsets.sort((a, b) => a - b) })
  }
  return replays
}
