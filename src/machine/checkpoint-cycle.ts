import { AssertionError } from '../base/assert.ts'
import type { EventBatches } from './event-batches.ts'

/** From when on a machine says its state again, and in what portions at least. */
export interface CheckpointSizes {
  /** A log that is shorter behind its last checkpoint is replayed in no time, and needs none. */
  readonly behindBytesMin: number
  readonly sliceBytesMin: number
}

const SIZES: CheckpointSizes = { behindBytesMin: 4 * 1024 * 1024, sliceBytesMin: 1024 }
/** While a checkpoint is under way, so many bytes of it go with each byte of what is decided. */
const SLICE_FACTOR = 4
/** Some milliseconds of work. */
const SLICE_BYTES_MAX = 128 * 1024

/** The bytes that count for a pause: so much would be said in that time. */
const PAUSE_BYTES = 8 * 1024

/**
 * The rolling checkpoint of a machine, a snapshot within its log: its state, said again key by key in slices that lie in
 * the log between what is decided. When the last slice is committed, the log may begin at the first one, and a replay
 * from there comes to the same state: what came after a key was said applies to it, and what came before is overwritten
 * by it. A cycle begins when what lies behind the last one outgrows the state, so that a log is at most three and a half
 * times as long as its state.
 */
export class CheckpointCycle<Event> {
  readonly #state: (startOffset: number) => Iterator<Event | null, void>
  readonly #onFault: (error: unknown) => void
  readonly #sizes: CheckpointSizes
  /** The state could not be said: the log of this instance does not begin anew. */
  #isBroken = false
  /** Of the cycle under way. */
  #events: Iterator<Event | null, void> | null = null
  #startOffset = 0
  /** The offset behind the last slice, until that is committed. */
  #endOffset: number | null = null
  #saidBytes = 0
  /** Bytes of the state in the last complete cycle. */
  #stateBytes = 0
  #behindBytes = 0

  /** `state` begins to say every key, each as it is when it is asked for, null being a pause. `onFault` is called once, when that throws. */
  constructor(
    state: (startOffset: number) => Iterator<Event | null, void>,
    onFault: (error: unknown) => void,
    sizes: CheckpointSizes = SIZES,
  ) {
    this.#state = state
    this.#onFault = onFault
    this.#sizes = sizes
  }

  /** Notes the bytes that lay in the log when the machine was loaded. A cycle of another leader is not gone on with. */
  loaded(bytes: number): void {
    this.#behindBytes = bytes
  }

  /** Adds a slice to what is about to be appended at `endOffset`. Returns where the log ends then. */
  mixInto(batches: EventBatches<Event>, endOffset: number, wallMs: number): number {
    const decidedBytes = batches.takeAddedBytes()
    this.#behindBytes += decidedBytes
    if (this.#endOffset !== null || this.#isBroken) return endOffset
    const isDue = this.#behindBytes > Math.max(this.#sizes.behindBytesMin, this.#stateBytes)
    if (this.#events === null && !isDue) return endOffset
    const { sliceBytesMin } = this.#sizes
    const sliceBytes = Math.min(SLICE_BYTES_MAX, Math.max(sliceBytesMin, decidedBytes * SLICE_FACTOR))
    let end = endOffset
    try {
      if (this.#events === null) {
        this.#events = this.#state(endOffset)
        this.#startOffset = endOffset
        this.#saidBytes = 0
      }
      for (let bytes = 0; bytes < sliceBytes; ) {
        const { done, value } = this.#events.next()
        if (done === true) {
          this.#endOffset = end
          this.#events = null
          break
        }
        if (value === null) {
          bytes += PAUSE_BYTES
          continue
        }
        batches.add([value], wallMs)
        const added = batches.takeAddedBytes()
        bytes += added
        this.#saidBytes += added
        end++
      }
    } catch (error) {
      if (error instanceof AssertionError) throw error
      // What is decided goes into the log all the same, and so does what has been said by now, which does no harm.
      this.#isBroken = true
      this.#events = null
      this.#onFault(error)
    }
    return end
  }

  /** The offset at which the log may begin from now on; null: where it does. To be told once. */
  committed(highWatermark: number): number | null {
    if (this.#endOffset === null || highWatermark < this.#endOffset) return null
    this.#endOffset = null
    this.#stateBytes = this.#saidBytes
    this.#behindBytes = 0
    return this.#startOffset
  }
}
