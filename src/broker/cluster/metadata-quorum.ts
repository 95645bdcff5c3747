import type { Environment, Timer } from '../../base/environment.ts'
import { nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'
import type { QuorumReplica, QuorumState } from '../metadata/quorum-state.ts'
import type { Partition } from '../partition/partition.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRequestError, RequestRefusal } from '../peers/peer-requests.ts'

const REQUEST = 'metadata-quorum'
const REQUEST_MS_MAX = 5000
const LOOK_MS = 500

const isNothing = (body: unknown): body is null => body === null

interface Times {
  heardMs: number
  caughtUpMs: number
}

/** The copies of the metadata log: their leader watches how far they are, and tells the other brokers. */
export class MetadataQuorum {
  readonly #partition: Partition
  readonly #peers: PeerNetwork | null
  readonly #environment: Environment
  readonly #times = new Map<ReplicaId, Times>()
  /** The end of the log when it was looked last, and the term of that look. */
  #endOffset = 0
  #term = -1
  #timer: Timer | null = null

  /** `peers` is null where this broker is alone. */
  constructor(partition: Partition, peers: PeerNetwork | null, environment: Environment) {
    this.#partition = partition
    this.#peers = peers
    this.#environment = environment
    peers?.serve(REQUEST, isNothing, async () => {
      const state = await this.#confirmedState()
      if (state === null) throw new RequestRefusal('not-leader', 'this broker is not the controller')
      return state
    })
    if (peers !== null) this.#watch(peers)
  }

  close(): void {
    this.#timer?.cancel()
  }

  /** Whether this broker is connected to neither the controller nor a majority of `brokers`, the registered node IDs. */
  isIsolatedFrom(brokers: Iterable<number>): boolean {
    const peers = this.#peers
    const { leader, isLeading } = this.#partition.replica.consensus
    if (peers === null || isLeading || (leader !== null && peers.isConnected(nodeOfReplica(leader))))
      return false
    const nodes = [...brokers]
    return 2 * (1 + nodes.filter((node) => peers.isConnected(node)).length) <= nodes.length
  }

  /** Resolves to the state that the leader tells of; null: none is known, or it does not answer. */
  async describe(): Promise<QuorumState | null> {
    const here = await this.#confirmedState()
    const { leader } = this.#partition.replica.consensus
    if (here !== null || leader === null || this.#peers === null) return here
    try {
      return (await this.#peers.request(nodeOfReplica(leader), REQUEST, null, REQUEST_MS_MAX)) as QuorumState
    } catch (error) {
      if (error instanceof PeerRequestError) return null
      throw error
    }
  }

  /** The state of the quorum if this broker leads it and a majority confirms that; otherwise null. */
  async #confirmedState(): Promise<QuorumState | null> {
    const state = this.#stateHere()
    return state === null || (await this.#partition.replica.confirmLeadership()) === false ? null : state
  }

  #watch(peers: PeerNetwork): void {
    if (this.#partition.replica.isLed) this.#look(peers)
    this.#timer = this.#environment.setTimer(LOOK_MS, () => this.#watch(peers))
  }

  #look(peers: PeerNetwork): void {
    const { consensus } = this.#partition.replica
    if (consensus.term !== this.#term) this.#times.clear()
    this.#term = consensus.term
    const nowMs = this.#environment.wallMs()
    for (const follower of consensus.followers) {
      if (!peers.isConnected(nodeOfReplica(follower))) continue
      const times = this.#times.get(follower) ?? { heardMs: nowMs, caughtUpMs: -1 }
      this.#times.set(follower, times)
      times.heardMs = nowMs
      if ((consensus.matchOf(follower)?.offset ?? -1) >= this.#endOffset) times.caughtUpMs = nowMs
    }
    this.#endOffset = this.#partition.log.endOffset
  }

  #stateHere(): QuorumState | null {
    const { log, replica } = this.#partition
    const { consensus, highWatermark, leaderEpoch, isLed } = replica
    if (!isLed) return null
    const nowMs = this.#environment.wallMs()
    const { current } = consensus.voters
    const stateOf = (id: ReplicaId): QuorumReplica =>
      id === consensus.self
        ? { replica: id, endOffset: log.endOffset, heardMs: nowMs, caughtUpMs: nowMs }
        : {
            replica: id,
            endOffset: consensus.matchOf(id)?.offset ?? -1,
            heardMs: -1,
            caughtUpMs: -1,
            ...this.#times.get(id),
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
