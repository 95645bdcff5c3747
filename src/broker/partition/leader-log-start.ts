import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { ReplicaId } from '../../raft/model/replica-id.ts'
import type { Log } from '../../storage/log/log.ts'
import type { Consensus } from './consensus.ts'
import { OffsetWaiters } from './purgatory.ts'

/** The replicas that must have persisted a log start offset. */
export type LogStartScope = 'quorum' | 'in-sync'

interface ReplicaState {
  readonly consensus: Consensus
  readonly inSync: readonly ReplicaId[]
  readonly isReadyLeader: boolean
}

/**
 * The log start offset as the clients of a leader see it, and the requests that wait until it is replicated.
 */
export class LeaderLogStart {
  readonly #log: Log
  readonly #replica: ReplicaState
  #waiters: Record<LogStartScope, OffsetWaiters> | null = null
  #reportedOffset = 0
  #leaderTerm = -1

  constructor(log: Log, replica: ReplicaState) {
    this.#log = log
    this.#replica = replica
  }

  /**
   * The log start offset for Fetch and Produce responses. A leader reports a new value only when a quorum has
   * it, and -1 (unknown) between its election and its first commit.
   */
  get reportedOffset(): number {
    const { startOffset, replica } = this.#log
    const { consensus, isReadyLeader } = this.#replica
    if (!consensus.isRaftLeader || !replica.hasOtherVoters) return startOffset
    if (!isReadyLeader) return -1
    if (this.#reportedOffset < startOffset)
      this.#reportedOffset = Math.max(this.#reportedOffset, this.#replicatedOffset('quorum'))
    return this.#reportedOffset
  }

  /** Resolves to 0 when the log start offset has reached `startOffset` on the replicas, or to a Kafka error code. */
  async whenReplicated(scope: LogStartScope, startOffset: number, deadlineMs: number): Promise<number> {
    const { replica } = this.#log
    if (!replica.hasOtherVoters) return 0
    if (!this.#replica.consensus.isRaftLeader) return ERROR_CODES.NOT_LEADER_OR_FOLLOWER
    if (this.#replicatedOffset(scope) >= startOffset) return 0
    this.#waiters ??= { quorum: new OffsetWaiters(), 'in-sync': new OffsetWaiters() }
    const waiters = this.#waiters[scope]
    return await new Promise((resolve) => waiters.add(startOffset, deadlineMs, { onComplete: resolve }))
  }

  /**
   * Completes the requests whose log start offset is now replicated. Must be called after every call into the
   * Raft group.
   */
  update(): void {
    const { consensus, isReadyLeader } = this.#replica
    if (isReadyLeader && this.#leaderTerm !== consensus.term) {
      // The previous leader may have reported anything up to the start that this replica has just adopted.
      this.#leaderTerm = consensus.term
      this.#reportedOffset = this.#log.startOffset
    }
    const waiters = this.#waiters
    if (waiters === null || !consensus.isRaftLeader) return
    waiters.quorum.advance(this.#replicatedOffset('quorum'))
    waiters['in-sync'].advance(this.#replicatedOffset('in-sync'))
    if (waiters.quorum.count + waiters['in-sync'].count === 0) this.#waiters = null
  }

  /** Fails the requests whose deadline has passed. Returns whether other requests are still waiting. */
  expire(nowMs: number): boolean {
    if (this.#waiters === null) return false
    const queues = Object.values(this.#waiters)
    for (const waiters of queues) waiters.expire(nowMs, ERROR_CODES.REQUEST_TIMED_OUT)
    return queues.some(({ count }) => count > 0)
  }

  fail(errorCode: number): void {
    for (const waiters of Object.values(this.#waiters ?? {})) waiters.fail(errorCode)
    this.#waiters = null
  }

  #replicatedOffset(scope: LogStartScope): number {
    const { consensus, inSync } = this.#replica
    let offset = Math.min(consensus.logStart.agreedOffset, this.#log.startOffset)
    if (scope === 'in-sync')
      for (const voter of inSync)
        if (consensus.isReachable(voter)) offset = Math.min(offset, consensus.logStart.durableOffsetOf(voter))
    return offset
  }
}
