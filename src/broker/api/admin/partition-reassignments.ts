import { isSameList } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { withTimeout } from '../../../base/timing.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type {
  AlterPartitionReassignmentsResponseResponse,
  AlterPartitionReassignmentsResponseResponsePartition,
  ListPartitionReassignmentsResponseTopic,
} from '../../../protocol/generated/index.ts'
import { nodeOfReplica } from '../../../raft/model/replica-id.ts'
import { type CommandOf, NO_OP_COMMAND } from '../../metadata/metadata-command.ts'
import type { MetadataImage, TopicImage } from '../../metadata/metadata-image.ts'
import { reassignmentOf } from '../../metadata/partition-image.ts'
import type { Handler } from '../../net/handler.ts'
import { dedupeTopicPartitions, mapTimeSliced } from '../time-sliced.ts'
import { replicaBrokerIdsOf } from './cluster-view.ts'
import { controllerErrorCode, TIMED_OUT } from './controller-error-code.ts'
import type { AdminPorts } from './ports.ts'
import { partitionLimitError } from './request-limits.ts'

type PartitionResult = readonly [errorCode: number, message: string | null]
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
    const timeSlice = new TimeSlice(ports.environment)
    const deadlineMs = ports.environment.monotonicMs() + timeoutMs
    const catchUpError = limitError === null ? await catchUpMetadata(ports, timeoutMs) : null
    const responses: AlterPartitionReassignmentsResponseResponse[] = []
    for (const { name, partitions } of limitError === null ? topics : []) {
      const partitionResponses: AlterPartitionReassignmentsResponseResponsePartition[] = []
      for (let from = 0; from < partitions.length; from += PARTITIONS_PER_CHUNK) {
        const chunk = partitions.slice(from, from + PARTITIONS_PER_CHUNK)
        const planned = await mapTimeSliced(
          timeSlice,
          chunk,
          ({ partitionIndex, replicas }) =>
            catchUpError ??
            planReassignment(
              ports.metadata.image,
              name,
              partitionIndex,
              replicas,
              allowReplicationFactorChange,
            ),
        )
        const results = await Promise.all(
          planned.map((plan) => ('kind' in plan ? submitChange(ports, plan, deadlineMs) : plan)),
        )
        for (const [position, [errorCode, errorMessage]] of results.entries())
          partitionResponses.push({
            partitionIndex: chunk[position]!.partitionIndex,
            errorCode,
            errorMessage,
          })
      }
      responses.push({ name, partitions: partitionResponses })
    }
    return {
      throttleTimeMs: 0,
      allowReplicationFactorChange,
      errorCode: limitError === null ? ERROR_CODES.NONE : ERROR_CODES.POLICY_VIOLATION,
      errorMessage: limitError,
      responses,
    }
  }
}

/**
 * Waits until the local metadata includes all earlier reassignments, because changes and cancellations are
 * planned from it. Resolves to null on success, or else to the error.
 */
async function catchUpMetadata(
  { metadata, environment }: AdminPorts,
  timeoutMs: number,
): Promise<PartitionResult | null> {
  const outcome = await withTimeout(
    environment,
    Math.max(1, timeoutMs),
    metadata.submit(NO_OP_COMMAND),
    TIMED_OUT,
  )
  return 'rejected' in outcome ? [controllerErrorCode(outcome.rejected), null] : null
}

async function submitChange(
  { metadata, environment }: AdminPorts,
  command: ChangeReplicasCommand,
  deadlineMs: number,
): Promise<PartitionResult> {
  const remainingMs = Math.max(1, deadlineMs - environment.monotonicMs())
  const outcome = await withTimeout(environment, remainingMs, metadata.submit(command), TIMED_OUT)
  return 'rejected' in outcome
    ? [controllerErrorCode(outcome.rejected), null]
    : [outcome.errorCode, outcome.message]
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
): ChangeReplicasCommand | PartitionResult {
  const topic = image.topics.get(name)
  if (topic === undefined) return [ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, 'The topic does not exist']
  const partition = topic.partitions[index]
  if (partition === undefined) return [ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, 'The partition does not exist']
  const changeTo = (target: readonly number[]): ChangeReplicasCommand => ({
    kind: 'change-replicas',
    topicId: topic.id,
    partition: index,
    replicas: target,
  })
  if (replicas === null)
    return reassignmentOf(partition) === null
      ? [ERROR_CODES.NO_REASSIGNMENT_IN_PROGRESS, null]
      : { ...changeTo(partition.voters.map(nodeOfReplica)), isCancellation: true }
  const invalidAssignment = (message: string): PartitionResult => [
    ERROR_CODES.INVALID_REPLICA_ASSIGNMENT,
    message,
  ]
  if (replicas.length === 0) return invalidAssignment('A partition needs at least one replica')
  const unknownBroker = replicas.find((broker) => !image.brokers.has(broker))
  if (unknownBroker !== undefined) return invalidAssignment(`Broker ${unknownBroker} is not registered`)
  if (new Set(replicas).size < replicas.length)
    return invalidAssignment('The replica list contains the same broker more than once')
  if (!canChangeFactor && replicas.length !== partition.replicas.length)
    return [
      ERROR_CODES.INVALID_REPLICATION_FACTOR,
      `The reassignment would change the replication factor from ${partition.replicas.length} to ${replicas.length}, which the request does not allow`,
    ]
  return isSameList(replicas, partition.replicas) ? [ERROR_CODES.NONE, null] : changeTo(replicas)
}

/**
 * Handles ListPartitionReassignments: lists the partitions whose Raft voters differ from their target
 * assignment. A null topic list selects all topics.
 */
export function listPartitionReassignmentsHandler(ports: AdminPorts): Handler<'ListPartitionReassignments'> {
  return async (request) => {
    const timeSlice = new TimeSlice(ports.environment)
    const { topics: images } = ports.metadata.image
    const requested =
      request.topics === null
        ? null
        : await dedupeTopicPartitions(
            timeSlice,
            request.topics,
            ({ name }) => name,
            ({ partitionIndexes }) => partitionIndexes,
          )
    const reassignments = await mapTimeSliced(timeSlice, requested?.keys() ?? [...images.keys()], (name) => {
      const topic = images.get(name)
      return topic === undefined ? [] : ongoingReassignments(topic, requested?.get(name) ?? null)
    })
    return {
      throttleTimeMs: 0,
      errorCode: ERROR_CODES.NONE,
      errorMessage: null,
      topics: reassignments.flat(),
    }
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
