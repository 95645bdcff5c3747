import type { FinalRecord, WrittenValue } from '../history.ts'
import { parseValue } from '../history.ts'

interface SourcePosition {
  readonly partition: number
  readonly offset: number
}

/** A committed record in a target topic. `copy` is null if the value is corrupt. */
export interface CopiedRecord {
  /** The offset in the target. */
  readonly offset: number
  readonly copy: (SourcePosition & { readonly written: WrittenValue }) | null
}

/** The source offsets that one acknowledged transaction consumed. `end` is exclusive. */
export interface SourceRange {
  readonly partition: number
  readonly first: number
  readonly end: number
}

/** A partition whose last stable offset is held back by an open transaction. */
export interface BlockedPartition {
  readonly topic: string
  readonly partition: number
  readonly lastStableOffset: number
  readonly highWatermark: number
}

/** The results of the copiers of one client library. Maps are keyed by partition. */
export interface PipelineOutcome {
  readonly name: string
  /** The final content of the target topic. */
  readonly target: ReadonlyMap<number, readonly CopiedRecord[]>
  /** The records that a `read_committed` consumer received during the run, or null if none ran. */
  readonly seen: ReadonlyMap<number, readonly CopiedRecord[]> | null
  /** The ranges of transactions whose commit was acknowledged. */
  readonly commits: readonly SourceRange[]
  /** The group's final offsets, by source partition. */
  readonly committed: ReadonlyMap<number, number>
}

/** The state after all copiers have caught up. */
export interface FinalState {
  readonly source: ReadonlyMap<number, readonly FinalRecord[]>
  readonly pipelines: readonly PipelineOutcome[]
  readonly heldBack: readonly BlockedPartition[]
  /** Transactional ids with an unfinished transaction. */
  readonly open: readonly string[]
}

/** Encodes a copy as the source position followed by the original value. */
export function writeCopy({ partition, offset }: SourcePosition, value: string): string {
  return `${partition}/${offset}/${value}`
}

/** Parses the output of `writeCopy`. Returns null for any other text. */
export function parseCopy(text: string): CopiedRecord['copy'] {
  const match = /^(\d+)\/(\d+)\/(.*)$/.exec(text)
  if (match === null) return null
  const written = parseValue(match[3]!)
  return written === null ? null : { partition: Number(match[1]), offset: Number(match[2]), written }
}

/** Spreads the records of each source partition over all target partitions. */
export function targetPartition({ offset }: SourcePosition, partitions: number): number {
  return offset % partitions
}
