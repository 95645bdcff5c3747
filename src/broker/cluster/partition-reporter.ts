import { backoffMs } from '../../base/backoff.ts'
import type { Environment } from '../../base/environment.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import type { ReportedPartition } from '../metadata/metadata-command.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Partition } from '../partition/partition.ts'

/** Partition changes within this interval are batched into one metadata command. */
const LINGER_MS = 20
/**
 * The initial backoff after a rejected report. It is short, because clients are directed to the wrong leader
 * until the report succeeds.
 */
const RETRY_MS_MIN = 25
const RETRY_MS_MAX = 500
const PARTITIONS_PER_REPORT_MAX = 1000

/** Reports to the controller which partitions this broker leads, with their voters and in-sync replicas. */
export class PartitionReporter {
  readonly #metadata: MetadataNode
  readonly #environment: Environment
  /**
   * The partitions to report. For a leaderless partition, `resignedEpoch` is the epoch in which this broker
   * last led it.
   */
  readonly #pending = new Map<Partition, { readonly resignedEpoch: number | null }>()
  #isScheduled = false
  #failureCount = 0
  #isClosed = false

  constructor(metadata: MetadataNode, environment: Environment) {
    this.#metadata = metadata
    this.#environment = environment
  }

  close(): void {
    this.#isClosed = true
  }

  /**
   * Queues a report for a partition whose state has changed. Pass `resignedEpoch` if this broker led the
   * partition in that epoch and no replica has taken over.
   */
  add(partition: Partition, resignedEpoch: number | null = null): void {
    this.#pending.set(partition, { resignedEpoch })
    this.#scheduleReport(LINGER_MS)
  }

  #scheduleReport(delayMs: number): void {
    if (this.#isScheduled || this.#isClosed || this.#pending.size === 0) return
    this.#isScheduled = true
    this.#environment.setTimer(delayMs, () => {
      void this.#report().then((isAccepted) => {
        this.#isScheduled = false
        this.#failureCount = isAccepted ? 0 : this.#failureCount + 1
        this.#scheduleReport(
          isAccepted ? LINGER_MS : backoffMs(this.#failureCount, RETRY_MS_MIN, RETRY_MS_MAX),
        )
      })
    })
  }

  async #report(): Promise<boolean> {
    const batch = [...this.#pending].slice(0, PARTITIONS_PER_REPORT_MAX)
    for (const [partition] of batch) this.#pending.delete(partition)
    const { brokerEpoch, image } = this.#metadata
    const partitions = batch.flatMap(([partition, { resignedEpoch }]) => {
      if (partition.replica.isReadyLeader) return [reportOf(partition)]
      return resignedEpoch === null ? [] : leaderlessReportOf(partition, resignedEpoch, image)
    })
    if (partitions.length === 0 || this.#isClosed) return true
    const outcome = await this.#metadata.submit({
      kind: 'report-partitions',
      brokerId: image.nodeId,
      brokerEpoch,
      generation: image.lastIssued.generation,
      partitions,
    })
    if (!('rejected' in outcome) && outcome.errorCode === 0) return true
    for (const [partition, entry] of batch)
      if (!this.#pending.has(partition)) this.#pending.set(partition, entry)
    return false
  }
}

/**
 * Builds the report that marks a partition as leaderless: the last report with an empty ISR. Returns no
 * report if another replica has led since, even on this broker, or if no leader has ever reported.
 */
function leaderlessReportOf(
  { topicId, index }: Partition,
  epoch: number,
  { nodeId, topicsById }: MetadataImage,
): ReportedPartition[] {
  const image = topicsById.get(topicId)?.partitions[index]
  if (image === undefined || image.leader !== nodeId || image.leaderEpoch > epoch || image.minor < 0)
    return []
  const { leaderEpoch, minor, voters } = image
  return [{ topicId, partition: index, leaderEpoch, minor, voters, isr: [] }]
}

/**
 * Builds a leader's report. It lists every replica whose vote may still be needed, because a broker deletes a
 * replica that is not assigned, a voter or a learner.
 */
function reportOf({ topicId, index, replica }: Partition): ReportedPartition {
  const { committedMark, followers, self } = replica.consensus
  const { minor } = committedMark
  const voters = committedMark.oldVoters ?? committedMark.voters
  const next = committedMark.voters.includes(self) ? [self, ...followers] : followers
  const learners = next.filter((id) => !voters.includes(id))
  const isr = replica.inSync.map(nodeOfReplica)
  return { topicId, partition: index, leaderEpoch: replica.leaderEpoch, minor, voters, learners, isr }
}
