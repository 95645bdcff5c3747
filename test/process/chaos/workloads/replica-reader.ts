import { findTopic } from '../../../../src/kafka-client/admin/topic-admin.ts'
import { throwOnError } from '../../../../src/kafka-client/client-error.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import {
  type FetchOutcome,
  fetchOutcomes,
  fetchRequest,
} from '../../../../src/kafka-client/consume/fetch-request.ts'
import { decodeFetched } from '../../../../src/kafka-client/consume/fetched-records.ts'
import { resolveOffsets } from '../../../../src/kafka-client/consume/offset-lookup.ts'
import type { ConsumedRecord } from '../../../../src/kafka-client/record.ts'
import { partitionKey, type TopicPartition } from '../../../../src/kafka-client/topic-partition.ts'

const LIMITS = {
  maxWaitMs: 0,
  minBytes: 0,
  maxBytes: 2 ** 22,
  partitionBytesMax: 2 ** 22,
  isolationLevel: 1,
} as const

/** One replica of a partition. */
export interface ReplicaLocation extends TopicPartition {
  readonly topicId: Awaited<ReturnType<typeof findTopic>>['id']
  readonly broker: number
  readonly isLeader: boolean
}

/** Returns every replica of every partition of a topic. */
export async function replicasOf(client: Cluster, topic: string): Promise<ReplicaLocation[]> {
  const { id, partitions } = await client.withRetries({}, () => findTopic(client, topic))
  return partitions.flatMap(({ index, replicas, leaderId }) =>
    replicas.map((broker) => ({
      topic,
      topicId: id,
      partition: index,
      broker,
      isLeader: broker === leaderId,
    })),
  )
}

/** Returns `offset`, or the end of the log for a follower of a tiered topic, which serves no archived records. */
export async function firstServedOffset(
  client: Cluster,
  replica: ReplicaLocation,
  offset: number,
  isTiered: boolean,
): Promise<number> {
  if (!isTiered || replica.isLeader) return offset
  const { topic, partition } = replica
  const ends = await resolveOffsets(client, [{ topic, partition, start: { kind: 'latest' } }])
  return ends.get(partitionKey(topic, partition))!
}

/** Sends one `read_committed` fetch to a replica, whether it is the leader or a follower (KIP-392). */
export async function fetchFrom(
  client: Cluster,
  replica: ReplicaLocation,
  offset: number,
): Promise<FetchOutcome> {
  const entries = [{ ...replica, offset }]
  // Followers serve only fetches that name a rack.
  const request = { ...fetchRequest(entries, LIMITS), rackId: 'no-rack' }
  const response = await client.sendToNode(replica.broker, 'Fetch', request)
  throwOnError(response.errorCode, `fetch from ${describe(replica)}`)
  return fetchOutcomes(entries, response, 1).get(partitionKey(replica.topic, replica.partition))!
}

/**
 * Returns the records that a replica serves to a `read_committed` consumer from `startOffset` on, and the
 * offset at which it stops serving. Throws ClientError if the replica returns an error or a corrupt batch.
 */
export async function readReplica(
  client: Cluster,
  replica: ReplicaLocation,
  startOffset = 0,
): Promise<{ records: ConsumedRecord[]; endOffset: number }> {
  const chunks: ConsumedRecord[][] = []
  for (let offset = startOffset; ; ) {
    const outcome = await fetchFrom(client, replica, offset)
    throwOnError(outcome.errorCode, `fetch from ${describe(replica)} at offset ${offset}`)
    const { records, nextOffset } = decodeFetched(outcome, offset)
    if (nextOffset === offset) return { records: chunks.flat(), endOffset: offset }
    chunks.push(records)
    offset = nextOffset
  }
}

export function describe({ topic, partition, broker }: ReplicaLocation): string {
  return `${topic}-${partition} on broker ${broker}`
}
