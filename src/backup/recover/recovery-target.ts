import { tryOrNull } from '../../base/errors.ts'
import {
  boundedString,
  type Infer,
  integerInRange,
  listOf,
  nullOr,
  objectOf,
  oneOf,
  tupleOf,
} from '../../base/peer-schemas.ts'
import { uuidToString } from '../../base/uuid.ts'
import { describeTopic, ensureTopic, findTopic } from '../../kafka-client/admin/topic-admin.ts'
import type { TopicSpecification } from '../../kafka-client/admin/topic-specification.ts'
import { ClientError, isKafkaError } from '../../kafka-client/client-error.ts'
import type { Cluster } from '../../kafka-client/cluster.ts'
import { fetchCommittedOffsets } from '../../kafka-client/consume/committed-offsets.ts'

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
  /** `digestOfErasures` at the start of the first run. */
  erasuresDigest: boundedString(22),
})

/** The description of what a recovery copies. */
export type Plan = Infer<typeof isPlan>

/** The committed offset of a partition has at most 4 KiB of metadata by default. */
const STORED_RANGES_MAX = 40
const isOffset = integerInRange(0)
const isReason = oneOf('deleted', 'archive', 'several')

const isPartitionPlan = objectOf({
  start: isOffset,
  end: isOffset,
  /**
   * Why the partition ends at `end`.
   * - `backup`: a backup shows that it had no further records at the requested time.
   * - `timestamp`: the next record has a timestamp after that time.
   * - `unknown`: no source has more, but the partition may have had more.
   */
  ending: oneOf('backup', 'timestamp', 'unknown'),
  /** The transactions that are left out because they had no outcome by the end or by a gap. */
  openTransactionCount: isOffset,
  /** See `PartitionHistory`. */
  conflict: nullOr(objectOf({ from: isOffset, to: isOffset })),
  forks: listOf(isOffset, 100),
  /** A checksum of the last record, by which a later run recognizes the same history. */
  lastDigest: nullOr(isOffset),
  /** How many of the offsets that are still to be copied are known to be deleted. */
  deletedCount: isOffset,
})

/** The metadata of a partition's committed offset. */
const isStored = objectOf({
  plan: isPlan,
  partition: isPartitionPlan,
  missing: listOf(
    tupleOf<readonly [number, number, MissingRange['reason']]>(isOffset, isOffset, isReason),
    STORED_RANGES_MAX,
  ),
})

/**
 * The offsets `[from, to)`, which were not recovered. See `GapReason`. `several` stands for gaps of an earlier run that
 * were too many to store, and includes the recovered records between them.
 */
export interface MissingRange {
  readonly from: number
  readonly to: number
  readonly reason: Infer<typeof isReason>
}

/** The range that a recovery copies from one partition, and its progress. */
export interface PartitionProgress extends Infer<typeof isPartitionPlan> {
  offset: number
  deletedCount: number
  /** The gaps below `offset`, in order. */
  readonly missing: MissingRange[]
}

/** Returns the metadata to commit with a partition's offset. */
export function encodeProgress(plan: Plan, { offset, missing, ...partition }: PartitionProgress): string {
  const ranges = missing.slice(0, STORED_RANGES_MAX).map(({ from, to, reason }) => [from, to, reason])
  if (missing.length > ranges.length) ranges.push([ranges.pop()![0]!, missing.at(-1)!.to, 'several'])
  return JSON.stringify({ plan, partition, missing: ranges })
}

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
  const progress: PartitionProgress[] = []
  let plan: Plan | null = null
  for (const { partition, offset, metadata } of committed.sort((a, b) => a.partition - b.partition)) {
    const stored = tryOrNull((): unknown => JSON.parse(metadata))
    if (!isStored(stored) || stored.plan.targetId !== uuidToString(topic.id) || partition !== progress.length)
      return null
    progress.push({
      ...stored.partition,
      offset,
      missing: stored.missing.map(([from, to, reason]) => ({ from, to, reason })),
    })
    plan = stored.plan
  }
  return plan && { plan, progress }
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
    `cannot recover into topic ${name}: it exists, and is not the target of this recovery; choose another name with --to`,
  )
}
