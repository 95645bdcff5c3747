import type { Environment } from '../../../base/environment.ts'
import type { Logger } from '../../../base/logger.ts'
import { integerInRange, listOf, objectOf, oneOf } from '../../../base/peer-schemas.ts'
import { PeriodicTask } from '../../../base/timing.ts'
import { ISOLATION_MS, type Isolation } from '../../../model/broker/isolation.ts'
import { isReplicaId, nodeOfReplica, type ReplicaId } from '../../../raft/model/replica-id.ts'
import type { QuorumReplica, QuorumState } from '../../metadata/quorum-state.ts'
import type { Partition } from '../../partition/partition.ts'
import { type PeerNetwork, tryRequest } from '../../peers/peer-network.ts'
import { PeerRequestRejection } from '../../peers/peer-requests.ts'

const REQUEST = 'metadata-quorum'
const REQUEST_MS_MAX = 5000
const POLL_INTERVAL_MS = 500

const isTime = (value: unknown): value is number => Number.isFinite(value)
const isReplicaList = listOf(
  objectOf<QuorumReplica>({
    replica: isReplicaId,
    endOffset: integerInRange(-1),
    lastContactMs: isTime,
    caughtUpMs: isTime,
  }),
  Number.POSITIVE_INFINITY,
)
const isResponse = objectOf<QuorumState>({
  leader: isReplicaId,
  leaderEpoch: integerInRange(0),
  highWatermark: integerInRange(0),
  voters: isReplicaList,
  observers: isReplicaList,
})

interface FollowerTimes {
  lastContactMs: number
  caughtUpMs: number
}

/**
 * Tracks the replication progress of the metadata log on the controller, and serves it to other brokers for
 * DescribeQuorum.
 */
export class MetadataQuorumMonitor {
  readonly #partition: Partition
  readonly #peers: PeerNetwork | null
  readonly #environment: Environment
  readonly #times = new Map<ReplicaId, FollowerTimes>()
  /** The log end offset at the last sample, which was taken in `#term`. */
  #endOffset = 0
  #term = -1
  readonly #poller: PeriodicTask
  #updateIsolation = (): void => {}

  /** Creates a monitor of the metadata log's replication progress. `peers` is null on a standalone broker. */
  constructor(partition: Partition, peers: PeerNetwork | null, environment: Environment) {
    this.#partition = partition
    this.#peers = peers
    this.#environment = environment
    peers?.serve(REQUEST, oneOf(null), async () => {
      const state = await this.#confirmedState()
      if (state === null) throw new PeerRequestRejection('not-leader', 'this broker is not the controller')
      return state
    })
    this.#poller = new PeriodicTask(environment, POLL_INTERVAL_MS, () => {
      this.#sampleFollowers(peers!)
      this.#updateIsolation()
    })
    if (peers === null) return
    this.#sampleFollowers(peers)
    this.#poller.start()
  }

  close(): void {
    this.#poller.close()
  }

  /**
   * Whether this broker is connected to neither the controller nor a majority of `brokers`, the registered
   * node IDs.
   */
  isIsolatedFrom(brokers: Iterable<number>): boolean {
    return this.#silentMsOf(brokers) === Number.POSITIVE_INFINITY
  }

  /** Keeps `isolation` up to date from now on. `brokers` returns the registered node IDs. */
  trackIsolation(isolation: Isolation, brokers: () => Iterable<number>, logger: Logger): void {
    let reachedMs = this.#environment.monotonicMs()
    this.#updateIsolation = () => {
      const nowMs = this.#environment.monotonicMs()
      // A silent peer stays connected for several seconds, which must count.
      reachedMs = Math.max(reachedMs, nowMs - this.#silentMsOf(brokers()))
      const isIsolated = nowMs - reachedMs >= ISOLATION_MS
      if (isIsolated === isolation.isIsolated) return
      if (isIsolated)
        logger.warn('lost contact with the controller and with a majority of the brokers; readiness fails')
      else logger.info('regained contact with the cluster')
      isolation.update(isIsolated)
    }
  }

  /** Returns the time since the controller or a majority of `brokers` sent anything, or Infinity if neither is connected. */
  #silentMsOf(brokers: Iterable<number>): number {
    const peers = this.#peers
    const { leader, isRaftLeader } = this.#partition.replica.consensus
    if (peers === null || isRaftLeader) return 0
    const others = Array.from(brokers, (node) => peers.silentMsOf(node)).sort((a, b) => a - b)
    // This broker is not connected to itself, but it is the first member of any majority.
    const majorityMs = [0, ...others][Math.floor(others.length / 2)]!
    return leader === null ? majorityMs : Math.min(majorityMs, peers.silentMsOf(nodeOfReplica(leader)))
  }

  /**
   * Returns the quorum state from the controller, or null if no controller is known or it does not respond.
   */
  async describe(): Promise<QuorumState | null> {
    const localState = await this.#confirmedState()
    const { leader } = this.#partition.replica.consensus
    if (localState !== null || leader === null || this.#peers === null) return localState
    const response = await tryRequest(this.#peers, nodeOfReplica(leader), REQUEST, null, REQUEST_MS_MAX)
    return isResponse(response) ? response : null
  }

  /**
   * Returns the quorum state if this broker is the controller and a majority confirms that, otherwise null.
   */
  async #confirmedState(): Promise<QuorumState | null> {
    const state = this.#localState()
    return state === null || (await this.#partition.replica.confirmLeadership()) === false ? null : state
  }

  #sampleFollowers(peers: PeerNetwork): void {
    const { consensus, isReadyLeader } = this.#partition.replica
    if (!isReadyLeader) return
    if (consensus.term !== this.#term) this.#times.clear()
    this.#term = consensus.term
    const nowMs = this.#environment.wallMs()
    for (const follower of consensus.followers) {
      if (!peers.isConnected(nodeOfReplica(follower))) continue
      const times = this.#times.get(follower) ?? { lastContactMs: nowMs, caughtUpMs: -1 }
      this.#times.set(follower, times)
      times.lastContactMs = nowMs
      if ((consensus.matchOf(follower)?.offset ?? -1) >= this.#endOffset) times.caughtUpMs = nowMs
    }
    this.#endOffset = this.#partition.log.endOffset
  }

  #localState(): QuorumState | null {
    const { log, replica } = this.#partition
    const { consensus, highWatermark, leaderEpoch, isReadyLeader } = replica
    if (!isReadyLeader) return null
    const nowMs = this.#environment.wallMs()
    const { current } = consensus.voters
    const stateOf = (id: ReplicaId): QuorumReplica => {
      if (id === consensus.self)
        return { replica: id, endOffset: log.endOffset, lastContactMs: nowMs, caughtUpMs: nowMs }
      const times = this.#times.get(id) ?? { lastContactMs: -1, caughtUpMs: -1 }
      return { replica: id, endOffset: consensus.matchOf(id)?.offset ?? -1, ...times }
    }
    return {
      leader: consensus.self,
      leaderEpoch,
      highWatermark,
      voters: current.map(stateOf),
      observers: consensus.followers.filter((id) => !current.includes(id)).map(stateOf),
    }
  }
}
