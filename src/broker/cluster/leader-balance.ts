import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { nodeOfReplica } from '../../base/replica-id.ts'
import { Turn } from '../../base/turn.ts'
import { dutiesOf } from '../metadata/broker-duty.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Partition } from '../partition/partition.ts'
import type { LeadershipTransfers, Transfer } from './leadership-transfers.ts'

/** Time for the partitions of one look to be handed over; what is left then waits for the next look. */
const BALANCE_MS_MAX = 60_000

/**
 * Gives leaderships back to preferred replicas from time to time (Kafka's auto.leader.rebalance.enable), so that brokers lead as evenly
 * as the partitions were placed, also after some of them were away. Each broker looks at what it leads itself.
 */
export class LeaderBalance {
  readonly #partitions: () => Iterable<Partition>
  readonly #transfers: Pick<LeadershipTransfers, 'pass'>
  readonly #metadata: Pick<MetadataNode, 'image'>
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #intervalMs: number
  readonly #wellAmong: (nodes: ReadonlySet<number>) => Promise<ReadonlySet<number>>
  #timer: Timer | null = null
  #isClosed = false

  constructor(options: {
    readonly partitions: () => Iterable<Partition>
    readonly transfers: Pick<LeadershipTransfers, 'pass'>
    readonly metadata: Pick<MetadataNode, 'image'>
    readonly environment: Environment
    readonly logger: Logger
    readonly intervalMs: number
    /** Resolves to the brokers whose disk is well: others would not take what is handed to them. */
    readonly wellAmong: (nodes: ReadonlySet<number>) => Promise<ReadonlySet<number>>
  }) {
    this.#wellAmong = options.wellAmong
    this.#partitions = options.partitions
    this.#transfers = options.transfers
    this.#metadata = options.metadata
    this.#environment = options.environment
    this.#logger = options.logger
    this.#intervalMs = options.intervalMs
    this.#wait()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #wait(): void {
    if (this.#isClosed) return
    this.#timer = this.#environment.setTimer(this.#intervalMs, () => {
      void this.#balance().then(() => this.#wait())
    })
  }

  async #balance(): Promise<void> {
    if (this.#metadata.image.brokers.size < 2) return
    const turn = new Turn(this.#environment)
    const transfers: Transfer[] = []
    for (const partition of [...this.#partitions()]) {
      const transfer = this.#transferOf(partition)
      if (transfer !== null) transfers.push(transfer)
      if (turn.isOver) await turn.next()
    }
    if (transfers.length === 0 || this.#isClosed) return
    const well = await this.#wellAmong(new Set(transfers.map(({ successor }) => nodeOfReplica(successor))))
    const taken = transfers.filter(({ successor }) => well.has(nodeOfReplica(successor)))
    const outcomes = await this.#transfers.pass(taken, BALANCE_MS_MAX)
    const passed = outcomes.filter((outcome) => outcome === 'passed').length
    if (passed > 0)
      this.#logger.info('moved partition leadership back to the preferred leaders', { partitions: passed })
  }

  /** The way of a partition to its preferred replica; null: it is led there, or not here, or that broker is not heard. */
  #transferOf({ topicId, index, replica }: Partition): Transfer | null {
    const { brokers, topicsById } = this.#metadata.image
    const successor = topicsById.get(topicId)?.partitions[index]?.replicaIds[0]
    if (successor === undefined || successor === replica.consensus.self || !replica.isLed) return null
    const node = nodeOfReplica(successor)
    const mayLead = brokers.get(node)?.isFenced === false && !dutiesOf(this.#metadata.image).has(node)
    return mayLead ? { topicId, index, successor } : null
  }
}
