import { getOrCreate } from '../../../base/collections.ts'
import { routeDeadLetter } from '../../../state-machine/service/output-buffer/dead-letter.ts'
import type {
  Effect,
  EffectRecord,
  MissingTopic,
  PartitionId,
  ServiceContext,
} from '../../../state-machine/service/service-machine.ts'
import { delayDeadLetterTopic } from '../delayed-target-option.ts'
import { type DelayedRecordLocation, toDeadLetterRecord } from './delivered-record.ts'

/** Interval between checks for a missing dead-letter topic. */
const RETRY_MS = 500
/**
 * A dead-letter topic that is missing for longer probably cannot be created: its name is too long, or a
 * policy rejects it.
 */
const MISSING_MS_MAX = 60_000
const SLOW_RETRY_MS = 600_000

/**
 * Routes undeliverable delayed records to their delay topic's dead-letter topic, and tracks how long each
 * dead-letter topic has been missing.
 */
export class DeadLetterRouter {
  /** Monotonic time at which the dead-letter topic was first found missing, by delay topic name. */
  readonly #missingSinceMs = new Map<string, number>()

  /**
   * Returns the write of a record to its dead-letter topic, or null if that topic does not exist or the delay
   * topic's owner may not write to it.
   */
  createEffect(
    record: EffectRecord,
    queue: PartitionId,
    location: DelayedRecordLocation,
    reason: string,
    context: ServiceContext,
  ): Effect | null {
    const topic = delayDeadLetterTopic(location.topic)
    const owner = context.sourceOwner(queue.topicId)
    const deadLetter = { topic, record: toDeadLetterRecord(record, location, reason), origin: queue, owner }
    const effect = routeDeadLetter(deadLetter, context, () => `${location.partition}-${location.offset}`)
    if (effect === 'no-topic') getOrCreate(this.#missingSinceMs, location.topic, () => context.monotonicMs)
    if (typeof effect === 'string') return null
    this.#missingSinceMs.delete(location.topic)
    return effect
  }

  /** Drops the state of a deleted delay topic. */
  deleteTopic(delayTopic: string): void {
    this.#missingSinceMs.delete(delayTopic)
  }

  /** Returns a request to create a delay topic's dead-letter topic on behalf of the delay topic's owner. */
  missingTopic(queue: PartitionId, topic: string, context: ServiceContext): MissingTopic {
    return { name: delayDeadLetterTopic(topic), actor: context.sourceOwner(queue.topicId) }
  }

  /**
   * Returns whether the dead-letter topic has been missing for so long that records should wait in the delay
   * topic instead of the output buffer.
   */
  hasCreationTimedOut(delayTopic: string, { monotonicMs }: ServiceContext): boolean {
    return monotonicMs - (this.#missingSinceMs.get(delayTopic) ?? monotonicMs) >= MISSING_MS_MAX
  }

  /** Returns the delay before retrying a record that could not be dead-lettered. */
  retryDelayMs(delayTopic: string, context: ServiceContext): number {
    return this.hasCreationTimedOut(delayTopic, context) ? SLOW_RETRY_MS : RETRY_MS
  }
}
