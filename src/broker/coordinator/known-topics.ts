import type { Uuid } from '../../base/uuid.ts'

/** The topics in this broker's metadata image, which may be stale (ADR 36). */
export interface KnownTopics {
  /** Returns the ID of a topic, or null if the image lacks it. */
  readonly idOf: (topic: string) => Uuid | null
  /** See `ReadBarrier.pass`. */
  passBarrier(): Promise<boolean>
}
