import type { Environment } from '../../../base/environment.ts'
import { sleep } from '../../../base/timing.ts'
import { nodeOfReplica, type ReplicaId } from '../../../raft/model/replica-id.ts'
import type { Consensus } from '../../partition/consensus.ts'
import type { Partition } from '../../partition/partition.ts'

const POLL_INTERVAL_MS = 10
/**
 * The timeout of a leadership transfer. It is then cancelled and a successor is chosen again, because the
 * first one may be down.
 */
const TRANSFER_MS_MAX = 1000

/**
 * Transfers the leadership of partitions to brokers for which `canLead` is true, as in Kafka's controlled
 * shutdown. Resolves when no more can be transferred, or after `timeoutMs`. Unfinished transfers are
 * cancelled, because they block writes.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export async function handOverLeaderships(
  partitions: Iterable<Partition>,
  environment: Environment,
  timeoutMs: number,
  canLead: (node: number) => boolean,
): Promise<void> {
  /**
   * The monotonic time at which each replica's leadership transfer started, or null if it has not started.
   */
  const pending = new Map<Consensus, number | null>()
  for (const { replica } of partitions)
    if (replica.consensus.isRaftLeader) pending.set(replica.consensus, null)
  const isEligible = (voter: ReplicaId): boolean => canLead(nodeOfReplica(voter))
  const deadlineMs = environment.monotonicMs() + timeoutMs
  for (;;) {
    const nowMs = environment.monotonicMs()
    for (const [replica, sinceMs] of pending) {
      const successor = nowMs < deadlineMs ? replica.bestSuccessor(isEligible) : null
      if (successor === null) {
        if (sinceMs !== null && replica.role === 'resigning') replica.cancelTransfer()
        pending.delete(replica)
      } else if (replica.role === 'leader') {
        replica.transferTo(successor)
        pending.set(replica, nowMs)
      } else if (sinceMs !== null && nowMs - sinceMs > TRANSFER_MS_MAX) replica.cancelTransfer()
    }
    if (pending.size === 0) return
    await sleep(environment, POLL_INTERVAL_MS)
  }
}
