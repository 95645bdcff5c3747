import type { Environment } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'
import { allVoters, isQuorum, type Voters } from '../../raft/quorum.ts'
import { votingBrokers } from '../metadata/broker-duty.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { metadataVotersOf, VOTERS_MIN } from '../metadata/metadata-voters.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { explainBrokerOption } from '../options/explained-option.ts'
import type { Consensus } from '../partition/consensus.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRequestError, RequestRefusal } from '../peers/peer-requests.ts'
import { anything } from '../peers/shapes.ts'
import type { LeavingBrokers } from './handing-over.ts'

const REQUEST = 'vote-needed'
const REQUEST_MS_MAX = 1000
const ASK_MS = 100
/** A broker that stops waits no longer for others to take over its vote. */
const RELEASE_MS_MAX = 5000
/** Nor so long while nobody is known to lead the metadata: an election takes less. */
const LEADERLESS_MS_MAX = 2000

/**
 * The votes on the metadata of brokers that are about to stop. As long as enough others vote they stay where they are, since most come back
 * soon. Where the group could decide nothing without them, brokers that stay get them first.
 */
export class LeavingVoters {
  readonly #metadata: MetadataNode
  readonly #options: BrokerOptions
  readonly #consensus: Consensus
  readonly #peers: PeerNetwork
  readonly #leaving: LeavingBrokers
  readonly #environment: Environment
  readonly #logger: Logger

  constructor(options: {
    readonly metadata: MetadataNode
    readonly options: BrokerOptions
    readonly consensus: Consensus
    readonly peers: PeerNetwork
    readonly leaving: LeavingBrokers
    readonly environment: Environment
    readonly logger: Logger
  }) {
    this.#metadata = options.metadata
    this.#options = options.options
    this.#consensus = options.consensus
    this.#peers = options.peers
    this.#leaving = options.leaving
    this.#environment = options.environment
    this.#logger = options.logger
    this.#peers.serve(REQUEST, anything, async () => {
      if (this.#consensus.isLeading) return this.#isNeeded()
      throw new RequestRefusal('not-leader', 'this broker is not the controller')
    })
  }

  /** The replicas that should vote; see metadataVotersOf. For the leader of the metadata. */
  wanted(): readonly ReplicaId[] {
    const { self, voters } = this.#consensus
    // The controller comes first, so that it is the last voter of its rack to be replaced.
    const present = [...voters.current].sort((a, b) => Number(b === self) - Number(a === self))
    return (
      this.#successors() ?? metadataVotersOf(votingBrokers(this.#metadata.image), present, this.#votersMax)
    )
  }

  get #votersMax(): number {
    const { dynamicConfigs } = this.#metadata.image
    return Number(explainBrokerOption('metadata.voters.max', this.#options, dynamicConfigs).value)
  }

  /** Resolves when the metadata can be decided without this broker, or when that is not to be had. */
  async release(): Promise<void> {
    const beganMs = this.#environment.monotonicMs()
    let ledMs = beganMs
    for (;;) {
      const isNeeded = await this.#ask()
      const nowMs = this.#environment.monotonicMs()
      if (isNeeded !== null) ledMs = nowMs
      if (isNeeded === false || nowMs - ledMs >= LEADERLESS_MS_MAX) return
      if (nowMs - beganMs >= RELEASE_MS_MAX) {
        this.#logger.warn(
          'timed out waiting for another broker to replace this one in the metadata quorum; shutting down anyway',
        )
        return
      }
      await new Promise<void>((resolve) => this.#environment.setTimer(ASK_MS, resolve))
    }
  }

  /** Whether this broker has to wait; null: nobody says so. */
  async #ask(): Promise<boolean | null> {
    const { self, leader, voters, isLeading } = this.#consensus
    const isLast = ![...this.#metadata.image.brokers.keys()].some(this.#stays)
    if (isLast || !allVoters(voters).includes(self)) return false
    if (isLeading) return this.#isNeeded()
    if (leader === null) return null
    try {
      return (await this.#peers.request(nodeOfReplica(leader), REQUEST, null, REQUEST_MS_MAX)) === true
    } catch (error) {
      if (error instanceof PeerRequestError) return null
      throw error
    }
  }

  /** Whether those who are about to stop have to wait until others vote. */
  #isNeeded(): boolean {
    const { voters } = this.#consensus
    if (voters.old === null) return this.#successors() !== null
    return !areEnough(voters, this.#stays) && areEnough({ ...voters, old: null }, this.#stays)
  }

  /**
   * The voters that there should be since too many are about to stop; null: the others are enough, or there are too few to take over.
   * The only voter of a group keeps its vote: of two brokers that stopped it is known which one has to be there.
   */
  #successors(): readonly ReplicaId[] | null {
    const { voters } = this.#consensus
    const { current, old } = voters
    if (old !== null || current.length === 1 || areEnough(voters, this.#stays)) return null
    // Without those who leave nothing can be changed any more: it is too late.
    if (!areEnough(voters, this.#isThere)) return null
    const brokers = new Map(votingBrokers(this.#metadata.image).brokers)
    for (const [id, broker] of brokers) if (!this.#stays(id)) brokers.set(id, { ...broker, isFenced: true })
    for (let votersMax = this.#votersMax; votersMax >= VOTERS_MIN; votersMax -= 2) {
      const successors = metadataVotersOf({ brokers }, current, votersMax)
      if (areEnough({ current: successors, old: null }, this.#stays)) return successors
    }
    return null
  }

  readonly #isThere = (node: number): boolean =>
    node === this.#metadata.image.nodeId || this.#peers.isConnected(node)

  readonly #stays = (node: number): boolean => this.#isThere(node) && !this.#leaving.has(node)
}

function areEnough(voters: Voters, isThere: (node: number) => boolean): boolean {
  return isQuorum(voters, (id) => isThere(nodeOfReplica(id)))
}
