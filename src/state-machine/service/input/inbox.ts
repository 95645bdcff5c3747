import type { Uuid } from '../../../base/uuid.ts'
import { StateMap } from '../../state-map.ts'
import type { InternalEvent } from '../adapter/adapter-event.ts'
import { partitionKey } from '../output-buffer/output-buffer.ts'
import type { PartitionId } from '../service-machine.ts'

/** How far a service's state machine has consumed an input partition. */
export interface SourcePosition {
  readonly source: PartitionId
  /** The next offset to consume. */
  readonly offset: number
  /** The number of offsets that were deleted before they could be consumed. */
  readonly missed: number
}

/**
 * The offset up to which a service must consume an input partition. It is infinity while the topic is
 * configured as a source, and null once the partition is drained.
 */
export interface SourceLimit {
  readonly source: PartitionId
  readonly untilOffset: number | null
  /** If set, the limit is stored only while `Inbox.limitsVersion` still has this value. */
  readonly ifVersion?: string
}

/**
 * An offset range of an input partition, with the committed records in that range that belong to one state
 * machine.
 */
export interface SourceSlice {
  readonly source: PartitionId
  /**
   * The start of the range. The records do not imply the range, which also covers transaction markers,
   * aborted records and compaction gaps.
   */
  readonly fromOffset: number
  readonly endOffset: number
  /** The log start offset of the source partition. */
  readonly startOffset: number
  /** The result of `SourceDigest.partOf`. Undefined if the range has no records for this state machine. */
  readonly digest?: unknown
  /** Set if the source has lost records. A state machine at this offset moves back to `endOffset`. */
  readonly rewindFrom?: number
}

/**
 * Tracks how far a service's state machine has consumed each input partition. A position is stored in the
 * same batch as the events that the records caused, so each record takes effect exactly once.
 */
export class Inbox {
  readonly #persisted = new StateMap<string, SourcePosition>()
  /** Positions that are ahead of the persisted ones. The records in between caused no events. */
  readonly #unpersisted = new Map<string, SourcePosition>()
  readonly #limits = new StateMap<string, SourceLimit>()

  #limitsVersion: string | null = null

  /**
   * Returns a tag that changes whenever a source starts or finishes draining, and with every new instance of
   * the machine.
   */
  limitsVersion(uniqueId: () => string): string {
    this.#limitsVersion ??= uniqueId()
    return this.#limitsVersion
  }

  /**
   * Returns the offset up to which an input partition must be consumed, as a list that is empty if the
   * partition is drained. Without `source`, returns the limits of all input partitions.
   */
  limitsOf(source: PartitionId | undefined): readonly SourceLimit[] {
    if (source === undefined) return Array.from(this.#limits.entries(), ([, limit]) => limit)
    const limit = this.#limits.get(partitionKey(source))
    return limit === undefined ? [] : [limit]
  }

  /**
   * Returns the event that stores the offset up to which an input partition must be consumed, or no event if
   * that offset is unchanged.
   */
  limitEvents({ source, untilOffset, ifVersion }: SourceLimit): InternalEvent[] {
    if (ifVersion !== undefined && ifVersion !== this.#limitsVersion) return []
    const stored = this.#limits.get(partitionKey(source))?.untilOffset ?? null
    return stored === untilOffset ? [] : [{ kind: 'limit', source, untilOffset }]
  }

  /** Returns the position in a source partition, or null if nothing has been consumed from it. */
  positionOf(source: PartitionId): SourcePosition | null {
    const key = partitionKey(source)
    return this.#unpersisted.get(key) ?? this.#persisted.get(key) ?? null
  }

  /** Yields the IDs of the topics that have a stored position or limit. An ID can appear more than once. */
  *topicIds(): Iterable<Uuid> {
    for (const [, { source }] of this.#persisted.entries()) yield source.topicId
    for (const [, { source }] of this.#limits.entries()) yield source.topicId
  }

  /**
   * Advances a position in memory only. After a crash the records, which caused no events, are processed
   * again.
   */
  advance(position: SourcePosition): void {
    this.#unpersisted.set(partitionKey(position.source), position)
  }

  /** Yields the events that persist the positions that are only in memory. */
  *positionEvents(): Iterable<InternalEvent> {
    for (const position of this.#unpersisted.values()) yield { kind: 'position', ...position }
  }

  apply(event: InternalEvent): void {
    if (event.kind === 'position') {
      const key = partitionKey(event.source)
      this.#persisted.set(key, { source: event.source, offset: event.offset, missed: event.missed })
      this.#unpersisted.delete(key)
    } else if (event.kind === 'limit') {
      const { source, untilOffset } = event
      if (untilOffset !== Number.POSITIVE_INFINITY) this.#limitsVersion = null
      if (untilOffset === null) this.#limits.delete(partitionKey(source))
      else this.#limits.set(partitionKey(source), { source, untilOffset })
    } else if (event.kind === 'topic-deleted') this.#removeTopic(event.topicId)
  }

  #removeTopic(topicId: Uuid): void {
    for (const [key, { source }] of this.#limits.entries())
      if (source.topicId === topicId) this.#limits.delete(key)
    for (const [key, { source }] of this.#persisted.entries())
      if (source.topicId === topicId) {
        this.#persisted.delete(key)
        this.#unpersisted.delete(key)
      }
  }

  *checkpoint(): Generator<InternalEvent, void, undefined> {
    for (const [, position] of this.#persisted.checkpointEntries()) yield { kind: 'position', ...position }
    for (const [, limit] of this.#limits.checkpointEntries()) yield { kind: 'limit', ...limit }
  }
}
