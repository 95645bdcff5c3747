import { withTimeout } from '../../../base/timing.ts'
import { validateTopicName } from '../../../model/formats/topic-name.ts'
import { isInternalTopic, isReservedTopic } from '../../metadata/internal-topics.ts'
import { reservingLinkOf } from '../../metadata/link-selection.ts'
import { automaticTopicCreation } from '../../metadata/metadata-command.ts'
import type { AdminPorts } from './handler-dependencies.ts'

/**
 * The maximum number of topics that one Metadata request auto-creates. The rest are created when the client
 * retries.
 */
export const AUTO_CREATED_TOPICS_MAX = 100

/** How long a Metadata response waits for auto-created topics to become ready. */
export const AUTO_CREATION_WAIT_MS = 1000

/**
 * Creates missing topics when clients request their metadata (C2). Concurrent requests for a topic share one
 * creation, and each waits at most `AUTO_CREATION_WAIT_MS` for it.
 */
export class TopicAutoCreator {
  readonly #ports: AdminPorts
  readonly #inFlight = new Map<string, Promise<void>>()

  constructor(ports: AdminPorts) {
    this.#ports = ports
  }

  /** Returns whether the topic is missing and may be auto-created, or is already being auto-created. */
  canCreate(name: string): boolean {
    if (this.#inFlight.has(name)) return true
    return (
      this.#ports.options.get('auto.create.topics.enable') &&
      !this.#ports.metadata.image.topics.has(name) &&
      validateTopicName(name) === null &&
      reservingLinkOf(this.#ports.metadata.image, name) === null &&
      (!isReservedTopic(name) || isInternalTopic(name))
    )
  }

  /**
   * Creates the topics. Resolves when they are ready or rejected, or the wait times out. Read the metadata
   * image for the outcome.
   */
  async create(names: readonly string[]): Promise<void> {
    const requested = names.slice(0, AUTO_CREATED_TOPICS_MAX)
    const notStarted = requested.filter((name) => !this.#inFlight.has(name))
    const ordinary = notStarted.filter((name) => !isInternalTopic(name))
    if (ordinary.length > 0) this.#track(ordinary, this.#createOrdinary(ordinary))
    for (const name of notStarted) if (isInternalTopic(name)) this.#track([name], this.#createInternal(name))
    const allCreated = Promise.all(requested.map((name) => this.#inFlight.get(name)))
    await withTimeout(this.#ports.environment, AUTO_CREATION_WAIT_MS, allCreated, undefined)
  }

  #track(names: readonly string[], creation: Promise<void>): void {
    const tracked = creation.finally(() => {
      for (const name of names) this.#inFlight.delete(name)
    })
    for (const name of names) this.#inFlight.set(name, tracked)
  }

  async #createOrdinary(names: readonly string[]): Promise<void> {
    const creations = names.map(automaticTopicCreation)
    const outcome = await this.#ports.metadata.createTopics(creations, false)
    if ('rejected' in outcome) return
    await Promise.all(
      outcome.topics.map(({ topic }) => (topic === null ? true : this.#ports.partitions.whenOpen(topic.id))),
    )
  }

  async #createInternal(name: string): Promise<void> {
    const topic = await this.#ports.metadata.ensureInternalTopic(name)
    if (topic !== null) await this.#ports.partitions.whenOpen(topic.id)
  }
}
