import { chunksOf, sumBy } from '../../base/collections.ts'
import { splitList } from '../../base/options.ts'
import { exactDuration } from '../../base/units.ts'
import type { DescribeConfigsResponseResultConfig } from '../../protocol/generated/index.ts'
import type { Cluster } from '../cluster.ts'
import type { TopicMetadata } from '../topic-metadata.ts'
import { partitionKey } from '../topic-partition.ts'
import {
  type ConfigChange,
  type ConfigChanges,
  type ConfigResource,
  configValue,
  synonymValue,
} from './config-admin.ts'
import { PartitionReader } from './partition-reader.ts'
import { listTopics } from './topic-admin.ts'

/** The topic configs that delete records. The broker config `log.NAME` sets the default of each. */
const DEFAULTS = { 'retention.ms': '604800000', 'retention.bytes': '-1', 'cleanup.policy': 'delete' }
const NAMES = Object.keys(DEFAULTS) as (keyof typeof DEFAULTS)[]
/** The sources of a config value in DescribeConfigs. A lower number takes precedence. */
const SOURCES = { topic: 1, broker: 2, allBrokers: 3 }
const TOPICS_PER_REQUEST = 200
const TOPIC_RESOURCE = 2

/** The age and size above which a partition loses records. Infinity means no limit. */
interface Limits {
  readonly ms: number
  readonly bytes: number
}

/**
 * Estimates what valid changes of a topic's or broker's configs would delete. Resolves to null if they delete nothing.
 * The count is in offsets, and includes records that stay until their whole segment has expired. For a size limit,
 * it assumes records of equal size.
 */
export async function estimateRetentionLoss(
  cluster: Cluster,
  resource: ConfigResource,
  changes: ConfigChanges,
) {
  const reader = new PartitionReader(cluster)
  const tightened = await tightenedLimits(cluster, resource, changes)
  const losses = []
  for (const topic of await reader.topics([...tightened.keys()]))
    losses.push(...(await partitionLosses(reader, topic, tightened.get(topic.name)!)))
  const records = sumBy(losses, (loss) => loss.records ?? 0)
  const uncounted = losses.filter((loss) => loss.records === null).length
  if (records === 0 && uncounted === 0) return null
  const topics = new Set(losses.flatMap((loss) => (loss.records ? loss.topic : [])))
  const place = topics.size === 1 ? `topic ${[...topics][0]}` : `${topics.size} topics`
  const bound = losses.some((loss) => loss.isApproximate) ? 'about' : 'up to'
  const parts = [
    records > 0 && `${bound} ${records} record${records === 1 ? '' : 's'} of ${place}`,
    uncounted > 0 && `an unknown number of records in partitions that could not be read (${uncounted})`,
  ]
  const summary = Array.from(changes, ([name, change]) => {
    if (typeof change !== 'string') return `${change === null ? 'resetting' : 'changing'} ${name}`
    const value = configValue(name, change)
    return `${name}=${value}${name.endsWith('.ms') && Number(value) >= 0 ? ` (${exactDuration(Number(value))})` : ''}`
  })
  return { records, description: `${summary.join(', ')} deletes ${parts.filter(Boolean).join(', and ')}` }
}

/** Resolves to the number of records that each partition has beyond the limits, or null if it is unavailable. */
async function partitionLosses(
  reader: PartitionReader,
  { name: topic, partitions: all }: TopicMetadata,
  { ms, bytes }: Limits,
) {
  const partitions = all.map(({ index }) => ({ topic, partition: index }))
  const keptSince = Number.isFinite(ms) ? Math.max(0, reader.cluster.environment.wallMs() - ms) : 'earliest'
  const [sizes, ...offsets] = await Promise.all([
    Number.isFinite(bytes) ? reader.sizes(partitions) : null,
    ...(['earliest', 'latest', keptSince] as const).map((kind) => reader.offsets(partitions, kind)),
  ])
  return all.map(({ index }) => {
    const key = partitionKey(topic, index)
    const [start, end, firstKept] = offsets.map((each) => each.get(key))
    if (start === undefined || end === undefined || firstKept === undefined) return { topic, records: null }
    const size = sizes?.get(key)
    const sizeBytes = size === undefined ? Number.POSITIVE_INFINITY : (size.local ?? 0) + (size.archived ?? 0)
    const keptFraction = sizeBytes > bytes ? bytes / sizeBytes : 1
    const bySize = Math.ceil((end - start) * (1 - keptFraction))
    const byAge = (firstKept === -1 ? end : firstKept) - start
    return { topic, records: Math.max(bySize, byAge), isApproximate: bySize > byAge && keptFraction > 0 }
  })
}

/** Resolves to the topics whose retention the changes tighten. A limit that is not tightened is Infinity. */
async function tightenedLimits(cluster: Cluster, { kind, name }: ConfigResource, changes: ConfigChanges) {
  const tightened = new Map<string, Limits>()
  const source = kind === 'topic' ? SOURCES.topic : name === '' ? SOURCES.allBrokers : SOURCES.broker
  const requested = NAMES.map((config) => changes.get(kind === 'topic' ? config : `log.${config}`))
  if (requested.every((change) => change === undefined)) return tightened
  const topics = kind === 'topic' ? [name] : (await listTopics(cluster)).map((topic) => topic.name)
  for (const chunk of chunksOf(topics, TOPICS_PER_REQUEST)) {
    const resources = chunk.map((resourceName) => ({
      resourceType: TOPIC_RESOURCE,
      resourceName,
      configurationKeys: NAMES,
    }))
    const body = { resources, includeSynonyms: true, includeDocumentation: false }
    const { results } = await cluster.withRetries({}, () =>
      source === SOURCES.broker
        ? cluster.sendToNode(Number(name), 'DescribeConfigs', body)
        : cluster.sendToAny('DescribeConfigs', body),
    )
    // A topic whose configs the user may not read counts as one with the defaults.
    for (const { resourceName, configs } of results) {
      const before = limitsOf(configs, source, [])
      const after = limitsOf(configs, source, requested)
      const [ms, bytes] = (['ms', 'bytes'] as const).map((key) =>
        after[key] < before[key] ? after[key] : Number.POSITIVE_INFINITY,
      )
      if (Math.min(ms!, bytes!) < Number.POSITIVE_INFINITY)
        tightened.set(resourceName, { ms: ms!, bytes: bytes! })
    }
  }
  return tightened
}

/** Returns a topic's limits after `changes`, which are in the order of `NAMES`, to the values from `source`. */
function limitsOf(
  configs: readonly DescribeConfigsResponseResultConfig[],
  source: number,
  changes: readonly (ConfigChange | undefined)[],
): Limits {
  const [ms, bytes, policy] = NAMES.map((name, index) => {
    const change = changes[index]
    // The override of the broker that responded does not protect the partitions of the others.
    const first = (configs.find((config) => config.name === name)?.synonyms ?? []).find((each) =>
      each.source === source ? change !== null : each.source !== SOURCES.broker,
    )
    const current = synonymValue(name, first) ?? DEFAULTS[name]
    if (change == null || (first !== undefined && first.source < source)) return current
    if (typeof change === 'string') return configValue(name, change)
    if ('append' in change) return `${current},${change.append}`
    return splitList(current)
      .filter((item) => !splitList(change.subtract).includes(item))
      .join()
  })
  const limitOf = (text: string) =>
    splitList(policy!).includes('delete') && Number(text) >= 0 ? Number(text) : Number.POSITIVE_INFINITY
  return { ms: limitOf(ms!), bytes: limitOf(bytes!) }
}
