import type { Uuid } from '../../base/uuid.ts'

/** The topics in this broker's metadata image, which may be stale (ADR 36). */
export interface KnownTopics {
  /** Returns the ID of a topic, or null if the topic is not in this broker's metadata image. */
  readonly idOf: (topic: string) => Uuid | null
  /**
   * Waits until this broker's metadata image is up to date. Resolves to false if that cannot be confirmed.
   * See `ReadBarrier.pass`.
   */
  passBarrier(): Promise<boolean>
}
