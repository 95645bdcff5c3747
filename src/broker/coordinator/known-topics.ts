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
  /** See `ReadBarrier.isQuorumLost`. Default: false. */
  isQuorumLost?(): boolean
}

/** The part of a topic's metadata that determines assignments. Immutable. */
export interface AssignableTopic {
  readonly id: Uuid
  readonly name: string
  readonly partitions: { readonly length: number }
  readonly configs?: ReadonlyMap<string, string>
}

/** A live view of the topics in this broker's metadata image, for broker-side assignment. */
export interface TopicCatalog {
  readonly byName: ReadonlyMap<string, AssignableTopic>
  readonly byId: ReadonlyMap<string, AssignableTopic>
  /** Increases when a topic is created, is deleted, is reconfigured or gets partitions. */
  readonly version: number
}

export const EMPTY_CATALOG: TopicCatalog = { byName: new Map(), byId: new Map(), version: 0 }
