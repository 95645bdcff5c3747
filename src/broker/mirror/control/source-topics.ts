import { chunksOf } from '../../../base/collections.ts'
import { parseOption } from '../../../base/options.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { uuidToString, ZERO_UUID } from '../../../base/uuid.ts'
import type { Cluster } from '../../../kafka-client/cluster.ts'
import type { Link, MirrorSource } from '../../../model/broker/link.ts'
import { validateTopicName } from '../../../model/formats/topic-name.ts'
import { errorName } from '../../../protocol/error-codes.ts'
import type { DescribeConfigsResponseResultConfig } from '../../../protocol/generated/index.ts'
import { CONFIG_RESOURCE } from '../../api/admin/describe-configs.ts'
import { isReservedTopic } from '../../metadata/internal-topics.ts'
import { matchesTopic, selectsTopic } from '../../metadata/link-selection.ts'
import { MIRROR_CONFIG_NAMES, mirrorOf } from '../../options/mirror-configs.ts'
import { resolveTopicOption, type TopicOptionName } from '../../options/resolved-option.ts'
import { SOURCE_CONFIG_NAMES } from '../../options/service-topic-configs.ts'
import { topicOptions } from '../../options/topic-options.ts'
import { type LinkContext, mirrorTopicsOf } from './link-context.ts'
import { errorProblem, LinkError, type LinkProblem, sanitize, warningProblem } from './link-problem.ts'

const TOPICS_MAX = 10_000
const LEFT_OUT_MAX = 100
const LEFT_OUT =
  'it is not copied, because a name that starts with __ needs a pattern that does too: add it to --topics'
const CONFIGS_PER_REQUEST_MAX = 100
const VALUE_LENGTH_MAX = 249
const SOURCE_TOPIC_CONFIG = 1
export const CLUSTER_ID_PATTERN = /^[\w.+=/-]{1,128}$/

/**
 * The topic configs that a link copies. Replication settings belong to each cluster. Of the built-in services, only the
 * counters read mirrored records.
 */
const COPIED_CONFIGS = [
  'allow.ignored.headers',
  'cleanup.policy',
  'compression.gzip.level',
  'compression.type',
  'compression.zstd.level',
  'delete.retention.ms',
  'errors.deadletterqueue.group.enable',
  'fence.enable',
  'fence.required',
  'max.compaction.lag.ms',
  'max.message.bytes',
  'message.timestamp.after.max.ms',
  'message.timestamp.before.max.ms',
  'message.timestamp.type',
  'min.cleanable.dirty.ratio',
  'min.compaction.lag.ms',
  'retention.bytes',
  'retention.ms',
  'segment.bytes',
  'segment.ms',
  ...(SOURCE_CONFIG_NAMES as readonly TopicOptionName[]),
] as const

/** A topic of the source that a link selects. */
export interface SourceTopic {
  /** The name of the local topic. */
  readonly name: string
  readonly sourceName: string
  readonly topicId: string
  readonly partitionCount: number
  /** Of the partitions with a replica that is out of sync, the one with the fewest in sync. */
  readonly shrunkPartition: { readonly index: number; readonly inSyncCount: number } | null
}

/** A source topic with the local configs that its mirror must have. */
export interface DescribedTopic extends SourceTopic {
  readonly mirror: MirrorSource
  /**
   * Why the source's high watermark says nothing about its writes, or null. Kafka holds it while a partition is below
   * its minimum of in-sync replicas, and still acknowledges `acks=1` (KIP-966).
   */
  readonly hiddenWrites: string | null
  /** The value of each copied config, or null if the local default applies. */
  readonly configs: ReadonlyMap<string, string | null>
  /** The configs that are set on the source topic and not copied, as `NAME=VALUE`. */
  readonly omittedConfigs: readonly string[]
}

/**
 * Lists the source topics that a link selects or already mirrors, without the promoted ones. Adds those that it
 * cannot mirror to `problems` as errors, and those that its patterns leave out as warnings.
 * @param alsoListed Source topics to list whatever the patterns are.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export async function listSourceTopics(
  context: LinkContext,
  link: Link,
  source: Cluster,
  problems: LinkProblem[],
  alsoListed: readonly string[] = [],
): Promise<SourceTopic[]> {
  const mirrored = new Set(mirrorTopicsOf(context, link.name).map(({ mirror }) => mirror.topic))
  const named = new Set([...mirrored, ...alsoListed])
  const seen = new Set(link.promotedTopics)
  const topics: SourceTopic[] = []
  const slice = new TimeSlice(context.environment)
  let selectedCount = 0
  let leftOutCount = 0
  for (const { name: sourceName, topicId, isInternal, errorCode, partitions } of await source.describeTopics(
    null,
  )) {
    if (slice.isExpired) await slice.next()
    if (sourceName === null || isInternal || seen.has(sourceName)) continue
    if (!named.has(sourceName) && !selectsTopic(link, sourceName)) {
      if (!isReservedTopic(sourceName) && matchesTopic(link, sourceName) && ++leftOutCount <= LEFT_OUT_MAX)
        problems.push(warningProblem('topic', link.prefix + sourceName, LEFT_OUT))
      continue
    }
    seen.add(sourceName)
    if (++selectedCount > TOPICS_MAX)
      throw new LinkError('conflict', `the link selects more than ${TOPICS_MAX} topics`)
    const name = link.prefix + sourceName
    const error =
      validateTopicName(name) ??
      (errorCode !== 0 || partitions.length === 0
        ? `the source cannot describe its partitions (${errorName(errorCode)})`
        : null)
    if (error !== null) problems.push(errorProblem('topic', name, error))
    else
      topics.push({
        name,
        sourceName,
        topicId: topicId === ZERO_UUID ? '' : uuidToString(topicId),
        partitionCount: partitions.length,
        shrunkPartition:
          partitions
            .filter(({ isrNodes, replicaNodes }) => isrNodes.length < replicaNodes.length)
            .map(({ partitionIndex, isrNodes }) => ({ index: partitionIndex, inSyncCount: isrNodes.length }))
            .sort((a, b) => a.inSyncCount - b.inSyncCount)[0] ?? null,
      })
  }
  for (const name of new Set([...mirrored, ...link.topics]))
    if (!name.includes('*') && !seen.has(name))
      problems.push(
        errorProblem(
          'topic',
          link.prefix + name,
          "it is internal or excluded, the source does not have it, or the source's user may not describe it",
        ),
      )
  return topics.sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** Reads the configs of source topics. Adds a topic that must not be mirrored to `problems` instead. */
export async function describeSourceTopics(
  context: LinkContext,
  link: Link,
  source: Cluster,
  topics: readonly SourceTopic[],
  problems: LinkProblem[],
): Promise<DescribedTopic[]> {
  const described: DescribedTopic[] = []
  for (const chunk of chunksOf(topics, CONFIGS_PER_REQUEST_MAX)) {
    const resources = chunk.map(({ sourceName }) => ({
      resourceType: CONFIG_RESOURCE.topic,
      resourceName: sourceName,
      configurationKeys: null,
    }))
    const { results } = await source.sendToAny('DescribeConfigs', { resources })
    const resultByName = new Map(results.map((result) => [result.resourceName, result]))
    for (const topic of chunk) {
      const { errorCode = -1, configs = [] } = resultByName.get(topic.sourceName) ?? {}
      const result =
        errorCode === 0
          ? translateConfigs(context, link, topic, configs)
          : `cannot read its configs at the source, which needs the describe-configs permission (${errorName(errorCode)})`
      if (typeof result === 'string') problems.push(errorProblem('topic', topic.name, result))
      else described.push(result)
    }
  }
  return described
}

/** Returns the local form of a source topic, or the reason why it must not be mirrored. */
function translateConfigs(
  { options, metadata: { image } }: LinkContext,
  link: Link,
  topic: SourceTopic,
  entries: readonly DescribeConfigsResponseResultConfig[],
): DescribedTopic | string {
  const values = new Map(entries.map(({ name, value }) => [name, value?.trim() ?? '']))
  // Nothing here could tell how far that cluster is behind the real writer. This also prevents loops.
  if (mirrorOf(values) !== null)
    return `the source's topic ${topic.sourceName} is itself a mirror, and links cannot form chains: link to the cluster that the producers write to, or exclude the topic`
  const inSyncMin = Number(values.get('min.insync.replicas'))
  const shrunk = topic.shrunkPartition
  const own = new Set(
    entries.filter(({ configSource }) => configSource === SOURCE_TOPIC_CONFIG).map(({ name }) => name),
  )
  const configs = new Map<string, string | null>()
  for (const name of COPIED_CONFIGS) {
    const value = values.get(name)
    if (value === undefined) continue
    // The only text in a service's config is the name of a topic, to which the service will write.
    const isTopic = SOURCE_CONFIG_NAMES.includes(name) && topicOptions[name].type === 'string' && value !== ''
    const isValid =
      value.length <= VALUE_LENGTH_MAX && !('error' in parseOption(name, topicOptions[name], value))
    if (!isValid || (isTopic && !selectsTopic(link, value))) own.add(name)
    else {
      // The source's default also counts. Otherwise the local default retention could delete promoted records.
      const isDefault =
        !own.delete(name) &&
        value === resolveTopicOption(name, new Map(), options, image.dynamicConfigs).value
      configs.set(name, isDefault ? null : isTopic ? link.prefix + value : value)
    }
  }
  const omitted = [...own].filter((name) => !MIRROR_CONFIG_NAMES.includes(name)).slice(0, 10)
  return {
    ...topic,
    mirror: { link: link.name, topic: topic.sourceName, topicId: topic.topicId, phase: 'mirroring' },
    hiddenWrites:
      shrunk !== null && shrunk.inSyncCount < inSyncMin
        ? `partition ${shrunk.index} has fewer in-sync replicas at the source than min.insync.replicas=${inSyncMin}, so it can have acknowledged records that no consumer can read yet: restore its replicas, or lower the config`
        : null,
    configs,
    omittedConfigs: omitted.map((name) => sanitize(`${name}=${values.get(name)}`)),
  }
}

/** Returns what an operator must know about a topic's configs before a promotion. */
export function configWarningsOf({ name, configs, omittedConfigs }: DescribedTopic): LinkProblem[] {
  const services = SOURCE_CONFIG_NAMES.filter((config) => configs.get(config) != null)
  return [
    ...(omittedConfigs.length > 0 ? [`configs that are not copied: ${omittedConfigs.join(', ')}`] : []),
    ...services.map((config) =>
      config === 'counter.enable'
        ? `${config} counts the records that the link copies, but not those that the source has already deleted`
        : `${config} applies only to records that are written after the promotion`,
    ),
  ].map((message) => warningProblem('topic', name, message))
}
