import { ERROR_CODES } from '../protocol/error-codes.ts'
import { defaultElectLeadersRequest, type ElectLeadersResponse } from '../protocol/generated/topics.ts'
import { KafkaError, throwOnError } from './client-error.ts'
import type { Cluster } from './cluster.ts'
import { groupByTopic, type TopicPartition } from './position.ts'
import { onceOnly } from './topic-admin.ts'

const TIMEOUT_MS = 30_000
const ELECTION_TYPES = { preferred: 0, unclean: 1 } as const

/** The kind of an election: of the preferred replica, or of any that is left, at the price of records. */
export type ElectionType = keyof typeof ELECTION_TYPES

/** The outcome of an election in one partition. `error` null: it is led as was wanted. */
interface Election extends TopicPartition {
  /** Whether another broker leads now. */
  readonly changed: boolean
  readonly error: KafkaError | null
}

/** Has leaders elected in these partitions, or in all that need it. Throws KafkaError where none can be tried. */
export async function electLeaders(
  cluster: Cluster,
  partitions: readonly TopicPartition[] | null,
  type: ElectionType,
): Promise<Election[]> {
  const named =
    partitions === null
      ? null
      : [...groupByTopic(partitions)].map(([topic, list]) => ({
          topic,
          partitions: list.map(({ partition }) => partition),
        }))
  const answer = await onceOnly(
    cluster,
    () =>
      cluster.controller('ElectLeaders', {
        ...defaultElectLeadersRequest(),
        electionType: ELECTION_TYPES[type],
        topicPartitions: named,
        timeoutMs: TIMEOUT_MS,
      }),
    ({ errorCode }) => [errorCode],
  )
  throwOnError(answer.errorCode, 'elect leaders')
  for (const topic of new Set(partitions?.map((one) => one.topic))) cluster.forgetTopic(topic)
  return electionsIn(answer)
}

function electionsIn({ replicaElectionResults }: ElectLeadersResponse): Election[] {
  return replicaElectionResults.flatMap(({ topic, partitionResult }) =>
    partitionResult.map(({ partitionId: partition, errorCode, errorMessage }) => {
      const isAsWanted = errorCode === ERROR_CODES.NONE || errorCode === ERROR_CODES.ELECTION_NOT_NEEDED
      const facts = { brokerMessage: errorMessage, subject: { kind: 'topic', name: topic } as const }
      const error = isAsWanted
        ? null
        : new KafkaError(errorCode, `elect a leader for ${topic} [${partition}]`, facts)
      return { topic, partition, changed: errorCode === ERROR_CODES.NONE, error }
    }),
  )
}
