import { rethrowAssertion } from '../../base/assert.ts'
import { type ByteSource, EMPTY_SOURCE } from '../../base/byte-source.ts'
import { sumBy } from '../../base/collections.ts'
import { messageOf } from '../../base/errors.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { EpochStart } from '../../raft/model/term-marks.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { TimestampLookupResult } from '../../storage/log/log.ts'
import type { SegmentRetentionInfo } from '../../storage/log/retention.ts'
import { isStoreError } from '../../storage/objects/object-store.ts'
import { ARCHIVE_STATES } from '../metadata/archive-entry.ts'
import type { ArchiveStatus, ArchiveTier, ReadRequest } from '../partition/archive-tier.ts'
import { failedRead, type Partition } from '../partition/partition.ts'
import type { PartitionRead } from '../partition/partition-read.ts'
import type { ArchiveContext } from './archive-context.ts'
import { ArchiveLeader } from './archive-leader.ts'
import { ArchiveReader } from './archive-reader.ts'
import { archiveStateName, archiveStateOf, updateArchiveState, validStateOf } from './archive-state.ts'
import { untilLoaded } from './block-cache.ts'
import { findVanished } from './check-archive.ts'
import { LocalStartGuard } from './local-start-guard.ts'
import { PartitionIndex } from './partition-index.ts'
import { pooledRegion } from './pooled-region.ts'

/** The minimum time between listings of a partition whose readers find an object missing. */
const RELIST_INTERVAL_MS = 30_000
/** A response with fewer bytes of a partition gets a new buffer. */
const POOLED_BYTES_MIN = 64 * 1024

/**
 * Joins a partition's local log and its archive. Every partition of a broker with an archive has one, because stale
 * metadata may not show that its topic is tiered.
 */
export class TieredLog implements ArchiveTier {
  readonly #partition: Partition
  readonly #context: ArchiveContext
  /** A folder starts at the local log start offset, which must not move meanwhile. */
  readonly #startChanges = new SerialQueue()
  readonly #guard: LocalStartGuard
  #stateName = { epoch: -1, name: '' }
  #confirmedEpoch = -1
  #confirming: Promise<boolean> | null = null
  #leader: ArchiveLeader | null = null
  /** Why a leader's last comparison of the archive with its log has failed. It keeps the local records until one succeeds. */
  #verifyFailure: { readonly leader: ArchiveLeader; readonly reason: string } | null = null

  constructor(partition: Partition, context: ArchiveContext) {
    this.#partition = partition
    this.#context = context
    this.#guard = new LocalStartGuard(partition, context, () => this.#name)
  }

  /** The name of the partition's state, or null if the topic is not tiered. */
  get #name(): string | null {
    const { config, topicId, index } = this.#partition
    const epoch = config.archiveEpoch
    if (epoch === null) return null
    if (this.#stateName.epoch !== epoch)
      this.#stateName = { epoch, name: archiveStateName(topicId, epoch, index) }
    return this.#stateName.name
  }

  /** The start offset in the partition's state, or null if it has no state. */
  get #storedStartOffset(): number | null {
    const name = this.#name
    const { image } = this.#context.metadata
    if (name === null) return null
    // An invalid state proves no deletion, so reads of archived offsets get a storage error and are not out of range.
    return ARCHIVE_STATES.isInvalid(image, name) ? 0 : (archiveStateOf(image, name)?.startOffset ?? null)
  }

  /** Whether this replica is a leader whose metadata may lack what earlier leaders have archived. */
  get #isUnconfirmed(): boolean {
    const { replica } = this.#partition
    return replica.isLeaderForClients && this.#confirmedEpoch !== replica.leaderEpoch
  }

  /** The leader's access to the archive. Null unless the topic is tiered and this replica is a confirmed leader. */
  get #currentLeader(): ArchiveLeader | null {
    const { replica } = this.#partition
    const name = this.#name
    if (name === null || !replica.isHighWatermarkCurrent || this.#isUnconfirmed) this.#leader = null
    else if (this.#leader?.leaderEpoch !== replica.leaderEpoch || this.#leader.name !== name)
      this.#leader = new ArchiveLeader(this.#partition, name, this.#context, this.#startChanges)
    return this.#leader
  }

  get startOffset(): number | null {
    const { startOffset } = this.#partition.log
    if (Math.max(startOffset, this.#guard.wantedOffset) > 0 && this.#isUnconfirmed) return null
    return Math.min(startOffset, this.#storedStartOffset ?? startOffset)
  }

  confirmMetadata(): Promise<boolean> {
    if (!this.#isUnconfirmed) return Promise.resolve(true)
    const { leaderEpoch } = this.#partition.replica
    const { barrier } = this.#context.metadata
    // A stale state has a start offset that is too low, which is safe. A missing one would hide the whole archive.
    this.#confirming ??= (this.#storedStartOffset === null ? barrier.pass() : barrier.passOrUseLocal()).then(
      (isCurrent) => {
        if (isCurrent) this.#confirmedEpoch = leaderEpoch
        this.#confirming = null
        // The current metadata can show that records which this replica has kept are deleted.
        this.#partition.replica.consensus.adoptLogStart()
        return !this.#isUnconfirmed
      },
    )
    return this.#confirming
  }

  poll(): void {
    if (this.#isUnconfirmed) void this.confirmMetadata()
    this.#guard.poll()
    this.#partition.replica.consensus.adoptLogStart()
    // A new folder would replace objects whose records other replicas no longer have.
    if (!this.#guard.isUndecided) this.#currentLeader?.poll()
  }

  allowedLocalStart(offset: number): number {
    // A new leader must know the start of an ordinary topic when it serves its first request.
    if (this.#name === null && this.#partition.replica.consensus.isRaftLeader) return offset
    return Math.max(this.#guard.allowedOffset(offset), Math.min(offset, this.#storedStartOffset ?? 0))
  }

  get epochs(): readonly EpochStart[] {
    const name = this.#name
    const state = name === null ? null : validStateOf(this.#context.metadata.image, name)
    return state?.epochs?.filter(({ startOffset }) => !this.#partition.isLocal(startOffset)) ?? []
  }

  get error(): string | null {
    const leader = this.#currentLeader
    const verifyError = this.#verifyFailure?.leader === leader ? this.#verifyFailure.reason : null
    return this.#guard.error ?? leader?.error ?? verifyError
  }

  read(request: ReadRequest): PartitionRead | Promise<PartitionRead> {
    const { replica } = this.#partition
    // OFFSET_OUT_OF_RANGE would make a consumer reset its position.
    if (!replica.isLeaderForClients) return failedRead(ERROR_CODES.NOT_LEADER_OR_FOLLOWER)
    if (!replica.isHighWatermarkCurrent) return failedRead(ERROR_CODES.OFFSET_NOT_AVAILABLE)
    const { startOffset } = this
    if (startOffset === null) {
      void this.confirmMetadata()
      return failedRead(ERROR_CODES.OFFSET_NOT_AVAILABLE)
    }
    if (request.offset < startOffset) return failedRead()
    const leader = this.#currentLeader!
    try {
      return this.#readArchive(leader, request)
    } catch (error) {
      this.#reportReadError(leader, error)
      return failedRead(ERROR_CODES.KAFKA_STORAGE_ERROR)
    }
  }

  #readArchive(leader: ArchiveLeader, request: ReadRequest): PartitionRead | Promise<PartitionRead> {
    const partition = this.#partition
    const { maxBytes, isolation, atLeastOne, limitOffset, client } = request
    const empty = (endOffset = request.offset) =>
      partition.createRead(EMPTY_SOURCE, endOffset, isolation === 'committed' ? [] : null)
    const readFrom = (offset: number) =>
      partition.read(offset, maxBytes, isolation, atLeastOne, limitOffset, client)
    const retryAfter = (download: Promise<void>) =>
      client === undefined ? download.then(() => readFrom(request.offset)) : { ...empty(), download }
    if (maxBytes <= 0 && !atLeastOne) return empty()
    const index = leader.index()
    if (index instanceof Promise) return retryAfter(index)
    const reader = new ArchiveReader(index, this.#context.cache, client ?? partition.topicId)
    let { offset } = request
    while (offset < limitOffset) {
      if (offset >= partition.log.startOffset) return readFrom(offset)
      const read = reader.read({ ...request, offset }, partition.log.startOffset)
      if (read instanceof Promise) return retryAfter(read)
      const { bytes, endOffset, aborted } = read
      if (bytes !== null)
        return partition.createRead(
          this.#copyOf(bytes, client),
          endOffset,
          isolation === 'committed' ? aborted : null,
        )
      offset = endOffset
    }
    return empty(offset)
  }

  /** Without a copy, a response that its client does not read would keep the whole block outside the budget. */
  #copyOf(bytes: Buffer, client: ReadRequest['client']): ByteSource {
    if (bytes.length === 0) return EMPTY_SOURCE
    const { bufferPool, environment } = this.#context
    // Only connections send the records unparsed.
    const isPooled = typeof client === 'object' && bytes.length >= POOLED_BYTES_MIN
    return {
      byteLength: bytes.length,
      parts: [isPooled ? pooledRegion(bytes, bufferPool, environment) : Buffer.from(bytes)],
    }
  }

  #reportReadError(leader: ArchiveLeader, error: unknown): void {
    rethrowAssertion(error)
    const { failures, log } = this.#context
    const { topic, index } = this.#partition
    failures.read++
    log.log('error', 'failed to read from the archive', { topic, partition: index, reason: messageOf(error) })
    if (isStoreError(error, 'missing', 'corrupt')) leader.forgetIndexAfter(RELIST_INTERVAL_MS)
  }

  async offsetForTimestamp(timestampMs: number, limitOffset: number): Promise<TimestampLookupResult | null> {
    const { log } = this.#partition
    // Local retention can move records to the archive while the local log is searched.
    for (let from = 0; ; ) {
      const { startOffset } = log
      const archived = await this.#search(from, startOffset, (reader, start) =>
        reader.offsetForTimestamp(timestampMs, start, startOffset),
      )
      const found = archived ?? (await log.offsetForTimestamp(timestampMs, limitOffset))
      if (archived !== null || log.startOffset === startOffset) return found
      from = startOffset
    }
  }

  async maxTimestampOffset(limitOffset: number): Promise<TimestampLookupResult | null> {
    const { log } = this.#partition
    const local = await log.maxTimestampOffset(Number.POSITIVE_INFINITY)
    const end = log.startOffset
    const latest =
      (await this.#search(0, end, (reader, start) => reader.maxTimestampOffset(start, end, local))) ?? local
    return latest !== null && latest.offset < limitOffset ? latest : null
  }

  async lastSequenceOfDuplicate(batch: Buffer): Promise<number | null> {
    const { log } = this.#partition
    // A state machine of another cluster can have the same ID.
    const from = log.marks.mirroredEnd
    const end = log.startOffset
    const found = await this.#search(from, end, (reader, start) => reader.findDuplicate(batch, start, end))
    return found?.lastSequence ?? null
  }

  /** Runs a lookup in the archived part of the offsets `[from, end)`. @throws StorageError */
  async #search<Found>(
    from: number,
    end: number,
    lookup: (reader: ArchiveReader, start: number) => Promise<Found | null>,
  ): Promise<Found | null> {
    const { cache, store } = this.#context
    if (this.startOffset === null) await this.confirmMetadata()
    const start = Math.max(from, this.startOffset ?? 0)
    if (start >= end) return null
    const leader = this.#currentLeader
    try {
      if (leader === null) throw new Error('only an established leader reads the archive')
      const index = await untilLoaded(() => leader.index())
      return await lookup(new ArchiveReader(index, cache, this.#partition.topicId), start)
    } catch (error) {
      if (leader !== null) this.#reportReadError(leader, error)
      throw new StorageError('io', store.url, messageOf(error))
    }
  }

  async endOffset(): Promise<number | null> {
    await this.confirmMetadata()
    const leader = this.#currentLeader
    if (leader === null) return null
    const index = await untilLoaded(() => leader.index()).catch(rethrowAssertion)
    return index?.endOffset ?? null
  }

  async confirmEndOffset(): Promise<number> {
    await this.confirmMetadata()
    const leader = this.#currentLeader
    if (leader === null) throw new Error('the leader is not established')
    return leader.confirmEndOffset()
  }

  async confirmObjects(): Promise<void> {
    const { log, index: partition } = this.#partition
    const leader = this.#currentLeader
    if (leader === null) throw new Error('the leader is not established')
    const known = await untilLoaded(() => leader.index())
    const state = archiveStateOf(this.#context.metadata.image, leader.name)
    const listed = await PartitionIndex.load(this.#context.store, state, partition)
    for await (const { message } of findVanished(known, listed, this.startOffset ?? 0, log.startOffset))
      throw new Error(message)
  }

  async confirmFolders(): Promise<boolean> {
    return (await this.#currentLeader?.confirmFolders()) ?? false
  }

  get status(): ArchiveStatus | null {
    const leader = this.#currentLeader
    if (leader === null) return null
    const { log, config } = this.#partition
    const index = leader.loadedIndex
    const startOffset = this.startOffset!
    const archivedEnd = Math.max(index?.endOffset ?? 0, log.startOffset)
    const closed = config.isArchiveReadOnly ? [] : log.batches.segments.list.slice(0, -1)
    const pending = closed.filter(({ endOffset }) => endOffset > archivedEnd)
    const closedMs = pending.length === 0 ? null : log.batches.segments.list.at(-pending.length)!.createdMs
    return {
      startOffset,
      localStartOffset: log.startOffset,
      endOffset: index && Math.max(index.endOffset, startOffset),
      archivedBytes: index?.byteLengthFrom(startOffset) ?? null,
      pendingBytes: sumBy(pending, ({ byteLength }) => byteLength),
      pendingMs: closedMs === null ? 0 : Math.max(0, this.#context.environment.wallMs() - closedMs),
    }
  }

  startOffsetAfterRetention(nowMs: number, factor: number): number {
    const { log, config } = this.#partition
    if (config.archiveEpoch === null) return log.startOffsetAfterRetention(nowMs, factor)
    let startOffset = this.startOffset ?? 0
    const index = this.#currentLeader?.loadedIndex
    // A mirror follows the log start offset of its source instead.
    if (!index || !config.hasDeletePolicy || config.mirror !== null) return startOffset
    const local = log.batches.segments
      .retentionInfo()
      .map((segment, position) => {
        const isPartlyArchived = log.batches.segments.list[position]!.baseOffset < index.endOffset
        return isPartlyArchived ? { ...segment, byteLength: 0 } : segment
      })
      .filter(({ endOffset }) => endOffset > index.endOffset)
    const totalBytes = index.byteLengthFrom(startOffset) + sumBy(local, ({ byteLength }) => byteLength)
    let excessBytes = config.retentionBytes < 0 ? -1 : totalBytes - config.retentionBytes * factor
    const expire = ({ timestampMs, byteLength, endOffset }: SegmentRetentionInfo): boolean => {
      const isTooOld = config.retentionMs >= 0 && nowMs - timestampMs > config.retentionMs * factor
      if (endOffset > log.highWatermark || (!isTooOld && excessBytes < byteLength)) return false
      excessBytes -= byteLength
      startOffset = Math.max(startOffset, endOffset)
      return true
    }
    // While uploads are on, records expire only after they were archived.
    if (index.every(startOffset, expire) && config.isArchiveReadOnly) local.every(expire)
    return startOffset
  }

  async applyRetention(nowMs: number, firstNeededOffset: number): Promise<number> {
    const { log, config, replica } = this.#partition
    if (config.archiveEpoch === null) return this.#applyLocalRetention(nowMs, firstNeededOffset, null)
    const leader = this.#currentLeader
    if (leader === null || !replica.isReadyLeader) return log.applyRetention(nowMs, log.startOffset)
    const expiredEnd = () => Math.min(firstNeededOffset, this.startOffsetAfterRetention(nowMs, 1))
    // After a rollback, the age of an object can be that of discarded records. A mismatch removes it from the index.
    if (expiredEnd() > log.startOffset) await this.#verify(leader, expiredEnd())
    // The sizes of discarded objects would make older ones expire.
    if (config.retentionBytes >= 0 && expiredEnd() > this.startOffset!) await leader.verifyListing()
    const index = leader.loadedIndex
    if (index !== null && expiredEnd() > this.startOffset! && !this.#partition.isWriteFenced()) {
      const archiveId = archiveStateOf(this.#context.metadata.image, leader.name)?.archiveId
      const from = this.startOffset!
      const confirmedEnd = archiveId ? await index.confirmAges(from, expiredEnd(), archiveId) : expiredEnd()
      const end = leader.loadedIndex === index ? Math.min(confirmedEnd, expiredEnd()) : 0
      if (end > this.startOffset! && !this.#partition.isWriteFenced())
        await this.#deleteBefore(end, leader.name)
    }
    const { active } = log.batches.segments
    const localEnd = log.startOffsetAfterRetention(nowMs)
    // Only closed segments are uploaded.
    if (localEnd === log.endOffset && active.baseOffset < localEnd && active.byteLength > 0)
      if (replica.isReadyLeader && log.appendRejection() === null) await log.rollSegment()
    const limit = await leader.allowLocalDeletion(leader.loadedIndex, await this.#verify(leader, localEnd))
    return this.#applyLocalRetention(nowMs, limit, leader.name)
  }

  async #verify(leader: ArchiveLeader, endOffset: number): Promise<number> {
    try {
      const verified = await leader.verifiedEndOffset(endOffset)
      this.#verifyFailure = null
      return verified
    } catch (error) {
      this.#verifyFailure = { leader, reason: messageOf(error) }
      throw error
    }
  }

  /** `limit` is valid only while the partition's state has the name `name`. */
  #applyLocalRetention(nowMs: number, limit: number, name: string | null): Promise<number> {
    const { log, replica } = this.#partition
    return this.#startChanges.run(() => {
      const isValid = this.#name === name && replica.isReadyLeader && !this.#isUnconfirmed
      return log.applyRetention(nowMs, isValid ? limit : log.startOffset)
    })
  }

  async deleteBefore(offset: number): Promise<void> {
    // Tiering may just have been turned on.
    if (!(await this.#context.metadata.barrier.pass())) throw new Error('the controller is unavailable')
    await this.#deleteBefore(offset)
  }

  /** With `expectedName`, does nothing if tiering has been turned off since the caller chose `offset`. */
  #deleteBefore(offset: number, expectedName?: string): Promise<void> {
    const { topic, log, replica } = this.#partition
    const isStillLeader = replica.watchLeadership()
    return this.#startChanges.run(async () => {
      const name = this.#name
      if (expectedName !== undefined && name !== expectedName) return
      if (name !== null)
        await updateArchiveState(this.#context.metadata, name, (state) => {
          if (offset <= (state?.startOffset ?? log.startOffset)) return state
          return { topic, archiveId: null, folders: [], deletions: [], ...state, startOffset: offset }
        })
      if (!isStillLeader()) throw new Error('the leader changed')
      await replica.deleteBefore(offset)
    })
  }
}
