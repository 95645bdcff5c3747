import { scanInBackground } from '../../../base/background-scan.ts'
import { chunksOf, isSameList } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { type ApiError, apiError } from '../../../protocol/error-codes.ts'
import type {
  AlterPartitionReassignmentsResponseResponse,
  ListPartitionReassignmentsResponseTopic,
} from '../../../protocol/generated/index.ts'
import { nodeOfReplica } from '../../../raft/model/replica-id.ts'
import { type CommandOf, NO_OP_COMMAND } from '../../metadata/metadata-command.ts'
import type { MetadataImage, TopicImage } from '../../metadata/metadata-image.ts'
import { reassignmentOf } from '../../metadata/partition-image.ts'
import type { Handler } from '../../net/handler.ts'
import { dedupeTopicPartitions } from '../dedupe-topic-partitions.ts'
import { controllerResult, outcomeBy } from './controller-outcome.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { replicaBrokerIdsOf } from './reachable-brokers.ts'
import { partitionLimitError } from './request-limits.ts'

type ChangeReplicasCommand = CommandOf<'change-replicas'>

/** The number of reassignments that are submitted together. Other requests are served between chunks. */
const PARTITIONS_PER_CHUNK = 1000

/**
 * Handles AlterPartitionReassignments (KIP-455). A null replica list cancels a reassignment and reverts to
 * the partition's current voters.
 *
 * - The response is sent once the change is decided. ListPartitionReassignments reports the move until it
 *   completes.
 * - Every requested partition gets a result (C14).
 * - Error messages omit the topic name, which the response would otherwise repeat for every partition.
 *
 * Versions:
 * - 1: the client can forbid changes to the replication factor (KIP-860).
 */
export function alterPartitionReassignmentsHandler(
  ports: AdminPorts,
): Handler<'AlterPartitionReassignments'> {
  return async ({ topics, allowReplicationFactorChange, timeoutMs }) => {
    const limitError = partitionLimitError(topics)
    const responses: AlterPartitionReassignmentsResponseResponse[] = []
    const response = { throttleTimeMs: 0, allowReplicationFactorChange, responses }
    if (limitError !== null) return { ...response, ...apiError('POLICY_VIOLATION', limitError) }
    const { environment, metadata } = ports
    const timeSlice = new TimeSlice(environment)
    const deadlineMs = environment.monotonicMs() + timeoutMs
    const submit = async (command: ChangeReplicasCommand) =>
      controllerResult(await outcomeBy(environment, deadlineMs, metadata.submit(command)))
    // Changes and cancellations are planned from the local metadata, so it must include all earlier ones.
    const catchUp = await outcomeBy(environment, deadlineMs, metadata.submit(NO_OP_COMMAND))
    for (const { name, partitions } of topics) {
      const results = []
      for (const chunk of chunksOf(partitions, PARTITIONS_PER_CHUNK)) {
        const plans = await timeSlice.map(chunk, ({ partitionIndex, replicas }) =>
          'rejected' in catchUp
            ? controllerResult(catchUp)
            : planReassignment(metadata.image, name, partitionIndex, replicas, allowReplicationFactorChange),
        )
        const errors = await Promise.all(plans.map((plan) => ('kind' in plan ? submit(plan) : plan)))
        results.push(
          ...chunk.map(({ partitionIndex }, position) => ({ partitionIndex, ...errors[position]! })),
        )
      }
      responses.push({ name, partitions: results })
    }
    return { ...response, ...apiError('NONE') }
  }
}

/**
 * Returns the metadata command that reassigns a partition, or the final result if the request is invalid or
 * changes nothing.
 */
function planReassignment(
  image: MetadataImage,
  name: string,
  index: number,
  replicas: readonly number[] | null,
  canChangeFactor: boolean,
): ChangeReplicasCommand | ApiError {
  const topic = image.topics.get(name)
  if (topic === undefined) return apiError('UNKNOWN_TOPIC_OR_PARTITION', 'The topic does not exist')
  const partition = topic.partitions[index]
  if (partition === undefined) return apiError('UNKNOWN_TOPIC_OR_PARTITION', 'The partition does not exist')
  const changeTo = (target: readonly number[]): ChangeReplicasCommand => ({
    kind: 'change-replicas',
    topicId: topic.id,
    partition: index,
    replicas: target,
  })
  if (replicas === null)
    return reassignmentOf(partition) === null
      ? apiError('NO_REASSIGNMENT_IN_PROGRESS')
      : { ...changeTo(partition.voters.map(nodeOfReplica)), isCancellation: true }
  const invalidAssignment = (message: string): ApiError => apiError('INVALID_REPLICA_ASSIGNMENT', message)
  if (replicas.length === 0) return invalidAssignment('A partition needs at least one replica')
  const unknownBroker = replicas.find((broker) => !image.brokers.has(broker))
  if (unknownBroker !== undefined) return invalidAssignment(`Broker ${unknownBroker} is not registered`)
  if (new Set(replicas).size < replicas.length)
    return invalidAssignment('The replica list contains the same broker more than once')
  if (!canChangeFactor && replicas.length !== partition.replicas.length)
    return apiError(
      'INVALID_REPLICATION_FACTOR',
      `The reassignment would change the replication factor from ${partition.replicas.length} to ${replicas.length}, which the request does not allow`,
    )
  return isSameList(replicas, partition.replicas) ? apiError('NONE') : changeTo(replicas)
}

/**
 * Handles ListPartitionReassignments: lists the partitions whose Raft voters differ from their target
 * assignment. A null topic list selects all topics.
 */
export function listPartitionReassignmentsHandler(ports: AdminPorts): Handler<'ListPartitionReassignments'> {
  return async (request) => {
    const timeSlice = new TimeSlice(ports.environment)
    const { topics: images } = ports.metadata.image
    const requested = request.topics && (await dedupeTopicPartitions(timeSlice, request.topics))
    const topics: ListPartitionReassignmentsResponseTopic[] = []
    await scanInBackground(ports.environment, (requested ?? images).keys(), (name) => {
      const topic = images.get(name)
      if (topic !== undefined) topics.push(...ongoingReassignments(topic, requested?.get(name) ?? null))
    })
    return { throttleTimeMs: 0, ...apiError('NONE'), topics }
  }
}

/**
 * Returns one topic entry with the partitions that are being reassigned, or an empty array if there are none.
 */
function ongoingReassignments(
  { name, partitions }: TopicImage,
  indexes: ReadonlySet<number> | null,
): ListPartitionReassignmentsResponseTopic[] {
  const moving = partitions.flatMap((partition) => {
    const reassignment = indexes === null || indexes.has(partition.index) ? reassignmentOf(partition) : null
    if (reassignment === null) return []
    const { adding, removing } = reassignment
    return {
      partitionIndex: partition.index,
      replicas: replicaBrokerIdsOf(partition),
      addingReplicas: [...adding],
      removingReplicas: [...removing],
    }
  })
  return moving.length === 0 ? [] : [{ name, partitions: moving }]
}
