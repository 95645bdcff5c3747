import { AssertionError } from '../../base/assert.ts'
import { bytesOf } from '../../base/byte-source.ts'
import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { visitBatch } from '../../machine/event-batches.ts'
import { errorName } from '../../protocol/error-codes.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import { type MetadataEvent, metadataEventCodec } from '../metadata/metadata-event.ts'
import { MetadataState } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { TopicDeletions } from '../metadata/topic-deletions.ts'
import type { Partition } from '../partition/partition.ts'
import type { ControllerLog } from './controller-log.ts'

const READ_BYTES = 256 * 1024
/** The pause until it looks again where the log could not be read, or its leader has not said yet how far it is. */
const LOOK_AGAIN_MS = 100
/** How often an idle follower checks whether its disk has filled up, which no commit would announce. */
const DISK_CHECK_MS = 1000

/** An image that is made from the start of the log, and not shown before it is complete. */
interface NewImage {
  readonly state: MetadataState
  readonly deletions: TopicDeletions
  endOffset: number
}

/** Has the image of the metadata follow what is committed in the log's replica here, while another broker decides. */
export class MetadataFollower {
  readonly #partition: Partition
  readonly #metadata: MetadataNode
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #controllerLog: ControllerLog | null
  readonly #unsubscribe: () => void
  #timer: Timer | null = null
  /** The fault that was told last; '' since something was read. */
  #fault = ''
  #isPaused = false
  /** Counts the pauses: what was being read at one is not of this time, though all may go on by now. */
  #pauseCount = 0
  #isReading = false
  #hasMore = false
  #newImage: NewImage | null = null

  constructor(
    partition: Partition,
    metadata: MetadataNode,
    environment: Environment,
    logger: Logger,
    controllerLog: ControllerLog | null = null,
  ) {
    this.#controllerLog = controllerLog
    this.#partition = partition
    this.#metadata = metadata
    this.#environment = environment
    this.#logger = logger
    this.#unsubscribe = partition.replica.onCommit(() => this.#wake())
  }

  close(): void {
    this.pause()
    this.#unsubscribe()
  }

  /** The image is told of what is committed by whoever decides here. */
  pause(): void {
    this.#isPaused = true
    this.#pauseCount++
    this.#timer?.cancel()
    this.#timer = null
  }

  resume(): void {
    this.#isPaused = false
    this.#newImage = null
    this.#wake()
  }

  #wake(): void {
    this.#hasMore = true
    if (!this.#isReading && !this.#isPaused) void this.#read()
  }

  async #read(): Promise<void> {
    this.#isReading = true
    try {
      while (this.#hasMore && !this.#isPaused) {
        this.#hasMore = false
        while (!this.#isPaused && (await this.#readNext())) this.#fault = ''
        if (!this.#isPaused && this.#lacksDiskSpace) await this.#readFromController()
      }
    } catch (error) {
      if (error instanceof AssertionError) throw error
      this.#failed(String(error))
    }
    this.#isReading = false
    const isBehind =
      this.#newImage !== null || this.#metadata.shownEnd < this.#partition.replica.highWatermark
    if (!this.#isPaused) this.#lookAgain(isBehind || this.#lacksDiskSpace ? LOOK_AGAIN_MS : DISK_CHECK_MS)
  }

  get #lacksDiskSpace(): boolean {
    const { log } = this.#partition
    return log.isShort || log.refusal() === 'full'
  }

  /**
   * Applies the committed events that the local replica could not store. A broker with a full disk must still see
   * deleted topics and new retention settings, and pass read barriers, because that is how it frees disk space.
   */
  async #readFromController(): Promise<void> {
    const pauseCount = this.#pauseCount
    let image: NewImage | null = null
    for (;;) {
      const { shownEnd } = this.#metadata
      const from: number = image?.endOffset ?? (Number.isFinite(shownEnd) ? shownEnd : -1)
      const slice = (await this.#controllerLog?.read(from)) ?? null
      if (slice === null || this.#pauseCount !== pauseCount) return
      if (slice.fromOffset !== from) image = this.#emptyImage(slice.fromOffset)
      if (slice.bytes.length === 0) break
      const events = eventsIn(slice.bytes, slice.fromOffset)
      if (image === null) this.#metadata.follow(events, slice.endOffset)
      else addTo(image, events, slice.endOffset)
    }
    if (image !== null) this.#metadata.show(image.state, image.deletions, image.endOffset)
  }

  #failed(reason: string): void {
    if (reason !== this.#fault)
      this.#logger.error('failed to replicate the metadata log from the controller', { reason })
    this.#fault = reason
  }

  #lookAgain(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#environment.setTimer(delayMs, () => {
      this.#timer = null
      this.#wake()
    })
  }

  /** Takes what comes next of the log. Returns whether there may be more. */
  async #readNext(): Promise<boolean> {
    const { log, replica } = this.#partition
    const { shownEnd } = this.#metadata
    const isShown = Number.isFinite(shownEnd) && shownEnd >= log.startOffset
    if (isShown) this.#newImage = null
    else this.#beginAnew(log.startOffset)
    const from = this.#newImage?.endOffset ?? shownEnd
    if (from >= replica.highWatermark) {
      this.#showNew()
      return false
    }
    const pauseCount = this.#pauseCount
    const read = await this.#partition.read(from, READ_BYTES, 'uncommitted', true)
    const bytes = await bytesOf(read.source)
    if (this.#pauseCount !== pauseCount) return !this.#isPaused
    if (read.errorCode !== 0) {
      // Where the log begins later by now, that is looked at next.
      if (from >= log.startOffset) this.#failed(errorName(read.errorCode))
      return false
    }
    if (bytes.length === 0) return false
    const events = eventsIn(bytes, from)
    if (isShown) this.#metadata.follow(events, read.endOffset)
    else addTo(this.#newImage!, events, read.endOffset)
    return true
  }

  #beginAnew(startOffset: number): void {
    if (this.#newImage !== null && this.#newImage.endOffset >= startOffset) return
    this.#newImage = this.#emptyImage(startOffset)
  }

  #emptyImage(startOffset: number): NewImage {
    const { clusterId, nodeId } = this.#metadata.image
    return {
      state: new MetadataState(clusterId, nodeId),
      deletions: new TopicDeletions(),
      endOffset: startOffset,
    }
  }

  /**
   * Shows the new image if it is complete. A log begins with a checkpoint, of which all was committed when its leader let go of what
   * lay before; that is here when the log is as far as its leader had come in a term of its own. What this replica took for committed
   * before may end within the checkpoint.
   */
  #showNew(): void {
    const image = this.#newImage
    const { leader, leaderCommit, term } = this.#partition.replica.consensus
    if (image === null || leader === null || leaderCommit?.term !== term) return
    if (image.endOffset < leaderCommit.offset) return
    this.#newImage = null
    this.#metadata.show(image.state, image.deletions, image.endOffset)
  }
}

function addTo(image: NewImage, events: readonly MetadataEvent[], endOffset: number): void {
  for (const event of events) {
    image.deletions.apply(event, image.state)
    image.state.apply(event)
  }
  image.endOffset = endOffset
}

function eventsIn(bytes: Buffer, from: number): MetadataEvent[] {
  const events: MetadataEvent[] = []
  const visitor = {
    event: (event: MetadataEvent) => events.push(event),
    eventInTransaction: () => {},
    marker: () => {},
  }
  for (let at = 0; at < bytes.length; at += batchBytes(bytes, at))
    visitBatch(bytes.subarray(at, at + batchBytes(bytes, at)), metadataEventCodec, visitor, from)
  return events
}
