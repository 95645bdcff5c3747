import {
  defaultAlterPartitionReassignmentsRequest,
  defaultListPartitionReassignmentsRequest,
} from '../protocol/generated/topics.ts'
import { ClientError, KafkaError, throwOnError } from './client-error.ts'
import type { Cluster } from './cluster.ts'
import { groupByTopic, partitionKey, type TopicPartition } from './position.ts'
import { onceOnly } from './topic-admin.ts'

const TIMEOUT_MS = 30_000

/** The brokers that are to have the replicas of a partition, the preferred leader first. null: its move is taken back. */
interface WantedReplicas extends TopicPartition {
  readonly replicas: readonly number[] | null
}

/** The answer on one partition. `error` null: it is decided, and records are copied from now on. */
interface Decision extends TopicPartition {
  readonly error: KafkaError | null
}

/** A partition that is being moved. */
export interface Move extends TopicPartition {
  /** The brokers that have or get a replica: those of `adding` and `removing` too. */
  readonly replicas: readonly number[]
  readonly adding: readonly number[]
  readonly removing: readonly number[]
}

/**
 * Gives partitions other replicas. A partition that has just been created is asked for again until it has had a leader. Resolves when all
 * is decided, not when records are copied. Throws KafkaError where nothing is.
 */
export async function reassign(cluster: Cluster, wanted: readonly WantedReplicas[]): Promise<Decision[]> {
  const decided: Decision[] = []
  let left = wanted
  let postponed: readonly Decision[] = []
  try {
    await cluster.retrying({}, async () => {
      const decisions = await askFor(cluster, left)
      postponed = decisions.filter(({ error }) => error?.retriable === true)
      decided.push(...decisions.filter((one) => !postponed.includes(one)))
      left = left.filter((one) => postponed.some((other) => isSamePartition(one, other)))
      if (postponed.length > 0) throw postponed[0]!.error
    })
    return decided
  } catch (error) {
    if (postponed.every((one) => one.error !== error)) throw error
    return [...decided, ...postponed]
  }
}

function isSamePartition(one: TopicPartition, other: TopicPartition): boolean {
  return one.topic === other.topic && one.partition === other.partition
}

async function askFor(cluster: Cluster, wanted: readonly WantedReplicas[]): Promise<Decision[]> {
  const topics = [...groupByTopic(wanted)].map(([name, list]) => ({
    name,
    partitions: list.map(({ partition, replicas }) => ({
      partitionIndex: partition,
      replicas: replicas === null ? null : [...replicas],
    })),
  }))
  const request = { ...defaultAlterPartitionReassignmentsRequest(), timeoutMs: TIMEOUT_MS, topics }
  const answer = await onceOnly(
    cluster,
    () => cluster.controller('AlterPartitionReassignments', request),
    ({ errorCode }) => [errorCode],
  )
  throwOnError(answer.errorCode, 'reassign partitions', answer.errorMessage)
  return answer.responses.flatMap(({ name: topic, partitions }) => {
    cluster.forgetTopic(topic)
    return partitions.map(({ partitionIndex: partition, errorCode, errorMessage }) => {
      const details = { brokerMessage: errorMessage, subject: { kind: 'topic', name: topic } as const }
      const attempted = `reassign ${topic} [${partition}]`
      return {
        topic,
        partition,
        error: errorCode === 0 ? null : new KafkaError(errorCode, attempted, details),
      }
    })
  })
}

/** The partitions of the cluster that are being moved. */
export function movesUnderWay(cluster: Cluster): Promise<Move[]> {
  const request = { ...defaultListPartitionReassignmentsRequest(), timeoutMs: TIMEOUT_MS, topics: null }
  return cluster.retrying({}, async () => {
    const answer = await cluster.controller('ListPartitionReassignments', request)
    throwOnError(answer.errorCode, 'list partition reassignments', answer.errorMessage)
    return answer.topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(({ partitionIndex: partition, replicas, addingReplicas, removingReplicas }) => {
        return { topic, partition, replicas, adding: addingReplicas, removing: removingReplicas }
      }),
    )
  })
}

/**
 * The part of each partition's bytes that is on the brokers which it moves to, from 0 to 1, in the order of `moves`: of several such
 * brokers that of the last. Brokers that do not answer count as empty.
 */
export async function copiedParts(cluster: Cluster, moves: readonly Move[]): Promise<number[]> {
  const sizes = new Map<number, Map<string, number>>()
  const topics = [...groupByTopic(moves)].map(([topic, list]) => ({
    topic,
    partitions: list.map(({ partition }) => partition),
  }))
  const sizesOf = async (nodeId: number): Promise<void> => {
    try {
      const { results } = await cluster.onNode(nodeId, 'DescribeLogDirs', { topics })
      const entries = results.flatMap((directory) =>
        directory.topics.flatMap(({ name, partitions }) =>
          partitions.map((one) => [partitionKey(name, one.partitionIndex), one.partitionSize] as const),
        ),
      )
      sizes.set(nodeId, new Map(entries))
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
    }
  }
  const isHeard = (nodeId: number): boolean => cluster.nodeIds.includes(nodeId)
  await Promise.all([...new Set(moves.flatMap(({ replicas }) => replicas))].filter(isHeard).map(sizesOf))
  return moves.map(({ topic, partition, replicas, adding }) => {
    const bytesOn = (nodeId: number): number => sizes.get(nodeId)?.get(partitionKey(topic, partition)) ?? 0
    const whole = Math.max(...replicas.filter((id) => !adding.includes(id)).map(bytesOn), 0)
    const copied = Math.min(...adding.map(bytesOn), whole)
    return whole === 0 ? 0 : copied / whole
  })
}
