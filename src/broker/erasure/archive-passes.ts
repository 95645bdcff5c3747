import { assert } from '../../base/assert.ts'
import type { ErasureFilter } from '../../storage/erasure/erasure-filter.ts'
import { isStoreError, nullIfObjectMissing } from '../../storage/objects/object-store.ts'
import type { ArchiveContext } from '../archive/archive-context.ts'
import { identifyArchive } from '../archive/archive-identity.ts'
import { type ObjectHeader, precedes, readHeader } from '../archive/archive-object.ts'
import {
  type ArchiveFolder,
  type ArchiveState,
  archiveStateOf,
  updateArchiveState,
  writerOf,
} from '../archive/archive-state.ts'
import { archiveErasure } from '../archive/archived-erasures.ts'
import { eraseObject, lineageObjects } from '../archive/erase-object.ts'
import { FolderIndex, objectKey, parseObjectKey, SEAL } from '../archive/folder-index.ts'
import { type ErasureMark, partitionOfState } from '../metadata/archive-entry.ts'
import { UNLISTED_ERASED } from '../metadata/erasure-entry.ts'
import { endOffsetOf, erasureOf, markErasure, type StoredErasure } from './stored-erasure.ts'

/** A leader change repeats at most this much of a pass. */
const SAVE_INTERVAL_MS = 60_000

/** The work of some requests on a set of objects. It yields after each object, so that other work can take a turn. */
export type Pass = AsyncGenerator<void, void>

/** The requests that a pass applies, and the means to do so. */
export interface PassContext {
  readonly archive: ArchiveContext
  readonly due: readonly StoredErasure[]
  /** Has at least the requests in `due`. */
  readonly filter: ErasureFilter
  /** Waits for the rate limit. It throws if the pass must stop. */
  readonly throttle: (bytes: number) => Promise<void>
}

/** The leader's view of the archive state that it continues. */
interface LiveArchive {
  /** The offset below which the archive must have all records. */
  readonly endOffset: number
  /** Whether the leader adds objects to the newest folder. */
  readonly isUploading: boolean
}

type Position = Pick<Extract<ErasureMark, { kind: 'partial' }>, 'lastKey' | 'endOffset'>

const START: Position = { lastKey: '', endOffset: 0 }

/** Returns how far a request was applied to a state's objects. A state without folders has nothing to erase. */
export function markOf(state: ArchiveState | null, { id }: StoredErasure): ErasureMark {
  if (!state?.folders.length) return { kind: 'done', id }
  return state.erased?.find((mark) => mark.id === id) ?? { kind: 'partial', id, ...START }
}

/**
 * Erases the objects in the folders of one `ArchiveState`, in the order of their keys. That includes expired and overlapping
 * ones. A missing object can be put back with the records, so the pass fails unless the objects that it has read itself
 * cover all offsets that are not deleted. Without a leader, the end of the newest folder is unknown and cannot be checked.
 */
export class StatePass {
  readonly #context: PassContext
  readonly #name: string
  readonly #state: ArchiveState
  /** Null if the topic is deleted or its tiering was turned off. The end of its newest folder is then unknown. */
  readonly #live: LiveArchive | null
  /** The offset from which the requests keep all records that the cluster uses. */
  readonly #endOffset: number
  #position: Position

  constructor(context: PassContext, name: string, state: ArchiveState, live: LiveArchive | null) {
    this.#context = context
    this.#name = name
    this.#state = state
    this.#live = live
    this.#endOffset = Math.max(
      ...context.due.map((erasure) => endOffsetOf(erasure, partitionOfState(name)!) ?? 0),
    )
    const positions = context.due
      .map((erasure) => markOf(state, erasure))
      .filter((mark) => mark.kind === 'partial')
    assert(positions.length > 0, 'an archive pass must have a request that is not done')
    this.#position = positions.reduce((first, other) => (other.lastKey < first.lastKey ? other : first))
  }

  async *run(): Pass {
    const { store, environment } = this.#context.archive
    let saveAtMs = environment.monotonicMs() + SAVE_INTERVAL_MS
    await store.identify(this.#state.archiveId)
    for (const folder of this.#state.folders) await this.#seal(folder)
    try {
      for (const folder of this.#state.folders.toSorted((a, b) => (a.path < b.path ? -1 : 1)))
        for await (const _ of this.#eraseFolder(folder)) {
          yield
          if (environment.monotonicMs() < saveAtMs) continue
          await this.#save(this.#position)
          saveAtMs = environment.monotonicMs() + SAVE_INTERVAL_MS
        }
    } catch (error) {
      // Each retry would otherwise download the earlier objects again.
      if (!isStoreError(error, 'unavailable')) await this.#save(this.#position)
      throw error
    }
    await this.#save('done')
  }

  async *#eraseFolder(folder: ArchiveFolder): Pass {
    const { archive, due, filter, throttle } = this.#context
    const { path } = folder
    const { lastKey } = this.#position
    if (lastKey > path && !lastKey.startsWith(path)) return
    const partition = partitionOfState(this.#name)!
    const { id, index } = partition
    // Without a leader, nothing ends a folder after a rollback. Only its age then shows that an object precedes a request.
    const recordsOf = ({ builtMs }: Pick<ObjectHeader, 'builtMs'>) =>
      filter.recordsOf(
        id,
        index,
        due,
        (erasure) => {
          if (folder.endOffset !== null) return folder.endOffset
          return this.#live === null && precedes(builtMs, erasure) ? 0 : null
        },
        builtMs,
      )
    const coveredMax =
      folder.endOffset === null && this.#live !== null ? this.#endOffset : Number.POSITIVE_INFINITY
    let coveredEnd = lastKey.startsWith(path) ? this.#position.endOffset : folder.startOffset
    // A DeleteRecords during an upload starts a second chain of names. Each chain can end with an abandoned upload.
    const chainStarts = [folder.startOffset, Math.max(folder.startOffset, this.#state.startOffset)].map(
      (offset) => objectKey(path, offset, 0),
    )
    const unseen = new Set(chainStarts.filter((key) => key > lastKey))
    for await (const page of archive.store.scan(path))
      for (const { key, byteLength } of page) {
        const firstOffset = parseObjectKey(path, key)?.firstOffset
        unseen.delete(key)
        if (firstOffset === undefined || key < lastKey || byteLength === SEAL.length) continue
        if (key === lastKey) {
          const header = await readHeader(archive.store, { key, firstOffset }).catch(nullIfObjectMissing)
          if (header !== null) unseen.add(objectKey(path, header.endOffset, header.timestampMs))
          continue
        }
        this.#checkNoGap(folder, coveredEnd, firstOffset)
        await this.#sealUnseen(folder, unseen, key)
        if (firstOffset >= coveredMax) return
        // If the object has disappeared since the listing, it leaves a gap.
        const erasing = eraseObject(archive, { key, firstOffset }, { recordsOf, throttle })
        const result = await erasing.catch(nullIfObjectMissing)
        if (result === null) continue
        coveredEnd = Math.max(coveredEnd, result.endOffset)
        // A pass that continues here finds only this object's chain, and those that start later.
        if ([...unseen].every((name) => chainStarts.includes(name)))
          this.#position = { lastKey: key, endOffset: coveredEnd }
        unseen.add(objectKey(path, result.endOffset, result.timestampMs))
        yield
      }
    this.#checkNoGap(folder, coveredEnd, folder.endOffset ?? this.#live?.endOffset ?? 0)
    await this.#sealUnseen(
      folder,
      unseen,
      objectKey(path, this.#isContinued(folder) ? coveredEnd : this.#endOffset, 0),
    )
  }

  #isContinued(folder: ArchiveFolder): boolean {
    return folder.endOffset === null && this.#live?.isUploading === true
  }

  /** Seals and removes the keys before `endKey`. There must be no gap up to it, so that none names a missing object. */
  async #sealUnseen(folder: ArchiveFolder, keys: Set<string>, endKey: string): Promise<void> {
    const { store, metadata } = this.#context.archive
    for (const key of keys) {
      if (key >= endKey) continue
      keys.delete(key)
      const { firstOffset } = parseObjectKey(folder.path, key)!
      const latest = archiveStateOf(metadata.image, this.#name)
      const isCleaned =
        !latest?.folders.some(({ path }) => path === folder.path) ||
        latest.deletions.some(({ kind, offset }) => kind === 'removed' && offset > firstOffset)
      if (isCleaned || firstOffset >= this.#endOffset) continue
      await store.identify(this.#state.archiveId)
      if ((await store.ownerOf(writerOf(folder))) === metadata.image.clusterId) await this.#putSeal(key)
    }
  }

  async #putSeal(key: string): Promise<void> {
    const { store } = this.#context.archive
    if (!(await store.putIfAbsent(key, [SEAL]))) throw new Error(`${store.url}/${key} is new or corrupt`)
  }

  /** @throws Error if the folder must have a record in `[from, to)` that the requests can cover */
  #checkNoGap(folder: ArchiveFolder, from: number, to: number): void {
    const { store, metadata } = this.#context.archive
    const latest = archiveStateOf(metadata.image, this.#name) ?? this.#state
    const start = Math.max(from, latest.startOffset)
    const end = Math.min(to, folder.endOffset ?? to)
    if (folder.isDraft || start >= Math.min(end, this.#endOffset)) return
    const remedy =
      this.#live === null
        ? 'wait until remote.delete.delay.ms has passed'
        : `give up all records below offset ${end} with 'millrace records delete TOPIC --partition ${partitionOfState(this.#name)!.index} --before ${end}'`
    throw new Error(
      `no object in ${store.url}/${folder.path} has the offsets ${start} to ${end - 1}: put the object back, or ${remedy}`,
    )
  }

  /** Occupies the names of the abandoned uploads at a folder's end, which the bucket could otherwise store after the pass. */
  async #seal(folder: ArchiveFolder): Promise<void> {
    const { store, metadata } = this.#context.archive
    if ((await store.ownerOf(writerOf(folder))) !== metadata.image.clusterId) return
    const index = await FolderIndex.load(store, { ...folder, endOffset: null }, this.#state.startOffset)
    const listed = index.next
    // After a deletion beyond the last object, uploads continue at the start offset.
    index.trimBelow(this.#state.startOffset)
    const skipped = new Set(index.sealedKeys)
    // The leader uses that name next, or it belongs to a missing object that an operator may put back.
    const isMissing = !folder.isDraft && index.endOffset < (folder.endOffset ?? this.#live?.endOffset ?? 0)
    if (this.#isContinued(folder) || isMissing) skipped.add(index.next.key)
    for (const { key, firstOffset } of [listed, index.next]) {
      if (skipped.has(key) || firstOffset >= this.#endOffset) continue
      await this.#putSeal(key)
      skipped.add(key)
    }
  }

  async #save(position: Position | 'done'): Promise<void> {
    const { store, metadata } = this.#context.archive
    // A directory that was unmounted meanwhile has listed nothing.
    await store.identify(this.#state.archiveId)
    await updateArchiveState(metadata, this.#name, (latest) => {
      if (latest === null || latest.folders.at(-1)?.path !== this.#state.folders.at(-1)?.path) return latest
      // A draft that has started meanwhile was neither erased nor sealed.
      const passed = new Set(this.#state.folders.map(({ path }) => path))
      if (latest.folders.some(({ path }) => !passed.has(path))) return latest
      const advanced = this.#context.due.flatMap((erasure): ErasureMark[] => {
        const mark = markOf(latest, erasure)
        const { id } = erasure
        if (mark.kind === 'done') return []
        if (position === 'done') return [{ kind: 'done', id }]
        const { lastKey, endOffset } = position
        return lastKey > mark.lastKey ? [{ kind: 'partial', id, lastKey, endOffset }] : []
      })
      if (advanced.length === 0) return latest
      const isKept = ({ id }: ErasureMark) =>
        erasureOf(metadata.image, id)?.completion === null && !advanced.some((mark) => mark.id === id)
      return { ...latest, erased: [...(latest.erased?.filter(isKept) ?? []), ...advanced] }
    })
  }
}

/**
 * Erases the objects in the folders that no state lists. A lost cluster has written them after its last backup, or this
 * one before it was rolled back. It first stores the requests in the archive, where a topic recovery finds them.
 */
export async function* unlistedPass({ archive, due, filter, throttle }: PassContext): Pass {
  const { metadata } = archive
  await identifyArchive(archive)
  // Any topic can have a discarded history whose objects are all missing now.
  for (const erasure of due) await archiveErasure(archive, erasure)
  const topicIds = new Set(due.flatMap(({ topics }) => topics.map(({ id }) => id)))
  for await (const object of lineageObjects(archive, topicIds)) {
    if (object.isListed) continue
    const recordsOf = () =>
      filter.recordsOf(object.topicId, object.partition, due, () => object.discardedFrom)
    await eraseObject(archive, object, { recordsOf, throttle }).catch(nullIfObjectMissing)
    yield
  }
  // A directory that was unmounted meanwhile has listed nothing.
  await identifyArchive(archive)
  for (const erasure of due) await markErasure(metadata, erasure, UNLISTED_ERASED, 'true')
}
