import { chunksOf } from '../../../base/collections.ts'
import type { Environment } from '../../../base/environment.ts'
import {
  type Infer,
  integerInRange,
  isUuid,
  listOf,
  objectOf,
  oneOf,
  onePerItem,
} from '../../../base/peer-schemas.ts'
import { sleep } from '../../../base/timing.ts'
import { isReplicaId, nodeOfReplica, type ReplicaId } from '../../../raft/model/replica-id.ts'
import type { Partition } from '../../partition/partition.ts'
import type { PartitionRegistry } from '../../partition/partition-registry.ts'
import { type PeerNetwork, tryRequest } from '../../peers/peer-network.ts'

const REQUEST = 'transfer-leaderships'
const TRANSFERS_PER_REQUEST_MAX = 1000
/**
 * The maximum number of leaderships that a broker transfers at once. A partition accepts no writes during its
 * transfer.
 */
const CONCURRENT_TRANSFERS_MAX = 50
/**
 * The time for a successor to catch up. After that, the leader cancels the transfer and accepts writes again.
 */
const TRANSFER_MS_MAX = 1000
const POLL_INTERVAL_MS = 5

/** A partition and the replica that should become its leader. */
export type LeadershipTransfer = Infer<typeof isTransfer>

const isTransfer = objectOf({ topicId: isUuid, index: integerInRange(0), successor: isReplicaId })
const isRequest = objectOf({
  transfers: listOf(isTransfer, TRANSFERS_PER_REQUEST_MAX),
  timeoutMs: integerInRange(0),
})

/**
 * The outcome of a leadership transfer.
 * - `transferred`: the leader has sent `timeout-now` to the successor.
 * - `already-leader`: the successor is the current leader.
 * - `retry`: the transfer is not possible now, but may be later.
 * - `ineligible`: the successor is disconnected, starting or stopping, or is missing committed records.
 */
type TransferOutcome = Infer<typeof isOutcome>
const isOutcome = oneOf('transferred', 'already-leader', 'retry', 'ineligible')

type Peers = Pick<PeerNetwork, 'serve' | 'request'>
type Partitions = Pick<PartitionRegistry, 'nodeId' | 'getById'>

/**
 * Transfers partition leadership to a chosen replica, whether this broker or another one is the current
 * leader.
 */
export class LeadershipTransfers {
  readonly #peers: Peers
  readonly #registry: Partitions
  readonly #environment: Environment
  readonly #canLead: (node: number) => boolean

  /** @param canLead Returns whether a broker is connected, and neither starting nor shutting down. */
  constructor(
    peers: Peers,
    registry: Partitions,
    environment: Environment,
    canLead: (node: number) => boolean,
  ) {
    this.#canLead = canLead
    this.#peers = peers
    this.#registry = registry
    this.#environment = environment
    peers.serve(REQUEST, isRequest, ({ transfers, timeoutMs }) => this.transferLocal(transfers, timeoutMs))
  }

  /**
   * Requests the transfers from broker `node`, the current leader of the partitions. Resolves to one outcome
   * per transfer.
   */
  async request(
    node: number,
    transfers: readonly LeadershipTransfer[],
    timeoutMs: number,
  ): Promise<TransferOutcome[]> {
    if (node === this.#registry.nodeId) return this.transferLocal(transfers, timeoutMs)
    const deadlineMs = this.#environment.monotonicMs() + timeoutMs
    const outcomes: TransferOutcome[] = []
    for (const chunk of chunksOf(transfers, TRANSFERS_PER_REQUEST_MAX)) {
      const remainingMs = Math.max(1, Math.ceil(deadlineMs - this.#environment.monotonicMs()))
      const request: Infer<typeof isRequest> = { transfers: chunk, timeoutMs: remainingMs }
      const response = await tryRequest(this.#peers, node, REQUEST, request, remainingMs)
      outcomes.push(
        ...(onePerItem(isOutcome, chunk)(response) ? response : chunk.map(() => 'retry' as const)),
      )
    }
    return outcomes
  }

  /**
   * Transfers the leadership of partitions that this broker leads, in batches. Starts no new batch after
   * `timeoutMs`.
   */
  async transferLocal(
    transfers: readonly LeadershipTransfer[],
    timeoutMs: number,
  ): Promise<TransferOutcome[]> {
    const deadlineMs = this.#environment.monotonicMs() + timeoutMs
    const outcomes: TransferOutcome[] = []
    for (const chunk of chunksOf(transfers, CONCURRENT_TRANSFERS_MAX)) {
      const isTimedOut = this.#environment.monotonicMs() >= deadlineMs
      const batch = chunk.map((transfer) => (isTimedOut ? 'retry' : this.#transfer(transfer)))
      outcomes.push(...(await Promise.all(batch)))
    }
    return outcomes
  }

  async #transfer({ topicId, index, successor }: LeadershipTransfer): Promise<TransferOutcome> {
    const partition = this.#registry.getById(topicId, index)
    if (partition === undefined || !partition.replica.consensus.isRaftLeader) return 'retry'
    if (successor === partition.replica.consensus.self) return 'already-leader'
    if (!this.#isEligible(partition, successor)) return 'ineligible'
    const { consensus } = partition.replica
    if (consensus.transferTo(successor) !== null) return 'retry'
    const deadlineMs = this.#environment.monotonicMs() + TRANSFER_MS_MAX
    while (consensus.role === 'resigning') {
      if (this.#environment.monotonicMs() >= deadlineMs) {
        consensus.cancelTransfer()
        return 'retry'
      }
      await sleep(this.#environment, POLL_INTERVAL_MS)
    }
    return 'transferred'
  }

  /**
   * Whether the successor is in sync, can lead and has all committed records, so that it can catch up
   * quickly.
   */
  #isEligible({ replica }: Partition, successor: ReplicaId): boolean {
    const match = replica.consensus.matchOf(successor)
    return (
      replica.inSync.includes(successor) &&
      this.#canLead(nodeOfReplica(successor)) &&
      match !== null &&
      match.offset >= replica.highWatermark
    )
  }
}
