import type { Environment } from '../../base/environment.ts'
import { nodeOfReplica } from '../../base/replica-id.ts'
import type { ReportedPartition } from '../metadata/metadata-command.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import type { Partition } from '../partition/partition.ts'

/** Changes of one moment go as one command. */
const GATHER_MS = 20
/** While the metadata take nothing: clients look for the leader in the wrong place until they do. */
const RETRY_MS_MIN = 25
const RETRY_MS_MAX = 500
const REPORTED_AT_ONCE = 1000

/** Tells the metadata which partitions are led here, by which voters, and who of them is in sync. */
export class PartitionReports {
  readonly #metadata: MetadataNode
  readonly #environment: Environment
  /** Partitions to report, and of orphans the epoch in which they were led here. */
  readonly #due = new Map<Partition, { readonly orphanedEpoch: number | null }>()
  #isWaiting = false
  #retryMs = RETRY_MS_MIN
  #isClosed = false

  constructor(metadata: MetadataNode, environment: Environment) {
    this.#metadata = metadata
    this.#environment = environment
  }

  close(): void {
    this.#isClosed = true
  }

  /** Something about a partition that is led here has changed; or, of an orphan, it was led here in `orphanedEpoch` and nobody has taken over. */
  add(partition: Partition, orphanedEpoch: number | null = null): void {
    this.#due.set(partition, { orphanedEpoch })
    this.#reportIn(GATHER_MS)
  }

  #reportIn(delayMs: number): void {
    if (this.#isWaiting || this.#isClosed || this.#due.size === 0) return
    this.#isWaiting = true
    this.#environment.setTimer(delayMs, () => {
      void this.#report().then((isTaken) => {
        this.#isWaiting = false
        this.#retryMs = isTaken ? RETRY_MS_MIN : Math.min(2 * this.#retryMs, RETRY_MS_MAX)
        this.#reportIn(isTaken ? GATHER_MS : this.#retryMs)
      })
    })
  }

  async #report(): Promise<boolean> {
    const some = [...this.#due].slice(0, REPORTED_AT_ONCE)
    for (const [partition] of some) this.#due.delete(partition)
    const { brokerEpoch, image } = this.#metadata
    const partitions = some.flatMap(([partition, { orphanedEpoch }]) => {
      if (partition.replica.isLed) return [reportOf(partition)]
      return orphanedEpoch === null ? [] : orphanOf(partition, orphanedEpoch, image)
    })
    if (partitions.length === 0 || this.#isClosed) return true
    const outcome = await this.#metadata.submit({
      kind: 'report-partitions',
      brokerId: image.nodeId,
      brokerEpoch,
      generation: image.given.generation,
      partitions,
    })
    if (!('refused' in outcome) && outcome.errorCode === 0) return true
    for (const [partition, how] of some) if (!this.#due.has(partition)) this.#due.set(partition, how)
    return false
  }
}

/**
 * The report that a partition is led no more: as the last one, with nobody in sync. None where another replica has led it since, be it at this broker, or where no
 * report has ever come.
 */
function orphanOf(
  { topicId, index }: Partition,
  epoch: number,
  { nodeId, topicsById }: MetadataImage,
): ReportedPartition[] {
  const known = topicsById.get(topicId)?.partitions[index]
  if (known === undefined || known.leader !== nodeId || known.leaderEpoch > epoch || known.minor < 0)
    return []
  const { leaderEpoch, minor, voters } = known
  return [{ topicId, partition: index, leaderEpoch, minor, voters, isr: [] }]
}

/** The report names every replica whose vote may still be needed: a broker deletes one that is neither wanted, a voter nor a learner. */
function reportOf({ topicId, index, replica }: Partition): ReportedPartition {
  const { committedMark, followers, self } = replica.consensus
  const { minor } = committedMark
  const voters = committedMark.oldVoters ?? committedMark.voters
  const next = committedMark.voters.includes(self) ? [self, ...followers] : followers
  const learners = next.filter((id) => !voters.includes(id))
  const isr = replica.inSync.map(nodeOfReplica)
  return { topicId, partition: index, leaderEpoch: replica.leaderEpoch, minor, voters, learners, isr }
}
