import { type Uuid, ZERO_UUID } from '../../../../src/base/uuid.ts'
import {
  DEFAULT_RAFT_TIMEOUTS,
  ELECTION_GRACE_MS_MAX,
} from '../../../../src/raft/heartbeats/coalesced-heartbeat.ts'
import { comparePositions, type LogPosition } from '../../../../src/raft/model/log-position.ts'
import type { ReplicaId } from '../../../../src/raft/model/replica-id.ts'
import { BLANK_MARK } from '../../../../src/raft/model/term-marks.ts'
import type { InitialLog } from '../model-log.ts'
import { Oracle, Violation } from '../oracle.ts'

/**
 * How long a stale leader may serve unconfirmed reads after its successor commits: one election timeout plus
 * the grace period for peers with late heartbeats.
 */
const STALENESS_MS_MAX = DEFAULT_RAFT_TIMEOUTS.electionTimeoutMs + ELECTION_GRACE_MS_MAX

const START: LogPosition = { term: 0, minor: 0, offset: 0 }

export function nodeOf(replica: ReplicaId): number {
  return Number(replica.split('.')[0])
}

/** One simulated partition, with the history of its commit position. */
export class ModelGroup {
  readonly topicId: Uuid = ZERO_UUID
  readonly partition: number
  readonly replicas: readonly ReplicaId[]
  readonly voters: readonly ReplicaId[]
  readonly oracle = new Oracle()
  readonly #committed: { readonly position: LogPosition; readonly sinceMs: number }[] = []

  /** The first `voterCount` nodes are voters, and the rest are learners. */
  constructor(partition: number, nodes: readonly number[], voterCount: number) {
    this.partition = partition
    this.replicas = nodes.map((node) => `${node}.${partition}`)
    this.voters = this.replicas.slice(0, voterCount)
  }

  initialLogOf(replica: ReplicaId): InitialLog {
    if (!this.voters.includes(replica)) return { marks: [BLANK_MARK] }
    return { marks: [{ term: 0, minor: 0, startOffset: 0, voters: this.voters, oldVoters: null }] }
  }

  get committed(): LogPosition {
    return this.#committed.at(-1)?.position ?? START
  }

  /** Records that a replica considers `position` committed. */
  recordCommit(position: LogPosition, nowMs: number): void {
    if (comparePositions(position, this.committed) > 0) this.#committed.push({ position, sinceMs: nowMs })
  }

  /** Checks a read that a leader served at commit position `known`. */
  checkStaleness(replica: ReplicaId, known: LogPosition, nowMs: number): void {
    const before = nowMs - STALENESS_MS_MAX
    const missed = this.#committed.findLast(({ sinceMs }) => sinceMs < before)
    if (missed !== undefined && comparePositions(known, missed.position) < 0)
      throw new Violation(`${replica} still acts as leader ${nowMs - missed.sinceMs} ms after a newer commit`)
  }
}
