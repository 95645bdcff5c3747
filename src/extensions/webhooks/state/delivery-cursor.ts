import type { PartitionId } from '../../../state-machine/service/service-machine.ts'

/**
 * The persisted retry state of a record that was read for a webhook but is not yet delivered or
 * dead-lettered.
 */
interface UnfinishedDelivery {
  /** The number of failed attempts, excluding throttled attempts. */
  readonly attempts: number
  /** The earliest time of the next attempt, in Unix milliseconds. */
  readonly dueMs: number
}

/**
 * A webhook's persisted position in one partition or replay range. Every record before `nextOffset` is done,
 * except those in `unfinished`.
 */
export interface DeliveryCursor {
  readonly source: PartitionId
  readonly nextOffset: number
  /** The exclusive end of a replay, or null if the cursor follows the partition indefinitely. */
  readonly endOffset: number | null
  /**
   * Whether the cursor advances independently of other webhooks. If false, its position is at least the
   * partition's `SharedOffset`, even if `nextOffset` is lower.
   */
  readonly isDetached: boolean
  readonly unfinished: ReadonlyMap<number, UnfinishedDelivery>
}

/** The first offset that a replay has not read, and its unfinished deliveries. `isSent` means that a request is in flight. */
export interface ReplayRemainder {
  readonly nextOffset: number
  readonly deliveries: readonly {
    readonly offset: number
    readonly attempts: number
    readonly isSent: boolean
  }[]
}

/**
 * An incremental change to a webhook's position in a partition. It creates the named cursor if that does not
 * exist.
 */
export interface CursorUpdate extends Omit<DeliveryCursor, 'unfinished'> {
  /** The name of the webhook. */
  readonly id: string
  readonly cursor: string
  /** The offsets whose deliveries have finished. */
  readonly finished: readonly number[]
  /** The unfinished deliveries to add to the cursor or update. */
  readonly upserted: readonly (readonly [offset: number, attempts: number, dueMs: number])[]
  /** Whether the cursor's existing unfinished deliveries are discarded first. */
  readonly isReset?: boolean
}

/**
 * Returns the cursor after an update. Mutates the existing map of unfinished deliveries, which can have
 * thousands of entries.
 */
export function applyCursorUpdate(
  existing: DeliveryCursor | undefined,
  update: CursorUpdate,
): DeliveryCursor {
  const { source, nextOffset, endOffset, isDetached } = update
  const isIncremental = existing !== undefined && update.isReset !== true
  const unfinished = isIncremental
    ? (existing.unfinished as Map<number, UnfinishedDelivery>)
    : new Map<number, UnfinishedDelivery>()
  for (const offset of update.finished) unfinished.delete(offset)
  for (const [offset, attempts, dueMs] of update.upserted) unfinished.set(offset, { attempts, dueMs })
  return { source, nextOffset, endOffset, isDetached, unfinished }
}

/** Returns an update that recreates a cursor from scratch, for checkpoints. */
export function cursorSnapshot(
  id: string,
  name: string,
  { unfinished, ...cursor }: DeliveryCursor,
): CursorUpdate {
  const upserted = [...unfinished].map(([offset, { attempts, dueMs }]) => [offset, attempts, dueMs] as const)
  return { id, cursor: name, ...cursor, finished: [], upserted, isReset: true }
}

/** Returns whether a replay cursor has reached its end offset and has no unfinished deliveries. */
export function isCursorFinished({ nextOffset, endOffset, unfinished }: DeliveryCursor): boolean {
  return endOffset !== null && nextOffset >= endOffset && unfinished.size === 0
}

/** Returns the lowest offset that a cursor may still need to read. */
export function firstOffsetNeededBy({ nextOffset, unfinished }: DeliveryCursor): number {
  let first = nextOffset
  for (const offset of unfinished.keys()) if (offset < first) first = offset
  return first
}
