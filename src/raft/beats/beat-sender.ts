import type { ReplicaId } from '../../base/replica-id.ts'
import type { Beat, BeatReply, LocalReplica, MovedGroup, SaidGroup } from './beat.ts'

/** Beats on their way. A peer that answers none of so many gets no more until it does. */
const UNANSWERED_MAX = 20
/** Groups that one beat says in full: some 130 KB, and no long turn for who takes it. */
const SAID_MAX = 1_000
/** Commit positions in one heartbeat: at most 450 KB, which keeps it within the size limit of a frame. */
const MOVED_MAX = 10_000

/** A follower on the peer, of a group that is led here. */
export interface Enrolment {
  readonly replica: LocalReplica
  readonly to: ReplicaId
  readonly term: number
  readonly number: number
  /** The beat that said it in full last. */
  saidIn: number
  /** Whether the peer knows its number. */
  isKnown: boolean
  /** Whether the next beat has something to say of it. */
  isChanged: boolean
  hasEnded: boolean
  /** Whether the last answer says that it follows. */
  follows: boolean
  /** While it does not: when it was last known to, on the sender's clock. */
  followedMs: number
}

interface SentBeat {
  readonly sequence: number
  readonly sentMs: number
  readonly questions: number
}

const NOT_YET = Number.POSITIVE_INFINITY

/** The heartbeats to one peer. What has not changed costs nothing. */
export class BeatSender {
  readonly #enrolments = new Map<number, Enrolment>()
  /** Followers of which nobody knows yet whether they follow, and those who do not. */
  readonly #strays = new Set<Enrolment>()
  #changed: Enrolment[] = []
  #ended: number[] = []
  #knownCount = 0
  #unanswered: SentBeat[] = []
  #sequence = 0
  #nextNumber = 0
  #isFirst = true
  #heardMs = Number.NEGATIVE_INFINITY
  #provenQuestions = 0
  #sentQuestions = 0

  /** When the last beat that was answered was sent: the peer is heard as of then. */
  get heardMs(): number {
    return this.#heardMs
  }

  get count(): number {
    return this.#enrolments.size
  }

  /** Followers that do not follow, as far as is known. */
  get strays(): ReadonlySet<Enrolment> {
    return this.#strays
  }

  /** Whether the last beat had no room for all groups that are to be said. */
  get hasMore(): boolean {
    return this.#changed.length > 0
  }

  /** Whether a beat more would be the next step for questions that were asked since the last one. Two may be under way. */
  isWanted(questions: number): boolean {
    return this.#enrolments.size > 0 && this.#sentQuestions < questions && this.#unanswered.length < 2
  }

  /** Takes up a follower of a group that is led here. It counts as heard now, when it was elected or is fed for the first time. */
  enrol(replica: LocalReplica, to: ReplicaId, nowMs: number): Enrolment {
    const enrolment: Enrolment = {
      replica,
      to,
      term: replica.group.term,
      number: this.#nextNumber++,
      saidIn: NOT_YET,
      isKnown: false,
      isChanged: false,
      hasEnded: false,
      follows: false,
      followedMs: nowMs,
    }
    this.#enrolments.set(enrolment.number, enrolment)
    this.#strays.add(enrolment)
    this.committed(enrolment)
    return enrolment
  }

  /** The commit of its group has moved. */
  committed(enrolment: Enrolment): void {
    if (enrolment.isChanged) return
    enrolment.isChanged = true
    this.#changed.push(enrolment)
  }

  /** Its group is not led here any more, or has another term, or no such follower. */
  end(enrolment: Enrolment): void {
    enrolment.hasEnded = true
    this.#enrolments.delete(enrolment.number)
    this.#strays.delete(enrolment)
    if (!enrolment.isKnown) return
    this.#ended.push(enrolment.number)
    this.#knownCount--
  }

  /** The last time at which the follower was known to follow. */
  followedMs(enrolment: Enrolment): number {
    return enrolment.follows ? Math.max(enrolment.followedMs, this.#heardMs) : enrolment.followedMs
  }

  /** Questions that had been asked before a beat was sent which the follower has answered. */
  provenQuestions(enrolment: Enrolment): number {
    return enrolment.follows ? this.#provenQuestions : 0
  }

  /** A new connection, on which the peer knows nothing. Returns all followers: what they were sent may be lost. */
  connected(): readonly Enrolment[] {
    this.#isFirst = true
    this.#unanswered = []
    this.#ended = []
    this.#knownCount = 0
    for (const enrolment of this.#enrolments.values()) {
      enrolment.isKnown = false
      this.#sayAgain(enrolment)
    }
    return [...this.#enrolments.values()]
  }

  /** The next beat; null where the peer has not answered so many that it needs no more. `questions`: those that were asked by now. */
  next(nowMs: number, questions: number): Beat | null {
    if (this.#unanswered.length >= UNANSWERED_MAX) return null
    const sequence = ++this.#sequence
    const said: SaidGroup[] = []
    const moved: MovedGroup[] = []
    const later: Enrolment[] = []
    for (const enrolment of this.#changed) {
      if (enrolment.hasEnded) continue
      if (enrolment.saidIn === NOT_YET ? said.length === SAID_MAX : moved.length === MOVED_MAX) {
        later.push(enrolment)
        continue
      }
      enrolment.isChanged = false
      const { number, replica } = enrolment
      if (enrolment.saidIn !== NOT_YET) {
        moved.push({ number, commit: replica.group.commit, startOffset: replica.group.startOffset })
        continue
      }
      enrolment.saidIn = sequence
      if (!enrolment.isKnown) this.#knownCount++
      enrolment.isKnown = true
      said.push(inFull(enrolment))
    }
    const beat = {
      sequence,
      isFirst: this.#isFirst,
      said,
      moved,
      ended: this.#ended,
      count: this.#knownCount,
    }
    this.#changed = later
    this.#ended = []
    this.#isFirst = false
    this.#sentQuestions = questions
    this.#unanswered.push({ sequence, sentMs: nowMs, questions })
    return beat
  }

  /** Takes the answer to a beat. Returns the followers that do not follow any more: they are to be asked anew how far they are. */
  answered({ sequence, left, isLost }: BeatReply): Enrolment[] {
    const index = this.#unanswered.findIndex((sent) => sent.sequence === sequence)
    if (index < 0) return []
    const { sentMs, questions } = this.#unanswered[index]!
    this.#unanswered.splice(0, index + 1)
    if (isLost) {
      this.connected()
      return []
    }
    const gone: Enrolment[] = []
    for (const number of left) {
      const enrolment = this.#enrolments.get(number)
      // Where it was said again since, the answer to that will tell.
      if (enrolment === undefined || enrolment.saidIn > sequence) continue
      this.#sayAgain(enrolment)
      gone.push(enrolment)
    }
    this.#heardMs = sentMs
    this.#provenQuestions = questions
    for (const enrolment of this.#strays) {
      if (enrolment.saidIn > sequence) continue
      enrolment.follows = true
      this.#strays.delete(enrolment)
    }
    return gone
  }

  #sayAgain(enrolment: Enrolment): void {
    enrolment.followedMs = this.followedMs(enrolment)
    enrolment.follows = false
    enrolment.saidIn = NOT_YET
    this.#strays.add(enrolment)
    this.committed(enrolment)
  }
}

function inFull({ number, replica, to, term }: Enrolment): SaidGroup {
  const { topicId, partition, group } = replica
  const { self, commit, startOffset } = group
  return { number, topicId, partition, from: self, to, term, commit, startOffset }
}
