import { readByteSource } from '../../base/byte-source.ts'
import type { Uuid } from '../../base/uuid.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import { readForRepair } from '../../storage/compaction/read-for-repair.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { ReplicaSource } from '../partition/segment-repairer.ts'
import { isUuid } from '../peers/field-validation.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRequestError } from '../peers/peer-requests.ts'
import { integerInRange, objectOf } from '../peers/schemas.ts'

const REQUEST = 'read-range'
/** A range read that may return uncommitted batches. The requester checks their leader epochs. */
const WRITTEN_REQUEST = 'read-written-range'
const COMPACTED_REQUEST = 'read-compacted-range'
const REQUEST_MS_MAX = 10_000
/** The size limit of a response. A single larger batch is still returned. */
const RESPONSE_BYTES_MAX = 1024 * 1024

interface RangeRequest {
  readonly topicId: Uuid
  readonly partition: number
  readonly from: number
  readonly to: number
}

/** The response for an offset range without records, because they were compacted away or discarded. */
const EMPTY_RANGE = Buffer.alloc(0)

const isRequest = objectOf<RangeRequest>({
  topicId: isUuid,
  partition: integerInRange(0),
  from: integerInRange(0),
  to: integerInRange(0),
})

/**
 * Reads offset ranges from other brokers' replicas, leaders or followers, to repair a local log. Also serves
 * such reads.
 */
export class ReplicaRangeReader {
  readonly #peers: PeerNetwork
  readonly #registry: PartitionRegistry

  constructor(peers: PeerNetwork, registry: PartitionRegistry) {
    this.#peers = peers
    this.#registry = registry
    peers.serve(REQUEST, isRequest, (request) => this.#readLocal(request, true))
    peers.serve(WRITTEN_REQUEST, isRequest, (request) => this.#readLocal(request, false))
    peers.serve(COMPACTED_REQUEST, isRequest, (request) => this.#readCompacted(request))
  }

  /** Returns a repair source for each other voter of a partition, the leader first. */
  sourcesOf({ topicId, index, replica }: Partition, isCommitted = true): ReplicaSource[] {
    const { voters, self, leader } = replica.consensus
    const others = voters.current.filter((voter) => voter !== self && voter !== leader)
    const nodes = (leader === null || leader === self ? others : [leader, ...others]).map(nodeOfReplica)
    return nodes.map((node) => ({
      node,
      read: (from, to) =>
        this.#request(node, isCommitted ? REQUEST : WRITTEN_REQUEST, { topicId, partition: index, from, to }),
      readCompacted: (from, to) =>
        this.#request(node, COMPACTED_REQUEST, { topicId, partition: index, from, to }),
    }))
  }

  async #request(node: number, name: string, request: RangeRequest): Promise<Buffer | null> {
    try {
      const response = await this.#peers.request(node, name, request, REQUEST_MS_MAX)
      return Buffer.isBuffer(response) ? response : null
    } catch (error) {
      if (error instanceof PeerRequestError) return null
      throw error
    }
  }

  async #readCompacted({ topicId, partition: index, from, to }: RangeRequest): Promise<Buffer | null> {
    const partition = this.#registry.replicaOf(topicId, index)
    if (
      partition === undefined ||
      partition.log.replica.isTruncating ||
      partition.log.appendRejection() === 'closed'
    )
      return null
    const limit = Math.min(
      to,
      partition.replica.lastStableOffset,
      partition.log.corruptRanges.readableEndOffset(from),
    )
    if (from >= limit) return null
    try {
      const bytes = await readForRepair(partition.log, from, limit, RESPONSE_BYTES_MAX)
      return bytes?.length === 0 && limit < to ? null : bytes
    } catch (error) {
      partition.reportReadError(error)
      return null
    }
  }

  async #readLocal(
    { topicId, partition: index, from, to }: RangeRequest,
    isCommitted: boolean,
  ): Promise<Buffer | null> {
    const partition = this.#registry.replicaOf(topicId, index)
    if (partition === undefined || partition.log.replica.isTruncating) return null
    const { log, replica } = partition
    if (log.appendRejection() === 'closed') return null
    // Uncommitted records may differ between replicas.
    const end = Math.min(to, isCommitted ? replica.highWatermark : log.writtenEndOffset)
    const start = Math.max(from, log.startOffset)
    const limit = Math.min(end, log.corruptRanges.readableEndOffset(start))
    if (start >= limit) return null
    try {
      const read = await log.read(start, RESPONSE_BYTES_MAX, limit, true)
      if ('outOfRange' in read) return null
      if (read.source.byteLength > 0) return await readByteSource(read.source)
      return limit === to ? EMPTY_RANGE : null
    } catch (error) {
      partition.reportReadError(error)
      return null
    }
  }
}
