import { calendarMs } from '../../base/environment.ts'
import { boundedString, integerInRange, objectOf } from '../../base/peer-schemas.ts'
import type { ResourceCondition, ResourceWarning } from '../../model/broker/health-report.ts'
import { DEAD_LETTER_TOPIC_NAME, redriveGroupId } from '../../model/formats/dead-letter-topics.ts'
import { TOPIC_NAME_LENGTH_MAX } from '../../model/formats/topic-name.ts'
import type { DeadLetterTopics, SourceTopics } from '../../state-machine/service/input/source-topics.ts'
import type { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import { releaseLevelOf } from '../metadata/features.ts'
import { OFFSETS_TOPIC } from '../metadata/internal-topics.ts'
import { alterConfigsCommand } from '../metadata/metadata-command.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { acceptsDeadLetters } from '../options/dead-letter-options.ts'
import type { Partition } from '../partition/partition.ts'
import { type LeaderRouting, registerLeaderQuery, type SourceDependencies } from './partition-leader-query.ts'

/** The feature level from which every broker serves the `redrive-progress` request. */
const PROGRESS_REQUEST_LEVEL = 2

const LARGE: ResourceCondition = {
  kind: 'dead-letters-large',
  type: 'topic',
  label: 'dead-letter topics with a partition above dead.letter.bytes.max',
  nextStep:
    "Redrive the dead letters with 'millrace dlq redrive', delete them with 'millrace records delete', or set retention.ms on the topic.",
}

const isProgressRequest = objectOf({
  topic: boundedString(TOPIC_NAME_LENGTH_MAX),
  partition: integerInRange(0),
})

/** The broker components that `DeadLetterRetentionGuard` depends on. */
export interface DeadLetterDependencies extends LeaderRouting, SourceDependencies {
  readonly options: BrokerOptions
  readonly coordinator: GroupCoordinator
}

/**
 * Keeps the broker's default retention from deleting dead letters that are pending, which means not yet redriven.
 * Handled ones expire like other records. The topic's own `retention.ms` or `retention.bytes` applies to both.
 *
 * A topic is recognized by its name or config, so it does not matter which release or client has created it.
 */
export class DeadLetterRetentionGuard implements DeadLetterTopics {
  readonly bytesMax: () => number
  readonly #dependencies: DeadLetterDependencies
  readonly #endOf: SourceTopics['endOf']
  readonly #queryProgress
  /** The topics for which `keep` is changing the config. */
  readonly #altering = new Set<string>()

  constructor(dependencies: DeadLetterDependencies, endOf: SourceTopics['endOf']) {
    this.#dependencies = dependencies
    this.#endOf = endOf
    this.bytesMax = dynamicOption('dead.letter.bytes.max', dependencies.options, dependencies.metadata)
    this.#queryProgress = registerLeaderQuery(
      dependencies,
      'redrive-progress',
      isProgressRequest,
      (_, query) => this.#localProgress(query.topic, query.partition),
    )
  }

  /** Returns the first offset that retention must keep, or null if normal retention applies. */
  firstNeededOffset(partition: Partition): Promise<number> | null {
    const topic = this.#guardedTopic(partition)
    if (topic === null) return null
    const { startOffset } = partition
    const nowMs = calendarMs(this.#dependencies.environment)
    if (partition.startOffsetAfterRetention(nowMs) === startOffset) return Promise.resolve(startOffset)
    // At the time 0 no record is too old, so only the size limit counts.
    const sizeLimitOffset = topic.configs.has('retention.bytes') ? partition.startOffsetAfterRetention(0) : 0
    return this.#firstPendingOffset(topic.name, partition.index).then((offset) =>
      Math.max(offset ?? 0, sizeLimitOffset),
    )
  }

  /** Yields the dead-letter topics that have grown large and that no retention limits. */
  *healthWarnings(): Iterable<ResourceWarning | null> {
    for (const partition of this.#dependencies.registry.partitions()) {
      const isLarge = partition.replica.isReadyLeader && partition.log.sizeBytes > this.bytesMax()
      const topic = isLarge ? this.#guardedTopic(partition) : null
      yield topic === null || topic.configs.has('retention.bytes')
        ? null
        : { condition: LARGE, name: topic.name }
    }
  }

  keep(name: string): boolean {
    const { metadata } = this.#dependencies
    const topic = metadata.image.topics.get(name)
    if (topic === undefined || isDeadLetterTopic(topic) || topic.configs.has('retention.ms')) return false
    if (metadata.topicConfig(topic).mirror !== null) return false
    if (this.#altering.has(name)) return true
    this.#altering.add(name)
    const changes = [{ name: 'retention.ms', operation: 'set', value: '-1', expected: null }] as const
    void metadata
      .submit(alterConfigsCommand([{ resource: 'topic', name, replace: false, changes }]))
      .finally(() => this.#altering.delete(name))
    return true
  }

  async pendingAgeMs(name: string): Promise<number | null> {
    const topic = this.#dependencies.metadata.image.topics.get(name)
    if (topic === undefined) return 0
    let ageMs = 0
    for (const { index: partition } of topic.partitions) {
      const offset = await this.#firstPendingOffset(name, partition)
      const end = await this.#endOf({ topicId: topic.id, partition }, offset ?? 0)
      if (end === null) return null
      ageMs = Math.max(ageMs, end.lagMs)
    }
    return ageMs
  }

  #guardedTopic({ topicId }: Partition): TopicImage | null {
    const topic = this.#dependencies.metadata.image.topicsById.get(topicId)
    return topic !== undefined && isDeadLetterTopic(topic) && !topic.configs.has('retention.ms')
      ? topic
      : null
  }

  /** Resolves to the offset below which all records of a partition were redriven, or to null if that is unknown. */
  async #firstPendingOffset(topic: string, partition: number): Promise<number | null> {
    const { coordinator, metadata } = this.#dependencies
    const groupId = redriveGroupId(topic)
    const topicId = metadata.image.topics.get(OFFSETS_TOPIC)?.id
    const index = coordinator.host.partitionOf(groupId)
    if (topicId === undefined || index === null) return 0
    if (!coordinator.host.isLeaderFor(groupId) && releaseLevelOf(metadata.image) < PROGRESS_REQUEST_LEVEL)
      return null
    return this.#queryProgress({ topicId, partition: index }, { topic, partition })
  }

  async #localProgress(topic: string, partition: number): Promise<number | null> {
    const reply = await this.#dependencies.coordinator.fetchOffsets({
      kind: 'fetch-offsets',
      groupId: redriveGroupId(topic),
      topics: [{ topic, partitions: [partition] }],
      requireStable: false,
    })
    return 'rejected' in reply ? null : Math.max(0, reply.topics[0]?.partitions[0]?.offset ?? 0)
  }
}

function isDeadLetterTopic({ name, configs }: TopicImage): boolean {
  return DEAD_LETTER_TOPIC_NAME.test(name) || acceptsDeadLetters(configs)
}
