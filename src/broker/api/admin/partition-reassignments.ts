import { nodeOfReplica } from '../../../base/replica-id.ts'
import { Turn } from '../../../base/turn.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type {
  AlterPartitionReassignmentsResponseResponse,
  AlterPartitionReassignmentsResponseResponsePartition,
  ListPartitionReassignmentsResponseTopic,
} from '../../../protocol/generated/index.ts'
import { type CommandOf, NO_CHANGE } from '../../metadata/metadata-command.ts'
import type { MetadataImage, TopicImage } from '../../metadata/metadata-image.ts'
import { isSameList, reassignmentOf } from '../../metadata/partition-image.ts'
import type { Handler } from '../../net/handler.ts'
import { within } from '../deadline.ts'
import { mapInTurns, namedOnce } from '../in-turns.ts'
import { replicasOf } from './cluster-view.ts'
import type { AdminPorts } from './ports.ts'
import { refusalCode, TIMED_OUT } from './refusal-codes.ts'
import { tooManyPartitions } from './request-limits.ts'

type Refusal = readonly [errorCode: number, message: string | null]
type Change = CommandOf<'change-replicas'>

/** Partitions whose changes are decided together; between two such parts others are served. */
const PARTITIONS_AT_ONCE = 1000

/**
 * AlterPartitionReassignments (KIP-455): moves replicas, or with none named goes back to the brokers on which the partition is. The
 * answer leaves when that is decided, and ListPartitionReassignments tells of it until it is done. Every partition that was named is
 * answered (C14). No message repeats the name of the topic, which is once in the request for many partitions.
 *
 * Versions:
 * - 1: a client may forbid that the number of replicas changes (KIP-860).
 */
export function alterPartitionReassignmentsHandler(
  ports: AdminPorts,
): Handler<'AlterPartitionReassignments'> {
  return async ({ topics, allowReplicationFactorChange, timeoutMs }) => {
    const tooMany = tooManyPartitions(topics)
    const turn = new Turn(ports.environment)
    const deadlineMs = ports.environment.monotonicMs() + timeoutMs
    const behind = tooMany === null ? await caughtUp(ports, timeoutMs) : null
    const responses: AlterPartitionReassignmentsResponseResponse[] = []
    for (const { name, partitions } of tooMany === null ? topics : []) {
      const answered: AlterPartitionReassignmentsResponseResponsePartition[] = []
      for (let from = 0; from < partitions.length; from += PARTITIONS_AT_ONCE) {
        const part = partitions.slice(from, from + PARTITIONS_AT_ONCE)
        const planned = await mapInTurns(
          turn,
          part,
          ({ partitionIndex, replicas }) =>
            behind ??
            reassignment(ports.metadata.image, name, partitionIndex, replicas, allowReplicationFactorChange),
        )
        const refusals = await Promise.all(
          planned.map((one) => ('kind' in one ? change(ports, one, deadlineMs) : one)),
        )
        for (const [place, [errorCode, errorMessage]] of refusals.entries())
          answered.push({ partitionIndex: part[place]!.partitionIndex, errorCode, errorMessage })
      }
      responses.push({ name, partitions: answered })
    }
    return {
      throttleTimeMs: 0,
      allowReplicationFactorChange,
      errorCode: tooMany === null ? ERROR_CODES.NONE : ERROR_CODES.POLICY_VIOLATION,
      errorMessage: tooMany,
      responses,
    }
  }
}

/** Resolves to null when this broker knows of all moves so far: where they lead, and what taking one back means, is judged here. */
async function caughtUp({ metadata, environment }: AdminPorts, timeoutMs: number): Promise<Refusal | null> {
  const outcome = await within(environment, Math.max(1, timeoutMs), metadata.submit(NO_CHANGE), TIMED_OUT)
  return 'refused' in outcome ? [refusalCode(outcome.refused), null] : null
}

async function change(
  { metadata, environment }: AdminPorts,
  command: Change,
  deadlineMs: number,
): Promise<Refusal> {
  const leftMs = Math.max(1, deadlineMs - environment.monotonicMs())
  const outcome = await within(environment, leftMs, metadata.submit(command), TIMED_OUT)
  return 'refused' in outcome ? [refusalCode(outcome.refused), null] : [outcome.errorCode, outcome.message]
}

/** The change that a partition needs, or the answer where it needs none. */
function reassignment(
  image: MetadataImage,
  name: string,
  index: number,
  replicas: readonly number[] | null,
  mayChangeFactor: boolean,
): Change | Refusal {
  const topic = image.topics.get(name)
  if (topic === undefined) return [ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, 'The topic does not exist']
  const partition = topic.partitions[index]
  if (partition === undefined) return [ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, 'The partition does not exist']
  const changeTo = (wanted: readonly number[]): Change => ({
    kind: 'change-replicas',
    topicId: topic.id,
    partition: index,
    replicas: wanted,
  })
  if (replicas === null)
    return reassignmentOf(partition) === null
      ? [ERROR_CODES.NO_REASSIGNMENT_IN_PROGRESS, null]
      : { ...changeTo(partition.voters.map(nodeOfReplica)), isCalledOff: true }
  const wrong = (message: string): Refusal => [ERROR_CODES.INVALID_REPLICA_ASSIGNMENT, message]
  if (replicas.length === 0) return wrong('A partition needs at least one replica')
  const unknown = replicas.find((broker) => !image.brokers.has(broker))
  if (unknown !== undefined) return wrong(`Broker ${unknown} is not registered`)
  if (new Set(replicas).size < replicas.length)
    return wrong('The replica list contains the same broker more than once')
  if (!mayChangeFactor && replicas.length !== partition.replicas.length)
    return [
      ERROR_CODES.INVALID_REPLICATION_FACTOR,
      `The reassignment would change the replication factor from ${partition.replicas.length} to ${replicas.length}, which the request does not allow`,
    ]
  return isSameList(replicas, partition.replicas) ? [ERROR_CODES.NONE, null] : changeTo(replicas)
}

/** ListPartitionReassignments: the partitions whose voters are not on the brokers that are wanted. No topics named is every topic. */
export function listPartitionReassignmentsHandler(ports: AdminPorts): Handler<'ListPartitionReassignments'> {
  return async (request) => {
    const turn = new Turn(ports.environment)
    const { topics: images } = ports.metadata.image
    const named =
      request.topics === null
        ? null
        : await namedOnce(
            turn,
            request.topics,
            ({ name }) => name,
            ({ partitionIndexes }) => partitionIndexes,
          )
    const all = await mapInTurns(turn, named?.keys() ?? [...images.keys()], (name) => {
      const topic = images.get(name)
      return topic === undefined ? [] : movingPartitions(topic, named?.get(name) ?? null)
    })
    return { throttleTimeMs: 0, errorCode: ERROR_CODES.NONE, errorMessage: null, topics: all.flat() }
  }
}

/** The topic with those of its partitions that move; nothing where none does. */
function movingPartitions(
  { name, partitions }: TopicImage,
  indexes: ReadonlySet<number> | null,
): ListPartitionReassignmentsResponseTopic[] {
  const moving = partitions.flatMap((partition) => {
    const moves = indexes === null || indexes.has(partition.index) ? reassignmentOf(partition) : null
    if (moves === null) return []
    const { adding, removing } = moves
    return {
      partitionIndex: partition.index,
      replicas: replicasOf(partition),
      addingReplicas: [...adding],
      removingReplicas: [...removing],
    }
  })
  return moving.length === 0 ? [] : [{ name, partitions: moving }]
}
