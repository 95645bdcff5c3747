import { setNewest } from '../../base/collections.ts'
import { calendarMs } from '../../base/environment.ts'
import { PeriodicTask } from '../../base/timing.ts'
import type { ResourceCondition, ResourceWarning } from '../../model/broker/health-report.ts'
import type { RedriveProgress } from '../../model/broker/redrive.ts'
import { DEAD_LETTER_TOPIC_NAME } from '../../model/formats/dead-letter-topics.ts'
import { RedrivenOffsets } from '../../model/formats/redriven-offsets.ts'
import { WEBHOOK_ENDPOINT_HEADER } from '../../model/formats/service-records.ts'
import type { Permission } from '../../model/security/permissions.ts'
import { headerText } from '../../protocol/record-fields.ts'
import type { DeadLetterTopics, SourceTopics } from '../../state-machine/service/input/source-topics.ts'
import type { NamedDeadLetterTopic } from '../../state-machine/service/service-machine.ts'
import type { ServiceStatus } from '../../state-machine/service/status/service-status.ts'
import type { OwnerAuthorizer } from '../auth/owner-authorizer.ts'
import { dynamicOption } from '../metadata/dynamic-option.ts'
import { alterConfigsCommand } from '../metadata/metadata-command.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { acceptsDeadLetters } from '../options/dead-letter-options.ts'
import type { Partition } from '../partition/partition.ts'
import type { LeaderRouting, SourceDependencies } from './partition-leader-query.ts'

/** The number of pages that one search for a webhook's dead letter reads. The next search continues from there. */
const SEARCH_PAGES_MAX = 100
const SEARCH_POSITIONS_MAX = 10_000
const KEEP_INTERVAL_MS_MAX = 5_000

const LARGE: ResourceCondition = {
  kind: 'dead-letters-large',
  type: 'topic',
  label: 'dead-letter topics with a partition above dead.letter.bytes.max',
  nextStep:
    "Redrive the dead letters with 'millrace dlq redrive', delete them with 'millrace records delete', or set retention.ms on the topic.",
}

const EXPIRING: ResourceCondition = {
  kind: 'dead-letters-expire',
  type: 'topic',
  label: 'dead-letter topics of queues or webhooks whose pending records expire with the default retention',
  nextStep: "Set retention.ms on the topic with 'millrace topic alter': -1 keeps the dead letters.",
}

/** The running services, and the permissions of the owners of their definitions. */
interface Services {
  readonly hosts: ReadonlyMap<string, { readonly status: Pick<ServiceStatus, 'deadLetterTopics'> }>
  readonly owners: Pick<OwnerAuthorizer, 'denialOf'>
}

/** The broker components that `DeadLetterRetentionGuard` depends on. */
export interface DeadLetterDependencies extends LeaderRouting, SourceDependencies {
  readonly options: BrokerOptions
  readonly redriveProgress: RedriveProgress
}

/**
 * Keeps the broker's default retention from deleting dead letters that are pending, which means not yet redriven.
 * Handled ones expire like other records. The topic's own `retention.ms` or `retention.bytes` applies to both.
 *
 * A topic is recognized by its name or config, so it does not matter which release or client has created it. Any
 * other topic that a queue or webhook names in `dead_letter` gets `retention.ms=-1`, if its owner may set that.
 */
export class DeadLetterRetentionGuard implements DeadLetterTopics {
  readonly bytesMax: () => number
  readonly #dependencies: DeadLetterDependencies
  readonly #topics: Pick<SourceTopics, 'endOf' | 'read'>
  /** For a partition and a webhook, an offset before which the webhook has no pending dead letter. */
  readonly #searchedOffsets = new Map<string, number>()
  readonly #services: Services
  readonly #task: PeriodicTask

  constructor(
    dependencies: DeadLetterDependencies,
    topics: Pick<SourceTopics, 'endOf' | 'read'>,
    services: Services,
  ) {
    const intervalMs = Math.min(
      KEEP_INTERVAL_MS_MAX,
      dependencies.options.get('log.retention.check.interval.ms'),
    )
    this.#task = new PeriodicTask(dependencies.environment, intervalMs, () => this.#keepNamedTopics())
    this.#services = services
    this.#dependencies = dependencies
    this.#topics = topics
    this.bytesMax = dynamicOption('dead.letter.bytes.max', dependencies.options, dependencies.metadata)
  }

  start(): void {
    this.#task.start()
  }

  close(): void {
    this.#task.close()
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
    return this.#dependencies.redriveProgress
      .read(topic.name, partition.index)
      .then((redriven) => Math.max(redriven?.firstPending ?? 0, sizeLimitOffset))
  }

  /** Yields the dead-letter topics that lose pending records, or have grown large without a limit. */
  *healthWarnings(): Iterable<ResourceWarning | null> {
    for (const [name, mayKeep] of this.#expiringTopics()) if (!mayKeep) yield { condition: EXPIRING, name }
    for (const partition of this.#dependencies.registry.partitions()) {
      const isLarge = partition.replica.isReadyLeader && partition.log.sizeBytes > this.bytesMax()
      const topic = isLarge ? this.#guardedTopic(partition) : null
      yield topic === null || topic.configs.has('retention.bytes')
        ? null
        : { condition: LARGE, name: topic.name }
    }
  }

  /** Returns the configs of a topic that a service creates. Its creator may choose them, so no permission is needed. */
  configsOfNewTopic(name: string): readonly (readonly [string, string])[] {
    const isNamed = [...this.#namedTopics()].some((topic) => topic.name === name)
    return isNamed && !DEAD_LETTER_TOPIC_NAME.test(name) ? [['retention.ms', '-1']] : []
  }

  *#namedTopics(): Iterable<NamedDeadLetterTopic> {
    for (const { status } of this.#services.hosts.values()) yield* status.deadLetterTopics()
  }

  /** Returns the `dead_letter` topics that have the default retention, and whether an owner may change that. */
  #expiringTopics(): Map<string, boolean> {
    const { metadata } = this.#dependencies
    const expiring = new Map<string, boolean>()
    for (const named of this.#namedTopics()) {
      const topic = metadata.image.topics.get(named.name)
      if (topic === undefined || isDeadLetterTopic(topic) || topic.configs.has('retention.ms')) continue
      if (expiring.get(topic.name) || metadata.topicConfig(topic).mirror !== null) continue
      expiring.set(
        topic.name,
        this.#services.owners.denialOf(named.owner, named, retentionPermissions) === null,
      )
    }
    return expiring
  }

  async #keepNamedTopics(): Promise<void> {
    const changes = [{ name: 'retention.ms', operation: 'set', value: '-1', expected: null }] as const
    for (const [name, mayKeep] of this.#expiringTopics())
      if (mayKeep && !this.#task.isClosed)
        await this.#dependencies.metadata.submit(
          alterConfigsCommand([{ resource: 'topic', name, replace: false, changes }]),
        )
  }

  async pendingAgeMs(name: string, webhook: string): Promise<number | null> {
    const topic = this.#dependencies.metadata.image.topics.get(name)
    if (topic === undefined) return 0
    let ageMs = 0
    for (const { index: partition } of topic.partitions) {
      const offset = await this.#firstPendingOffset(topic, partition, webhook)
      const end = await this.#topics.endOf({ topicId: topic.id, partition }, offset)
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

  /** Resolves to the offset of a webhook's first pending dead letter, or to where the search for it has stopped. */
  async #firstPendingOffset(
    { id: topicId, name }: TopicImage,
    partition: number,
    webhook: string,
  ): Promise<number> {
    const redriven =
      (await this.#dependencies.redriveProgress.read(name, partition)) ?? new RedrivenOffsets(0)
    const key = `${topicId} ${partition} ${webhook}`
    let offset = Math.max(redriven.firstPending, this.#searchedOffsets.get(key) ?? 0)
    for (let pageCount = 0; pageCount < SEARCH_PAGES_MAX; pageCount++) {
      const page = await this.#topics.read({ topicId, partition }, offset, () => [])
      if (page === null || page.endOffset <= offset) break
      const pending = page.records.find(
        (record) =>
          !redriven.has(record.offset) && headerText(record.headers, WEBHOOK_ENDPOINT_HEADER) === webhook,
      )
      offset = pending?.offset ?? page.endOffset
      if (pending !== undefined) break
    }
    setNewest(this.#searchedOffsets, key, offset, SEARCH_POSITIONS_MAX)
    return offset
  }
}

function retentionPermissions({ name }: NamedDeadLetterTopic): readonly Permission[] {
  return [{ operation: 'alter-configs', type: 'topic', name }]
}

function isDeadLetterTopic({ name, configs }: TopicImage): boolean {
  return DEAD_LETTER_TOPIC_NAME.test(name) || acceptsDeadLetters(configs)
}
