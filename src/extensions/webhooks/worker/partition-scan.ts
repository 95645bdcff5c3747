import { TimeSlice } from '../../../base/time-slice.ts'
import { Wakeup } from '../../../base/timing.ts'
import type { Reader, SourcePage, SourceTopics } from '../../../state-machine/service/input/source-topics.ts'
import type { PartitionId, SourceRecord } from '../../../state-machine/service/service-machine.ts'
import { type BacklogDependencies, BacklogIndex } from './backlog-index.ts'
import { withoutForgedHeaders } from './broker-headers.ts'
import type { PartitionProgress } from './partition-progress.ts'
import { SubscriptionIndex } from './subscription-index.ts'

export interface PartitionScanDependencies extends BacklogDependencies {
  /**
   * Called when a webhook joins or leaves the shared scan or reaches the end of a replay, so that its
   * position is committed.
   */
  onPositionChanged(progress: PartitionProgress): void
  /** Called when retention has deleted the records from a webhook's position to `endOffset`. */
  onRecordsMissed(progress: PartitionProgress, endOffset: number): void
}

type ScanPorts = Omit<PartitionScanDependencies, 'sourceTopics' | 'lookups' | 'cache'> & {
  readonly sourceTopics: Pick<SourceTopics, 'longPoll'>
}

/** How long a shared scan waits for webhooks whose queues are full before it continues without them. */
const DETACH_TIMEOUT_MS = 500
const RETRY_DELAY_MS = 200

/**
 * Reads one partition once on behalf of all webhooks at the same position, and passes each record to those
 * whose filters match.
 */
export class PartitionScan {
  readonly source: PartitionId
  readonly topic: string
  position: number
  readonly subscriptions = new SubscriptionIndex()
  /** The subscribers whose webhooks cannot accept more records. */
  readonly #fullSubscribers = new Set<PartitionProgress>()
  readonly #dependencies: ScanPorts
  /**
   * The partition reader that caught-up webhooks share, and that this reader is catching up with. Null for
   * the shared reader itself and for replays.
   */
  readonly #sharedScan: PartitionScan | null
  /** Finds another reader for a webhook that cannot keep up, or that has passed its expired records. */
  readonly #detach: (progress: PartitionProgress) => void
  /** For a scan of expired records, the offset at which they end. Otherwise null. */
  readonly #expiredOffset: number | null
  readonly #firstPosition: number
  #hasStarted = false
  #isRunning = false
  #isClosed = false
  readonly #wakeup = new Wakeup()

  constructor(
    dependencies: ScanPorts,
    source: PartitionId,
    topic: string,
    position: number,
    sharedScan: PartitionScan | null,
    detach: (progress: PartitionProgress) => void,
    expiredOffset: number | null = null,
  ) {
    this.#expiredOffset = expiredOffset
    this.#dependencies = dependencies
    this.source = source
    this.topic = topic
    this.position = position
    this.#firstPosition = position
    this.#sharedScan = sharedScan
    this.#detach = detach
  }

  /** Whether the scan has no subscribers. */
  get isIdle(): boolean {
    return this.subscriptions.size === 0
  }

  /** The lowest offset at which a webhook can join this partition reader without missing records. */
  get firstPosition(): number {
    return this.#hasStarted ? this.position : this.#firstPosition
  }

  /**
   * Subscribes a webhook that has been offered all records before its position. If it is already subscribed,
   * reindexes its filter.
   */
  join(progress: PartitionProgress): void {
    if (this.subscriptions.has(progress)) this.leave(progress)
    if (this.#hasStarted) {
      if (this.isIdle) this.position = Math.max(this.position, progress.position)
    } else this.position = this.isIdle ? progress.position : Math.min(this.position, progress.position)
    progress.scan = this
    this.subscriptions.add(progress)
    if (progress.isFull) this.#fullSubscribers.add(progress)
    // The scan may be waiting for a full subscriber, which must not block the new subscriber.
    this.wake()
    if (!this.#isRunning && !this.#isClosed) void this.#run()
  }

  leave(progress: PartitionProgress): void {
    this.subscriptions.delete(progress)
    this.#fullSubscribers.delete(progress)
    progress.scan = null
    this.wake()
  }

  close(): void {
    this.#isClosed = true
    this.wake()
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    const timeSlice = new TimeSlice(this.#dependencies.environment)
    // Yield first, so that all webhooks that join in this event loop iteration start together.
    await timeSlice.next()
    while (!this.#isClosed && !this.isIdle) {
      await this.#waitForCapacity()
      if (this.#isClosed || this.isIdle) break
      const { position } = this
      // From here on the position never decreases. Otherwise the read could wait for new records while older
      // ones are available.
      this.#hasStarted = true
      const page = await this.#dependencies.sourceTopics.longPoll(this.source, position, () => this.#actors())
      // A subscriber that joined during the read may be full.
      await this.#waitForCapacity()
      if (this.#isClosed) break
      if (page === null) await this.#wakeup.waitAtMost(this.#dependencies.environment, RETRY_DELAY_MS)
      else if (position === this.position) await this.#offerPage(page, timeSlice)
      if (timeSlice.isExpired) await timeSlice.next()
    }
    this.#isRunning = false
  }

  *#actors(): Iterable<Reader> {
    for (const progress of this.subscriptions.subscribers()) yield progress.actor
  }

  /**
   * Offers a page of records to the subscribers, yielding to the event loop as needed. Subscribers that join
   * or leave meanwhile do so at `position`.
   */
  async #offerPage({ startOffset, endOffset, records }: SourcePage, timeSlice: TimeSlice): Promise<void> {
    const firstOffset = Math.min(startOffset, this.#endOffset)
    if (firstOffset > this.position) {
      for (const progress of this.subscriptions.subscribers())
        if (progress.position < firstOffset) this.#dependencies.onRecordsMissed(progress, firstOffset)
      this.position = firstOffset
    }
    for (const record of records) {
      if (record.offset >= this.#endOffset) break
      if (record.offset < this.position) continue
      this.#offer({ source: this.source, topic: this.topic, ...record })
      this.position = record.offset + 1
      // A page of dead letters for each of many webhooks would take too much memory.
      if (this.#expiredOffset !== null && this.#fullSubscribers.size > 0) await this.#waitForCapacity()
      else if (timeSlice.isExpired) await timeSlice.next()
      else continue
      if (this.#isClosed || this.isIdle) return
    }
    this.position = Math.max(this.position, Math.min(this.#endOffset, endOffset))
    if (this.position >= this.#endOffset) this.#finish()
  }

  /**
   * The offset at which this scan stops: the shared scan's position when catching up, the end of a replay or
   * of the expired records, or otherwise infinity.
   */
  get #endOffset(): number {
    if (this.#expiredOffset !== null) return this.#expiredOffset
    if (this.#sharedScan !== null) return this.#sharedScan.position
    const [progress] = this.subscriptions.subscribers()
    return progress?.endOffset ?? Number.POSITIVE_INFINITY
  }

  #finish(): void {
    for (const progress of [...this.subscriptions.subscribers()]) {
      this.leave(progress)
      if (this.#expiredOffset !== null) this.#detach(progress)
      if (this.#sharedScan !== null) {
        progress.setDetached(false)
        this.#sharedScan.join(progress)
      }
      this.#dependencies.onPositionChanged(progress)
    }
  }

  #offer(stored: SourceRecord): void {
    const record = withoutForgedHeaders(stored, this.#dependencies.keyring)
    for (const progress of this.subscriptions.recipientsOf(
      record,
      ({ position }) => record.offset >= position,
    )) {
      progress.dispatcher.offer(progress, record)
      if (progress.isFull) this.#fullSubscribers.add(progress)
    }
  }

  /**
   * Waits until all webhooks on this partition reader can accept records. Unless all are full, the full ones
   * get their own readers: immediately if they are at most half, and otherwise after `DETACH_TIMEOUT_MS`.
   */
  async #waitForCapacity(): Promise<void> {
    const { environment } = this.#dependencies
    const deadlineMs = environment.monotonicMs() + DETACH_TIMEOUT_MS
    while (!this.#isClosed) {
      for (const progress of this.#fullSubscribers)
        if (!progress.isFull) this.#fullSubscribers.delete(progress)
      const fullCount = this.#fullSubscribers.size
      if (fullCount === 0) return
      const { size } = this.subscriptions
      const nowMs = environment.monotonicMs()
      // Dead letters are committed in batches, so even a webhook that keeps up with them is often full.
      const isMinority = fullCount * 2 <= size && this.#expiredOffset === null
      if (fullCount < size && (isMinority || nowMs >= deadlineMs)) {
        for (const progress of this.#fullSubscribers) {
          this.leave(progress)
          this.#detach(progress)
        }
        return
      }
      if (fullCount === size) await this.#wakeup.wait()
      else await this.#wakeup.waitAtMost(this.#dependencies.environment, deadlineMs - nowMs)
    }
  }

  /** Wakes a waiting scan, such as after a webhook has regained capacity or changed its filter. */
  wake(): void {
    this.#wakeup.wake()
  }
}

/**
 * Manages the readers of one partition: a scan that all caught-up webhooks share, and a dedicated scan for
 * each lagging webhook or replay. Lagging webhooks share their reads through `backlogs`.
 */
export class PartitionScanManager {
  readonly sharedScan: PartitionScan
  readonly backlogs: BacklogIndex
  readonly #dependencies: PartitionScanDependencies
  readonly #dedicatedScans = new Set<PartitionScan>()
  /** The offset last submitted for commit for the partition reader that caught-up webhooks share. */
  committedOffset: number

  constructor(dependencies: PartitionScanDependencies, source: PartitionId, topic: string, position: number) {
    this.#dependencies = dependencies
    this.committedOffset = position
    this.backlogs = new BacklogIndex(dependencies, source, topic)
    const ports = this.#portsWith((_, offset, readers) => this.backlogs.read('longPoll', offset, readers))
    this.sharedScan = new PartitionScan(ports, source, topic, position, null, (progress) =>
      this.#detach(progress),
    )
  }

  /** Starts reading for a webhook at its position, on the shared scan if possible. */
  startReading(progress: PartitionProgress): void {
    if (progress.endOffset !== null) this.#startDedicatedScan(progress, null)
    else if (!progress.isDetached && progress.position >= this.sharedScan.firstPosition)
      this.sharedScan.join(progress)
    else if (
      progress.position === this.sharedScan.position ||
      (this.sharedScan.isIdle && progress.position > this.sharedScan.position)
    ) {
      progress.setDetached(false)
      this.#dependencies.onPositionChanged(progress)
      this.sharedScan.join(progress)
    } else this.#detach(progress)
  }

  /**
   * Reads up to `offset` for webhooks that are behind it, even if they are paused or full, so that they dead-letter
   * their records. Each then continues as before. The webhooks share the read, because a topic can have thousands.
   */
  readExpired(progresses: readonly PartitionProgress[], offset: number): void {
    const { source, topic } = this.sharedScan
    const onLeft = (progress: PartitionProgress): void => {
      progress.isExpiring = false
      progress.markMoved()
      if (progress.position < offset) this.readExpired([progress], offset)
      else if (progress.dispatcher.webhook.pause === null) this.startReading(progress)
    }
    const scan = new PartitionScan(this.#dependencies, source, topic, offset, null, onLeft, offset)
    this.#addDedicatedScan(scan)
    for (const progress of progresses) {
      this.stopReading(progress)
      progress.isExpiring = true
      scan.join(progress)
    }
  }

  /** Stops reading for a paused webhook. Detaches it from the shared offset, so that it skips no records. */
  stopReading(progress: PartitionProgress): void {
    progress.scan?.leave(progress)
    progress.isExpiring = false
    if (progress.endOffset !== null) return
    this.backlogs.track(progress)
    progress.setDetached(true)
    this.#dependencies.onPositionChanged(progress)
  }

  close(): void {
    this.backlogs.prune(true)
    this.sharedScan.close()
    for (const scan of this.#dedicatedScans) scan.close()
  }

  #detach(progress: PartitionProgress): void {
    progress.setDetached(true)
    this.#dependencies.onPositionChanged(progress)
    this.backlogs.track(progress)
    this.#startDedicatedScan(progress, this.sharedScan)
  }

  #startDedicatedScan(progress: PartitionProgress, sharedScan: PartitionScan | null): void {
    const { source, topic } = this.sharedScan
    const ports =
      sharedScan === null
        ? this.#dependencies
        : this.#portsWith(() => this.backlogs.catchUp(progress, sharedScan.position))
    const scan = new PartitionScan(ports, source, topic, progress.position, sharedScan, () => {})
    this.#addDedicatedScan(scan)
    scan.join(progress)
  }

  #portsWith(longPoll: SourceTopics['longPoll']): ScanPorts {
    return { ...this.#dependencies, sourceTopics: { longPoll } }
  }

  #addDedicatedScan(added: PartitionScan): void {
    for (const scan of this.#dedicatedScans) if (scan.isIdle) this.#dedicatedScans.delete(scan)
    this.#dedicatedScans.add(added)
  }
}
