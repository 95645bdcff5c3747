import { readByteSource } from '../../base/byte-source.ts'
import { type Infer, integerInRange, isUuid, objectOf } from '../../base/peer-schemas.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import { readForRepair } from '../../storage/compaction/read-for-repair.ts'
import type { Log } from '../../storage/log/log.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { ReplicaSource } from '../partition/segment-repairer.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'

const REQUEST = 'read-range'
/**
 * The inter-broker request that reads an offset range for log repair, including uncommitted batches. The
 * requester checks their leader epochs.
 */
const WRITTEN_REQUEST = 'read-written-range'
const COMPACTED_REQUEST = 'read-compacted-range'
const REQUEST_MS_MAX = 10_000
/** The size limit of a response. A single larger batch is still returned. */
const RESPONSE_BYTES_MAX = 1024 * 1024

/** The response for an offset range without records, because they were compacted away or discarded. */
const EMPTY_RANGE = Buffer.alloc(0)

type RangeRequest = Infer<typeof isRequest>
const isRequest = objectOf({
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
    // Uncommitted records may differ between replicas.
    this.#serve(REQUEST, ({ log, replica }, range) => readBelow(replica.highWatermark, log, range))
    this.#serve(WRITTEN_REQUEST, ({ log }, range) => readBelow(log.writtenEndOffset, log, range))
    this.#serve(COMPACTED_REQUEST, readCompacted)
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
    const response = await tryRequest(this.#peers, node, name, request, REQUEST_MS_MAX)
    return Buffer.isBuffer(response) ? response : null
  }

  /**
   * Serves the inter-broker request `name`, which reads an offset range for log repair. The response is null
   * if the local replica cannot be read.
   */
  #serve(name: string, read: (partition: Partition, range: RangeRequest) => Promise<Buffer | null>): void {
    this.#peers.serve(name, isRequest, async (range) => {
      const partition = this.#registry.replicaOf(range.topicId, range.partition)
      if (partition === undefined || partition.log.replica.isTruncating) return null
      if (partition.log.appendRejection() === 'closed') return null
      return read(partition, range).catch((error: unknown) => {
        partition.reportReadError(error)
        return null
      })
    })
  }
}

async function readCompacted(
  { log, replica }: Partition,
  { from, to }: RangeRequest,
): Promise<Buffer | null> {
  const limit = Math.min(to, replica.lastStableOffset, log.corruptRanges.readableEndOffset(from))
  if (from >= limit) return null
  const bytes = await readForRepair(log, from, limit, RESPONSE_BYTES_MAX)
  return bytes?.length === 0 && limit < to ? null : bytes
}

async function readBelow(endOffset: number, log: Log, { from, to }: RangeRequest): Promise<Buffer | null> {
  const start = Math.max(from, log.startOffset)
  const limit = Math.min(to, endOffset, log.corruptRanges.readableEndOffset(start))
  if (start >= limit) return null
  const read = await log.read(start, RESPONSE_BYTES_MAX, limit, true)
  if ('outOfRange' in read) return null
  if (read.source.byteLength > 0) return await readByteSource(read.source)
  return limit === to ? EMPTY_RANGE : null
}
