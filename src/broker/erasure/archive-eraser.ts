import { rethrowAssertion } from '../../base/assert.ts'
import { messageOf } from '../../base/errors.ts'
import { LogThrottle } from '../../base/log-throttle.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { sleep } from '../../base/timing.ts'
import { uuidFromString } from '../../base/uuid.ts'
import type { ErasedRecords } from '../../storage/compaction/compaction-filter.ts'
import { eraseBatches } from '../../storage/erasure/erase-records.ts'
import { nullIfObjectMissing } from '../../storage/objects/object-store.ts'
import { ObjectEncoder, type ObjectLocation, readBlock, readHeader } from '../archive/archive-object.ts'
import {
  type ArchiveFolder,
  type ArchiveState,
  archiveStateName,
  archiveStateOf,
  archiveStatesOf,
  updateArchiveState,
  writerOf,
} from '../archive/archive-state.ts'
import { FolderIndex, parseObjectKey, SEAL } from '../archive/folder-index.ts'
import { ARCHIVE_STATES } from '../metadata/archive-entry.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import { ARCHIVE_EPOCH_CONFIG, archiveEpochOf } from '../options/tiered-configs.ts'
import type { Partition } from '../partition/partition.ts'
import type { ErasureContext, ErasureRun, ErasureWorker } from './erasure-worker.ts'
import { endOffsetOf, erasureOf, type StoredErasure } from './stored-erasure.ts'

const RETRY_MS = 30_000
/** A leader change repeats at most this much of a pass. */
const SAVE_INTERVAL_MS = 60_000

/** One pass over the objects of an `ArchiveState`. */
interface Pass extends Pick<ErasureRun, 'bytesPerSecondMax' | 'isStopped'> {
  readonly name: string
  readonly state: ArchiveState
  readonly due: readonly StoredErasure[]
  readonly erased: ErasedRecords
  /** The first local offset. A restored cluster does not use what the original has archived from there on. */
  readonly localStartOffset: number
  /** Whether the leader continues the newest folder. */
  readonly isUploading: boolean
}

/**
 * Replaces the archived objects that have erased records, one at a time. A partition's leader does that, or the
 * controller once the topic is deleted. The progress is stored in the `ArchiveState`.
 */
export class ArchiveEraser implements ErasureWorker {
  readonly kind = 'archive'
  readonly scope = 'leader'
  readonly #context: ErasureContext
  readonly #replicas: ErasureWorker
  readonly #log: LogThrottle
  /** By the name of a state whose pass has failed. */
  readonly #retryMs = new Map<string, number>()

  constructor(context: ErasureContext, replicas: ErasureWorker) {
    this.#context = context
    this.#replicas = replicas
    this.#log = new LogThrottle(context.logger, context.environment)
  }

  appliesTo({ kind }: StoredErasure, { configs }: TopicImage): boolean {
    return kind === 'keys' && (archiveEpochOf(configs) !== null || configs.has(ARCHIVE_EPOCH_CONFIG))
  }

  doneToken(erasure: StoredErasure, partition: Partition): number | null {
    if (!this.#isUploaded(erasure, partition)) return null
    const { image } = this.#context.metadata
    let folderCount = 0
    for (
      let epoch = Number(image.topicsById.get(partition.topicId)?.configs.get(ARCHIVE_EPOCH_CONFIG)) || 0;
      epoch >= 0;
      epoch--
    ) {
      const name = archiveStateName(partition.topicId, epoch, partition.index)
      if (ARCHIVE_STATES.isInvalid(image, name)) return null
      const state = archiveStateOf(image, name)
      if (lastKeyOf(state, erasure) !== null) return null
      folderCount += state?.folders.length ?? 0
    }
    return folderCount
  }

  /** Returns the partitions of a request's deleted topics whose objects still exist. */
  deletedCopies(erasure: StoredErasure): { topic: string; partition: number; isDone: boolean }[] {
    const { topicsById } = this.#context.metadata.image
    if (erasure.kind === 'services' || erasure.topics.every(({ id }) => topicsById.has(uuidFromString(id)!)))
      return []
    return [...archiveStatesOf(this.#context.metadata.image)]
      .filter((found) => !topicsById.has(found.topicId) && endOffsetOf(erasure, found))
      .map(({ state, index }) => ({
        topic: state.topic,
        partition: index,
        isDone: lastKeyOf(state, erasure) === null,
      }))
  }

  /**
   * Returns whether this broker leads the partition, and no upload can add the request's records any more. The local
   * pass has closed each segment that had one. Once these are archived, a former leader's upload finds its key in use.
   */
  #isUploaded(erasure: StoredErasure, partition: Partition): boolean {
    const { archive, config, log, replica } = partition
    if (!replica.isReadyLeader || this.#replicas.doneToken(erasure, partition) === null) return false
    if (config.archiveEpoch === null || config.isArchiveReadOnly) return true
    const status = archive?.status
    const closedEnd = Math.min(endOffsetOf(erasure, partition)!, log.batches.segments.active.baseOffset)
    return !!status && Math.max(status.endOffset ?? 0, status.localStartOffset) >= closedEnd
  }

  readonly #isErasedFrom = (id: string, partition: Partition, offset: number): boolean => {
    const erasure = erasureOf(this.#context.metadata.image, id)
    if (erasure === null || offset >= (endOffsetOf(erasure, partition) ?? 0)) return true
    return this.#replicas.doneToken(erasure, partition) !== null
  }

  async run({ open, filter, bytesPerSecondMax, isStopped: isClosed }: ErasureRun): Promise<void> {
    const { archive, environment, metadata, registry } = this.#context
    if (archive.loaded !== null) archive.loaded.context.isErasedFrom = this.#isErasedFrom
    const timeSlice = new TimeSlice(environment)
    for (const [name, atMs] of this.#retryMs)
      if (atMs <= environment.monotonicMs()) this.#retryMs.delete(name)
    for (const found of archiveStatesOf(metadata.image)) {
      const { name, state, topicId, index } = found
      const partition = metadata.image.topicsById.has(topicId) ? registry.getById(topicId, index) : null
      const isStopped = () =>
        isClosed() || !(partition === null ? metadata.isActiveController : partition?.replica.isReadyLeader)
      const isDue = (erasure: StoredErasure) =>
        endOffsetOf(erasure, found) !== null &&
        lastKeyOf(state, erasure) !== null &&
        (!partition || this.#isUploaded(erasure, partition))
      const due = isStopped() || this.#retryMs.has(name) ? [] : open.filter(isDue)
      try {
        if (due.length > 0) {
          const erased = filter().recordsOf(found.id, index, due) ?? {
            endOffset: 0,
            cost: 1,
            isErased: () => false,
          }
          const localStartOffset = partition?.archive?.status?.localStartOffset ?? Number.POSITIVE_INFINITY
          const isUploading = !!partition && uploadsTo(partition, name)
          await this.#erase({
            name,
            state,
            due,
            erased,
            localStartOffset,
            isUploading,
            bytesPerSecondMax,
            isStopped,
          })
        }
      } catch (error) {
        rethrowAssertion(error)
        if (isStopped()) return
        this.#retryMs.set(name, environment.monotonicMs() + RETRY_MS)
        const fields = { topic: state.topic, partition: index, reason: messageOf(error) }
        this.#log.log('error', 'failed to erase archived records', fields)
      }
      if (timeSlice.isExpired) await timeSlice.next()
    }
  }

  /** Visits the objects in the order of their keys, also the expired and the overlapping ones. */
  async #erase(pass: Pass): Promise<void> {
    const { archive, environment } = this.#context
    if (archive.loaded === null) throw new Error('this broker has no remote.storage.url')
    const { store } = archive.loaded.context
    const { state, due, erased } = pass
    const fromKey = due.map((erasure) => lastKeyOf(state, erasure)!).sort()[0]!
    let saveAtMs = environment.monotonicMs() + SAVE_INTERVAL_MS
    await store.identify(state.archiveId)
    for (const folder of state.folders) await this.#seal(pass, folder)
    for (const folder of state.folders.toSorted((a, b) => (a.path < b.path ? -1 : 1)))
      for await (const page of store.scan(folder.path))
        for (const { key, byteLength } of page) {
          const firstOffset = parseObjectKey(folder.path, key)?.firstOffset ?? erased.endOffset
          if (key <= fromKey || firstOffset >= erased.endOffset || byteLength === SEAL.length) continue
          await this.#eraseObject(pass, folder, { key, firstOffset }).catch(nullIfObjectMissing)
          if (environment.monotonicMs() < saveAtMs) continue
          await this.#save(pass, key)
          saveAtMs = environment.monotonicMs() + SAVE_INTERVAL_MS
        }
    await this.#save(pass, null)
  }

  /** Occupies the names of a folder's abandoned uploads, which the bucket could otherwise store after the pass. */
  async #seal({ state, erased, isUploading }: Pass, folder: ArchiveFolder): Promise<void> {
    const { archive, metadata } = this.#context
    const { store } = archive.loaded!.context
    const { clusterId } = metadata.image
    if (writerOf(folder) !== clusterId || (await store.ownerOf(clusterId)) !== clusterId) return
    const index = await FolderIndex.load(store, { ...folder, endOffset: null })
    const listed = index.next
    // After a deletion beyond the last object, uploads continue at the start offset.
    index.trimBelow(state.startOffset)
    const skipped = new Set(index.sealedKeys)
    if (isUploading && folder.endOffset === null) skipped.add(index.next.key)
    for (const { key, firstOffset } of [listed, index.next]) {
      if (skipped.has(key) || firstOffset >= erased.endOffset) continue
      if (!(await store.putIfAbsent(key, [SEAL]))) throw new Error(`${store.url}/${key} is new or corrupt`)
      skipped.add(key)
    }
  }

  async #eraseObject(pass: Pass, folder: ArchiveFolder, location: ObjectLocation): Promise<void> {
    const { archive, environment, metadata } = this.#context
    const { store, cache } = archive.loaded!.context
    const { key, firstOffset } = location
    const isOwn = async () => (await store.ownerOf(writerOf(folder))) === metadata.image.clusterId
    const isWriter = writerOf(folder) === metadata.image.clusterId
    if (!isWriter && firstOffset >= (folder.endOffset ?? pass.localStartOffset) && !(await isOwn())) return
    const version = await store.versionOf(key)
    const { blocks, lastEpoch, timestampMs } = await readHeader(store, location)
    const encoder = new ObjectEncoder()
    let isChanged = false
    for (const entry of blocks) {
      await this.#throttle(entry.byteLength, pass)
      const block = await readBlock(store, key, entry)
      const retained = await eraseBatches(block.bytes, pass.erased, environment)
      isChanged ||= retained !== null
      encoder.add({
        ...entry,
        batches: [retained ?? block.bytes],
        aborted: block.abortedBetween(0, Number.POSITIVE_INFINITY),
      })
    }
    if (!isChanged) return
    await this.#throttle(encoder.byteLength, pass)
    if (!(await isOwn()))
      throw new Error(
        `another cluster owns ${store.url}/${key}: erase the key there, or run 'millrace archive adopt' if that cluster is gone`,
      )
    await store
      .replace(key, encoder.finish(key, lastEpoch, timestampMs), version)
      .finally(() => cache.forget(key))
  }

  async #throttle(bytes: number, { bytesPerSecondMax, isStopped }: Pass): Promise<void> {
    for (let leftMs = (1000 * bytes) / bytesPerSecondMax(); leftMs >= 1 && !isStopped(); leftMs -= 1000)
      await sleep(this.#context.environment, Math.min(1000, leftMs))
    if (isStopped()) throw new Error('the leader changed')
  }

  async #save({ name, state, due }: Pass, lastKey: string | null): Promise<void> {
    const { archive, metadata } = this.#context
    // A directory that was unmounted meanwhile has listed nothing.
    await archive.loaded!.context.store.identify(state.archiveId)
    await updateArchiveState(metadata, name, (latest) => {
      if (latest === null || latest.folders.at(-1)?.path !== state.folders.at(-1)?.path) return latest
      const erased = new Map(
        latest.erased?.filter(([id]) => erasureOf(metadata.image, id)?.completion === null),
      )
      for (const erasure of due) {
        const previous = lastKeyOf(latest, erasure)
        if (previous !== null && (lastKey === null || lastKey > previous)) erased.set(erasure.id, lastKey)
      }
      return { ...latest, erased: [...erased] }
    })
  }
}

function uploadsTo({ config, topicId, index }: Partition, name: string): boolean {
  const { archiveEpoch, isArchiveReadOnly } = config
  return (
    archiveEpoch !== null && !isArchiveReadOnly && name === archiveStateName(topicId, archiveEpoch, index)
  )
}

/** Returns the key up to which a request was applied to a state's objects, or null if it was applied to all. */
function lastKeyOf(state: ArchiveState | null, { id }: StoredErasure): string | null {
  if (!state?.folders.length) return null
  const [, lastKey = ''] = state.erased?.find(([other]) => other === id) ?? []
  return lastKey
}
