import { groupBy } from '../../../../src/base/collections.ts'
import type { ReceivedRequest, TestedWebhook, WebhookHistory, WrittenRecord } from './history.ts'

/** The longest delay before a busy receiver sees a request. */
const LATE_MS_MAX = 500
/**
 * The tolerance for comparing timestamps of different processes, whose clocks are read in whole milliseconds.
 */
const ROUNDING_MS = 1

/** The records of one partition or key that a webhook must receive in order. */
interface OrderingQueue {
  readonly records: WrittenRecord[]
  readonly indexes: Map<string, number>
  /** The accepted or dead-lettered records, by index. */
  readonly finished: Map<number, ReceivedRequest | 'dead'>
  firstUnfinished: number
  last: ReceivedRequest | null
}

/** Returns the number of leader changes of a webhook before a request arrived. */
export function leadershipOf({ leaderChangesMs }: TestedWebhook, { receivedMs }: ReceivedRequest): number {
  return leaderChangesMs.findLastIndex((ms) => ms <= receivedMs + ROUNDING_MS) + 1
}

/** Whether the webhook's leader may have changed between two requests. */
export function mayHaveFailedOver(
  { leaderChangesMs }: TestedWebhook,
  before: ReceivedRequest,
  request: ReceivedRequest,
): boolean {
  return isAnyBetween(leaderChangesMs, before, request)
}

/** Whether any of the times falls between two requests. */
export function isAnyBetween(
  timesMs: readonly number[],
  before: ReceivedRequest,
  { receivedMs }: ReceivedRequest,
): boolean {
  return timesMs.some((ms) => ms >= before.receivedMs - LATE_MS_MAX && ms <= receivedMs + ROUNDING_MS)
}

/**
 * Yields a message for each request that arrived before an earlier record of its partition or key had
 * finished. Also reports requests that arrived after a later record without a failover in between. Each attempt
 * that got no response may arrive late once, because a busy receiver can read it after its retry.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function* outOfOrder(
  history: WebhookHistory,
  webhook: TestedWebhook,
): Generator<string, void, undefined> {
  if (webhook.ordering === 'none') return
  const queues = queuesOf(history, webhook)
  const dead = new Set(
    history.deadLetters.filter((one) => one.webhook === webhook.id).map(({ name }) => name),
  )
  const abandoned = groupBy(
    history.attempts.filter((one) => one.webhook === webhook.id && one.state === 'no-response'),
    ({ messageId }) => messageId,
  )
  for (const request of history.requests) {
    const queue = request.webhook === webhook.id ? queues.get(request.name) : undefined
    if (queue === undefined) continue
    const { last, indexes, records } = queue
    const index = indexes.get(request.name)!
    const isFinished = (other: number): boolean => {
      const end = queue.finished.get(other)
      return end === 'dead' || (end !== undefined && end.acceptedAt < request.receivedAt)
    }
    while (queue.firstUnfinished < index && isFinished(queue.firstUnfinished)) queue.firstUnfinished++
    const label = `${request.name} reached ${webhook.id}`
    if (queue.firstUnfinished < index)
      yield `${label} before ${records[queue.firstUnfinished]!.name} had finished`
    if (last !== null && last.name !== request.name && !mayHaveFailedOver(webhook, last, request)) {
      const isInOrder = indexes.get(last.name)! < index
      const isDone = last.acceptedAt < request.receivedAt || dead.has(last.name)
      if (!isInOrder && isFinished(index) && abandoned.get(request.messageId)?.pop()) continue
      if (!isInOrder) yield `${label} after ${last.name}`
      else if (!isDone) yield `${label} while ${last.name} was in flight`
    }
    queue.last = request
    if (dead.has(request.name)) queue.finished.set(index, 'dead')
    else if (!queue.finished.has(index) && request.acceptedAt < Number.POSITIVE_INFINITY)
      queue.finished.set(index, request)
  }
}

/** Maps each record name to its ordering queue. */
function queuesOf(
  { written }: WebhookHistory,
  { ordering }: TestedWebhook,
): ReadonlyMap<string, OrderingQueue> {
  const queues = new Map<string, OrderingQueue>()
  const byName = new Map<string, OrderingQueue>()
  for (const record of written.toSorted((one, other) => one.offset - other.offset)) {
    const name = ordering === 'key' ? `${record.partition} ${record.key}` : String(record.partition)
    const queue: OrderingQueue = queues.get(name) ?? {
      records: [],
      indexes: new Map(),
      finished: new Map(),
      firstUnfinished: 0,
      last: null,
    }
    queues.set(name, queue)
    byName.set(record.name, queue)
    queue.indexes.set(record.name, queue.records.length)
    queue.records.push(record)
  }
  return byName
}
