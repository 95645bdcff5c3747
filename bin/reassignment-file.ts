import { readFile } from 'node:fs/promises'
import type { TopicPartition } from '../src/client/position.ts'
import { CliError, EXIT_FAILED, EXIT_USAGE } from './exit-code.ts'

/** The replicas of a partition in a file of kafka-reassign-partitions.sh, the preferred leader first. */
export interface ListedReplicas extends TopicPartition {
  readonly replicas: readonly number[]
}

const isNumber = (value: unknown): value is number =>
  Number.isSafeInteger(value) && (value as number) >= 0 && (value as number) < 2 ** 31

/** Reads `{"version": 1, "partitions": [{"topic", "partition", "replicas"}]}`; "log_dirs" are not looked at. Throws CliError. */
export async function readReassignment(path: string): Promise<ListedReplicas[]> {
  const listed = (await readJson(path)) as { readonly partitions?: unknown } | null
  const partitions = listed?.partitions
  if (!Array.isArray(partitions))
    throw new CliError(`${path} is not a reassignment plan: the "partitions" array is missing`, EXIT_USAGE)
  const plan = partitions.map((one: Partial<Record<string, unknown>> | null, at) => {
    const { topic, partition, replicas } = one ?? {}
    if (
      typeof topic === 'string' &&
      isNumber(partition) &&
      Array.isArray(replicas) &&
      replicas.every(isNumber)
    )
      return { topic, partition, replicas }
    throw new CliError(
      `${path}: entry ${at + 1} of "partitions" needs "topic" (a name), "partition" (a number) and "replicas" (a list of broker IDs)`,
      EXIT_USAGE,
    )
  })
  const named = new Set<string>()
  for (const { topic, partition } of plan) {
    const name = `${topic} [${partition}]`
    if (named.has(name)) throw new CliError(`${path} lists partition ${name} more than once`, EXIT_USAGE)
    named.add(name)
  }
  return plan
}

/** The same, as one line. */
export function reassignmentText(partitions: readonly ListedReplicas[]): string {
  const entries = partitions.map(({ topic, partition, replicas }) => ({ topic, partition, replicas }))
  return `${JSON.stringify({ version: 1, partitions: entries })}\n`
}

/** Reads the topics of `{"version": 1, "topics": [{"topic"}]}`. Throws CliError. */
export async function readTopics(path: string): Promise<string[]> {
  const listed = (await readJson(path)) as { readonly topics?: unknown } | null
  const topics = Array.isArray(listed?.topics) ? listed.topics : []
  const names = topics.map((one: { readonly topic?: unknown } | null) => one?.topic)
  if (names.length > 0 && names.every((name) => typeof name === 'string')) return names
  throw new CliError(`${path} is not a topic list: expected {"topics": [{"topic": "NAME"}]}`, EXIT_USAGE)
}

async function readJson(path: string): Promise<unknown> {
  try {
    return JSON.parse(await readFile(path, 'utf8'))
  } catch (error) {
    throw new CliError(`cannot read ${path}: ${error instanceof Error ? error.message : error}`, EXIT_FAILED)
  }
}
