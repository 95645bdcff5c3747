import type { Uuid } from '../../base/uuid.ts'
import { StateMap } from '../state-map.ts'
import { partitionKey } from './outbox.ts'
import type { OwnEvent } from './own-event.ts'
import type { PartitionId, SourceRecord } from './system-machine.ts'

/** The position up to which a machine has taken a source. */
export interface SourcePosition {
  readonly source: PartitionId
  /** The offset before which everything has been taken. */
  readonly offset: number
  /** Offsets that were gone before they could be. */
  readonly missed: number
}

/** The offset up to which a source must be read: infinity while its config makes it a source, and null once it is drained. */
export interface SourceLimit {
  readonly source: PartitionId
  readonly untilOffset: number | null
  /** If set, the limit is stored only while `Inbox.limitsVersion` still has this value. */
  readonly ifVersion?: string
}

/** A slice of a source, as a reader hands it to one machine: the committed records of an interval that concern it. */
export interface SourceSlice {
  readonly source: PartitionId
  /** The interval. Markers, aborted records and holes of compaction lie in it too, so that the records don't say it. */
  readonly fromOffset: number
  readonly endOffset: number
  /** The log start offset of the source: what is before it is gone. */
  readonly startOffset: number
  readonly records: readonly SourceRecord[]
  /** The part of the machine in a digest of the interval, in the place of records; see SourceDigest. */
  readonly digest?: unknown
}

/** The inbox of a machine: how far it has taken each source. Noted in the same batch as what came of the records. */
export class Inbox {
  readonly #noted = new StateMap<string, SourcePosition>()
  /** Further on than what is noted: nothing came of the records between. */
  readonly #seen = new Map<string, SourcePosition>()
  readonly #limits = new StateMap<string, SourceLimit>()

  #limitsVersion: string | null = null

  /** Returns a tag that changes whenever a source starts or finishes draining, and with every new instance of the machine. */
  limitsVersion(uniqueId: () => string): string {
    this.#limitsVersion ??= uniqueId()
    return this.#limitsVersion
  }

  /** Returns the limit of a source as a list, which is empty if the source is drained. Without a source, returns all limits. */
  limitsOf(source: PartitionId | undefined): readonly SourceLimit[] {
    if (source === undefined) return Array.from(this.#limits.entries(), ([, limit]) => limit)
    const limit = this.#limits.get(partitionKey(source))
    return limit === undefined ? [] : [limit]
  }

  /** Returns the event that stores a limit, or no event if the limit is unchanged. */
  limitEvents({ source, untilOffset, ifVersion }: SourceLimit): OwnEvent[] {
    if (ifVersion !== undefined && ifVersion !== this.#limitsVersion) return []
    const stored = this.#limits.get(partitionKey(source))?.untilOffset ?? null
    return stored === untilOffset ? [] : [{ kind: 'limit', source, untilOffset }]
  }

  /** null: it has taken nothing yet. */
  positionOf(source: PartitionId): SourcePosition | null {
    const key = partitionKey(source)
    return this.#seen.get(key) ?? this.#noted.get(key) ?? null
  }

  /** The offsets of all partitions of a topic that are known; 0 where nothing was taken. */
  offsetsOf(topicId: Uuid): readonly number[] {
    const offsets: number[] = []
    const note = ({ source, offset }: SourcePosition): void => {
      if (source.topicId !== topicId) return
      while (offsets.length <= source.partition) offsets.push(0)
      offsets[source.partition] = offset
    }
    for (const [, position] of this.#noted.entries()) note(position)
    for (const position of this.#seen.values()) note(position)
    return offsets
  }

  /** The topics of which anything was taken, each as often as it has partitions. */
  *topicIds(): Iterable<Uuid> {
    for (const [, { source }] of this.#noted.entries()) yield source.topicId
    for (const [, { source }] of this.#limits.entries()) yield source.topicId
  }

  /** Takes note of progress that may be forgotten: records of which nothing came are looked at again then. */
  see(position: SourcePosition): void {
    this.#seen.set(partitionKey(position.source), position)
  }

  /** Events for what was seen and is not noted. */
  *unnoted(): Iterable<OwnEvent> {
    for (const position of this.#seen.values()) yield { kind: 'position', ...position }
  }

  apply(event: OwnEvent): void {
    if (event.kind === 'position') {
      const key = partitionKey(event.source)
      this.#noted.set(key, { source: event.source, offset: event.offset, missed: event.missed })
      this.#seen.delete(key)
    } else if (event.kind === 'limit') {
      const { source, untilOffset } = event
      if (untilOffset !== Number.POSITIVE_INFINITY) this.#limitsVersion = null
      if (untilOffset === null) this.#limits.delete(partitionKey(source))
      else this.#limits.set(partitionKey(source), { source, untilOffset })
    } else if (event.kind === 'gone') this.#forget(event.topicId)
  }

  #forget(topicId: Uuid): void {
    for (const [key, { source }] of this.#limits.entries())
      if (source.topicId === topicId) this.#limits.delete(key)
    for (const [key, { source }] of this.#noted.entries())
      if (source.topicId === topicId) {
        this.#noted.delete(key)
        this.#seen.delete(key)
      }
  }

  *checkpoint(): Generator<OwnEvent, void, undefined> {
    for (const [, position] of this.#noted.entriesOfNow()) yield { kind: 'position', ...position }
    for (const [, limit] of this.#limits.entriesOfNow()) yield { kind: 'limit', ...limit }
  }
}
