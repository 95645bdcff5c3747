import { addTo } from '../../../base/collections.ts'
import { contentBytes, decodedBytes } from '../../../protocol/record-fields.ts'
import type { DeadLetter } from '../../../state-machine/service/output-buffer/dead-letter.ts'
import { SERVICE_ACTOR } from '../../../state-machine/service/service-access.ts'
import type {
  EffectRecord,
  PartitionId,
  SourceRecord,
} from '../../../state-machine/service/service-machine.ts'
import type { WorkerContext } from '../../../state-machine/service/service-worker.ts'
import { webhookDeadLetterTopic } from '../dead-letter-topic.ts'
import { subscribedTopics } from '../definition.ts'
import type {
  StatusEvent,
  Webhook,
  WebhookCommand,
  WebhookPauseReason,
  WebhookReply,
} from '../state/commands.ts'
import type { CursorUpdate } from '../state/delivery-cursor.ts'
import {
  addMissed,
  type MissedRecords,
  NONE_MISSED,
  type UndeliveredChange,
} from '../state/undelivered-records.ts'
import type { WebhookStore } from '../state/webhook-store.ts'
import {
  attemptRecord,
  breakerRecord,
  type DeliveryAttempt,
  failureFields,
  type MissedRange,
  missedRecord,
} from './attempt-record.ts'
import { webhookDeadLetter } from './dead-letter.ts'
import type { PartitionProgress, WebhookDelivery } from './partition-progress.ts'
import type { PartitionScanManager } from './partition-scan.ts'

interface CommitterDependencies extends WorkerContext<WebhookCommand, WebhookReply> {
  readonly store: WebhookStore
  /**
   * Returns the current in-memory progress for a webhook's cursor, or undefined if the cursor is not in use.
   */
  progressOf(id: string, cursor: string): PartitionProgress | undefined
  scans(): Iterable<PartitionScanManager>
  /** Called when the commit backlog is no longer full, so that sending can resume. */
  onCapacity(): void
}

interface PendingDeadLetter {
  readonly progress: PartitionProgress
  /** The offset of the delivery in its cursor. */
  readonly offset: number
  deadLetter: DeadLetter
  /**
   * The history entry of the final attempt. It is committed together with the dead letter, because until then
   * the record may be sent again.
   */
  readonly historyRecord: EffectRecord
  readonly statusEvent: StatusEvent
  readonly byteLength: number
  /** Marks the delivery as finished. Called once, when the dead letter is first included in a command. */
  onSubmitted: () => void
}

/** The changes that are waiting to be committed, apart from cursor updates. */
interface PendingChanges {
  readonly historyRecords: EffectRecord[]
  readonly deadLetters: PendingDeadLetter[]
  readonly statusEvents: StatusEvent[]
  readonly pauses: Map<string, WebhookPauseReason>
  readonly failing: Map<string, number | null>
  readonly droppedCursors: { readonly id: string; readonly cursor: string }[]
  readonly removedSources: PartitionId[]
  readonly undelivered: UndeliveredChange[]
}

/**
 * The webhook delivery results that are committed in one command. `hasCapacity` is whether it can also take
 * position updates unrelated to its dead letters.
 */
interface CommitBatch extends PendingChanges {
  readonly hasCapacity: boolean
}

/**
 * The size limit for the history records in one progress command. Dead letters and cursor updates have their
 * own limits, and the total must fit in one 8 MB batch.
 */
const HISTORY_BYTES_MAX = 2 * 1024 * 1024
const DEAD_LETTER_BATCH_BYTES_MAX = 2 * 1024 * 1024
const CURSOR_UPDATES_BYTES_MAX = 2 * 1024 * 1024
/**
 * The size limit for one dead letter. A larger record gets no dead letter, and is reported as missed.
 * A dead letter above `DEAD_LETTER_BATCH_BYTES_MAX` is committed alone.
 */
const DEAD_LETTER_BYTES_MAX = 6 * 1024 * 1024
/** With this many dead letters waiting, webhooks add those of expired records one at a time. */
const MANY_DEAD_LETTERS = 5_000
const DROPPED_CURSORS_MAX = 5_000
const STATUS_EVENTS_MAX = 500
/**
 * An upper estimate of the encoded size of a cursor update, excluding the webhook name and the deliveries.
 */
const CURSOR_UPDATE_BYTES = 100
/** An upper estimate of the encoded size of each delivery in a cursor update. */
const DELIVERY_ENTRY_BYTES = 12
/** How long delivery results are collected before they are committed as one batch. */
const LINGER_MS = 20
const RETRY_DELAY_MS = 100
/**
 * The interval at which the read positions of shared partition scans are committed, even if nothing else has
 * changed.
 */
const SHARED_OFFSET_INTERVAL_MS = 2_000

/**
 * Commits webhook delivery results to the log in batches, one command at a time. After a crash, uncommitted
 * deliveries are sent again.
 */
export class ProgressCommitter {
  readonly #dependencies: CommitterDependencies
  readonly #dirty = new Set<PartitionProgress>()
  #pending = emptyChanges()
  /** The records without a dead letter since the last command. Each partition gets one history entry for them. */
  readonly #discarded = new Map<PartitionProgress, MissedRange & MissedRecords>()
  /** The size of the dead letters that are waiting to be submitted, by webhook. */
  readonly #deadLetterBytes = new Map<string, number>()
  /**
   * The size of the history records that are waiting to be submitted. `#inFlightBytes` counts those that were
   * submitted but not yet committed.
   */
  #pendingHistoryBytes = 0
  #inFlightBytes = 0
  readonly #waitingForTopic = new Set<string>()
  #isCommitting = false
  #isClosed = false
  #sharedOffsetsCommittedMs: number

  constructor(dependencies: CommitterDependencies) {
    this.#dependencies = dependencies
    this.#sharedOffsetsCommittedMs = dependencies.environment.monotonicMs()
  }

  /** Whether the commit backlog is so large that webhooks must stop sending. */
  get isFull(): boolean {
    return this.#pendingHistoryBytes + this.#inFlightBytes >= HISTORY_BYTES_MAX
  }

  get hasManyDeadLetters(): boolean {
    return this.#pending.deadLetters.length >= MANY_DEAD_LETTERS
  }

  /** Returns whether a webhook has a dead letter whose topic was missing at the last commit. */
  isWaitingForTopic(id: string): boolean {
    return this.#waitingForTopic.has(id)
  }

  close(): void {
    this.#isClosed = true
  }

  markDirty(progress: PartitionProgress): void {
    this.#dirty.add(progress)
    this.#scheduleCommit()
  }

  recordAttempt(delivery: WebhookDelivery, attempt: DeliveryAttempt): void {
    this.#dependencies.store.counts[attempt.state]++
    this.#addHistoryRecord(attemptRecord(delivery, attempt))
    this.markDirty(delivery.progress)
  }

  /** Logs that the records in [`offset`, `endOffset`) were deleted before they could be delivered. */
  recordMissed(progress: PartitionProgress, offset: number, endOffset: number): void {
    const count = endOffset - offset
    this.#logMissed(
      progress,
      { count, offset, lastOffset: endOffset - 1 },
      { ...NONE_MISSED, unreadCount: count },
    )
    progress.markMoved()
    this.markDirty(progress)
  }

  /** Logs the unfinished deliveries of a partition whose topic was deleted or removed from the webhook. */
  recordDropped(progress: PartitionProgress): void {
    const offsets = Float64Array.from(progress.deliveries.keys()).sort()
    const count = offsets.length
    if (count === 0) return
    const range = { count, offset: offsets[0]!, lastOffset: offsets[count - 1]! }
    this.#logMissed(progress, range, { ...NONE_MISSED, unreadCount: count })
  }

  /** Logs that a record is given up without a dead letter. */
  recordDiscarded(progress: PartitionProgress, { offset, timestamp }: SourceRecord): void {
    // A producer can set a timestamp that is not a valid date.
    const atMs = Math.max(0, Math.min(timestamp, this.#dependencies.environment.wallMs()))
    const before = this.#discarded.get(progress) ?? { ...NONE_MISSED, offset, lastOffset: offset }
    this.#discarded.set(progress, {
      ...addMissed(before, { ...NONE_MISSED, count: 1, firstMs: atMs, lastMs: atMs }),
      offset: Math.min(before.offset, offset),
      lastOffset: Math.max(before.lastOffset, offset),
    })
    this.markDirty(progress)
  }

  #logMissed(progress: PartitionProgress, range: MissedRange, missed: MissedRecords): void {
    const { id, instance } = progress.dispatcher.webhook
    this.#dependencies.store.counts.missed += range.count
    this.#addHistoryRecord(missedRecord(progress, range, this.#dependencies.environment.wallMs()))
    this.#pending.undelivered.push({ id, instance, missed })
  }

  /** Records that a webhook's dead letters from before `handledBeforeMs` were redriven or deleted. */
  releaseDeadLetters({ id, instance }: Webhook, handledBeforeMs: number): void {
    this.#pending.undelivered.push({ id, instance, handledBeforeMs })
    this.#scheduleCommit()
  }

  /** Disables a webhook if its dead letters or those of its tenant leave no space for another, and returns whether so. */
  disableIfFull(webhook: Webhook): boolean {
    const addedBytes = 1 + (this.#deadLetterBytes.get(webhook.id) ?? 0)
    const isFull = this.#dependencies.store.deadLetterUsage(webhook, addedBytes) > 1
    if (isFull) this.disableWebhook(webhook.id, 'dead_letters_full')
    return isFull
  }

  recordBreakerChange(webhook: Webhook, state: 'opened' | 'closed'): void {
    this.#addHistoryRecord(breakerRecord(webhook, state, this.#dependencies.environment.wallMs()))
    this.#scheduleCommit()
  }

  #addHistoryRecord(record: EffectRecord): void {
    this.#pending.historyRecords.push(record)
    this.#pendingHistoryBytes += record.value!.length
  }

  /** Queues an event for a webhook's status topic. */
  reportStatus({ id, instance }: Webhook, type: StatusEvent['type'], data: object = {}): void {
    this.#pending.statusEvents.push({ id, instance, type, data })
    this.#scheduleCommit()
  }

  disableWebhook(id: string, reason: WebhookPauseReason): void {
    this.#pending.pauses.set(id, reason)
    this.#scheduleCommit()
  }

  /**
   * Records when a webhook's failure streak began. Null ends the streak, and cancels a pending request to
   * disable the webhook for failures.
   */
  setFailingSince(id: string, sinceMs: number | null): void {
    if (sinceMs === null && this.#pending.pauses.get(id) === 'failing') this.#pending.pauses.delete(id)
    this.#pending.failing.set(id, sinceMs)
    this.#scheduleCommit()
  }

  /**
   * Discards the pending status changes of a deleted webhook, so that they cannot affect a new webhook with
   * the same name.
   */
  removeWebhook(id: string): void {
    this.#pending.pauses.delete(id)
    this.#pending.failing.delete(id)
  }

  dropCursor(id: string, cursor: string): void {
    this.#pending.droppedCursors.push({ id, cursor })
    this.#scheduleCommit()
  }

  /**
   * Queues the removal of the stored read offset of a partition that was deleted or that no webhook reads.
   */
  removeSource(source: PartitionId): void {
    this.#pending.removedSources.push(source)
    this.#scheduleCommit()
  }

  /**
   * Queues a record for its dead-letter topic. `onSubmitted` must finish the delivery, so that both are
   * committed in the same command.
   */
  addDeadLetter(delivery: WebhookDelivery, attempt: DeliveryAttempt, onSubmitted: () => void): void {
    const { progress } = delivery
    const { id, webhook } = progress.dispatcher
    const record = webhookDeadLetter(delivery.record!, id, attempt.outcome, this.#dependencies.keyring)
    const historyRecord = attemptRecord(delivery, attempt)
    // The status event is about as large as the history record.
    const byteLength = decodedBytes(record) + 2 * contentBytes(historyRecord)
    const { messageId: message, eventType, number, outcome } = attempt
    const data = { message, event_type: eventType, attempts: number, ...failureFields(outcome) }
    const statusEvent = { id, instance: webhook.instance, type: 'message.dead_lettered', data } as const
    this.#dependencies.store.counts.dead++
    // A webhook that no longer has the topic may belong to a user who cannot read it.
    if (
      byteLength > DEAD_LETTER_BYTES_MAX ||
      !subscribedTopics(webhook.definition).includes(progress.topic)
    ) {
      if (byteLength > DEAD_LETTER_BYTES_MAX) this.recordDiscarded(progress, delivery.record!)
      this.#addHistoryRecord(historyRecord)
      this.#pending.statusEvents.push(statusEvent)
      onSubmitted()
    } else {
      const deadLetter = addressDeadLetter(progress, record)
      const deadLetterBytes = contentBytes(record)
      addTo(this.#deadLetterBytes, id, deadLetterBytes)
      this.disableIfFull(webhook)
      this.#pending.deadLetters.push({
        progress,
        offset: delivery.offset,
        deadLetter,
        historyRecord,
        statusEvent,
        byteLength,
        onSubmitted: () => {
          addTo(this.#deadLetterBytes, id, -deadLetterBytes)
          onSubmitted()
        },
      })
    }
    this.#scheduleCommit()
  }

  #scheduleCommit(delayMs = LINGER_MS): void {
    if (this.#isCommitting || this.#isClosed) return
    this.#isCommitting = true
    this.#dependencies.environment.setTimer(delayMs, () => void this.#commit())
  }

  /**
   * Schedules a commit if scan positions have advanced or dead letters are waiting for their topic. Called
   * periodically, because neither triggers a commit.
   */
  poll(): void {
    if (this.#pending.deadLetters.length > 0 || this.#isSharedOffsetDue) this.#scheduleCommit()
  }

  /**
   * Whether to commit the read offsets that caught-up webhooks share: the commit interval has passed, and at
   * least one has advanced.
   */
  get #isSharedOffsetDue(): boolean {
    return (this.#dueScans()?.length ?? 0) > 0
  }

  /**
   * Returns the webhook partition readers that are ahead of their committed offsets, or null until the commit
   * interval passes.
   */
  #dueScans(): PartitionScanManager[] | null {
    const { environment, scans } = this.#dependencies
    if (environment.monotonicMs() - this.#sharedOffsetsCommittedMs < SHARED_OFFSET_INTERVAL_MS) return null
    return [...scans()].filter((scan) => scan.sharedScan.position > scan.committedOffset)
  }

  async #commit(): Promise<void> {
    if (this.#isClosed) return
    this.#discardAbandoned()
    for (const [progress, discarded] of this.#discarded) this.#logMissed(progress, discarded, discarded)
    this.#discarded.clear()
    const batch = this.#takeBatch()
    const { historyRecords, deadLetters, pauses, failing, droppedCursors, removedSources } = batch
    for (const deadLetter of deadLetters) {
      deadLetter.onSubmitted()
      // If the command is rejected, the dead letter is submitted again, but the delivery must finish only
      // once.
      deadLetter.onSubmitted = () => {}
    }
    const nowMs = this.#dependencies.environment.monotonicMs()
    const dueScans = this.#dueScans()
    const scans = dueScans ?? []
    const { cursorUpdates, partitions, isComplete } = this.#collectCursorUpdates(batch, scans)
    const committedScans = isComplete ? scans : []
    const sharedOffsets = committedScans.map(({ sharedScan: { source, position } }) => ({
      source,
      offset: position,
    }))
    const { decided, committed } = this.#dependencies.submit({
      kind: 'progress',
      cursorUpdates,
      droppedCursors: droppedCursors.filter(
        ({ id, cursor }) => this.#dependencies.progressOf(id, cursor) === undefined,
      ),
      sharedOffsets,
      removedSources,
      pauses: [...pauses].map(([id, reason]) => ({ id, reason })),
      failing: [...failing].map(([id, sinceMs]) => ({ id, sinceMs })),
      historyRecords: [...historyRecords, ...deadLetters.map((entry) => entry.historyRecord)],
      deadLetters: deadLetters.map(({ deadLetter }) => deadLetter),
      statusEvents: [...batch.statusEvents, ...deadLetters.map((entry) => entry.statusEvent)],
      undelivered: [...batch.undelivered, ...deadLetters.map(toUndeliveredChange)],
    })
    const isAccepted = decided?.kind === 'accepted'
    for (const progress of partitions) progress.completeUpdate(isAccepted)
    if (isAccepted) {
      this.#dependencies.store.droppedEventCount += decided.droppedEventCount
      if (dueScans !== null && isComplete) this.#sharedOffsetsCommittedMs = nowMs
      for (const [index, scan] of committedScans.entries())
        scan.committedOffset = sharedOffsets[index]!.offset
      this.#inFlightBytes = historyRecords.reduce((sum, record) => sum + record.value!.length, 0)
      this.#pendingHistoryBytes -= this.#inFlightBytes
    } else {
      for (const progress of partitions) this.#dirty.add(progress)
      this.#requeue(batch)
    }
    await committed
    this.#handleReply(decided)
  }

  /**
   * Schedules the next commit after a reply. An unknown outcome needs no retry: an accepted command is lost
   * only if leadership ends, which stops the worker.
   */
  #handleReply(reply: WebhookReply | undefined): void {
    if (this.#isClosed) return
    const wasFull = this.isFull
    this.#inFlightBytes = 0
    this.#isCommitting = false
    if (reply?.kind === 'missing-topics')
      for (const topic of reply.topics) this.#dependencies.lookups.createTopic(topic, SERVICE_ACTOR)
    if (reply?.kind !== 'accepted') this.#scheduleCommit(RETRY_DELAY_MS)
    else if (this.#hasMore || this.#isSharedOffsetDue) this.#scheduleCommit()
    if (wasFull && !this.isFull) this.#dependencies.onCapacity()
  }

  /** A webhook that lacks any permission copies nothing, because the record may have been read for another webhook. */
  #canWrite({ deadLetter: { owner, topic }, progress }: PendingDeadLetter): boolean {
    const { access, store } = this.#dependencies
    return access.mayWrite(owner, topic) && (progress.isRemoved || !store.denied.has(progress.dispatcher.id))
  }

  /**
   * Returns a function that checks whether the output buffer has capacity for a dead letter. The function returns
   * null if the topic does not exist.
   */
  #createCapacityCheck(): (deadLetter: DeadLetter) => boolean | null {
    const { sourceTopics, saturatedTopics, isOutputFull } = this.#dependencies
    const saturated = saturatedTopics()
    return ({ topic: name, owner }) => {
      const topic = sourceTopics.find(name)
      return topic === null ? null : !saturated.has(topic.topicId) && !isOutputFull(owner?.name)
    }
  }

  get #hasMore(): boolean {
    const { historyRecords, deadLetters, pauses, failing, droppedCursors, removedSources } = this.#pending
    const queuedCount =
      historyRecords.length + droppedCursors.length + removedSources.length + this.#pending.undelivered.length
    const count =
      this.#dirty.size + pauses.size + failing.size + queuedCount + this.#pending.statusEvents.length
    if (count > 0 || deadLetters.length === 0) return count > 0
    const accepts = this.#createCapacityCheck()
    return deadLetters.some((entry) => accepts(entry.deadLetter) === true && this.#canWrite(entry))
  }

  /** Gives up the dead letters that are still blocked although retention has stopped waiting for them. */
  #discardAbandoned(): void {
    const accepts = this.#createCapacityCheck()
    for (const entry of this.#pending.deadLetters.splice(0)) {
      const { progress, offset, deadLetter } = entry
      if (offset < progress.abandonedOffset && (accepts(deadLetter) === null || !this.#canWrite(entry))) {
        this.recordMissed(progress, offset, offset + 1)
        entry.onSubmitted()
      } else this.#pending.deadLetters.push(entry)
    }
  }

  /**
   * Removes as many pending changes as fit in one command. Dead letters wait until their topic exists, has
   * capacity and is writable by their owner.
   */
  #takeBatch(): CommitBatch {
    const { historyRecords, deadLetters, droppedCursors, statusEvents, ...rest } = this.#pending
    const included: PendingDeadLetter[] = []
    const deferred: PendingDeadLetter[] = []
    const partitions = new Set<PartitionProgress>()
    let byteLength = 0
    let isFull = false
    this.#waitingForTopic.clear()
    const accepts = this.#createCapacityCheck()
    for (const entry of deadLetters) {
      const { progress } = entry
      if (!this.#canWrite(entry)) {
        if (progress.isRemoved) {
          entry.onSubmitted()
          continue
        }
        // Another user may have taken over the webhook.
        entry.deadLetter = addressDeadLetter(progress, entry.deadLetter.record)
      }
      const isAccepted = accepts(entry.deadLetter)
      const isWritable = isAccepted === true && this.#canWrite(entry)
      if (isAccepted === null)
        this.#dependencies.lookups.createTopic(entry.deadLetter.topic, entry.deadLetter.owner)
      if (isAccepted === null) this.#waitingForTopic.add(progress.dispatcher.id)
      const addedBytes =
        entry.byteLength + (partitions.has(progress) ? 0 : progress.uncommittedCount * DELIVERY_ENTRY_BYTES)
      // Once a dead letter does not fit, defer all later ones to preserve their order.
      isFull ||= isWritable && included.length > 0 && byteLength + addedBytes > DEAD_LETTER_BATCH_BYTES_MAX
      if (isWritable && !isFull) {
        byteLength += addedBytes
        partitions.add(progress)
        included.push(entry)
      } else deferred.push(entry)
    }
    const isOversized = byteLength > DEAD_LETTER_BATCH_BYTES_MAX
    const historyCount = isOversized ? 0 : countWithin(historyRecords, HISTORY_BYTES_MAX)
    this.#pending = {
      ...emptyChanges(),
      historyRecords: historyRecords.slice(historyCount),
      deadLetters: deferred,
      statusEvents: statusEvents.slice(STATUS_EVENTS_MAX),
      droppedCursors: droppedCursors.slice(DROPPED_CURSORS_MAX),
    }
    return {
      ...rest,
      historyRecords: historyRecords.slice(0, historyCount),
      deadLetters: included,
      statusEvents: statusEvents.slice(0, STATUS_EVENTS_MAX),
      droppedCursors: droppedCursors.slice(0, DROPPED_CURSORS_MAX),
      // Cursors must not advance before the history records are committed. After a crash, an entry may be
      // duplicated but is never lost.
      hasCapacity: !isOversized && historyCount === historyRecords.length,
    }
  }

  /**
   * Collects cursor updates for a batch. Partitions with dead letters in the batch are always included.
   * Changed partitions and the subscribers of `scans` follow while they fit. `isComplete` is true if all were
   * included.
   */
  #collectCursorUpdates({ deadLetters, hasCapacity }: CommitBatch, scans: readonly PartitionScanManager[]) {
    const { store, progressOf } = this.#dependencies
    const cursorUpdates: CursorUpdate[] = []
    const partitions = new Set<PartitionProgress>()
    const sharedScans = new Set<PartitionProgress['scan']>(scans.map(({ sharedScan }) => sharedScan))
    const deadLetterPartitions = deadLetters.map(({ progress }) => progress)
    let bytesLeft = hasCapacity ? CURSOR_UPDATES_BYTES_MAX : 0
    for (const group of [
      deadLetterPartitions,
      this.#dirty,
      ...scans.map(({ sharedScan }) => sharedScan.subscriptions.subscribers()),
    ])
      for (const progress of group) {
        if (partitions.has(progress)) continue
        if (bytesLeft <= 0 && group !== deadLetterPartitions)
          return { cursorUpdates, partitions, isComplete: false }
        partitions.add(progress)
        this.#dirty.delete(progress)
        // The progress of a deleted webhook must not apply to a new webhook with the same name.
        if (progressOf(progress.dispatcher.id, progress.name) !== progress) continue
        const update = progress.prepareUpdate(
          store.get(progress.dispatcher.id)?.cursors.get(progress.name),
          store.sharedOffsetOf(progress.source) ?? 0,
          sharedScans.has(progress.scan),
        )
        if (update === null) continue
        cursorUpdates.push(update)
        if (group !== deadLetterPartitions)
          bytesLeft -=
            CURSOR_UPDATE_BYTES +
            update.id.length +
            (update.upserted.length + update.finished.length) * DELIVERY_ENTRY_BYTES
      }
    return { cursorUpdates, partitions, isComplete: true }
  }

  #requeue(batch: PendingChanges): void {
    const newer = this.#pending
    this.#pending = {
      historyRecords: [...batch.historyRecords, ...newer.historyRecords],
      deadLetters: [...batch.deadLetters, ...newer.deadLetters],
      statusEvents: [...batch.statusEvents, ...newer.statusEvents],
      pauses: new Map([...batch.pauses, ...newer.pauses]),
      failing: new Map([...batch.failing, ...newer.failing]),
      droppedCursors: [...batch.droppedCursors, ...newer.droppedCursors],
      removedSources: [...batch.removedSources, ...newer.removedSources],
      undelivered: [...batch.undelivered, ...newer.undelivered],
    }
  }
}

function addressDeadLetter(progress: PartitionProgress, record: EffectRecord): DeadLetter {
  const { definition, owner } = progress.dispatcher.webhook
  return { topic: webhookDeadLetterTopic(definition, progress.topic), record, origin: progress.source, owner }
}

function toUndeliveredChange({
  statusEvent: { id, instance },
  deadLetter,
}: PendingDeadLetter): UndeliveredChange {
  return { id, instance, deadLetterBytes: contentBytes(deadLetter.record) }
}

function emptyChanges(): PendingChanges {
  return {
    historyRecords: [],
    deadLetters: [],
    statusEvents: [],
    pauses: new Map(),
    failing: new Map(),
    droppedCursors: [],
    removedSources: [],
    undelivered: [],
  }
}

/**
 * Returns how many leading records it takes to reach `bytesMax`, including the record that crosses the limit.
 */
function countWithin(records: readonly EffectRecord[], bytesMax: number): number {
  let bytesLeft = bytesMax
  let count = 0
  while (count < records.length && bytesLeft > 0) bytesLeft -= contentBytes(records[count++]!)
  return count
}
