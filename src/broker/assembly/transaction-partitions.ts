import { type ErrorName, errorName } from '../../protocol/error-codes.ts'
import type { LeaderCalls } from '../cluster/leader-calls.ts'
import type { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import type { MarkerTargets, TransactionMarker } from '../coordinator/transactions/completions.ts'
import { OFFSETS_TOPIC } from '../metadata/internal-topics.ts'
import type { PartitionImage } from '../metadata/partition-image.ts'
import type { ReadBarrier } from '../metadata/read-barrier.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/registry.ts'
import { flag, objectOf, whole } from '../peers/shapes.ts'

/** The request for a marker in a partition that another broker leads. */
const MARKER = 'write-marker'
const INT16_MAX = 2 ** 15 - 1
/** From this transaction version on, the producer epoch identifies the transaction that a marker ends (KIP-890). */
const EPOCH_PER_TRANSACTION_SINCE = 2

/**
 * A marker for another broker. A coordinator retries after a lost connection, so the first request can arrive during the
 * producer's next transaction. A leader closes the old connection before it serves the retry. If another leader served the
 * retry, the leader epoch has changed, so a leader rejects markers for an earlier one and responds with its own.
 */
interface SentMarker extends TransactionMarker {
  readonly leaderEpoch?: number
}

const isMarker = objectOf<SentMarker>({
  leaderEpoch: (value): value is number | undefined => value === undefined || whole(-1)(value),
  producerId: whole(0),
  producerEpoch: whole(0, INT16_MAX),
  coordinatorEpoch: whole(-1, 2 ** 31 - 1),
  isCommit: flag,
  transactionVersion: whole(0, INT16_MAX),
})
/** A marker that is not committed by then is said to be late; whoever asked for it asks again. */
const COMMIT_MS_MAX = 30_000

/** The partitions of this broker as targets of transaction markers; those with groups' offsets by way of their coordinator. */
export class TransactionPartitions implements MarkerTargets {
  readonly #registry: PartitionRegistry
  readonly #groups: GroupCoordinator
  readonly #calls: LeaderCalls | null
  readonly #barrier: ReadBarrier
  /** Leader epochs that leaders have returned, for partitions whose metadata is behind. */
  readonly #leaderEpochs = new WeakMap<PartitionImage, number>()

  constructor(
    registry: PartitionRegistry,
    groups: GroupCoordinator,
    calls: LeaderCalls | null,
    barrier: ReadBarrier,
  ) {
    this.#barrier = barrier
    this.#registry = registry
    this.#groups = groups
    this.#calls = calls
    calls?.serve(MARKER, isMarker, async (topic, index, marker) => {
      const leaderEpoch = registry.get(topic, index)?.replica.leaderEpoch ?? -1
      const isLate = marker.leaderEpoch !== undefined && marker.leaderEpoch < leaderEpoch
      return isLate ? leaderEpoch : this.#writeHere(topic, index, marker)
    })
  }

  async write(topic: string, index: number, marker: TransactionMarker): Promise<ErrorName> {
    // The ID keeps a stale leader from writing the marker to the topic's predecessor.
    const known = this.#registry.image?.topics.get(topic)
    const partition = known?.partitions[index]
    let sent: SentMarker = marker
    if (partition !== undefined && marker.transactionVersion < EPOCH_PER_TRANSACTION_SINCE) {
      const { leaderEpoch } = this.#registry.currentLeader(topic, index)
      sent = { ...marker, leaderEpoch: Math.max(leaderEpoch, this.#leaderEpochs.get(partition) ?? -1) }
    }
    const asked = this.#calls?.ask(MARKER, topic, index, sent, known?.id ?? null) ?? null
    if (asked === null) return this.#writeHere(topic, index, marker)
    const response = (await asked) as ErrorName | number | null | undefined
    if (typeof response === 'string') return response
    if (typeof response === 'number') this.#leaderEpochs.set(partition!, response)
    return 'NOT_LEADER_OR_FOLLOWER'
  }

  async #writeHere(topic: string, index: number, marker: TransactionMarker): Promise<ErrorName> {
    const partition = this.#registry.get(topic, index)
    // No transaction writes to the log of a machine but with groups' offsets, and nobody else may.
    const isOfMachine = topic !== OFFSETS_TOPIC && this.#registry.isInternal(topic)
    if (isOfMachine) return 'UNKNOWN_TOPIC_OR_PARTITION'
    if (partition === undefined) {
      const isDeleted = await this.#barrier.isAbsent((image) => image.topics.get(topic)?.partitions[index])
      return isDeleted === true ? 'UNKNOWN_TOPIC_OR_PARTITION' : 'NOT_LEADER_OR_FOLLOWER'
    }
    if (topic === OFFSETS_TOPIC) {
      const errorCode = partition.checkMarker(marker)
      if (errorCode !== 0) return errorName(errorCode)
      const producer = { id: marker.producerId, epoch: marker.producerEpoch }
      const { coordinatorEpoch, isCommit } = marker
      const refused = await this.#groups.host.endTransaction(index, producer, coordinatorEpoch, isCommit)
      return refused === null ? 'NONE' : 'COORDINATOR_NOT_AVAILABLE'
    }
    const isExpected = partition.producers.hasOpenTransaction(marker.producerId)
    if (!isExpected && !(await this.#isCurrent(partition))) return 'NOT_LEADER_OR_FOLLOWER'
    // A transaction that began during the barrier may be a later one, which this marker must not end.
    if (!isExpected && partition.producers.hasOpenTransaction(marker.producerId))
      return 'NOT_LEADER_OR_FOLLOWER'
    const appended = partition.appendMarker(marker)
    if (!('endOffset' in appended)) return errorName(appended.errorCode)
    return new Promise((resolve) => {
      partition.replica.whenReached('committed', appended.endOffset, COMMIT_MS_MAX, {
        reached: (errorCode) => resolve(errorName(errorCode)),
      })
    })
  }

  /**
   * Confirms that the partition's topic has not been replaced. Transactions name topics without their IDs, so a marker
   * that finds no open transaction may be meant for a newer topic of the same name that this broker does not know yet.
   */
  async #isCurrent(partition: Partition): Promise<boolean> {
    if (!partition.replica.isLed || !(await this.#barrier.pass())) return false
    return this.#registry.get(partition.topic, partition.index) === partition
  }
}
