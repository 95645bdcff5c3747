import { tryOrNull } from '../../base/errors.ts'
import { boundedString, type Infer, integerInRange, objectOf } from '../../base/peer-schemas.ts'
import { uuidToString } from '../../base/uuid.ts'
import { describeTopic, ensureTopic, findTopic } from '../../kafka-client/admin/topic-admin.ts'
import type { TopicSpecification } from '../../kafka-client/admin/topic-specification.ts'
import { ClientError, isKafkaError } from '../../kafka-client/client-error.ts'
import type { Cluster } from '../../kafka-client/cluster.ts'
import { fetchCommittedOffsets } from '../../kafka-client/consume/committed-offsets.ts'
import type { Cursor } from './topic-history.ts'

const INT64_MAX = '9223372036854775807'

/** The configs with which a topic accepts and keeps every record, whatever the defaults of the brokers are. */
const TARGET_CONFIGS = {
  'cleanup.policy': 'delete',
  'retention.ms': '-1',
  'retention.bytes': '-1',
  'message.timestamp.type': 'CreateTime',
  'message.timestamp.before.max.ms': INT64_MAX,
  'message.timestamp.after.max.ms': INT64_MAX,
  'max.message.bytes': String(100 * 1024 * 1024),
  'allow.ignored.headers': 'true',
}

/** A recovery cannot start or continue. The records that it has committed stay. */
export class RecoveryError extends ClientError {
  override readonly name = 'RecoveryError'
  readonly retriable = false
}

const isPlan = objectOf({
  /** The topic and time as the user gave them. */
  request: boundedString(400),
  topicId: boundedString(22),
  targetId: boundedString(22),
  /** The time that selects the backups. */
  atMs: integerInRange(0),
  /** The offset at which the partition ends. */
  end: integerInRange(0),
})

/** The description of what a recovery copies. It is the metadata of each partition's committed offset. */
export type Plan = Omit<Infer<typeof isPlan>, 'end'>

/** Returns the group that stores the progress of a recovery. It is also the transactional ID. */
export function recoveryGroupId(target: string): string {
  return `${target}.recover`
}

/** Resolves to the plan and progress of an earlier recovery into `target`, or null if it has committed none. */
export async function fetchProgress(cluster: Cluster, target: string) {
  const topic = await findTopic(cluster, target).catch((error) =>
    isKafkaError(error, 'UNKNOWN_TOPIC_OR_PARTITION') ? null : Promise.reject(error),
  )
  if (topic === null) return null
  const partitions = topic.partitions.map(({ index }) => ({ topic: target, partition: index }))
  const committed = await fetchCommittedOffsets(cluster, recoveryGroupId(target), partitions)
  const cursors: Cursor[] = []
  let plan: Plan | null = null
  for (const { partition, offset, metadata } of committed.sort((a, b) => a.partition - b.partition)) {
    const stored = tryOrNull((): unknown => JSON.parse(metadata))
    if (!isPlan(stored) || stored.targetId !== uuidToString(topic.id) || partition !== cursors.length)
      return null
    cursors.push({ offset, end: stored.end })
    plan = stored
  }
  return plan && { plan, cursors }
}

/**
 * Creates the new topic, and resolves to its ID. Accepts an existing one only if it is empty and as specified,
 * because an earlier run may have been killed right after it created the topic.
 */
export async function createTarget(cluster: Cluster, specification: TopicSpecification): Promise<string> {
  const { name } = specification
  const wanted: Record<string, string> = { ...TARGET_CONFIGS, ...specification.configs }
  await ensureTopic(cluster, { ...specification, configs: wanted })
  const { id, partitions, configs } = await cluster.withRetries({ topics: [name] }, async () => {
    const { partitions } = await cluster.topic(name)
    for (const { index } of partitions) await cluster.leader(name, index)
    return describeTopic(cluster, name)
  })
  const isUnused = partitions.length === specification.partitions && partitions.every(({ end }) => end === 0)
  if (isUnused && Object.keys({ ...wanted, ...configs }).every((key) => wanted[key] === configs[key]))
    return id
  throw new RecoveryError(
    `cannot recover into topic ${name}: it exists, and is not the target of this recovery; choose another name with --to, or delete the topic`,
  )
}
