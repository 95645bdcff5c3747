import { sumBy } from '../../../../base/collections.ts'
import {
  type InternalTopicInfo,
  inputTopicsOf,
  internalTopicsOf,
  propagatePartitionCounts,
  type Topology,
} from './topology.ts'

/** The conditions that a successful StreamsGroupHeartbeat response can report (KIP-1071). */
export const STATUS_CODES = {
  STALE_TOPOLOGY: 0,
  MISSING_SOURCE_TOPICS: 1,
  INCORRECTLY_PARTITIONED_TOPICS: 2,
  MISSING_INTERNAL_TOPICS: 3,
  SHUTDOWN_APPLICATION: 4,
  ASSIGNMENT_DELAYED: 5,
} as const

export interface StreamsStatus {
  readonly statusCode: number
  readonly statusDetail: string
}

export function streamsStatus(name: keyof typeof STATUS_CODES, statusDetail: string): StreamsStatus {
  return { statusCode: STATUS_CODES[name], statusDetail }
}

/**
 * The maximum number of tasks in a streams group, with each task counted once per input topic. Bounds the
 * assignment and the endpoint list.
 */
export const TASK_INPUTS_MAX = 10_000
const TOPICS_PER_STATUS_MAX = 5

/** The tasks of one subtopology. Task N reads partition N of each input topic that has such a partition. */
interface SubtopologyTasks {
  readonly taskCount: number
  /** True if the subtopology has changelog topics. Only such tasks get standbys. */
  readonly isStateful: boolean
  readonly inputTopics: readonly string[]
}

/** The tasks of a topology, given the topics that exist. */
export interface TaskLayout {
  /** The reason why the application cannot run, or null. If there is one, both maps are empty. */
  readonly problem: StreamsStatus | null
  readonly subtopologies: ReadonlyMap<string, SubtopologyTasks>
  readonly partitionCounts: ReadonlyMap<string, number>
  /** The internal topics to create, with their derived partition counts. */
  readonly missingTopics: readonly InternalTopicInfo[]
}

/**
 * Derives the tasks and the internal topics' partition counts of a topology that passed validation.
 * @param existingCountOf returns a topic's partition count, or 0 if the topic does not exist
 */
export function layOutTasks(topology: Topology, existingCountOf: (topic: string) => number): TaskLayout {
  const sources = new Set(topology.subtopologies.flatMap(({ sourceTopics }) => sourceTopics))
  const missingSources = [...sources].filter((topic) => existingCountOf(topic) === 0)
  if (missingSources.length > 0)
    return notReady(
      'MISSING_SOURCE_TOPICS',
      `Create the missing source topics: ${abbreviate(missingSources)}`,
    )

  const partitionCounts = propagatePartitionCounts(topology, existingCountOf)
  const conflict = copartition(topology, partitionCounts, existingCountOf)
  if (conflict !== null) return notReady('INCORRECTLY_PARTITIONED_TOPICS', conflict)

  const subtopologies = new Map<string, SubtopologyTasks>()
  const missing = new Map<string, InternalTopicInfo>()
  for (const subtopology of topology.subtopologies) {
    const { subtopologyId, stateChangelogTopics } = subtopology
    const inputTopics = inputTopicsOf(subtopology)
    const taskCount = Math.max(...inputTopics.map((topic) => partitionCounts.get(topic)!))
    subtopologies.set(subtopologyId, { taskCount, inputTopics, isStateful: stateChangelogTopics.length > 0 })
    for (const { name } of stateChangelogTopics) partitionCounts.set(name, taskCount)
  }
  for (const topic of topology.subtopologies.flatMap(internalTopicsOf)) {
    const partitions = partitionCounts.get(topic.name)!
    const existing = existingCountOf(topic.name)
    if (existing === 0) missing.set(topic.name, { ...topic, partitions })
    else if (existing !== partitions)
      return notReady(
        'INCORRECTLY_PARTITIONED_TOPICS',
        `Internal topic ${topic.name} has ${existing} partitions but needs ${partitions}: reset the application`,
      )
  }
  const inputCount = sumBy([...subtopologies.values()], (tasks) => tasks.taskCount * tasks.inputTopics.length)
  if (inputCount > TASK_INPUTS_MAX)
    return notReady(
      'INCORRECTLY_PARTITIONED_TOPICS',
      `The tasks have ${inputCount} inputs, and the limit is ${TASK_INPUTS_MAX}: use fewer partitions, or group.protocol=classic`,
    )
  if (missing.size === 0) return { problem: null, subtopologies, partitionCounts, missingTopics: [] }
  const detail = `Internal topics do not exist yet: ${abbreviate([...missing.keys()])}`
  return { ...notReady('MISSING_INTERNAL_TOPICS', detail), missingTopics: [...missing.values()] }
}

/**
 * Gives the topics of each copartition group the same count in `counts`. Only repartition topics without a
 * specified count can change. Returns an error message if the other topics disagree.
 */
function copartition(
  { subtopologies }: Topology,
  counts: Map<string, number>,
  existingCountOf: (topic: string) => number,
): string | null {
  const countOf = (topic: string) => existingCountOf(topic) || counts.get(topic)!
  for (const { copartitionGroups, sourceTopics, repartitionSourceTopics } of subtopologies) {
    for (const group of copartitionGroups) {
      const fixed = group.sourceTopics.map((index) => sourceTopics[index]!)
      const flexible: string[] = []
      for (const index of group.repartitionSourceTopics) {
        const { name, partitions } = repartitionSourceTopics[index]!
        if (partitions > 0) fixed.push(name)
        else flexible.push(name)
      }
      const count = Math.max(...(fixed.length > 0 ? fixed : flexible).map(countOf))
      if (fixed.some((topic) => countOf(topic) !== count))
        return `Copartitioned topics need equal partition counts: ${abbreviate(fixed.map((topic) => `${topic} has ${countOf(topic)}`))}`
      for (const topic of flexible) counts.set(topic, count)
    }
  }
  return null
}

function notReady(status: keyof typeof STATUS_CODES, detail: string): TaskLayout {
  const problem = streamsStatus(status, detail)
  return { problem, subtopologies: new Map(), partitionCounts: new Map(), missingTopics: [] }
}

function abbreviate(items: readonly string[]): string {
  const omittedCount = items.length - TOPICS_PER_STATUS_MAX
  return (
    items.slice(0, TOPICS_PER_STATUS_MAX).join(', ') + (omittedCount > 0 ? ` and ${omittedCount} more` : '')
  )
}
