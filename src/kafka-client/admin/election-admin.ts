import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { ElectLeadersResponse } from '../../protocol/generated/topics.ts'
import { KafkaError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import { indexesByTopic, type TopicPartition } from '../topic-partition.ts'
import { sendAtMostOnce } from './send-at-most-once.ts'

const ELECTION_TYPES = { preferred: 0, unclean: 1 } as const

/**
 * The type of a leader election: `preferred` elects the preferred replica, and `unclean` elects any surviving
 * replica at the risk of data loss.
 */
export type ElectionType = keyof typeof ELECTION_TYPES

/** The result of a leader election in one partition. `error` is null if it succeeded or was not needed. */
interface ElectionResult extends TopicPartition {
  /** Whether the partition's leader changed. */
  readonly changed: boolean
  readonly error: KafkaError | null
}

/**
 * Triggers leader elections in `partitions`, or in all partitions that need one if null.
 * @throws KafkaError if the entire request fails
 */
export async function electLeaders(
  cluster: Cluster,
  partitions: readonly TopicPartition[] | null,
  type: ElectionType,
): Promise<ElectionResult[]> {
  const topicPartitions = partitions && indexesByTopic(partitions)
  const response = await sendAtMostOnce(cluster, 'ElectLeaders', {
    electionType: ELECTION_TYPES[type],
    topicPartitions,
  })
  throwOnError(response.errorCode, 'elect leaders')
  for (const topic of new Set(partitions?.map((entry) => entry.topic))) cluster.invalidateTopic(topic)
  return toElectionResults(response)
}

function toElectionResults({ replicaElectionResults }: ElectLeadersResponse): ElectionResult[] {
  return replicaElectionResults.flatMap(({ topic, partitionResult }) =>
    partitionResult.map(({ partitionId: partition, errorCode, errorMessage }) => {
      const isSuccess = errorCode === ERROR_CODES.NONE || errorCode === ERROR_CODES.ELECTION_NOT_NEEDED
      const details = { brokerMessage: errorMessage, subject: { kind: 'topic', name: topic } as const }
      const error = isSuccess
        ? null
        : new KafkaError(errorCode, `elect a leader for ${topic} [${partition}]`, details)
      return { topic, partition, changed: errorCode === ERROR_CODES.NONE, error }
    }),
  )
}
