import type { Environment } from '../../base/environment.ts'
import { nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'
import type { Consensus } from '../partition/consensus.ts'
import type { Partition } from '../partition/partition.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { anything } from '../peers/shapes.ts'

const LOOK_MS = 10
/** A successor that has not taken over by then may be gone: another one is chosen. */
const TRANSFER_MS_MAX = 1000
const LEAVING = 'leaving'
const TELL_MS_MAX = 500

/** The brokers that are about to stop: they are handed no leaderships, which they would have to pass on. */
export class LeavingBrokers {
  readonly #nodes = new Set<number>()

  /** A broker is there, whatever it has said before. */
  returned(node: number): void {
    this.#nodes.delete(node)
  }

  has(node: number): boolean {
    return this.#nodes.has(node)
  }

  /** Hears of others. */
  serve(peers: PeerNetwork): void {
    peers.serve(LEAVING, anything, async (_body, from) => {
      if (from !== null) this.#nodes.add(from)
      return null
    })
  }

  /** Tells the others that this broker, `self`, is about to stop. Resolves when those know that answer soon. */
  async announce(peers: PeerNetwork, self: number, others: readonly number[]): Promise<void> {
    this.#nodes.add(self)
    const told = others.map((node) => peers.request(node, LEAVING, null, TELL_MS_MAX))
    await Promise.allSettled(told)
  }
}

/**
 * Transfers the leadership of partitions to brokers for which `mayLead` is true, as in Kafka's controlled shutdown. Resolves
 * when no more can be transferred, or after `timeoutMs`. Unfinished transfers are cancelled, because they block writes.
 */
export async function handOver(
  partitions: Iterable<Partition>,
  environment: Environment,
  timeoutMs: number,
  mayLead: (node: number) => boolean,
): Promise<void> {
  /** When each was told to be handed over; null: not yet. */
  const leaving = new Map<Consensus, number | null>()
  for (const { replica } of partitions) if (replica.consensus.isLeading) leaving.set(replica.consensus, null)
  const isFit = (voter: ReplicaId): boolean => mayLead(nodeOfReplica(voter))
  const endMs = environment.monotonicMs() + timeoutMs
  for (;;) {
    const nowMs = environment.monotonicMs()
    for (const [replica, sinceMs] of leaving) {
      const successor = nowMs < endMs ? replica.successorAmong(isFit) : null
      if (successor === null) {
        if (sinceMs !== null && replica.role === 'resigning') replica.cancelTransfer()
        leaving.delete(replica)
      } else if (replica.role === 'leader') {
        replica.transferTo(successor)
        leaving.set(replica, nowMs)
      } else if (sinceMs !== null && nowMs - sinceMs > TRANSFER_MS_MAX) replica.cancelTransfer()
    }
    if (leaving.size === 0) return
    await new Promise<void>((resolve) => environment.setTimer(LOOK_MS, resolve))
  }
}
