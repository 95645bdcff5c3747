import { getOrCreate } from '../../../base/collections.ts'
import type { PendingRequest } from '../../../base/http-sender.ts'
import { RoundRobin } from '../../../base/round-robin.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { PeriodicTask } from '../../../base/timing.ts'
import { type Uuid, ZERO_UUID } from '../../../base/uuid.ts'
import type { SourceTopic } from '../../../state-machine/service/input/source-topics.ts'
import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import { SERVICE_ACTOR } from '../../../state-machine/service/service-access.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import type { ServiceWorker, WorkerContext } from '../../../state-machine/service/service-worker.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../attempts-topic.ts'
import { redactingSender } from '../credentials.ts'
import { subscribedTopics } from '../definition.ts'
import { webhookDenialReason } from '../permissions.ts'
import type { Webhook, WebhookCommand, WebhookReply } from '../state/commands.ts'
import { parseDeadLetterCursor } from '../state/replays.ts'
import { type StoredWebhook, UNFINISHED_DELIVERY_BYTES, type WebhookStore } from '../state/webhook-store.ts'
import { unsupportedSetting } from '../validate-webhook.ts'
import { WebhookCipher } from '../webhook-cipher.ts'
import { PartitionProgress } from './partition-progress.ts'
import { type PartitionScanDependencies, PartitionScanManager } from './partition-scan.ts'
import { ProgressCommitter } from './progress-committer.ts'
import { DeliveryRecordCache } from './record-cache.ts'
import { RecordExpiry } from './record-expiry.ts'
import { RecordLoader } from './record-loader.ts'
import { WebhookDispatcher } from './webhook-dispatcher.ts'

/** The time per event loop iteration for signing and starting requests. */
const SEND_TIME_SLICE_MS = 2

/** The worker's runtime state for one webhook. */
interface RunningWebhook {
  /**
   * The entry in the store. A different object under the same name means that the webhook was deleted and
   * recreated.
   */
  readonly stored: StoredWebhook
  readonly dispatcher: WebhookDispatcher
  /** The progress in each partition and replay, by cursor name. */
  readonly partitions: Map<string, PartitionProgress>
}

/** A partition, and the name of its topic. */
interface NamedPartition {
  readonly source: PartitionId
  readonly topic: string
  readonly deadLetters?: PartitionProgress['deadLetters']
}

/** The interval between checks for new topics and added partitions. */
const POLL_INTERVAL_MS = 500
const POLLS_PER_INDEX_UPDATE = 4

/**
 * Delivers the webhooks of one service partition while this broker is its leader. Progress is tracked in
 * memory and committed in batches. After a failover, uncommitted deliveries are sent again.
 */
export class WebhookWorker implements ServiceWorker {
  readonly #store: WebhookStore
  readonly #context: WorkerContext<WebhookCommand, WebhookReply>
  readonly #cipher: WebhookCipher
  /** The IDs of the encryption keys that were available when decryption of webhook secrets was last tried. */
  #keyIds = ''
  #undecryptableCount = 0
  readonly #committer: ProgressCommitter
  readonly #expiry: RecordExpiry
  readonly #loader: RecordLoader
  readonly #records: DeliveryRecordCache
  readonly #pendingRequests = new Set<PendingRequest>()
  readonly #sends: RoundRobin
  readonly #redactions: RoundRobin
  readonly #readyTotal = { count: 0 }
  readonly #scanDependencies: PartitionScanDependencies
  readonly #running = new Map<string, RunningWebhook>()
  readonly #scans = new Map<string, PartitionScanManager>()
  /** The names of the webhooks that have changed and need to be reconciled. */
  readonly #changed = new Set<string>()
  /** The changed webhooks that a user has resumed or replayed. */
  readonly #restarted = new WeakSet<StoredWebhook>()
  /** The latest metadata of each subscribed topic, or null for a topic that does not exist. */
  readonly #topics = new Map<string, SourceTopic | null>()
  /** Whether a webhook was changed or deleted, which may have left a topic without subscribers. */
  #shouldPruneTopics = false
  readonly #pollTask: PeriodicTask
  #pollCount = 0
  /**
   * Topics that cursors refer to and that are missing from this broker's metadata. They may be new or
   * deleted.
   */
  #unknownTopics = new Set<Uuid>()
  /** Topics that a read barrier has confirmed as deleted, while their cursors are being dropped. */
  #deletedTopics = new Set<Uuid>()
  #isConfirming = false
  /** The version of the permissions against which the webhooks were last checked. */
  #accessVersion: number
  /** Whether the existing webhooks have been loaded, so that any further webhook counts as newly created. */
  #hasStarted = false
  #isClosed = false

  constructor(store: WebhookStore, context: WorkerContext<WebhookCommand, WebhookReply>) {
    this.#store = store
    this.#context = context
    this.#cipher = new WebhookCipher(context.keyring)
    this.#records = new DeliveryRecordCache(store.memory.cache)
    this.#accessVersion = context.access.version
    const { environment, keyring, lookups, sourceTopics } = context
    this.#loader = new RecordLoader(lookups, environment, keyring)
    this.#sends = new RoundRobin(environment, SEND_TIME_SLICE_MS)
    this.#redactions = new RoundRobin(environment, SEND_TIME_SLICE_MS)
    this.#committer = new ProgressCommitter({
      ...context,
      store,
      progressOf: (id, cursor) => this.#running.get(id)?.partitions.get(cursor),
      scans: () => this.#scans.values(),
      onCapacity: () => {
        for (const { dispatcher } of this.#running.values()) dispatcher.dispatch()
      },
    })
    this.#scanDependencies = {
      sourceTopics,
      lookups,
      cache: store.memory.cache,
      environment,
      keyring,
      onPositionChanged: (progress) => this.#committer.markDirty(progress),
      onRecordsMissed: (progress, end) => this.#committer.recordMissed(progress, progress.position, end),
    }
    this.#expiry = new RecordExpiry({
      ...context,
      store,
      committer: this.#committer,
      running: this.#running,
      scans: this.#scans,
    })
    store.retention = this.#expiry
    store.onChange = (id) => this.#markChanged(id)
    store.onRestart = (stored) => this.#restarted.add(stored)
    store.canDecrypt = (webhook) => this.#cipher.decrypt(webhook) !== null
    store.remainderOf = (id, cursor) => this.#running.get(id)?.partitions.get(cursor)?.remainder()
    store.statusOf = (id) => this.#running.get(id)?.dispatcher.status ?? null
    this.#pollTask = new PeriodicTask(environment, POLL_INTERVAL_MS, () => this.#poll())
    void this.#start()
  }

  /** Creates the dispatchers in time slices. Reading starts for all at once, because they share an offset. */
  async #start(): Promise<void> {
    const timeSlice = new TimeSlice(this.#context.environment)
    for (const [id, stored] of this.#store.entries()) {
      if (this.#runningOf(id, stored) !== null) this.#changed.add(id)
      if (timeSlice.isExpired) await timeSlice.next()
      if (this.#isClosed) return
    }
    this.#hasStarted = true
    this.#poll()
    this.#pollTask.start()
  }

  close(): void {
    this.#isClosed = true
    this.#pollTask.close()
    this.#expiry.close()
    this.#committer.close()
    this.#loader.close()
    for (const scans of this.#scans.values()) scans.close()
    for (const { dispatcher } of this.#running.values()) dispatcher.close()
    // Abort the requests in flight. The next leader resends them and then later records, so a late arrival
    // would break the order.
    for (const request of this.#pendingRequests) request.abort()
  }

  /**
   * Schedules the reconciliation of a changed webhook for after the current command has been fully applied.
   */
  #markChanged(id: string): void {
    if (this.#changed.size === 0) this.#context.environment.defer(() => this.#reconcileChanged())
    this.#changed.add(id)
  }

  /**
   * Periodically checks for created, expanded and deleted topics, and for changed permissions and encryption
   * keys.
   */
  #poll(): void {
    for (const name of this.#topics.keys()) this.#refreshTopic(name)
    if (this.#unknownTopics.size > 0 && !this.#isConfirming) void this.#confirmDeletions()
    if (this.#accessVersion !== this.#context.access.version) void this.#checkPermissions()
    this.#checkKeys()
    this.#reconcileChanged()
    if (this.#shouldPruneTopics) this.#pruneUnusedTopics()
    this.#committer.poll()
    if (this.#running.size > 0 && this.#pollCount++ % POLLS_PER_INDEX_UPDATE === 0) this.#updateAttemptIndex()
  }

  /** Keeps the index of the attempts topic current, so that a search does not have to wait for it. */
  #updateAttemptIndex(): void {
    const { sourceTopics } = this.#context
    const topicId = sourceTopics.find(WEBHOOK_ATTEMPTS_TOPIC)?.topicId
    const search = { keys: [], startOffset: 0, endOffset: 0, limit: 1 }
    if (topicId !== undefined)
      void sourceTopics.findByKeys({ topicId, partition: 0 }, search, () => [SERVICE_ACTOR])
  }

  /**
   * Pauses and resumes webhooks after permissions have changed. Dispatchers stop sending immediately, without
   * waiting for this.
   */
  async #checkPermissions(): Promise<void> {
    this.#accessVersion = this.#context.access.version
    const timeSlice = new TimeSlice(this.#context.environment)
    for (const [id, { stored, dispatcher }] of this.#running) {
      if (this.#isClosed) return
      if (this.#isDenied(stored.webhook) === this.#store.denied.has(id)) dispatcher.dispatch()
      else this.#markChanged(id)
      if (timeSlice.isExpired) await timeSlice.next()
    }
  }

  readonly #isDenied = (webhook: Webhook): boolean =>
    webhookDenialReason(webhook, this.#context.access.denialOf) !== null

  /**
   * Retries the webhooks that could not be decrypted when a key arrives, and logs when there are more of
   * them.
   */
  #checkKeys(): void {
    const { keyring, logger } = this.#context
    const { undecryptable } = this.#store
    const keyIds = keyring.keyIds.join()
    if (keyIds !== this.#keyIds) for (const id of undecryptable) this.#changed.add(id)
    else if (undecryptable.size > this.#undecryptableCount)
      logger.error(
        'webhooks were paused because their secrets cannot be decrypted; restore the secrets key, or set their secrets again',
        { count: undecryptable.size, example: undecryptable.values().next().value, keyIds },
      )
    if (keyIds === this.#keyIds) this.#undecryptableCount = undecryptable.size
    this.#keyIds = keyIds
  }

  /**
   * Returns the webhook as its dispatcher sees it: decrypted, and paused while a permission or the secrets
   * key is missing.
   */
  #effectiveWebhook(stored: Webhook): Webhook {
    const { denied, undecryptable } = this.#store
    const isDenied = this.#isDenied(stored)
    if (isDenied) denied.add(stored.id)
    else denied.delete(stored.id)
    const decrypted = this.#cipher.decrypt(stored)
    if (decrypted === null) undecryptable.add(stored.id)
    else undecryptable.delete(stored.id)
    const webhook = decrypted ?? stored
    const isPaused = isDenied || decrypted === null
    return isPaused ? { ...webhook, pause: webhook.pause ?? { reason: 'paused', atMs: 0 } } : webhook
  }

  /** Drops the cursors of unknown topics once current metadata shows that the topics were deleted. */
  async #confirmDeletions(): Promise<void> {
    const { lookups, sourceTopics } = this.#context
    const topicIds = [...this.#unknownTopics]
    this.#isConfirming = true
    const isCurrent = await sourceTopics.passBarrier()
    this.#isConfirming = false
    if (!isCurrent) return
    this.#unknownTopics = new Set()
    this.#deletedTopics = new Set(topicIds.filter((topicId) => lookups.configOf(topicId) === null))
    for (const [id] of this.#store.entries()) this.#changed.add(id)
    this.#reconcileChanged()
    this.#deletedTopics.clear()
  }

  /**
   * Returns whether an unused cursor can be dropped, because its topic was deleted or removed from the
   * webhook.
   */
  #isObsolete({ definition }: Webhook, { topicId }: PartitionId): boolean {
    // The cursor may be for a partition that was added after this broker last updated its metadata.
    if (subscribedTopics(definition).some((name) => this.#topics.get(name)?.topicId === topicId)) return false
    if (this.#deletedTopics.has(topicId) || this.#context.lookups.configOf(topicId) !== null) return true
    this.#unknownTopics.add(topicId)
    return false
  }

  /**
   * Returns a topic's current metadata. If it has changed, marks all subscribed webhooks before any record is
   * read, so that they start together.
   */
  #refreshTopic(name: string): SourceTopic | null {
    const cached = this.#topics.get(name)
    const found = this.#context.sourceTopics.find(name)
    this.#topics.set(name, found)
    if (cached === undefined) return found
    if (found?.topicId === cached?.topicId && found?.partitionCount === cached?.partitionCount) return found
    if (cached !== null && found?.topicId !== cached.topicId) this.#closeTopic(cached.topicId)
    for (const [id, stored] of this.#store.entries())
      if (topicsReadBy(stored).includes(name)) this.#changed.add(id)
    return found
  }

  /** Stops reading the topics that no webhook subscribes to, and frees the backlogs of removed webhooks. */
  #pruneUnusedTopics(): void {
    this.#shouldPruneTopics = false
    for (const { backlogs } of this.#scans.values()) backlogs.prune()
    const subscribed = new Set<string>()
    for (const [, stored] of this.#store.entries())
      for (const name of topicsReadBy(stored)) subscribed.add(name)
    for (const [name, cached] of this.#topics) {
      if (subscribed.has(name)) continue
      this.#topics.delete(name)
      if (cached !== null) this.#closeTopic(cached.topicId)
    }
  }

  #closeTopic(topicId: Uuid): void {
    this.#loader.cancelTopic(topicId)
    for (const [key, scans] of this.#scans) {
      if (scans.sharedScan.source.topicId !== topicId) continue
      scans.close()
      this.#scans.delete(key)
      this.#committer.removeSource(scans.sharedScan.source)
    }
  }

  #reconcileChanged(): void {
    if (this.#isClosed || !this.#hasStarted) return
    this.#shouldPruneTopics ||= this.#changed.size > 0
    // The set can grow during this loop.
    for (const id of this.#changed) {
      this.#changed.delete(id)
      const stored = this.#store.get(id)
      if (stored === undefined) this.#stopWebhook(id)
      else this.#reconcileWebhook(id, stored)
    }
  }

  #stopWebhook(id: string): void {
    const running = this.#running.get(id)
    if (running === undefined) return
    for (const progress of running.partitions.values()) {
      progress.scan?.leave(progress)
      progress.isRemoved = true
    }
    this.#store.denied.delete(id)
    this.#store.undecryptable.delete(id)
    running.dispatcher.close()
    this.#running.delete(id)
    this.#committer.removeWebhook(id)
  }

  /** Returns a webhook's runtime state, which it creates if necessary, or null if this broker cannot run it. */
  #runningOf(id: string, stored: StoredWebhook): RunningWebhook | null {
    const { definition } = this.#cipher.decrypt(stored.webhook) ?? stored.webhook
    // Validate only a changed definition. It may have thousands of conditions, and this runs whenever a topic
    // gains partitions.
    const reason =
      this.#running.get(id)?.dispatcher.webhook.definition === definition
        ? null
        : unsupportedSetting(definition)
    if (reason !== null) {
      this.#stopWebhook(id)
      const fields = { webhook: id, reason }
      this.#context.logger.error(
        'webhook delivery stopped: the definition uses a setting from a newer Millrace version; upgrade this broker',
        fields,
      )
      return null
    }
    if (this.#running.get(id)?.stored !== stored) this.#stopWebhook(id)
    return getOrCreate(this.#running, id, () => ({
      stored,
      dispatcher: this.#createDispatcher(this.#effectiveWebhook(stored.webhook)),
      partitions: new Map(),
    }))
  }

  #reconcileWebhook(id: string, stored: StoredWebhook): void {
    const running = this.#runningOf(id, stored)
    if (running === null) return
    const { dispatcher, partitions } = running
    const previousFilter = dispatcher.filter
    const desired = this.#sourcesOf(stored)
    for (const [name, progress] of partitions) {
      if (desired.has(name)) continue
      if (this.#isObsolete(stored.webhook, progress.source)) this.#committer.recordDropped(progress)
      progress.scan?.leave(progress)
      dispatcher.removePartition(progress)
      partitions.delete(name)
    }
    // Update only after removing partitions: the new URL may belong to an owner who cannot read the removed
    // topics.
    dispatcher.update(this.#effectiveWebhook(stored.webhook))
    for (const [name, { source }] of stored.cursors)
      if (!desired.has(name) && this.#isObsolete(stored.webhook, source)) this.#committer.dropCursor(id, name)
    for (const [name, partition] of desired)
      if (!partitions.has(name))
        partitions.set(name, this.#createProgress(stored, dispatcher, name, partition))
    for (const progress of partitions.values())
      this.#reconcileScan(progress, dispatcher.filter !== previousFilter)
    if (this.#restarted.delete(stored)) dispatcher.restart()
  }

  /** Starts or stops reading a partition, depending on whether its webhook is paused. */
  #reconcileScan(progress: PartitionProgress, hasFilterChanged: boolean): void {
    // A cursor lists its dead letters, so there is nothing to scan.
    if (progress.deadLetters !== null) return
    const scans = this.#scansOf(progress)
    const { id, webhook } = progress.dispatcher
    const isStopped = progress.isExpiring ? this.#store.denied.has(id) : webhook.pause !== null
    // A scan that catches up may hold a page that was selected with the previous filter.
    if (hasFilterChanged && !progress.isExpiring) progress.scan?.leave(progress)
    if (isStopped) scans.stopReading(progress)
    else if (progress.scan === null) scans.startReading(progress)
    // Rejoin, because subscribers are indexed by their filter.
    else if (hasFilterChanged) progress.scan.join(progress)
  }

  #createDispatcher(webhook: Webhook): WebhookDispatcher {
    const { environment, sender } = this.#context
    const dispatcher: WebhookDispatcher = new WebhookDispatcher(webhook, this.#hasStarted, {
      pending: this.#pendingRequests,
      environment,
      sender: redactingSender(
        sender,
        () => dispatcher.webhook.definition,
        (redact) => this.#redactions.add(String(webhook.id), redact),
      ),
      loader: this.#loader,
      committer: this.#committer,
      records: this.#records,
      canGrow: (webhook, count) => this.#store.canGrow(webhook, count),
      hasSpareMemory: (webhook, count) =>
        this.#store.hasSpareMemory(webhook, count * UNFINISHED_DELIVERY_BYTES),
      partitions: () => this.#running.get(webhook.id)?.partitions.values() ?? [],
      readyTotal: this.#readyTotal,
      sends: this.#sends,
      isDenied: this.#isDenied,
      isErased: this.#context.isErased,
    })
    dispatcher.onCapacity = () => {
      for (const { scan } of this.#running.get(webhook.id)?.partitions.values() ?? []) scan?.wake()
    }
    return dispatcher
  }

  /** Returns the partitions that a webhook reads or replays, by cursor name. */
  #sourcesOf({ webhook, cursors }: StoredWebhook): ReadonlyMap<string, NamedPartition> {
    const desired = new Map<string, NamedPartition>()
    const names = new Map<Uuid, string>()
    for (const topic of subscribedTopics(webhook.definition)) {
      const found = this.#refreshTopic(topic)
      if (found === null) continue
      names.set(found.topicId, topic)
      for (let partition = 0; partition < found.partitionCount; partition++) {
        const source = { topicId: found.topicId, partition }
        desired.set(partitionKey(source), { source, topic })
      }
    }
    for (const [name, { source, endOffset }] of cursors) {
      if (endOffset === null) continue
      const letters = parseDeadLetterCursor(name)
      const topic = letters?.topic ?? names.get(source.topicId)
      if (topic === undefined || !subscribedTopics(webhook.definition).includes(topic)) continue
      if (letters !== null && this.#refreshTopic(letters.deadLetterTopic)?.topicId !== source.topicId)
        continue
      // Dead letters are delivered even if their source topic was deleted.
      const topicId = this.#topics.get(topic)?.topicId ?? ZERO_UUID
      desired.set(name, { source, topic, deadLetters: letters && { ...letters, topicId } })
    }
    return desired
  }

  #createProgress(
    { cursors }: StoredWebhook,
    dispatcher: WebhookDispatcher,
    name: string,
    { source, topic, deadLetters }: NamedPartition,
  ): PartitionProgress {
    const existing = cursors.get(name)
    // A partition without a cursor was created after the webhook, so all of its records are delivered.
    const nextOffset = this.#store.sharedOffsetOf(source) ?? 0
    const cursor = existing ?? { source, nextOffset, endOffset: null, isDetached: false }
    const position = existing === undefined ? cursor.nextOffset : this.#store.positionOf(existing)
    const progress = new PartitionProgress(dispatcher, name, topic, cursor, position, deadLetters)
    if (existing !== undefined) dispatcher.restore(progress, existing.unfinished)
    return progress
  }

  #scansOf({ source, topic, position }: PartitionProgress): PartitionScanManager {
    return getOrCreate(this.#scans, partitionKey(source), () => {
      const offset = this.#store.sharedOffsetOf(source) ?? position
      return new PartitionScanManager(this.#scanDependencies, source, topic, offset)
    })
  }
}

/** Returns the topics that a webhook subscribes to, and the dead-letter topics from which it redelivers. */
function topicsReadBy({ webhook, replays }: StoredWebhook): readonly string[] {
  const deadLetterTopics = [...replays].flatMap((name) => parseDeadLetterCursor(name)?.deadLetterTopic ?? [])
  return [...subscribedTopics(webhook.definition), ...deadLetterTopics]
}
