import { scanInBackground } from '../../base/background-scan.ts'
import { boundedString, integerInRange, listOf, objectOf } from '../../base/peer-schemas.ts'
import { TRANSACTION_TOPIC } from '../metadata/internal-topics.ts'
import type { Partition } from '../partition/partition.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'
import type { ClusterContext } from './cluster-context.ts'

const REQUEST = 'tracked-transactions'
const REQUEST_MS_MAX = 2000
/**
 * The maximum number of partitions in one check for hanging transactions. Keeps the inter-broker request
 * within one frame.
 */
const CANDIDATES_MAX = 5000

/** The transaction coordinator of this broker. */
export interface TransactionTracker {
  readonly host: { rejections(): Iterable<unknown> }
  records(): Iterable<{
    readonly producerId: number
    readonly partitions: readonly { readonly topic: string; readonly partitions: readonly number[] }[]
  }>
}

/** A transaction that is open in a partition. */
interface OpenTransaction {
  readonly partition: Partition
  readonly producerId: number
  readonly firstOffset: number
}

/** The unfinished transactions of some producers on one broker's coordinator. */
interface TrackedTransactions {
  /** The number of partitions of __transaction_state that the broker serves. */
  readonly servedCount: number
  /** The result of `keyOf` for each partition of each unfinished transaction. */
  readonly keys: readonly string[]
}

const isResponse = objectOf<TrackedTransactions>({
  servedCount: integerInRange(0),
  keys: listOf(boundedString(Number.POSITIVE_INFINITY), Number.POSITIVE_INFINITY),
})

interface Options extends Pick<ClusterContext, 'registry' | 'metadata' | 'environment'> {
  readonly transactions: TransactionTracker
  /** The connections to other brokers, or null if this broker has no inter-broker listener. */
  readonly peers: PeerNetwork | null
}

/**
 * Finds transactions that block `read_committed` consumers and that no coordinator will ever end (KIP-664).
 */
export class HangingTransactions {
  readonly #options: Options

  constructor(options: Options) {
    this.#options = options
    options.peers?.serve(REQUEST, listOf(integerInRange(0), CANDIDATES_MAX), async (ids) =>
      this.#trackedLocally(ids),
    )
  }

  /**
   * Returns the hanging transactions, checking the oldest open transaction of each partition that this broker
   * leads. A coordinator tracks a partition from before the first write until after the marker. A transaction
   * therefore hangs if no coordinator tracks it, and it is open both before and after the coordinators are
   * queried. Returns an empty list if a coordinator is unavailable, which is a separate health problem.
   */
  async find(): Promise<readonly OpenTransaction[]> {
    const { registry, metadata, environment } = this.#options
    const candidates: OpenTransaction[] = []
    await scanInBackground(environment, registry.partitions(), (partition) => {
      if (candidates.length < CANDIDATES_MAX) candidates.push(...oldestOpenTransaction(partition))
    })
    if (candidates.length === 0) return []
    const producerIds = candidates.map(({ producerId }) => producerId)
    const brokers = [...metadata.image.brokers.keys()]
    const responses = await Promise.all(brokers.map((node) => this.#trackedOn(node, producerIds)))
    const servedCount = responses.reduce((sum, response) => sum + response.servedCount, 0)
    if (servedCount < (metadata.image.topics.get(TRANSACTION_TOPIC)?.partitions.length ?? 0)) return []
    const tracked = new Set(responses.flatMap(({ keys }) => keys))
    return candidates.filter(
      ({ partition, producerId, firstOffset }) =>
        !tracked.has(keyOf(producerId, partition.topic, partition.index)) &&
        oldestOpenTransaction(partition)[0]?.firstOffset === firstOffset,
    )
  }

  async #trackedOn(node: number, producerIds: readonly number[]): Promise<TrackedTransactions> {
    const { peers, registry } = this.#options
    if (node === registry.nodeId) return this.#trackedLocally(producerIds)
    const response = peers && (await tryRequest(peers, node, REQUEST, producerIds, REQUEST_MS_MAX))
    return isResponse(response) ? response : { servedCount: 0, keys: [] }
  }

  #trackedLocally(producerIds: readonly number[]): TrackedTransactions {
    const { transactions } = this.#options
    const requestedIds = new Set(producerIds)
    const keys: string[] = []
    for (const { producerId, partitions: topics } of transactions.records())
      if (requestedIds.has(producerId))
        for (const { topic, partitions } of topics)
          for (const index of partitions) keys.push(keyOf(producerId, topic, index))
    const served = [...transactions.host.rejections()].filter((rejection) => rejection === null)
    return { servedCount: served.length, keys }
  }
}

function oldestOpenTransaction(partition: Partition): OpenTransaction[] {
  // The transactions of a mirror belong to the coordinators of its source.
  const open =
    partition.replica.isReadyLeader && !partition.isMirroring
      ? partition.producers.oldestOpenTransaction()
      : null
  return open === null
    ? []
    : [{ partition, producerId: open.producerId, firstOffset: open.transactionFirstOffset }]
}

function keyOf(producerId: number, topic: string, index: number): string {
  return `${producerId} ${topic} ${index}`
}
