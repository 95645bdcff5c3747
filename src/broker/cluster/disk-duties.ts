import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { nodeOfReplica, type ReplicaId } from '../../base/replica-id.ts'
import type { DirectoryHealth } from '../../storage/files/directory-health.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRequestError } from '../peers/peer-requests.ts'
import { anything } from '../peers/shapes.ts'
import { handOver } from './handing-over.ts'

const REQUEST = 'disk-is-well'
const REQUEST_MS_MAX = 500
const LOOK_MS = 500
/** The disk must be full for so many looks: what retention frees at once is no reason to move. */
const FULL_LOOKS = 3
/** A disk that was slow is not called well for so long: it may only have had nothing to do, and would be slow as soon as it leads. */
const SLOW_AGAIN_MS = 30_000
/** The time for a successor to get the rest of the log: it comes at once, or never. */
const HAND_OVER_MS = 1000
/** After this long without a leader, a replica stands despite its lack of disk space. It may have the only complete log. */
const LEADERLESS_MS = 3000

/**
 * Has others lead while the disk of this broker is slow, or has hardly any room, and theirs is not: a disk that hangs keeps nobody waiting for longer
 * than an election would. While no disk is well all stays as it is. Where the directory has failed each replica gives up at once, and
 * this one need not look.
 */
export class DiskDuties {
  readonly #health: DirectoryHealth
  readonly #registry: PartitionRegistry
  readonly #peers: PeerNetwork
  readonly #environment: Environment
  readonly #logger: Logger
  #timer: Timer | null = null
  #fullLooks = 0
  #slowUntilMs = Number.NEGATIVE_INFINITY
  /** The replicas that leave the leadership to others, and when each last knew a leader. */
  #yielding = new Map<Partition, number>()
  #wasSick = false
  #isClosed = false

  constructor(options: {
    readonly health: DirectoryHealth
    readonly registry: PartitionRegistry
    readonly peers: PeerNetwork
    readonly environment: Environment
    readonly logger: Logger
  }) {
    this.#health = options.health
    this.#registry = options.registry
    this.#peers = options.peers
    this.#environment = options.environment
    this.#logger = options.logger
    this.#peers.serve(REQUEST, anything, async () => this.#isWell)
    this.#wait()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #wait(): void {
    this.#timer = this.#environment.setTimer(LOOK_MS, () => {
      void this.#look().then(() => {
        if (!this.#isClosed) this.#wait()
      })
    })
  }

  /** Whether others may hand over to this broker. */
  get #isWell(): boolean {
    const isSteady = this.#environment.monotonicMs() >= this.#slowUntilMs
    return isSteady && !this.#isSick && this.#health.failure === null
  }

  get #isSick(): boolean {
    return this.#health.isSlow || this.#health.room === 'scarce' || this.#fullLooks >= FULL_LOOKS
  }

  async #look(): Promise<void> {
    this.#fullLooks = this.#health.isFull ? this.#fullLooks + 1 : 0
    if (this.#health.isSlow) this.#slowUntilMs = this.#environment.monotonicMs() + SLOW_AGAIN_MS
    if (this.#health.failure !== null) return
    // Who leads does not know that what it has sent meanwhile was dropped.
    if (this.#wasSick && !this.#isSick)
      for (const { replica } of this.#registry.partitions()) replica.consensus.progressed()
    this.#wasSick = this.#isSick
    const well = this.#isSick ? await this.wellAmong(this.#others()) : new Set<number>()
    const isWell = (voter: ReplicaId): boolean => well.has(nodeOfReplica(voter))
    const yielding = new Set<Partition>()
    if (well.size > 0)
      for (const partition of this.#registry.partitions()) {
        const { self, voters } = partition.replica.consensus
        if (voters.current.some((voter) => voter !== self && isWell(voter))) yielding.add(partition)
      }
    this.#yield(yielding)
    if (yielding.size > 0) await this.#giveUp(yielding, well)
  }

  /** The brokers that have replicas of what is here. */
  #others(): Set<number> {
    const others = new Set<number>()
    for (const { replica } of this.#registry.partitions())
      for (const voter of replica.consensus.voters.current) others.add(nodeOfReplica(voter))
    others.delete(this.#registry.nodeId)
    return others
  }

  /** Asks brokers whether their disk is well. Resolves to those that say so. */
  async wellAmong(nodes: ReadonlySet<number>): Promise<Set<number>> {
    const well = new Set<number>()
    const ask = async (node: number): Promise<void> => {
      try {
        if ((await this.#peers.request(node, REQUEST, null, REQUEST_MS_MAX)) === true) well.add(node)
      } catch (error) {
        if (!(error instanceof PeerRequestError)) throw error
      }
    }
    await Promise.all([...nodes].map(ask))
    return well
  }

  #yield(yielding: Set<Partition>): void {
    if (yielding.size > 0 && this.#yielding.size === 0)
      this.#logger.warn("handing partition leadership to other brokers until this broker's disk recovers", {
        partitions: yielding.size,
      })
    if (yielding.size === 0 && this.#yielding.size > 0)
      this.#logger.info('disk recovered; this broker can lead partitions again', {})
    for (const { log } of this.#yielding.keys()) log.replica.isYielding = false
    const nowMs = this.#environment.monotonicMs()
    const ledMs = new Map<Partition, number>()
    for (const partition of yielding) {
      const hasLeader = partition.replica.consensus.leader !== null
      // A slow disk would only disturb an election. It stops being slow when it has nothing to write.
      const sinceMs = hasLeader || this.#health.isSlow ? nowMs : (this.#yielding.get(partition) ?? nowMs)
      ledMs.set(partition, sinceMs)
      partition.log.replica.isYielding = nowMs - sinceMs < LEADERLESS_MS
    }
    this.#yielding = ledMs
  }

  /**
   * Transfers leaderships, and steps down if a transfer fails. A leader stays while every healthy replica lacks
   * committed records, because none of them could be elected. A leader whose disk has stalled always steps down.
   */
  async #giveUp(yielding: ReadonlySet<Partition>, well: ReadonlySet<number>): Promise<void> {
    const partitions = [...yielding].filter(({ replica: { consensus } }) => {
      const successor = consensus.successorAmong((voter) => well.has(nodeOfReplica(voter)))
      const isElectable =
        successor !== null && consensus.matchOf(successor)!.offset >= consensus.commit.offset
      return isElectable || this.#health.isStalled
    })
    await handOver(partitions, this.#environment, HAND_OVER_MS, (node) => well.has(node))
    for (const { replica } of partitions) if (replica.consensus.isLeading) replica.abdicate()
  }
}
