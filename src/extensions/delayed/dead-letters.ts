import { delayDeadLetterTopic } from '../../base/service-rights.ts'
import type {
  Effect,
  EffectRecord,
  MissingTopic,
  PartitionId,
  SystemNow,
} from '../../machine/system/system-machine.ts'
import { deadLetter, type WaitingPlace } from './delivered-record.ts'

/** After that it is looked again whether there is such a topic. */
const AGAIN_MS = 500
/** A topic that is missing for longer can't be made, it seems: its name is too long, or a policy refuses it. */
const MISSING_MS_MAX = 60_000
const SELDOM_MS = 600_000

/** The topics for what can't be delivered, one for each waiting room, and since when each is missing. */
export class DeadLetters {
  /** Monotonic, by waiting room. */
  readonly #missingSince = new Map<string, number>()

  /** The effect of a record that can't be delivered; null: there is no topic for it, or the owner may not write to it. */
  effectOf(
    record: EffectRecord,
    room: PartitionId,
    place: WaitingPlace,
    reason: string,
    now: SystemNow,
  ): Effect | null {
    const topic = delayDeadLetterTopic(place.topic)
    const owner = now.sourceOwner(room.topicId)
    const letter = deadLetter(record, place, reason)
    const target = now.routeOf(topic, letter, owner, room)
    if (target === 'denied') return null
    if (target === 'no-topic') {
      if (!this.#missingSince.has(place.topic)) this.#missingSince.set(place.topic, now.monotonicMs)
      return null
    }
    this.#missingSince.delete(place.topic)
    if (typeof target === 'object') return { target, records: [letter], user: owner?.name }
    // The topic is compacted.
    const keyed = { ...letter, key: Buffer.from(`${place.partition}-${place.offset}`) }
    return {
      target: now.routeOf(topic, keyed, owner, room) as PartitionId,
      records: [keyed],
      user: owner?.name,
    }
  }

  /** The dead-letter topic of a delay topic, to be created for that topic's owner. */
  missingTopic(room: PartitionId, topic: string, now: SystemNow): MissingTopic {
    return { name: delayDeadLetterTopic(topic), actor: now.sourceOwner(room.topicId) }
  }

  /** Whether the topic of a waiting room is missing for so long that nothing can wait for it but in the room. */
  isGivenUp(room: string, { monotonicMs }: SystemNow): boolean {
    return monotonicMs - (this.#missingSince.get(room) ?? monotonicMs) >= MISSING_MS_MAX
  }

  /** The time after which a record is tried again for which there was no topic. */
  againMs(room: string, now: SystemNow): number {
    return this.isGivenUp(room, now) ? SELDOM_MS : AGAIN_MS
  }
}
