import { findDuplicates } from '../../base/collections.ts'
import type { TopicPartition } from '../../kafka-client/topic-partition.ts'
import { usageError } from '../common/cli-error.ts'
import { parseJsonFile } from '../common/io/parse-json.ts'
import { readTextFile } from '../common/io/read-file.ts'

/**
 * A partition's replica assignment in a kafka-reassign-partitions.sh plan file. The first replica is the
 * preferred leader.
 */
export interface ReassignmentEntry extends TopicPartition {
  readonly replicas: readonly number[]
}

const isNonNegativeInt32 = (value: unknown): value is number =>
  Number.isSafeInteger(value) && (value as number) >= 0 && (value as number) < 2 ** 31

/**
 * Reads a reassignment plan: `{"version": 1, "partitions": [{"topic", "partition", "replicas"}]}`. Ignores
 * `log_dirs`.
 * @throws CliError if the file is unreadable or invalid
 */
export function readReassignmentFile(path: string): ReassignmentEntry[] {
  const parsed = parseJsonFile(readTextFile(path), path) as { readonly partitions?: unknown } | null
  const partitions = parsed?.partitions
  if (!Array.isArray(partitions))
    throw usageError(`${path} is not a reassignment plan: the "partitions" array is missing`)
  const plan = partitions.map((entry: Partial<Record<string, unknown>> | null, index) => {
    const { topic, partition, replicas } = entry ?? {}
    if (
      typeof topic === 'string' &&
      isNonNegativeInt32(partition) &&
      Array.isArray(replicas) &&
      replicas.every(isNonNegativeInt32)
    )
      return { topic, partition, replicas }
    throw usageError(
      `${path}: entry ${index + 1} of "partitions" needs "topic" (a name), "partition" (a number) and "replicas" (a list of broker IDs)`,
    )
  })
  const [duplicate] = findDuplicates(plan.map(({ topic, partition }) => `${topic} [${partition}]`))
  if (duplicate !== undefined) throw usageError(`${path} lists partition ${duplicate} more than once`)
  return plan
}

/** Formats a reassignment plan as one line of JSON in the format of kafka-reassign-partitions.sh. */
export function formatReassignmentFile(partitions: readonly ReassignmentEntry[]): string {
  const entries = partitions.map(({ topic, partition, replicas }) => ({ topic, partition, replicas }))
  return `${JSON.stringify({ version: 1, partitions: entries })}\n`
}

/**
 * Reads the topic names from a topics-to-move file: `{"version": 1, "topics": [{"topic"}]}`.
 * @throws CliError if the file is unreadable or invalid
 */
export function readTopicsFile(path: string): string[] {
  const parsed = parseJsonFile(readTextFile(path), path) as { readonly topics?: unknown } | null
  const topics = Array.isArray(parsed?.topics) ? parsed.topics : []
  const names = topics.map((entry: { readonly topic?: unknown } | null) => entry?.topic)
  if (names.length > 0 && names.every((name) => typeof name === 'string')) return names
  throw usageError(`${path} is not a topic list: expected {"topics": [{"topic": "NAME"}]}`)
}
