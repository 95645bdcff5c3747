import { bytesOf } from '../../base/byte-source.ts'
import { nodeOfReplica } from '../../base/replica-id.ts'
import type { Uuid } from '../../base/uuid.ts'
import { readForRepair } from '../../storage/compaction/repair-source.ts'
import type { ReplicaSource } from '../partition/healer.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { isUuid } from '../peers/fields.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRequestError } from '../peers/peer-requests.ts'
import { objectOf, whole } from '../peers/shapes.ts'

const REQUEST = 'read-range'
/** The same request for batches that may be uncommitted. The requester checks their leader epochs. */
const WRITTEN_REQUEST = 'read-written-range'
const COMPACTED_REQUEST = 'read-compacted-range'
const REQUEST_MS_MAX = 10_000
/** The most bytes of an answer, but for one batch that is larger. */
const ANSWER_BYTES_MAX = 1024 * 1024

interface Request {
  readonly topicId: Uuid
  readonly partition: number
  readonly from: number
  readonly to: number
}

/** The answer where a log has no records in a range any more: compaction has left none, or they were given up. */
const NOTHING_LEFT = Buffer.alloc(0)

const isRequest = objectOf<Request>({ topicId: isUuid, partition: whole(0), from: whole(0), to: whole(0) })

/** Reads committed batches of a partition from the replicas of other brokers, whether they lead or not, and answers others who do. */
export class RangeReads {
  readonly #peers: PeerNetwork
  readonly #registry: PartitionRegistry

  constructor(peers: PeerNetwork, registry: PartitionRegistry) {
    this.#peers = peers
    this.#registry = registry
    peers.serve(REQUEST, isRequest, (request) => this.#answer(request, true))
    peers.serve(WRITTEN_REQUEST, isRequest, (request) => this.#answer(request, false))
    peers.serve(COMPACTED_REQUEST, isRequest, (request) => this.#readCompacted(request))
  }

  /** The other replicas of a partition that are there, each as a source of what is missing here; the leader's is the first. */
  sourcesOf({ topicId, index, replica }: Partition, isCommitted = true): ReplicaSource[] {
    const { voters, self, leader } = replica.consensus
    const others = voters.current.filter((voter) => voter !== self && voter !== leader)
    const nodes = (leader === null || leader === self ? others : [leader, ...others]).map(nodeOfReplica)
    return nodes.map((node) => ({
      node,
      read: (from, to) =>
        this.#ask(node, isCommitted ? REQUEST : WRITTEN_REQUEST, { topicId, partition: index, from, to }),
      readCompacted: (from, to) =>
        this.#ask(node, COMPACTED_REQUEST, { topicId, partition: index, from, to }),
    }))
  }

  async #ask(node: number, name: string, request: Request): Promise<Buffer | null> {
    try {
      const answer = await this.#peers.request(node, name, request, REQUEST_MS_MAX)
      return Buffer.isBuffer(answer) ? answer : null
    } catch (error) {
      if (error instanceof PeerRequestError) return null
      throw error
    }
  }

  async #readCompacted({ topicId, partition: index, from, to }: Request): Promise<Buffer | null> {
    const partition = this.#registry.replicaOf(topicId, index)
    if (partition === undefined || partition.log.replica.isCutting || partition.log.refusal() === 'closed')
      return null
    const limit = Math.min(to, partition.replica.lastStableOffset, partition.log.corruptions.readEnd(from))
    if (from >= limit) return null
    try {
      const bytes = await readForRepair(partition.log, from, limit, ANSWER_BYTES_MAX)
      return bytes?.length === 0 && limit < to ? null : bytes
    } catch (error) {
      partition.readFailed(error)
      return null
    }
  }

  async #answer(
    { topicId, partition: index, from, to }: Request,
    isCommitted: boolean,
  ): Promise<Buffer | null> {
    const partition = this.#registry.replicaOf(topicId, index)
    if (partition === undefined || partition.log.replica.isCutting) return null
    const { log, replica } = partition
    if (log.refusal() === 'closed') return null
    // What is not committed here may be something else there.
    const end = Math.min(to, isCommitted ? replica.highWatermark : log.writtenEndOffset)
    const start = Math.max(from, log.startOffset)
    const limit = Math.min(end, log.corruptions.readEnd(start))
    if (start >= limit) return null
    try {
      const read = await log.read(start, ANSWER_BYTES_MAX, limit, true)
      if ('outOfRange' in read) return null
      if (read.source.byteLength > 0) return await bytesOf(read.source)
      return limit === to ? NOTHING_LEFT : null
    } catch (error) {
      partition.readFailed(error)
      return null
    }
  }
}
