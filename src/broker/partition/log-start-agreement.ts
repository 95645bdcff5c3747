import { rethrowAssertion } from '../../base/assert.ts'
import type { AppendAck, ResetLog } from '../../raft/messages.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import { quorumPosition } from '../../raft/quorum.ts'
import type { RaftGroup } from '../../raft/raft-group.ts'
import { containsPosition } from '../../raft/replicated-log.ts'
import type { Log } from '../../storage/log/log.ts'

/**
 * Replicates the log start offset of one partition (ADR 37). Only a leader chooses a new start, and only at a
 * committed offset, so any replica can adopt any start that it learns. Followers persist the leader's start
 * and report it in every acknowledgement. A start that a majority has persisted is permanent: a new leader
 * needs acknowledgements from a majority to commit its term, and it adopts the highest reported start before
 * it serves anything.
 *
 * For a tiered topic, this is the start of the local log, and a replica adopts it only as far as `allowedOffset` permits.
 * The start that clients see is in the cluster metadata.
 */
export class LogStartAgreement {
  readonly #log: Log
  readonly #group: RaftGroup
  readonly #onMoved: () => void
  readonly #allowedOffset: (offset: number) => number
  /** The persisted log start offset of each follower, as reported in `#reportedTerm`. */
  #reported: Map<ReplicaId, number> | null = null
  #reportedTerm = -1
  /** The highest log start offset that any follower has reported. */
  #reportedMax = 0
  /** The highest start that `allowedOffset` has delayed. The replica that had it may be gone when it is allowed. */
  #delayedMax = 0
  /** The offset to which the log start is currently being advanced, or 0. */
  #movingTo = 0
  #lastAck: AppendAck | null = null

  /**
   * Sets up replication of one partition's log start offset.
   * @param onMoved Called when the local log has adopted the log start offset of another replica.
   * @param allowedOffset Returns how far the local log start may move towards that of another replica now.
   */
  constructor(log: Log, group: RaftGroup, onMoved: () => void, allowedOffset: (offset: number) => number) {
    this.#allowedOffset = allowedOffset
    this.#log = log
    this.#group = group
    this.#onMoved = onMoved
  }

  /** On a leader, the highest log start offset that a quorum has persisted. */
  get agreedOffset(): number {
    const positionOf = (voter: ReplicaId) => ({ term: 0, minor: 0, offset: this.durableOffsetOf(voter) })
    return quorumPosition(this.#group.voters, positionOf)?.offset ?? 0
  }

  /** On a leader, returns the log start offset that a replica is known to have persisted. */
  durableOffsetOf(replica: ReplicaId): number {
    if (replica === this.#group.self) return this.#log.replica.durableStartOffset
    return this.#reportedTerm === this.#group.term ? (this.#reported?.get(replica) ?? 0) : 0
  }

  /**
   * Records the log start offset in a follower's acknowledgement. Must be called before the Raft group
   * receives the message.
   */
  recordAck({ from, term, position, startOffset = 0 }: AppendAck): void {
    const group = this.#group
    if (startOffset === 0 || term !== group.term || !group.followers.includes(from)) return
    if (this.#reported === null || this.#reportedTerm !== term) this.#reported = new Map()
    this.#reportedTerm = term
    const offset = Math.min(startOffset, position.offset)
    if (offset > this.durableOffsetOf(from)) this.#reported.set(from, offset)
    this.#reportedMax = Math.max(this.#reportedMax, offset)
  }

  /** Adds the persisted log start offset to an outgoing acknowledgement. */
  withStartOffset(ack: AppendAck): AppendAck {
    const startOffset = this.#log.replica.durableStartOffset
    this.#lastAck = startOffset === 0 ? ack : { ...ack, startOffset }
    return this.#lastAck
  }

  /**
   * Returns the last acknowledgement updated with the persisted log start offset, or null if that offset has
   * not advanced since it was sent.
   */
  takeUpdatedAck(): AppendAck | null {
    const ack = this.#lastAck
    if (ack === null || ack.term !== this.#group.term) return null
    const start = this.#log.replica.durableStartOffset
    return start > (ack.startOffset ?? 0) && start <= ack.position.offset ? this.withStartOffset(ack) : null
  }

  /**
   * Returns whether a leader may advance its commit position. A new leader must be able to adopt the highest
   * reported log start offset synchronously with its first commit.
   */
  canCommit(): boolean {
    if (this.#group.role !== 'elected' || this.#reportedMax <= this.#log.durableEndOffset) return true
    this.#log.flushTo(this.#reportedMax).catch(rethrowAssertion)
    return false
  }

  /**
   * Returns whether a membership change may complete. A majority of the new voters must have the log start
   * offset first.
   */
  canCompleteVoterChange(): boolean {
    return this.agreedOffset >= Math.max(this.#log.startOffset, this.#reportedMax)
  }

  /** Returns whether a follower may discard its log to continue at the leader's start. */
  allowsReset({ mark: { term, minor }, startOffset: offset }: ResetLog): boolean {
    const log = this.#log
    const endOffset = Math.min(offset, log.endOffset)
    if (endOffset <= log.startOffset || containsPosition(log.replica, { term, minor, offset })) return true
    return this.#allow(offset) >= endOffset
  }

  #allow(offset: number): number {
    const allowed = this.#allowedOffset(offset)
    if (allowed < offset) this.#delayedMax = Math.max(this.#delayedMax, offset)
    return allowed
  }

  /**
   * Advances the local log start offset to the highest known value, as far as the local log is committed and
   * written.
   */
  adopt(): void {
    const log = this.#log
    const targetOffset = Math.max(this.#reportedMax, this.#group.leaderStartOffset, this.#delayedMax)
    if (targetOffset <= log.startOffset) return
    const offset = Math.min(this.#allow(targetOffset), this.#group.commit.offset, log.writtenEndOffset)
    if (offset <= Math.max(log.startOffset, this.#movingTo) || log.replica.isTruncating) return
    if (log.damage !== null || log.appendRejection() === 'closed' || log.appendRejection() === 'failed')
      return
    this.#movingTo = offset
    // The replica raises the high watermark only afterwards, because that wakes readers.
    log.highWatermark = Math.max(log.highWatermark, offset)
    // The log reports storage errors itself, and the next call into the Raft group retries.
    void log
      .advanceStartTo(offset)
      .then(this.#onMoved, rethrowAssertion)
      .finally(() => {
        if (this.#movingTo === offset) this.#movingTo = 0
      })
  }
}
