import type { Outcome } from '../cluster/transactional-producer.ts'

const VALUE = /<v\d+>/g

/** A record that a producer has sent. Its value is unique in the run. */
export interface Written {
  readonly topicId: string
  readonly partition: number
  readonly key: string
  readonly value: string
  readonly timestampMs: number
  readonly isTransactional: boolean
  /** The `Model.branch` in which it was sent. */
  readonly branch: number
  /** Null if the write was not acknowledged, which happens only in an aborted transaction. */
  offset: number | null
  outcome: Outcome
}

/** The operator's knowledge of one partition. */
export interface PartitionModel {
  /** In offset order. */
  readonly records: Written[]
  /** The records below this offset must be gone. */
  deletedEnd: number
  /** The records below this offset may be gone, because of retention, a deletion or the end of tiering. */
  releasedEnd: number
}

export interface TopicModel {
  /** The topic ID in Kafka's text form. */
  readonly id: string
  readonly name: string
  readonly partitions: readonly PartitionModel[]
  readonly segmentMs: number
  isTiered: boolean
  /** Whether an object of the topic has been uploaded. */
  wasArchived: boolean
  isCompacted: boolean
  wasCompacted: boolean
  /** -1 for no limit. */
  retentionMs: number
}

export interface ErasureModel {
  readonly id: string
  /** The values of all records with the key that the covered topics had ever received, also in a discarded history. */
  readonly values: readonly string[]
}

/** The state of the cluster. A backup or a disk snapshot keeps a copy, to which a restore or a rollback returns. */
export interface Timeline {
  readonly topics: Map<string, TopicModel>
  readonly deletedTopicIds: string[]
  readonly erasures: ErasureModel[]
}

/** Says which records must exist, and which must not. Only `timeline` ever goes back. */
export class Model {
  timeline: Timeline = { topics: new Map(), deletedTopicIds: [], erasures: [] }
  /** Counts the restores and rollbacks. */
  branch = 0
  /** Every record of the run, by value. */
  readonly written = new Map<string, Written>()
  /** The values that any request has covered. A rollback forgets the request, but does not bring archived records back. */
  readonly erasable = new Set<string>()
  /** By value, a time before which the record was neither deleted nor discarded in any timeline. */
  readonly releasedMs = new Map<string, number>()

  /** Returns a copy of the current timeline. */
  capture(): Timeline {
    return structuredClone(this.timeline)
  }

  /** Returns to an earlier timeline, which discards all later records. */
  revert(timeline: Timeline, nowMs: number): void {
    this.timeline = structuredClone(timeline)
    this.branch++
    const kept = new Set([...timeline.topics.values()].flatMap(recordsOf).map(({ value }) => value))
    for (const value of this.written.keys()) if (!kept.has(value)) this.#release(value, nowMs)
  }

  /** Allows the cluster to delete the records of a partition below `endOffset`, from `sinceMs` on. */
  release(partition: PartitionModel, endOffset: number, sinceMs: number): void {
    partition.releasedEnd = Math.max(partition.releasedEnd, endOffset)
    for (const { value, offset } of partition.records) if (offset! < endOffset) this.#release(value, sinceMs)
  }

  #release(value: string, sinceMs: number): void {
    if (!this.releasedMs.has(value)) this.releasedMs.set(value, sinceMs)
  }

  /** Releases the records that are older than their topic's retention at `nowMs`. They were not at `sinceMs`. */
  applyRetention(nowMs: number, sinceMs: number): void {
    for (const { partitions, retentionMs, isCompacted } of this.timeline.topics.values())
      for (const partition of retentionMs < 0 || isCompacted ? [] : partitions) {
        const kept = partition.records.find(({ timestampMs }) => nowMs - timestampMs <= retentionMs)
        this.release(partition, kept?.offset ?? endOf(partition), sinceMs)
      }
  }

  /** Returns the committed records of a partition that nothing may have removed. */
  required(topic: TopicModel, { records, releasedEnd }: PartitionModel, fromOffset = releasedEnd): Written[] {
    const isReplaced = ({ key, offset }: Written) =>
      records.some((later) => later.key === key && later.offset! > offset! && later.outcome !== 'aborted')
    return records.filter(
      (record) =>
        record.outcome === 'committed' &&
        record.offset! >= fromOffset &&
        !this.erasable.has(record.value) &&
        !(topic.wasCompacted && isReplaced(record)),
    )
  }
}

export function recordsOf({ partitions }: TopicModel): Written[] {
  return partitions.flatMap(({ records }) => records)
}

/** Returns the offset after the last acknowledged record. Markers and tombstones can follow it. */
export function endOf({ records }: PartitionModel): number {
  return (records.at(-1)?.offset ?? -1) + 1
}

/** Returns the record values that occur in some bytes. The simulated producers do not compress. */
export function valuesIn(buffers: Iterable<Buffer>): Set<string> {
  return new Set([...buffers].flatMap((bytes) => bytes.toString('latin1').match(VALUE) ?? []))
}
