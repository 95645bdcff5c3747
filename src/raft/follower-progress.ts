import { comparePositions, type LogPosition } from './model/log-position.ts'

/** The limits on unacknowledged messages and bytes per follower. */
const IN_FLIGHT_MESSAGES_MAX = 16
const IN_FLIGHT_BYTES_MAX = 4 * 1024 * 1024

/** An append that the follower has not acknowledged yet. */
interface InFlightAppend {
  readonly end: LogPosition
  readonly byteLength: number
}

/**
 * The leader's view of one follower, like etcd's Progress. In the probe state, the leader sends one message
 * at a time until the logs match at some position. In the replicate state, it pipelines entries from there.
 */
export class FollowerProgress {
  /**
   * The position up to which the follower has durably stored the leader's log (Raft's matchIndex), or null if
   * unknown.
   */
  match: LogPosition | null = null
  /** The position after which the next append starts (Raft's nextIndex). */
  next: LogPosition
  #isReplicating = false
  #inFlight: InFlightAppend[] = []
  #inFlightBytes = 0

  constructor(next: LogPosition) {
    this.next = next
  }

  get isReplicating(): boolean {
    return this.#isReplicating
  }

  /** Whether flow control allows another append before the follower responds. */
  get canSend(): boolean {
    if (!this.#isReplicating) return this.#inFlight.length === 0
    return this.#inFlight.length < IN_FLIGHT_MESSAGES_MAX && this.#inFlightBytes < IN_FLIGHT_BYTES_MAX
  }

  /** Records a sent append that ends at `end`. In the probe state, `next` does not advance. */
  recordSent(end: LogPosition, byteLength: number): void {
    this.#inFlight.push({ end, byteLength })
    this.#inFlightBytes += byteLength
    if (this.#isReplicating) this.next = end
  }

  /**
   * Records an acknowledgment of `position`. Acknowledgments may arrive out of order.
   *
   * A follower whose state was reset acknowledges only what it knows to match, which may be far less than it
   * has. After such a low position, the leader repeats the current probe, or probes at the previous match
   * position if nothing is in flight.
   */
  recordAck(position: LogPosition): void {
    if (this.match === null || comparePositions(position, this.match) > 0) this.match = position
    if (!this.#isReplicating) {
      const isMatched = comparePositions(position, this.next) >= 0
      this.becomeProbe(isMatched ? this.match : this.next)
      this.#isReplicating = isMatched
      return
    }
    if (comparePositions(this.next, this.match) < 0) this.next = this.match
    while (this.#inFlight.length > 0 && comparePositions(this.#inFlight[0]!.end, position) <= 0)
      this.#inFlightBytes -= this.#inFlight.shift()!.byteLength
    if (this.#inFlight.length === 0 && comparePositions(position, this.match) < 0)
      this.becomeProbe(this.match)
  }

  /**
   * Probes again after possible message loss: from the match position in the replicate state, and otherwise
   * from the current probe position.
   */
  restartProbe(): void {
    this.becomeProbe(this.#isReplicating ? this.match! : this.next)
  }

  /** Enters the probe state at `next`, and stops tracking the in-flight messages. */
  becomeProbe(next: LogPosition): void {
    this.next = next
    this.#isReplicating = false
    this.#inFlight = []
    this.#inFlightBytes = 0
  }
}
