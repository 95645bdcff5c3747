import { assert } from '../../base/assert.ts'
import type { ReplicaId } from '../../base/replica-id.ts'
import { isQuorum } from '../quorum.ts'
import type { LocalReplica } from './beat.ts'
import type { BeatSender, Enrolment } from './beat-sender.ts'

interface Follower {
  readonly sender: BeatSender
  readonly enrolment: Enrolment
}

/** A group for the time for which it is led on this broker, as the senders of heartbeats know it. */
export class LedGroup {
  readonly replica: LocalReplica
  readonly #senderTo: (follower: ReplicaId) => BeatSender
  readonly #followers = new Map<ReplicaId, Follower>()

  constructor(replica: LocalReplica, senderTo: (follower: ReplicaId) => BeatSender) {
    this.replica = replica
    this.#senderTo = senderTo
  }

  /** Enrols those whom the leader feeds by now, and nobody else. */
  feed(nowMs: number): void {
    const fed = new Set(this.replica.group.followers)
    for (const [name, { sender, enrolment }] of this.#followers) {
      if (fed.has(name)) continue
      sender.end(enrolment)
      this.#followers.delete(name)
    }
    for (const name of fed) {
      if (this.#followers.has(name)) continue
      const sender = this.#senderTo(name)
      this.#followers.set(name, { sender, enrolment: sender.enrol(this.replica, name, nowMs) })
    }
  }

  committed(): void {
    for (const { sender, enrolment } of this.#followers.values()) sender.committed(enrolment)
  }

  end(): void {
    for (const { sender, enrolment } of this.#followers.values()) sender.end(enrolment)
    this.#followers.clear()
  }

  /** Whether a quorum was known to follow later than at `sinceMs`. */
  isFollowedSince(sinceMs: number): boolean {
    return this.#isQuorum(({ sender, enrolment }) => sender.followedMs(enrolment) > sinceMs)
  }

  /** Whether it surely led when so many questions had been asked, and knows what was committed then (Raft thesis §6.4). */
  hasProven(questions: number): boolean {
    if (this.replica.group.role === 'elected') return false
    return this.#isQuorum(({ sender, enrolment }) => sender.provenQuestions(enrolment) >= questions)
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
