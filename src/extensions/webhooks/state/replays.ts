import { groupBy } from '../../../base/collections.ts'
import type { RecentRedeliveries } from '../../../model/broker/redrive.ts'
import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import type { PartitionReplay } from './commands.ts'
import type { CursorUpdate, DeliveryCursor, ReplayRemainder } from './delivery-cursor.ts'
import type { StoredWebhook, WebhookStore } from './webhook-store.ts'

/**
 * A cursor that reads dead letters is named `redrive TOPIC DEAD-LETTER-TOPIC LANE ID`. The cursors of one redrive
 * have the same lane, so that their records keep their order.
 */
const DEAD_LETTER_CURSOR = /^(redrive (\S+) (\S+) \S+) /

/** The origin of the records of a cursor that reads dead letters. */
export interface DeadLetterCursor {
  /** The topic from which the failed records came. */
  readonly topic: string
  readonly deadLetterTopic: string
  /** Replaces the cursor's name in ordering keys. */
  readonly lane: string
}

type RunningReplay = ReplayRemainder & { readonly name: string; readonly endOffset: number }

/** Returns null for the name of a cursor that reads a source topic. */
export function parseDeadLetterCursor(name: string): DeadLetterCursor | null {
  const [, lane, topic, deadLetterTopic] = DEAD_LETTER_CURSOR.exec(name) ?? []
  return lane === undefined ? null : { topic: topic!, deadLetterTopic: deadLetterTopic!, lane }
}

/** Remembers the dead letters of a new cursor for `planReplays`. */
export function rememberDeadLetters(recent: RecentRedeliveries, update: CursorUpdate): void {
  if (update.isReset !== true || !DEAD_LETTER_CURSOR.test(update.cursor)) return
  for (const [offset] of update.upserted) recent.add(`${partitionKey(update.source)} ${offset} ${update.id}`)
}

/**
 * Returns the cursors that a webhook's new replays add and replace, so that a record which already waits in a
 * replay is sent once.
 */
export function planReplays(
  store: WebhookStore,
  { webhook: { id }, cursors, replays: names }: StoredWebhook,
  replays: readonly PartitionReplay[],
  recent: RecentRedeliveries,
  uniqueId: () => string,
): { readonly added: readonly CursorUpdate[]; readonly dropped: readonly string[] } {
  const running = groupBy(names, (name) => keyOf(cursors.get(name)!, DEAD_LETTER_CURSOR.test(name)))
  const describe = (name: string): RunningReplay => {
    const { nextOffset, endOffset, unfinished } = cursors.get(name)!
    const remainder = store.remainderOf(id, name) ?? {
      nextOffset,
      deliveries: Array.from(unfinished, ([offset, { attempts }]) => ({ offset, attempts, isSent: false })),
    }
    return { name, endOffset: endOffset!, ...remainder }
  }
  const planned: PartitionReplay[] = []
  const dropped = new Set<string>()
  for (const replay of replays) {
    const { source, startOffset, endOffset, deadLetters } = replay
    const earlier = (running.get(keyOf(replay, deadLetters !== undefined)) ?? []).map(describe)
    const waiting = waitingOffsets(earlier, deadLetters?.isOnce === true)
    const unread = earlier.filter((other) => other.nextOffset < other.endOffset)
    const offsets = replay.offsets.filter(
      (offset) =>
        !waiting.has(offset) &&
        !unread.some((other) => offset >= other.nextOffset && offset < other.endOffset) &&
        !(deadLetters?.isOnce && recent.has(`${partitionKey(source)} ${offset} ${id}`)),
    )
    if (offsets.length > 0) planned.push({ ...replay, endOffset: startOffset, offsets })
    if (startOffset === endOffset) continue
    // A range takes over the listed deliveries in it, because splitting it around each would need many cursors.
    for (const { name, nextOffset, endOffset: end, deliveries } of earlier) {
      const kept = deliveries
        .map(({ offset }) => offset)
        .filter((offset) => offset < startOffset || offset >= endOffset)
      if (kept.length === deliveries.length || dropped.has(name)) continue
      dropped.add(name)
      if (kept.length > 0 || nextOffset < end)
        planned.push({ source, startOffset: nextOffset, endOffset: end, offsets: kept })
    }
    planned.push(...withoutUnread(replay, unread))
  }
  return { added: planned.map((replay) => replayCursorUpdate(id, replay, uniqueId())), dropped: [...dropped] }
}

function keyOf({ source }: Pick<DeliveryCursor, 'source'>, readsDeadLetters: boolean): string {
  return `${partitionKey(source)} ${readsDeadLetters}`
}

/**
 * Returns the offsets that wait for their first attempt, or with `includesRetries` for any attempt. A replay of a
 * record that waits for a retry is an immediate attempt, and the first success ends both.
 */
function waitingOffsets(replays: readonly RunningReplay[], includesRetries: boolean): Set<number> {
  const offsets = new Set<number>()
  for (const { deliveries } of replays)
    for (const { offset, attempts, isSent } of deliveries)
      if (includesRetries || (attempts === 0 && !isSent)) offsets.add(offset)
  return offsets
}

/** Returns the parts of a replay's range that no running replay has yet to read. */
function withoutUnread(
  { source, startOffset, endOffset }: PartitionReplay,
  unread: readonly RunningReplay[],
) {
  const parts: PartitionReplay[] = []
  let start = startOffset
  const addUpTo = (end: number): void => {
    if (start < end) parts.push({ source, startOffset: start, endOffset: end, offsets: [] })
  }
  for (const cursor of unread.toSorted((a, b) => a.nextOffset - b.nextOffset)) {
    addUpTo(Math.min(cursor.nextOffset, endOffset))
    start = Math.max(start, cursor.endOffset)
  }
  addUpTo(endOffset)
  return parts
}

function replayCursorUpdate(id: string, replay: PartitionReplay, uniqueId: string): CursorUpdate {
  const { source, startOffset: nextOffset, endOffset, offsets, deadLetters } = replay
  const upserted = offsets.map((offset) => [offset, 0, 0] as const)
  const lane = deadLetters?.isOnce ? source.partition : uniqueId
  const cursor =
    deadLetters === undefined
      ? `replay ${uniqueId}`
      : `redrive ${deadLetters.topic} ${deadLetters.deadLetterTopic} ${lane} ${uniqueId}`
  return {
    id,
    cursor,
    source,
    nextOffset,
    endOffset,
    isDetached: true,
    finished: [],
    upserted,
    isReset: true,
  }
}
