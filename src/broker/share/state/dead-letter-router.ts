import { autoCreatedTopicPermissions } from '../../../model/security/owner.ts'
import { automaticTopicCreation } from '../../metadata/metadata-command.ts'
import type { TopicImage } from '../../metadata/metadata-image.ts'
import { acceptsDeadLetters, DEAD_LETTER_TOPIC_CONFIG } from '../../options/dead-letter-options.ts'
import { type GroupSettingsLookup, groupSettingsLookup } from '../../options/group-settings.ts'
import { deadLetterRecord } from './dead-letter-record.ts'
import type { RoutedDeadLetters } from './share-state-command.ts'
import type { ShareStateDependencies } from './share-state-dependencies.ts'
import type { ShareDeadLetter, SharePartitionId } from './share-state-store.ts'

const NO_CONTROLLER = 'the controller is unavailable'

/** Decides whether and where the dead letters of a share group may be written (KIP-1191). */
export class DeadLetterRouter {
  readonly #dependencies: ShareStateDependencies
  readonly #settingsOf: GroupSettingsLookup

  constructor(dependencies: ShareStateDependencies) {
    this.#dependencies = dependencies
    this.#settingsOf = groupSettingsLookup(dependencies.options, dependencies.metadata.image)
  }

  /**
   * Resolves to the records to write, to null if the group no longer has a dead-letter topic, or to the
   * reason why they must wait. Uses the permissions of the user who configured the group (ADR 45).
   */
  async route(
    id: SharePartitionId,
    letters: readonly ShareDeadLetter[],
  ): Promise<RoutedDeadLetters | null | string> {
    const { metadata, services } = this.#dependencies
    const hasPayloads = this.#settingsOf(id.groupId).share.deadLetter?.copiesRecord
    if (!(await metadata.barrier.passOrUseLocal())) return NO_CONTROLLER
    const settings = this.#settingsOf(id.groupId).share.deadLetter
    const source = metadata.image.topicsById.get(id.topicId)
    // Without a quorum, a missing config or topic may be one that this broker has not received yet.
    if (settings === null || source === undefined) return metadata.barrier.isQuorumLost ? NO_CONTROLLER : null
    const { topic: name, owner, copiesRecord } = settings
    if (copiesRecord && !hasPayloads) return "the group's config changed"
    if (!settings.hasPrefix)
      return `topic ${name} does not start with errors.deadletterqueue.topic.name.prefix`
    const denial = services.owners.denialOf(owner, settings, () => [
      ...autoCreatedTopicPermissions(name),
      ...(copiesRecord ? [{ operation: 'read', type: 'topic', name: source.name } as const] : []),
    ])
    if (denial !== null) return denial
    if (settings.createsTopic && !metadata.image.topics.has(name)) await this.#createTopic(name)
    const topic = metadata.image.topics.get(name)
    if (topic === undefined) return `topic ${name} does not exist`
    const target = { topicId: topic.id, partition: id.partition % topic.partitions.length }
    const records = letters.map((letter) => deadLetterRecord(id, source.name, letter, copiesRecord))
    return this.#validateTopic(topic) ?? { topic: name, target, owner, records }
  }

  async #createTopic(name: string): Promise<void> {
    const configs = [
      [DEAD_LETTER_TOPIC_CONFIG, 'true'],
      ['cleanup.policy', 'delete'],
    ] as const
    await this.#dependencies.metadata.createTopics([{ ...automaticTopicCreation(name), configs }], false)
  }

  #validateTopic(topic: TopicImage): string | null {
    if (!acceptsDeadLetters(topic.configs))
      return `topic ${topic.name} needs ${DEAD_LETTER_TOPIC_CONFIG}=true`
    const { isCompacted, sourceValues } = this.#dependencies.metadata.topicConfig(topic)
    if (isCompacted) return `topic ${topic.name} is compacted, which would discard dead letters`
    // A service would act on records that have not passed its validation.
    const [serviceConfig] = Object.keys(sourceValues)
    return serviceConfig === undefined
      ? null
      : `topic ${topic.name} has ${serviceConfig}, which a dead-letter topic must not have`
  }
}
