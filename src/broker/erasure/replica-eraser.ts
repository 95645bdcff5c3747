import { assert } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import type { LogFields } from '../../base/logger.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { uuidFromString, uuidToString } from '../../base/uuid.ts'
import { isBeingRewritten } from '../../storage/compaction/segment-rewriter.ts'
import { eraseSegment, removeOldFiles } from '../../storage/erasure/erase-records.ts'
import { asStorageError, isCorruptOrUnreadable } from '../../storage/files/storage-error.ts'
import type { Log } from '../../storage/log/log.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { Partition } from '../partition/partition.ts'
import type { CopyStatus } from './erasure-progress.ts'
import { ErasureTurns, type Obstacle, TURN_BYTES } from './erasure-turns.ts'
import type { ErasureContext, ErasureRun, ErasureWorker } from './erasure-worker.ts'
import { endOffsetOf, type StoredErasure, validErasuresOf } from './stored-erasure.ts'

const RETRY_MS = 60_000
/** Limits the effect of a wrong end offset in a request from another cluster. */
const SKIPPED_OFFSETS_MAX = 2 ** 32

const BEING_REWRITTEN: Obstacle = { reason: 'the log is being compacted or re-encrypted' }
const INTERRUPTED: Obstacle = { reason: 'a segment cannot be replaced or deleted yet' }

type OffsetRange = readonly [from: number, to: number]

interface Progress {
  /** The log's truncations and repairs. Either can bring back records from a replica that has not erased them. */
  readonly changeCount: number
  /** Tells this progress from the earlier ones of the partition. */
  readonly token: number
  /**
   * By request ID, the sorted ranges that have none of the request's records, or `done` after the replaced files were
   * removed. A new request joins a pass at its current offset, so it has a second range.
   */
  readonly scanned: Map<string, readonly OffsetRange[] | 'done'>
}

/** Erases the records of this broker's replicas, one segment at a time, with one pass for all open requests. */
export class ReplicaEraser implements ErasureWorker {
  readonly kind = 'replica'
  readonly scope = 'replica'
  readonly counters = { readBytes: 0, writtenBytes: 0 }
  readonly turns: ErasureTurns<Partition>
  readonly #context: ErasureContext
  readonly #progress = new WeakMap<Log, Progress>()
  /** By request ID, the partitions whose tombstones were missing at the last `noteCopies`. */
  readonly #missingTombstones = new Map<string, ReadonlySet<string>>()
  #nextToken = 0

  constructor(context: ErasureContext) {
    this.#context = context
    this.turns = new ErasureTurns(context, {
      failure: { level: 'error', message: 'failed to erase records', retryMs: RETRY_MS },
      itemsOf: (erasure) => localPartitionsOf(context, erasure),
      check: (partition, erasure) => this.#check(partition, erasure),
      take: (partition, _, run) =>
        this.#takeTurn(partition, run).catch((error) => rethrowReadError(partition, error)),
      fieldsOf: partitionFields,
    })
  }

  appliesTo(): boolean {
    return true
  }

  doneToken({ id }: StoredErasure, { log }: Partition): number | null {
    const { scanned, token } = this.#progressOf(log)
    return scanned.get(id) === 'done' && log.damage === null && !log.isBeingRepaired ? token : null
  }

  /** Lets the compacted partitions whose own tombstones are written continue, while a request waits for those of others. */
  noteCopies({ id }: StoredErasure, copies: readonly CopyStatus[]): void {
    const missing = copies.filter(({ kind, isDone }) => kind === 'tombstones' && !isDone)
    this.#missingTombstones.set(id, new Set(missing.map(({ topic, partition }) => `${topic} ${partition}`)))
  }

  async run(run: ErasureRun): Promise<void> {
    const { registry, environment } = this.#context
    const ids = new Set(run.open.map(({ id }) => id))
    const forgetClosed = (byId: Map<string, unknown>) => {
      for (const id of byId.keys()) if (!ids.has(id)) byId.delete(id)
    }
    forgetClosed(this.#missingTombstones)
    await new TimeSlice(environment).map([...registry.partitions()], (partition) => {
      if (run.isStopped()) return
      reserveOffsets(run.open, partition)
      forgetClosed(this.#progressOf(partition.log).scanned)
    })
    await this.turns.poll(run)
  }

  /** A replica is due if it has all the records that a request covers, and may remove them. */
  #check(partition: Partition, erasure: StoredErasure): 'done' | 'due' | Obstacle {
    const { log, config, topic, index } = partition
    const endOffset = endOffsetOf(erasure, partition)
    if (endOffset === null || this.#progressOf(log).scanned.get(erasure.id) === 'done') return 'done'
    if (log.appendRejection() !== null || log.isBeingRepaired || log.batches.isTruncating)
      return { reason: 'the log is not writable, or is being repaired or truncated' }
    if (erasure.kind === 'services')
      return log.startOffset >= endOffset ? 'due' : { reason: 'no checkpoint has replaced the records yet' }
    if (log.highWatermark < endOffset)
      return { reason: "the replica has not reached the request's end offset" }
    const hasTombstones =
      !config.isCompacted ||
      erasure.areTombstonesWritten ||
      this.#missingTombstones.get(erasure.id)?.has(`${topic} ${index}`) === false
    return hasTombstones ? 'due' : { reason: 'the leader has not written the tombstones yet' }
  }

  /** Erases about `TURN_BYTES` of segments for all requests that are due. */
  async #takeTurn(partition: Partition, run: ErasureRun): Promise<Obstacle | null> {
    const { log, topicId, index } = partition
    const { scanned } = this.#progressOf(log)
    const due = run.open.filter((erasure) => this.#check(partition, erasure) === 'due')
    const erased = run.filter().recordsOf(uuidToString(topicId), index, due)
    const rangesOf = ({ id }: StoredErasure) => {
      const ranges = scanned.get(id) ?? []
      assert(ranges !== 'done', 'only the turn of a partition may finish its requests')
      return ranges
    }
    const offsetOf = (erasure: StoredErasure) => rangesOf(erasure).find(([from]) => from === 0)?.[1] ?? 0
    const isScanned = (erasure: StoredErasure) =>
      erased === null || offsetOf(erasure) >= Math.min(erased.endOffset, endOffsetOf(erasure, partition)!)
    // The oldest request sets the position, so that new ones cannot keep it from finishing. Each step counts for all
    // requests, so none waits for more than one pass.
    const [oldest] = due
    assert(oldest !== undefined, 'the request that has the turn must be open and due')
    for (let bytes = 0; !isScanned(oldest); ) {
      if (bytes >= TURN_BYTES) return null
      // A turn must not wait for a compaction.
      if (isBeingRewritten(log)) return BEING_REWRITTEN
      const offset = offsetOf(oldest)
      const step = await eraseSegment(log, offset, erased!, {
        bytesPerSecondMax: run.bytesPerSecondMax(),
        sharedThrottle: run.throttle,
        isStopped: run.isStopped,
      })
      bytes += step.readBytes + step.writtenBytes
      this.counters.readBytes += step.readBytes
      this.counters.writtenBytes += step.writtenBytes
      if (step.writtenBytes > 0) await unlinkDeleted(log)
      if (step.endOffset === offset) return INTERRUPTED
      for (const erasure of due)
        scanned.set(erasure.id, withRange(rangesOf(erasure), [offset, step.endOffset]))
    }
    if (erased !== null) {
      if (isBeingRewritten(log)) return BEING_REWRITTEN
      if (!(await removeOldFiles(log, erased.endOffset))) return INTERRUPTED
    }
    for (const { id } of due.filter(isScanned)) scanned.set(id, 'done')
    return null
  }

  #progressOf(log: Log): Progress {
    const { changeCount } = log
    if (this.#progress.get(log)?.changeCount !== changeCount)
      this.#progress.set(log, { changeCount, token: this.#nextToken++, scanned: new Map() })
    return this.#progress.get(log)!
  }
}

/** Adds a range to sorted ranges, and merges it with those that it touches. */
function withRange(ranges: readonly OffsetRange[], [from, to]: OffsetRange): OffsetRange[] {
  const before = ranges.filter(([, end]) => end < from)
  const after = ranges.filter(([start]) => start > to)
  const touched = ranges.slice(before.length, ranges.length - after.length).flat()
  return [...before, [Math.min(from, ...touched), Math.max(to, ...touched)], ...after]
}

function unlinkDeleted(log: Log): Promise<void> {
  return log.guardWrite(() => log.batches.segments.unlinkDeletedNow(), log.path)
}

/**
 * Keeps a log that ends below the end offset of a request from assigning those offsets again. That can follow an unsafe
 * recovery or the promotion of a mirror. Every copy would erase the new records, or wait for them.
 */
function reserveOffsets(erasures: readonly StoredErasure[], partition: Partition): void {
  for (const erasure of erasures) {
    const endOffset = erasure.kind === 'services' ? 0 : (endOffsetOf(erasure, partition) ?? 0)
    if (endOffset > partition.nextOffsetMin && endOffset - partition.log.endOffset <= SKIPPED_OFFSETS_MAX)
      partition.nextOffsetMin = endOffset
  }
  partition.skipErasedOffsets()
}

/**
 * Returns a function that reserves the offsets of the current requests in a sole voter, which is what an unsafe recovery
 * leaves. Completed requests count too, because restores apply them.
 */
export function soleVoterReserver(image: MetadataImage): (partition: Partition) => void {
  const byTopic = new Map<string, StoredErasure[]>()
  for (const erasure of validErasuresOf(image))
    for (const { id } of erasure.topics) getOrCreate(byTopic, id, () => []).push(erasure)
  return (partition) => {
    if (partition.replica.isSoleVoter)
      reserveOffsets(byTopic.get(uuidToString(partition.topicId)) ?? [], partition)
  }
}

/** Returns this broker's replicas of the partitions that a request covers. */
export function localPartitionsOf({ registry }: ErasureContext, { topics }: StoredErasure): Partition[] {
  return topics.flatMap(({ id, endOffsets }) => {
    const topicId = uuidFromString(id)!
    return endOffsets.flatMap((_, index) => registry.getById(topicId, index) ?? [])
  })
}

/** Returns the log fields that name a partition. */
export function partitionFields({ topic, index }: Partition): LogFields {
  return { topic, partition: index }
}

/** Starts the repair of corrupt records, if they caused a worker's error. @throws StorageError always */
export function rethrowReadError(partition: Partition, error: unknown): never {
  const failure = asStorageError(error, partition.log.path)
  if (isCorruptOrUnreadable(failure)) partition.reportReadError(failure)
  throw failure
}
