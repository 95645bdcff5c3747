import { AssertionError } from '../base/assert.ts'
import type { EventBatcher } from './event-batcher.ts'

/**
 * Controls how often a state machine writes a checkpoint to its log, and the minimum size of each slice of
 * the checkpoint.
 */
export interface CheckpointSizes {
  /**
   * The log must grow by this many bytes before the next checkpoint starts. A shorter log replays quickly
   * anyway.
   */
  readonly intervalBytesMin: number
  readonly sliceBytesMin: number
  /** The log must also grow by this multiple of the state's size. Less means a shorter replay. Default: 1. */
  readonly intervalFactor?: number
}

export const DEFAULT_CHECKPOINT_SIZES: CheckpointSizes = {
  intervalBytesMin: 4 * 1024 * 1024,
  sliceBytesMin: 1024,
}
/** The number of checkpoint bytes written for each byte of new events while a checkpoint is in progress. */
const SLICE_FACTOR = 4
/** Limits one checkpoint slice to a few milliseconds of work. */
const SLICE_BYTES_MAX = 128 * 1024

/**
 * The bytes charged to a slice when the state iterator yields null: about what could have been written in the
 * same time.
 */
const PAUSE_BYTES = 8 * 1024

/**
 * Writes a snapshot of a state machine into the machine's own log, key by key, in slices interleaved with new
 * events.
 *
 * Once the last slice is committed, the log start offset can advance to the first slice. A replay from there
 * rebuilds the same state: the snapshot of a key overwrites earlier events for that key, and later events
 * apply on top.
 *
 * A checkpoint starts when the bytes written since the previous one exceed the size of the state. This keeps
 * the log within 3.5 times the size of the state. Stored values count as state while they are live, so a
 * growing backlog is not copied.
 */
export class RollingCheckpoint<Event> {
  readonly #iterateState: (startOffset: number) => Iterator<Event | null, void>
  readonly #onError: (error: unknown) => void
  readonly #sizes: CheckpointSizes
  readonly #storedValueBytes: () => number | undefined
  /**
   * Set if a checkpoint threw an error. This state machine instance then writes no more checkpoints and never
   * trims its log.
   */
  #hasFailed = false
  /** The remaining events of the checkpoint in progress, or null if there is none. */
  #events: Iterator<Event | null, void> | null = null
  #startOffset = 0
  /** A checkpoint is due until one has started at or after this offset. */
  #requestedOffset = 0
  /** The end offset of the checkpoint's last slice. Set only while that slice waits to be committed. */
  #endOffset: number | null = null
  #writtenBytes = 0
  /** The size of the last complete checkpoint. */
  #stateBytes = 0
  #bytesSinceCheckpoint = 0
  /** The part of `#bytesSinceCheckpoint` that precedes the checkpoint in progress. */
  #bytesBeforeStart = 0

  /**
   * Creates a writer of incremental state machine snapshots.
   * @param iterateState Yields an event with the current value of each key, or null to let other work run.
   * @param onError Called once if the iterator throws.
   */
  constructor(
    iterateState: (startOffset: number) => Iterator<Event | null, void>,
    onError: (error: unknown) => void,
    sizes: CheckpointSizes = DEFAULT_CHECKPOINT_SIZES,
    storedValueBytes: () => number | undefined = () => undefined,
  ) {
    this.#storedValueBytes = storedValueBytes
    this.#iterateState = iterateState
    this.#onError = onError
    this.#sizes = sizes
  }

  /** Whether `appendSlice` should be called even if there are no new events. */
  get needsIdleSlices(): boolean {
    if (this.#hasFailed) return false
    if (this.#startOffset < this.#requestedOffset) return true
    return this.#events !== null && (this.#requestedOffset > 0 || this.#storedValueBytes() !== undefined)
  }

  /** Makes a checkpoint start at or after `offset`, which must not exceed the log end offset, whatever the log's size. */
  request(offset: number): void {
    this.#requestedOffset = Math.max(this.#requestedOffset, offset)
  }

  /**
   * Records the size of the log that was replayed. A previous leader's unfinished checkpoint is not resumed.
   */
  onLoaded(bytes: number): void {
    this.#bytesSinceCheckpoint = bytes
  }

  /**
   * Adds the next checkpoint slice to `batches`, at `endOffset`, if a checkpoint is due or in progress.
   * Returns the log end offset including the slice.
   */
  appendSlice(batches: EventBatcher<Event>, endOffset: number, wallMs: number): number {
    const decidedBytes = batches.takeAddedBytes()
    this.#bytesSinceCheckpoint += decidedBytes
    if (this.#endOffset !== null || this.#hasFailed) return endOffset
    const valueBytes = this.#storedValueBytes() ?? 0
    const garbageBytes = this.#bytesSinceCheckpoint - valueBytes
    const { intervalBytesMin, intervalFactor = 1, sliceBytesMin } = this.#sizes
    const isDue = garbageBytes > Math.max(intervalBytesMin, intervalFactor * (this.#stateBytes + valueBytes))
    if (this.#events === null && !isDue && this.#startOffset >= this.#requestedOffset) return endOffset
    const pacedBytes = batches.isEmpty ? SLICE_BYTES_MAX : decidedBytes * SLICE_FACTOR
    const sliceBytes = Math.min(SLICE_BYTES_MAX, Math.max(sliceBytesMin, pacedBytes))
    let newEndOffset = endOffset
    try {
      if (this.#events === null) {
        this.#events = this.#iterateState(endOffset)
        this.#startOffset = endOffset
        this.#writtenBytes = 0
        this.#bytesBeforeStart = this.#bytesSinceCheckpoint
      }
      for (let bytes = 0; bytes < sliceBytes; ) {
        const { done, value } = this.#events.next()
        if (done === true) {
          this.#endOffset = newEndOffset
          this.#events = null
          break
        }
        if (value === null) {
          bytes += PAUSE_BYTES
          continue
        }
        batches.add([value], wallMs)
        const addedBytes = batches.takeAddedBytes()
        bytes += addedBytes
        this.#writtenBytes += addedBytes
        newEndOffset++
      }
    } catch (error) {
      if (error instanceof AssertionError) throw error
      // The new events are still appended. So is the partial checkpoint, which is harmless.
      this.#hasFailed = true
      this.#events = null
      this.#onError(error)
    }
    return newEndOffset
  }

  /**
   * Returns the new log start offset if the high watermark now covers a complete checkpoint, or null
   * otherwise. Each offset is returned only once.
   */
  onCommitted(highWatermark: number): number | null {
    if (this.#endOffset === null || highWatermark < this.#endOffset) return null
    this.#endOffset = null
    if (this.#startOffset >= this.#requestedOffset) this.#requestedOffset = 0
    this.#stateBytes = this.#writtenBytes
    // The values that were relocated during the checkpoint remain in the log.
    if (this.#storedValueBytes() === undefined) this.#bytesSinceCheckpoint = 0
    else this.#bytesSinceCheckpoint -= this.#bytesBeforeStart
    return this.#startOffset
  }
}
