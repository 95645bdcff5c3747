import type { Environment } from '../../../base/environment.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../../model/formats/service-records.ts'
import { DEAD_LETTER_READER, type Reader } from '../../../state-machine/service/input/source-topics.ts'
import { SERVICE_ACTOR } from '../../../state-machine/service/service-access.ts'
import type { PartitionId, SourceRecord } from '../../../state-machine/service/service-machine.ts'
import type { RecordFilter } from '../filter/record-filter.ts'
import type { Webhook } from '../state/commands.ts'
import type { CursorUpdate, DeliveryCursor, ReplayRemainder } from '../state/delivery-cursor.ts'
import type { DeadLetterCursor } from '../state/replays.ts'
import { webhookRetryDelayMs } from './retry-policy.ts'

/** The in-memory state of delivering one record to one webhook. */
export interface WebhookDelivery {
  readonly progress: PartitionProgress
  readonly offset: number
  /** The number of failed attempts, excluding throttled attempts. */
  attempts: number
  /** The number of throttling responses since the last failover. They do not count as attempts. */
  throttles: number
  /**
   * The receiver's request sequence number when this record first failed or was throttled; 0 if that was
   * before a failover.
   */
  failedAtSequence: number
  /** The earliest time of the next attempt, in Unix milliseconds. This value is persisted. */
  dueMs: number
  /** The earliest time of the next attempt on the monotonic clock, which the retry timer uses. */
  dueMonotonicMs: number
  /** The value of `dueMonotonicMs` without the delay that the receiver has requested. */
  plannedMonotonicMs?: number
  /** Deliveries with the same ordering key are sent one at a time. Null if the delivery is unordered. */
  orderingKey: string | null
  /** The record, or null if it must be reloaded from its partition before it is sent. */
  record: SourceRecord | null
  /** The delivery's place in its `ReadyQueue`. */
  sequence: number
  /** Whether the record is being loaded or sent. */
  isInFlight: boolean
  /** Whether a replay, or the delivery that this one replays, has succeeded, so that no retry is needed. */
  isSuperseded: boolean
  /** Identifies the owner and tenant that are charged for `record`. The webhook's owner can change meanwhile. */
  holderKey?: string
  /** For a dead letter that has been loaded, the position of the record that failed. */
  origin?: { readonly partition: number; readonly offset: number }
}

/** Creates a delivery that has had no attempt. Its record is not in memory yet. */
export function createDelivery(
  progress: PartitionProgress,
  offset: number,
  orderingKey: string | null,
): WebhookDelivery {
  return {
    progress,
    offset,
    attempts: 0,
    throttles: 0,
    failedAtSequence: 0,
    dueMs: 0,
    dueMonotonicMs: 0,
    orderingKey,
    record: null,
    sequence: 0,
    isInFlight: false,
    isSuperseded: false,
  }
}

/** Returns whether the record has failed or been throttled before. */
export function isRetry({ attempts, throttles }: WebhookDelivery): boolean {
  return attempts + throttles > 0
}

/** The part of `WebhookDispatcher` that partition scans use to pass records to a webhook. */
interface Dispatcher {
  readonly id: string
  readonly webhook: Webhook
  readonly filter: RecordFilter
  /** Whether the webhook cannot accept more records now. */
  readonly isFull: boolean
  /** Whether the webhook cannot dead-letter more expired records now. */
  readonly isDeadLetterQueueFull: boolean
  offer(progress: PartitionProgress, record: SourceRecord): void
}

/** The part of `PartitionScan` that its subscribers use. */
interface ScanHandle {
  readonly position: number
  join(progress: PartitionProgress): void
  leave(progress: PartitionProgress): void
  wake(): void
}

/**
 * Recreates a cursor's unfinished deliveries in offset order, without records or ordering keys. Each wait is
 * capped at its maximum retry delay, because the previous leader's clock may have been hours ahead.
 */
export function restoreDeliveries(
  progress: PartitionProgress,
  unfinished: DeliveryCursor['unfinished'],
  environment: Environment,
): readonly WebhookDelivery[] {
  const { retry = {} } = progress.dispatcher.webhook.definition
  const nowMs = environment.wallMs()
  return [...unfinished]
    .sort(([a], [b]) => a - b)
    .map(([offset, { attempts, dueMs: storedDueMs }]) => {
      const dueMs = Math.min(storedDueMs, nowMs + (webhookRetryDelayMs(retry, attempts, 1) ?? 0))
      const dueMonotonicMs = environment.monotonicMs() + dueMs - nowMs
      return { ...createDelivery(progress, offset, null), attempts, dueMs, dueMonotonicMs }
    })
}

/**
 * One webhook's in-memory progress in a partition or replay: its stored cursor plus the changes that are not
 * yet committed.
 */
export class PartitionProgress {
  readonly dispatcher: Dispatcher
  /** The key under which this webhook read position is stored. It identifies the partition or the replay. */
  readonly name: string
  readonly source: PartitionId
  readonly topic: string
  readonly endOffset: number | null
  /** Set if `source` is a partition of a dead-letter topic. `topic` is then the one from which the records came. */
  readonly deadLetters: (DeadLetterCursor & { readonly topicId: Uuid }) | null
  isDetached: boolean
  /**
   * Whether the webhook was deleted or no longer reads this partition. Requests still in flight then update
   * no cursor.
   */
  isRemoved = false
  /** Set while a scan reads expired records, which are dead-lettered instead of sent. */
  isExpiring = false
  /** Below this offset, a record that cannot be read or dead-lettered is missed instead of waited for. */
  abandonedOffset = 0
  #position: number
  #scan: ScanHandle | null = null
  readonly deliveries = new Map<number, WebhookDelivery>()
  /** The offsets of unfinished deliveries that are not in the stored cursor, ascending. */
  readonly #uncommitted = new Set<number>()
  #finished: number[] = []
  #changed = new Set<WebhookDelivery>()
  /**
   * Whether the webhook has left or rejoined the partition's shared reader, or has passed expired records. That
   * must be committed even if nothing was delivered.
   */
  #hasMoved = false
  /** The changes in the latest cursor update, retained until the state machine accepts or rejects it. */
  #prepared: {
    readonly finished: number[]
    readonly changed: Set<WebhookDelivery>
    readonly upserted: CursorUpdate['upserted']
    readonly hasMoved: boolean
  } | null = null

  constructor(
    dispatcher: Dispatcher,
    name: string,
    topic: string,
    cursor: Omit<DeliveryCursor, 'unfinished'>,
    position: number,
    deadLetters: PartitionProgress['deadLetters'] = null,
  ) {
    this.deadLetters = deadLetters
    this.dispatcher = dispatcher
    this.name = name
    this.topic = topic
    this.source = cursor.source
    this.endOffset = cursor.endOffset
    this.isDetached = cursor.isDetached
    this.#position = position
  }

  /**
   * The identity on whose behalf the partition is read. The scheduler has already authorized the webhook
   * calls that it writes, and dead letters are verified before they get a cursor.
   */
  get actor(): Reader {
    if (this.deadLetters !== null) return DEAD_LETTER_READER
    return this.topic === WEBHOOK_CALLS_TOPIC ? SERVICE_ACTOR : this.dispatcher.webhook.owner
  }

  /** The prefix of the ordering keys of the deliveries. */
  get lane(): string {
    return this.deadLetters?.lane ?? this.name
  }

  /** The next offset to read. All earlier records have been offered to the webhook. */
  get position(): number {
    return this.#scan === null ? this.#position : Math.max(this.#position, this.#scan.position)
  }

  /** The scan that reads the partition for this webhook, or null if there is none. */
  get scan(): ScanHandle | null {
    return this.#scan
  }

  set scan(scan: ScanHandle | null) {
    this.#position = this.position
    this.#scan = scan
  }

  /** Whether the scan must wait before it offers more records. */
  get isFull(): boolean {
    return this.isExpiring ? this.dispatcher.isDeadLetterQueueFull : this.dispatcher.isFull
  }

  /** The number of unfinished deliveries that are not in the stored cursor. */
  get uncommittedCount(): number {
    return this.#uncommitted.size
  }

  /** Returns what is left to do now, which the stored cursor shows only after the next commit. */
  remainder(): ReplayRemainder {
    const deliveries = Array.from(this.deliveries.values(), ({ offset, attempts, isInFlight, record }) => ({
      offset,
      attempts,
      isSent: isInFlight && record !== null,
    }))
    return { nextOffset: this.position, deliveries }
  }

  /** Adds an unfinished delivery. `isCommitted` means that the stored cursor already lists it. */
  add(delivery: WebhookDelivery, isCommitted = false): void {
    this.deliveries.set(delivery.offset, delivery)
    if (!isCommitted) this.#uncommitted.add(delivery.offset)
  }

  /** Removes a finished delivery and includes it in the next cursor update. */
  finish({ offset }: WebhookDelivery): void {
    this.deliveries.delete(offset)
    this.#uncommitted.delete(offset)
    this.#finished.push(offset)
  }

  /** Includes a delivery's new retry state in the next cursor update. */
  markChanged(delivery: WebhookDelivery): void {
    this.#changed.add(delivery)
  }

  /** Passes the records before `offset` without reading them. No scan may be reading. */
  skipTo(offset: number): void {
    this.#position = offset
  }

  /** Includes the position in the next cursor update, even if no delivery has changed. */
  markMoved(): void {
    this.#hasMoved = true
  }

  /**
   * Records that the webhook has left or rejoined the partition's shared scan, for the next cursor update.
   */
  setDetached(isDetached: boolean): void {
    if (this.isDetached === isDetached) return
    this.isDetached = isDetached
    this.#hasMoved = true
  }

  /**
   * Returns the cursor update for the uncommitted changes, or null if there are none. Call `completeUpdate`
   * afterwards.
   *
   * @param sharedOffset the stored position of the shared scan. Unless the cursor is detached, it must list
   * every unfinished delivery before this offset.
   * @param isSharedOffsetAdvancing whether the same command advances the shared offset to `position`
   */
  prepareUpdate(
    cursor: DeliveryCursor | undefined,
    sharedOffset: number,
    isSharedOffsetAdvancing: boolean,
  ): CursorUpdate | null {
    const isChanged = this.#finished.length > 0 || this.#changed.size > 0 || this.#hasMoved
    const isEnded = this.endOffset !== null && this.position >= this.endOffset && this.deliveries.size === 0
    if (!isChanged && !isEnded && !(isSharedOffsetAdvancing && this.#uncommitted.size > 0)) return null
    const finished = this.#finished
    const changed = this.#changed
    const upserted: [number, number, number][] = []
    for (const { offset, attempts, dueMs } of changed)
      if (this.deliveries.has(offset)) upserted.push([offset, attempts, dueMs])
    // Every listed or finished offset must be below `nextOffset`, or its record would be offered again.
    const lastCoveredOffset = isSharedOffsetAdvancing
      ? Number.POSITIVE_INFINITY
      : this.isDetached
        ? -1
        : sharedOffset - 1
    let lastOffset = finished.reduce((a, b) => Math.max(a, b), lastCoveredOffset)
    for (const [offset] of upserted) lastOffset = Math.max(lastOffset, offset)
    let nextOffset = this.position
    for (const offset of this.#uncommitted) {
      const delivery = this.deliveries.get(offset)!
      if (changed.has(delivery)) continue
      if (offset > lastOffset) {
        nextOffset = offset
        break
      }
      upserted.push([offset, delivery.attempts, delivery.dueMs])
    }
    this.#finished = []
    this.#changed = new Set()
    this.#prepared = { finished, changed, upserted, hasMoved: this.#hasMoved }
    this.#hasMoved = false
    const finishedInCursor = finished.filter((offset) => cursor?.unfinished.has(offset) === true)
    const { name, source, endOffset, isDetached } = this
    const { id } = this.dispatcher
    return {
      id,
      cursor: name,
      source,
      nextOffset,
      endOffset,
      isDetached,
      finished: finishedInCursor,
      upserted,
    }
  }

  /**
   * Confirms the update from `prepareUpdate`, or restores its changes for the next commit if it was rejected.
   */
  completeUpdate(isAccepted: boolean): void {
    const prepared = this.#prepared
    this.#prepared = null
    if (prepared === null) return
    if (isAccepted) {
      for (const [offset] of prepared.upserted) this.#uncommitted.delete(offset)
      return
    }
    this.#hasMoved ||= prepared.hasMoved
    this.#finished = [...prepared.finished, ...this.#finished]
    for (const delivery of prepared.changed) this.#changed.add(delivery)
  }
}
