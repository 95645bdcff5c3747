import { assert } from '../../base/assert.ts'
import type { ReplicaId } from '../model/replica-id.ts'
import { isQuorum } from '../quorum.ts'
import type { LocalReplica } from './coalesced-heartbeat.ts'
import type { HeartbeatSender, HeartbeatTarget } from './heartbeat-sender.ts'

interface Follower {
  readonly sender: HeartbeatSender
  readonly target: HeartbeatTarget
}

/**
 * Tracks which followers acknowledge the heartbeats of one Raft group that this broker leads, for CheckQuorum
 * and ReadIndex.
 */
export class LeaderQuorum {
  readonly replica: LocalReplica
  readonly #senderTo: (follower: ReplicaId) => HeartbeatSender
  readonly #followers = new Map<ReplicaId, Follower>()

  constructor(replica: LocalReplica, senderTo: (follower: ReplicaId) => HeartbeatSender) {
    this.replica = replica
    this.#senderTo = senderTo
  }

  /** Registers the group's current followers with the heartbeat senders, and removes former followers. */
  updateFollowers(nowMs: number): void {
    const current = new Set(this.replica.group.followers)
    for (const [replicaId, { sender, target }] of this.#followers) {
      if (current.has(replicaId)) continue
      sender.remove(target)
      this.#followers.delete(replicaId)
    }
    for (const replicaId of current) {
      if (this.#followers.has(replicaId)) continue
      const sender = this.#senderTo(replicaId)
      this.#followers.set(replicaId, { sender, target: sender.add(this.replica, replicaId, nowMs) })
    }
  }

  markDirty(): void {
    for (const { sender, target } of this.#followers.values()) sender.markDirty(target)
  }

  close(): void {
    for (const { sender, target } of this.#followers.values()) sender.remove(target)
    this.#followers.clear()
  }

  /** Returns whether a quorum has confirmed this leader after `sinceMs`. */
  hasQuorumSince(sinceMs: number): boolean {
    return this.#isQuorum(({ sender, target }) => sender.lastConfirmedMs(target) > sinceMs)
  }

  /**
   * Returns whether a quorum has confirmed this leader since ReadIndex request `readSequence`, and the leader
   * has committed an entry in its term (Raft thesis §6.4).
   */
  isReadConfirmed(readSequence: number): boolean {
    if (this.replica.group.role === 'elected') return false
    return this.#isQuorum(({ sender, target }) => sender.ackedReadSequence(target) >= readSequence)
  }

  #isQuorum(agrees: (follower: Follower) => boolean): boolean {
    const { group } = this.replica
    assert(
      group.leader === group.self,
      'the local replica must be the leader of a Raft group that this broker leads',
    )
    return isQuorum(group.voters, (voter) => {
      const follower = this.#followers.get(voter)
      return follower === undefined ? voter === group.self : agrees(follower)
    })
  }
}
