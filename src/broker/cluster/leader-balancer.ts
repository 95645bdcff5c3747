import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import { brokerStatesOf } from '../metadata/broker-states.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Partition } from '../partition/partition.ts'
import type { LeadershipTransfer, LeadershipTransfers } from './leadership-transfers.ts'

/**
 * The time limit for the leadership transfers of one rebalance round. Remaining partitions wait for the next
 * round.
 */
const BALANCE_MS_MAX = 60_000

/**
 * Periodically moves leadership back to the preferred replicas (Kafka's `auto.leader.rebalance.enable`),
 * which restores an even leader distribution after broker outages. Each broker checks only the partitions
 * that it leads.
 */
export class LeaderBalancer {
  readonly #partitions: () => Iterable<Partition>
  readonly #transfers: Pick<LeadershipTransfers, 'transferLocal'>
  readonly #metadata: Pick<MetadataNode, 'image'>
  readonly #environment: Environment
  readonly #logger: Logger
  readonly #intervalMs: number
  readonly #filterHealthyBrokers: (nodes: ReadonlySet<number>) => Promise<ReadonlySet<number>>
  #timer: Timer | null = null
  #isClosed = false

  constructor(options: {
    readonly partitions: () => Iterable<Partition>
    readonly transfers: Pick<LeadershipTransfers, 'transferLocal'>
    readonly metadata: Pick<MetadataNode, 'image'>
    readonly environment: Environment
    readonly logger: Logger
    readonly intervalMs: number
    /** Returns the given brokers whose disk is healthy. Other brokers would not accept a leadership. */
    readonly filterHealthyBrokers: (nodes: ReadonlySet<number>) => Promise<ReadonlySet<number>>
  }) {
    this.#filterHealthyBrokers = options.filterHealthyBrokers
    this.#partitions = options.partitions
    this.#transfers = options.transfers
    this.#metadata = options.metadata
    this.#environment = options.environment
    this.#logger = options.logger
    this.#intervalMs = options.intervalMs
    this.#scheduleCheck()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #scheduleCheck(): void {
    if (this.#isClosed) return
    this.#timer = this.#environment.setTimer(this.#intervalMs, () => {
      void this.#balance().then(() => this.#scheduleCheck())
    })
  }

  async #balance(): Promise<void> {
    if (this.#metadata.image.brokers.size < 2) return
    const timeSlice = new TimeSlice(this.#environment)
    const transfers: LeadershipTransfer[] = []
    for (const partition of [...this.#partitions()]) {
      const transfer = this.#planTransfer(partition)
      if (transfer !== null) transfers.push(transfer)
      if (timeSlice.isExpired) await timeSlice.next()
    }
    if (transfers.length === 0 || this.#isClosed) return
    const healthy = await this.#filterHealthyBrokers(
      new Set(transfers.map(({ successor }) => nodeOfReplica(successor))),
    )
    const eligible = transfers.filter(({ successor }) => healthy.has(nodeOfReplica(successor)))
    const outcomes = await this.#transfers.transferLocal(eligible, BALANCE_MS_MAX)
    const transferredCount = outcomes.filter((outcome) => outcome === 'transferred').length
    if (transferredCount > 0)
      this.#logger.info('moved partition leadership back to the preferred leaders', {
        partitions: transferredCount,
      })
  }

  /**
   * Returns the transfer of a partition to its preferred replica. Returns null if this broker is not the
   * leader or is itself preferred, or if the preferred broker is fenced or must not lead.
   */
  #planTransfer({ topicId, index, replica }: Partition): LeadershipTransfer | null {
    const { brokers, topicsById } = this.#metadata.image
    const successor = topicsById.get(topicId)?.partitions[index]?.replicaIds[0]
    if (successor === undefined || successor === replica.consensus.self || !replica.isActiveLeader)
      return null
    const node = nodeOfReplica(successor)
    const canLead = brokers.get(node)?.isFenced === false && !brokerStatesOf(this.#metadata.image).has(node)
    return canLead ? { topicId, index, successor } : null
  }
}
