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

/** How long a Metadata response waits for new topics to be created. */
export const AUTO_CREATION_WAIT_MS = 1000

/**
 * Creates missing topics when clients request their metadata (C2). Concurrent requests for a topic share one
 * creation, and each waits at most `AUTO_CREATION_WAIT_MS` for it.
 */
export class TopicAutoCreator {
  readonly #ports: AdminPorts
  readonly #inFlight = new Map<string, Promise<unknown>>()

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
   * Creates the topics. Resolves when they exist or are rejected, or the wait times out. Read the metadata
   * image for the outcome.
   */
  async create(names: readonly string[]): Promise<void> {
    const { metadata, environment } = this.#ports
    const requested = names.slice(0, AUTO_CREATED_TOPICS_MAX)
    const notStarted = requested.filter((name) => !this.#inFlight.has(name))
    const ordinary = notStarted.filter((name) => !isInternalTopic(name))
    if (ordinary.length > 0)
      this.#track(ordinary, metadata.createTopics(ordinary.map(automaticTopicCreation), false))
    for (const name of notStarted)
      if (isInternalTopic(name)) this.#track([name], metadata.ensureInternalTopic(name))
    const allCreated = Promise.all(requested.map((name) => this.#inFlight.get(name)))
    await withTimeout(environment, AUTO_CREATION_WAIT_MS, allCreated, undefined)
  }

  #track(names: readonly string[], creation: Promise<unknown>): void {
    const tracked = creation.finally(() => {
      for (const name of names) this.#inFlight.delete(name)
    })
    for (const name of names) this.#inFlight.set(name, tracked)
  }
}
