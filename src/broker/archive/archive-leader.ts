import { rethrowAssertion } from '../../base/assert.ts'
import { backoffMs } from '../../base/backoff.ts'
import { isSameJson } from '../../base/collections.ts'
import { messageOf } from '../../base/errors.ts'
import type { SerialQueue } from '../../base/serial-queue.ts'
import { uuidToString } from '../../base/uuid.ts'
import type { EpochStart } from '../../raft/model/term-marks.ts'
import { segmentIndexOf } from '../../storage/log/log-reader.ts'
import { isStoreError } from '../../storage/objects/object-store.ts'
import { erasureOf, isInvalidErasure } from '../erasure/stored-erasure.ts'
import { ARCHIVE_STATES, ARCHIVED_EPOCHS_MAX } from '../metadata/archive-entry.ts'
import type { Partition } from '../partition/partition.ts'
import type { ArchiveContext } from './archive-context.ts'
import { identifyArchive } from './archive-identity.ts'
import { decodeHeader, type ObjectHeader, readHeader } from './archive-object.ts'
import { type ArchiveState, archiveStateOf, closeFolders, updateArchiveState } from './archive-state.ts'
import { type Attempt, Download, untilLoaded } from './block-cache.ts'
import { buildObject } from './build-object.ts'
import { hasLocalRecords } from './compare-object.ts'
import { FolderIndex } from './folder-index.ts'
import { PartitionIndex } from './partition-index.ts'

const RETRY_MS_MIN = 1_000
const RETRY_MS_MAX = 30_000
const FOLDER_ID_BYTES = 6

const MISMATCH_LOGS = {
  damage: {
    level: 'error',
    message: "found damage in the archive; uploading the local records again; run 'millrace archive check'",
  },
  'other-history': {
    level: 'warn',
    message:
      'found archived records that a rollback, recovery or link repair has discarded; starting a new folder',
  },
} as const

/** Why the archive does not continue the log. Intact objects with another history are no damage, and need no repair. */
interface Mismatch {
  readonly kind: keyof typeof MISMATCH_LOGS
  readonly reason: string
}

/** A new folder that must reach `endOffset` before it replaces the others. See `ArchiveFolder.isDraft`. */
interface Draft {
  readonly objects: FolderIndex
  readonly endOffset: number
  /** The `localDeletionEndOf` the state when the draft started. */
  readonly deletedEnd: number
}

/** Returns the offset below which any replica may have deleted its local records. */
function localDeletionEndOf(state: ArchiveState | null): number {
  return Math.max(state?.startOffset ?? 0, state?.localStartMax ?? 0)
}

/** Returns `ArchiveState.epochs` up to `endOffset`. For its own offsets the log decides, because they can have been reused. */
function epochsBelow(endOffset: number, state: ArchiveState | null, log: Partition['log']): EpochStart[] {
  const archived = state?.epochs?.filter(({ startOffset }) => startOffset < log.startOffset) ?? []
  const local = log.marks
    .epochs()
    .map(({ epoch, startOffset }) => ({ epoch, startOffset: Math.max(startOffset, log.startOffset) }))
  const isUsed = ({ epoch, startOffset }: EpochStart, index: number, all: EpochStart[]) =>
    epoch !== all[index - 1]?.epoch && startOffset < endOffset
  return [...archived, ...local].filter(isUsed).slice(-ARCHIVED_EPOCHS_MAX)
}

/** Returns whether the state has only its open folder, and no leader has allowed a local deletion since that started. */
function hasNoLocalDeletion({ folders: [first], localStartMax }: ArchiveState): boolean {
  return first?.endOffset === null && localStartMax !== undefined && localStartMax <= first.startOffset
}

/**
 * Lists and extends the archive of one tiered partition, during one leader epoch.
 *
 * Uploads continue the newest folder. If that is impossible, a new folder starts at the local log start offset. That
 * happens after a restore, if the last objects are lost or corrupt, if an unsafe recovery or a rollback has reused
 * offsets, and if erasure has sealed the folder. If another replica may have deleted more, the folder starts as a draft.
 */
export class ArchiveLeader {
  readonly leaderEpoch: number
  /** The name of the partition's `ArchiveState`. */
  readonly name: string
  /** Why the last attempt to list or upload failed, or null if it succeeded. */
  error: string | null = null
  readonly #archiveEpoch: number | null
  readonly #partition: Partition
  readonly #context: ArchiveContext
  readonly #startChanges: SerialQueue
  #listing: { readonly folder: string | undefined; readonly index: Download<PartitionIndex> } | null = null
  /** The headers of the objects that are known to have this log's records, by key, while they reach to the local log. */
  readonly #matching = new Map<string, ObjectHeader>()
  /** The index whose newest folder must be replaced. Until a new folder is stored, other leaders would trust it. */
  #invalidIndex: PartitionIndex | null = null
  /** The end of the archive at the last listing. */
  #listedEnd = 0
  #draft: Draft | null = null
  #isUploading = false
  #failureCount = 0
  #retryAtMs = 0

  /** `startChanges` runs everything that moves the local log start offset. */
  constructor(partition: Partition, name: string, context: ArchiveContext, startChanges: SerialQueue) {
    this.leaderEpoch = partition.replica.leaderEpoch
    this.name = name
    this.#archiveEpoch = partition.config.archiveEpoch
    this.#partition = partition
    this.#context = context
    this.#startChanges = startChanges
  }

  /** @throws InvalidEntryError */
  get #state(): ArchiveState | null {
    return archiveStateOf(this.#context.metadata.image, this.name)
  }

  get #isCurrent(): boolean {
    const { replica, config } = this.#partition
    return (
      replica.isReadyLeader &&
      replica.leaderEpoch === this.leaderEpoch &&
      config.archiveEpoch === this.#archiveEpoch
    )
  }

  /** The index, or null if it is not loaded. Reads, uploads and retention all need it, so an invalid state stops them. */
  get loadedIndex(): PartitionIndex | null {
    if (ARCHIVE_STATES.isInvalid(this.#context.metadata.image, this.name)) return null
    const state = this.#state
    const index = this.#listing?.folder === state?.folders.at(-1)?.path ? this.#listing?.index.value : null
    if (state !== null) index?.trimBelow(state.startOffset)
    const { startOffset } = this.#partition.log
    // A former leader has uploaded and deleted more since the listing.
    return index && !(index.openFolder !== null && index.endOffset < startOffset) ? index : null
  }

  /** Returns the index, and loads it if necessary. @throws StoreError, InvalidEntryError */
  index(): Attempt<PartitionIndex> {
    const loaded = this.loadedIndex
    if (loaded !== null) return loaded
    const { environment, listingSlots } = this.#context
    const state = this.#state
    const folder = state?.folders.at(-1)?.path
    const previous = this.#listing
    if (
      previous === null ||
      previous.folder !== folder ||
      previous.index.value !== null ||
      previous.index.isExpired
    )
      this.#listing = {
        folder,
        index: new Download(
          environment,
          listingSlots.run(1, () => this.#load(state)),
        ),
      }
    return this.#listing!.index.get()
  }

  /** Makes the next read list the archive again, because an operator may have put back a missing object. */
  forgetIndexAfter(ageMs: number): void {
    if (!this.#isUploading && (this.#listing?.index.ageMs ?? 0) > ageMs) this.#listing = null
  }

  async #load(state: ArchiveState | null): Promise<PartitionIndex> {
    const { log, index: partition } = this.#partition
    const { startOffset } = log
    const index = await PartitionIndex.load(this.#context.store, state, partition)
    const folder = index.openFolder
    this.#listedEnd = index.endOffset
    if (state === null || folder === null) return index
    const isUsable = !folder.isBroken && this.#matchesLog(folder)
    index.trimBelow(state.startOffset)
    const isIntact = isUsable && index.endOffset >= startOffset && index.endOffset <= log.endOffset
    // The log may have lost a deletion, and given its offsets to new records. A new folder cancels the deletion.
    const hasLostDeletion = state.startOffset > log.startOffset
    if (isIntact && !hasLostDeletion && !folder.sealedKeys.has(folder.next.key)) return index
    // Only a leader that has been deposed finds a valid archive beyond the end of its log.
    await this.#confirmLeadership()
    if (isIntact) index.closeAt(startOffset)
    else if (folder.isBroken || index.endOffset < startOffset)
      this.#invalidate(index, {
        kind: 'damage',
        reason: `the last object in ${folder.path} is missing or corrupt`,
      })
    else
      this.#invalidate(index, { kind: 'other-history', reason: `the log does not continue ${folder.path}` })
    return index
  }

  /** A first test that needs no download: the last archived offset must have the same leader epoch in the log. */
  #matchesLog({ endOffset, lastEpoch }: FolderIndex): boolean {
    const { log } = this.#partition
    if (lastEpoch === null || endOffset <= log.startOffset) return true
    return endOffset <= log.endOffset && log.marks.termAt(endOffset - 1) === lastEpoch
  }

  async #confirmLeadership(): Promise<void> {
    const { replica } = this.#partition
    if ((await replica.confirmLeadership()) === false || replica.leaderEpoch !== this.leaderEpoch)
      throw new Error('the leader changed')
  }

  /** Stops using the archive for the offsets that are still local. */
  #invalidate(index: PartitionIndex, { kind, reason }: Mismatch): void {
    const { topic, index: partition, log } = this.#partition
    index.closeAt(log.startOffset)
    this.#invalidIndex = index
    const { level, message } = MISMATCH_LOGS[kind]
    this.#context.log.log(level, message, { topic, partition, reason })
  }

  /** The end of the closed segments below the last stable offset. */
  get uploadableEndOffset(): number {
    const { log, replica } = this.#partition
    const { list } = log.batches.segments
    return list[segmentIndexOf(list, replica.lastStableOffset)]!.baseOffset
  }

  /** Starts to list the archive and to upload the pending segments, unless that is running or has just failed. */
  poll(): void {
    if (this.#isUploading || this.#context.environment.monotonicMs() < this.#retryAtMs) return
    const index = this.loadedIndex
    if (index === null || this.error !== null || this.#hasWork(index)) void this.#uploadAll()
  }

  #hasWork(index: PartitionIndex): boolean {
    return (index === this.#invalidIndex && this.#isCurrent) || this.#hasPendingRecords(index)
  }

  #hasPendingRecords(index: PartitionIndex): boolean {
    const { log, config } = this.#partition
    const from = Math.max(index.openFolder?.endOffset ?? 0, log.startOffset)
    return (
      this.#isCurrent &&
      !config.isArchiveReadOnly &&
      this.uploadableEndOffset > from &&
      !this.#awaitsErasure(from)
    )
  }

  /** Erasure does not visit an object twice, so a replica that is behind that pass must not upload the records again. */
  #awaitsErasure(offset: number): boolean {
    const { metadata, isErasedFrom } = this.#context
    const isBehind = (id: string) =>
      isInvalidErasure(metadata.image, id) ||
      (erasureOf(metadata.image, id)?.completion === null && !isErasedFrom(id, this.#partition, offset))
    return this.#state?.erased?.some(({ id }) => isBehind(id)) === true
  }

  async #uploadAll(): Promise<void> {
    const { environment, uploadSlots, failures, log } = this.#context
    this.#isUploading = true
    try {
      for (;;) {
        const index = await untilLoaded(() => this.index())
        if (!this.#hasWork(index)) break
        if (index.openFolder === null) await this.#startFolder(index)
        else await uploadSlots.run(1, () => this.#uploadNext(index))
        this.error = null
      }
      this.error = null
      this.#failureCount = 0
    } catch (error) {
      rethrowAssertion(error)
      if (!this.#isCurrent) return
      failures.upload++
      this.error = messageOf(error)
      const delayMs = backoffMs(this.#failureCount++, RETRY_MS_MIN, RETRY_MS_MAX, environment.random())
      this.#retryAtMs = environment.monotonicMs() + delayMs
      const fields = { topic: this.#partition.topic, partition: this.#partition.index, reason: this.error }
      log.log('error', 'failed to upload to the archive; the records stay on the local disk', fields)
    } finally {
      this.#isUploading = false
    }
  }

  /** Takes the next step towards a new open folder: lists a draft, uploads one of its objects, or stores the folder. */
  async #startFolder(index: PartitionIndex): Promise<void> {
    const { metadata, environment, uploadSlots } = this.#context
    const { topicId, index: partition } = this.#partition
    const draft = this.#usableDraft
    if (draft !== null && draft.objects.endOffset < draft.endOffset) {
      // An erasure pass would seal the draft.
      this.#invalidIndex = index
      return uploadSlots.run(1, () => this.#upload(draft.objects, draft.endOffset))
    }
    const archiveId = await identifyArchive(this.#context)
    const id = environment.randomBytes(FOLDER_ID_BYTES).toString('hex')
    const path = `${metadata.image.clusterId}/${uuidToString(topicId)}/${partition}/${id}/`
    await this.#startChanges.run(async () => {
      await this.#confirmLeadership()
      await updateArchiveState(metadata, this.name, (state) =>
        this.#isCurrent && this.loadedIndex === index && this.#usableDraft === draft
          ? this.#withFolder(state, index, archiveId, draft?.objects.path ?? path, draft)
          : state,
      )
    })
  }

  /** Returns the state with a new open folder. If that needs a draft and none is `uploaded`, it starts the draft instead. */
  #withFolder(
    state: ArchiveState | null,
    index: PartitionIndex,
    archiveId: string,
    path: string,
    uploaded: Draft | null,
  ): ArchiveState {
    const { topic, log, replica } = this.#partition
    const from = log.startOffset
    const deletedEnd = localDeletionEndOf(state)
    // An object ends at a batch boundary. After an unsafe recovery, the log can end below `deletedEnd`.
    const segment = log.batches.segments.list.find(({ baseOffset }) => baseOffset >= deletedEnd)
    const endOffset =
      uploaded?.endOffset ?? Math.min(segment?.baseOffset ?? log.endOffset, replica.lastStableOffset)
    const localStartMax = Math.min(deletedEnd, endOffset)
    // Backups can refer to the objects that this folder replaces, so their delay starts again.
    const deletions = state?.deletions.filter(({ offset }) => offset < from) ?? []
    if (state !== null && uploaded === null && localStartMax > from) {
      const folder = { path, startOffset: from, endOffset, isDraft: true }
      this.#draft = { objects: FolderIndex.empty(folder), endOffset, deletedEnd }
      return { ...state, archiveId, folders: [folder, ...state.folders], deletions, erased: undefined }
    }
    const earlier = state?.folders.filter((folder) => folder.path !== path) ?? []
    // This replica has deleted records before tiering was on, and a leader that did not know it has started the folder.
    const wasDeletedBeforeTiering =
      state !== null &&
      hasNoLocalDeletion(state) &&
      index.endOffset < from &&
      !this.#context.metadata.mayHaveLostChanges
    return {
      topic,
      archiveId,
      startOffset: wasDeletedBeforeTiering ? from : Math.min(state?.startOffset ?? from, from),
      localStartMax,
      // The new folder can divide the same records into other objects.
      lastVerified:
        state?.lastVerified && state.lastVerified.endOffset <= from ? state.lastVerified : undefined,
      epochs: epochsBelow(localStartMax, state, log),
      folders: [...closeFolders(earlier, from), { path, startOffset: from, endOffset: null }],
      deletions,
    }
  }

  /** This leader's draft, if the state lists it and no more records were deleted since it started. */
  get #usableDraft(): Draft | null {
    const draft = this.#draft
    const state = this.#state
    const folder = state?.folders.find(({ path, isDraft }) => isDraft && path === draft?.objects.path)
    const isListed =
      folder?.startOffset === this.#partition.log.startOffset && folder.endOffset === draft?.endOffset
    return isListed && draft.deletedEnd === localDeletionEndOf(state) ? draft : null
  }

  async #uploadNext(index: PartitionIndex): Promise<void> {
    const folder = index.openFolder
    if (folder !== null && this.loadedIndex === index && this.#hasPendingRecords(index))
      await this.#upload(folder, this.uploadableEndOffset)
  }

  /** Adds one object to a folder. It ends at or below `endOffset`, unless another leader has stored it. */
  async #upload(folder: FolderIndex, endOffset: number): Promise<void> {
    const { store, bufferPool } = this.#context
    const location = folder.next
    const archiveId = this.#state!.archiveId!
    const buffers: Buffer[] = []
    const allocate = (byteLength: number) => {
      buffers.push(bufferPool.acquire(byteLength))
      return buffers.at(-1)!.subarray(0, byteLength)
    }
    const parts = await buildObject(this.#partition, location, endOffset, this.#context, allocate)
    // A deposed leader thus has at most one upload in flight, and that holds committed records.
    await this.#confirmLeadership()
    await store.identify(archiveId)
    try {
      const isStored = await store.putIfAbsent(location.key, parts)
      // After any other result, the request may still be sending the buffers.
      if (isStored) for (const buffer of buffers) bufferPool.release(buffer)
      const header = isStored ? decodeHeader(store, location, parts[0]!) : await readHeader(store, location)
      if (isStored) this.#matching.set(header.key, header)
      if (folder.next.key === location.key) folder.add(header)
    } catch (error) {
      if (isStoreError(error, 'corrupt')) {
        this.#listing = null
        this.#draft = null
      }
      throw error
    }
    if (!this.#matchesLog(folder)) this.#listing = null
  }

  /**
   * Resolves to the offset, at most `endOffset`, below which the archive has the local records. Reads the headers of
   * their objects, which may have disappeared since the upload. Downloads the objects that this leader has not uploaded.
   * It does not check the offsets below `skippedEnd`.
   * @throws StoreError
   */
  async verifiedEndOffset(endOffset: number, skippedEnd = 0): Promise<number> {
    const { log } = this.#partition
    const index = this.loadedIndex
    const state = index && this.#state
    if (state === null || !index?.openFolder) return log.startOffset
    const from = Math.max(log.startOffset, state.startOffset)
    for (const [key, known] of this.#matching) if (known.endOffset < from) this.#matching.delete(key)
    let offset = Math.max(from, skippedEnd)
    let mismatch: Mismatch | null = null
    try {
      for await (const [header, start, end] of index.headers(offset, Math.min(endOffset, index.endOffset))) {
        if (!(await this.#hasLocalRecords(index, header, start))) {
          mismatch = { kind: 'other-history', reason: `${header.key} has other records than the log` }
          break
        }
        offset = end
      }
    } catch (error) {
      if (!isStoreError(error, 'missing', 'corrupt')) throw error
      await this.#context.store.identify(state.archiveId)
      mismatch = { kind: 'damage', reason: messageOf(error) }
    }
    if (mismatch !== null && this.#isCurrent) this.#invalidate(index, mismatch)
    return mismatch === null && this.loadedIndex === index && index.openFolder !== null
      ? offset
      : log.startOffset
  }

  /**
   * Stores that replicas may delete their local records below the `verified` offset, and resolves to the offset that
   * they may use. The compare-and-swap orders the deletion and a new folder, also the late one of a deposed leader.
   * @param index The `loadedIndex` before the verification.
   * @throws EntryWriteError
   */
  async allowLocalDeletion(index: PartitionIndex | null, verified: number): Promise<number> {
    const { log } = this.#partition
    const isVerified = () => this.#isCurrent && index !== null && this.#isValid(index)
    if (verified <= log.startOffset) return verified
    await updateArchiveState(this.#context.metadata, this.name, (state) => {
      if (state === null || !isVerified() || verified <= localDeletionEndOf(state)) return state
      const header = this.#matching.get(index!.objectAt(verified - 1).key)
      const lastVerified = header && { endOffset: verified, timestampMs: header.timestampMs }
      return { ...state, localStartMax: verified, lastVerified, epochs: epochsBelow(verified, state, log) }
    })
    return isVerified() ? verified : log.startOffset
  }

  /** Removes a discarded history from the index. That reaches to the last listed object, so one download suffices. */
  async verifyListing(): Promise<void> {
    const last = this.loadedIndex?.openFolder?.objectAt(this.#listedEnd - 1)
    if (last) await this.verifiedEndOffset(last.endOffset, last.firstOffset)
  }

  /** See `ArchiveTier.confirmEndOffset`. */
  async confirmEndOffset(): Promise<number> {
    const index = await this.#completeIndex()
    await this.verifiedEndOffset(Number.POSITIVE_INFINITY)
    if (!this.#isValid(index)) throw new Error('the leader is starting a new folder in the archive')
    return Math.max(index.endOffset, this.#partition.log.startOffset)
  }

  /** See `ArchiveTier.confirmFolders`. */
  async confirmFolders(): Promise<boolean> {
    const index = await this.#completeIndex()
    await this.verifyListing()
    return this.#isValid(index)
  }

  #isValid(index: PartitionIndex): boolean {
    return index !== this.#invalidIndex && index === this.loadedIndex
  }

  /**
   * Resolves to an index with all objects that the open folder has now. An operator can have put back an object of a
   * discarded history since the listing. Its records would count as new ones, which no earlier erasure request covers.
   */
  async #completeIndex(): Promise<PartitionIndex> {
    const { store, listingSlots } = this.#context
    const index = await untilLoaded(() => this.index())
    const folder = this.#state?.folders.at(-1)
    if (folder?.endOffset !== null) return index
    const listed = await listingSlots.run(1, () => FolderIndex.load(store, folder, this.#state?.startOffset))
    const startOffset = this.#state?.startOffset ?? 0
    const isComplete = listed.every(
      (first, end) => end <= startOffset || index.findObject(first)?.firstOffset === first,
    )
    if (!isComplete && this.#isValid(index)) this.#listing = null
    return untilLoaded(() => this.index())
  }

  async #hasLocalRecords(index: PartitionIndex, header: ObjectHeader, from: number): Promise<boolean> {
    if (isSameJson(this.#matching.get(header.key), header)) return true
    const end = Math.min(header.endOffset, index.objectAt(from).endOffset)
    const compare = () => hasLocalRecords(this.#context, this.#partition, header, from, end)
    if (!(await this.#context.uploadSlots.run(1, compare))) return false
    this.#matching.set(header.key, header)
    return true
  }
}
