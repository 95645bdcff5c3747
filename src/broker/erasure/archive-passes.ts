import { assert } from '../../base/assert.ts'
import type { Erasure } from '../../model/broker/erasure.ts'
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
import { FolderIndex, listFolder, SEAL } from '../archive/folder-index.ts'
import { partitionOfState } from '../metadata/archive-entry.ts'
import { UNLISTED_ERASED } from '../metadata/erasure-entry.ts'
import {
  type FolderEnd,
  type FolderStep,
  FolderWalk,
  isCleaned,
  isNextNameReserved,
  isPassed,
  markOf,
  type Position,
  recordProgress,
} from './archive-steps.ts'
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

/**
 * Erases the objects in the folders of one `ArchiveState`, in the order of their keys. That includes expired and overlapping
 * ones. The pass fails unless the objects that it has read itself cover all offsets that are not deleted. Its decisions
 * are in `archive-steps.ts`.
 */
export class StatePass {
  readonly #context: PassContext
  readonly #name: string
  readonly #state: ArchiveState
  readonly #newestEnd: FolderEnd
  /** The offset from which the requests keep all records that the cluster uses. */
  readonly #endOffset: number
  #position: Position

  constructor(context: PassContext, name: string, state: ArchiveState, newestEnd: FolderEnd) {
    this.#context = context
    this.#name = name
    this.#state = state
    this.#newestEnd = newestEnd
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
    for (const folder of this.#state.folders) await this.#sealEnd(folder)
    const remaining = this.#state.folders.filter((folder) => !isPassed(folder, this.#position))
    try {
      for (const folder of remaining.sort((a, b) => (a.path < b.path ? -1 : 1)))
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
    const { archive, throttle } = this.#context
    const end = this.#endOf(folder)
    const walk = new FolderWalk(folder, end, this.#state.startOffset, this.#endOffset, this.#position)
    const recordsOf = (header: ObjectHeader) => this.#recordsOf(end, header)
    for await (const page of listFolder(archive.store, folder.path))
      for (const { key, byteLength } of page) {
        const step = walk.onListed(key, byteLength, this.#startOffset)
        await this.#failOrSeal(folder, step)
        if (step.kind === 'finish') return
        if (step.kind === 'resume') {
          const header = await readHeader(archive.store, { key, ...step }).catch(nullIfObjectMissing)
          if (header !== null) walk.onResumed(header)
        } else if (step.kind === 'erase') {
          const erasing = eraseObject(archive, { key, ...step }, { recordsOf, throttle })
          // If the object has disappeared since the listing, the next step finds the gap.
          const erased = await erasing.catch(nullIfObjectMissing)
          if (erased !== null) walk.onErased(key, erased)
          this.#position = walk.position
          yield
        }
      }
    await this.#failOrSeal(folder, walk.onListingEnd(this.#startOffset))
  }

  /** A DeleteRecords during the pass can give up a missing object. */
  get #startOffset(): number {
    return (archiveStateOf(this.#context.archive.metadata.image, this.#name) ?? this.#state).startOffset
  }

  #endOf({ endOffset }: ArchiveFolder): FolderEnd {
    return endOffset === null ? this.#newestEnd : { kind: 'closed', offset: endOffset }
  }

  /** Returns the records that the requests cover in an object, including those of a discarded history. */
  #recordsOf(end: FolderEnd, { builtMs }: ObjectHeader) {
    const { id, index } = partitionOfState(this.#name)!
    const discardedFrom = (erasure: Erasure) => {
      if (end.kind === 'closed') return end.offset
      // Without a leader, nothing closes a folder after a rollback. Only an object's age shows that it precedes a request.
      return end.kind === 'unknown' && precedes(builtMs, erasure) ? 0 : null
    }
    return this.#context.filter.recordsOf(id, index, this.#context.due, discardedFrom, builtMs)
  }

  /** Seals the abandoned names of a step. @throws Error if the step is a gap */
  async #failOrSeal(folder: ArchiveFolder, step: FolderStep): Promise<void> {
    const { store, metadata } = this.#context.archive
    if (step.kind === 'gap') {
      const remedy =
        this.#newestEnd.kind === 'unknown'
          ? 'wait until remote.delete.delay.ms has passed'
          : `give up all records below offset ${step.to} with 'millrace records delete TOPIC --partition ${partitionOfState(this.#name)!.index} --before ${step.to}'`
      throw new Error(
        `no object in ${store.url}/${folder.path} has the offsets ${step.from} to ${step.to - 1}: put the object back, or ${remedy}`,
      )
    }
    for (const key of 'abandoned' in step ? step.abandoned : []) {
      if (isCleaned(archiveStateOf(metadata.image, this.#name), folder, key)) continue
      await store.identify(this.#state.archiveId)
      if ((await store.ownerOf(writerOf(folder))) === metadata.image.clusterId) await this.#putSeal(key)
    }
  }

  async #putSeal(key: string): Promise<void> {
    const { store } = this.#context.archive
    if (!(await store.putIfAbsent(key, [SEAL]))) throw new Error(`${store.url}/${key} is new or corrupt`)
  }

  /** Occupies the names of the abandoned uploads at a folder's end, which the bucket could otherwise store after the pass. */
  async #sealEnd(folder: ArchiveFolder): Promise<void> {
    const { store, metadata } = this.#context.archive
    if ((await store.ownerOf(writerOf(folder))) !== metadata.image.clusterId) return
    const index = await FolderIndex.load(store, { ...folder, endOffset: null }, this.#state.startOffset)
    const listed = index.next
    // After a deletion beyond the last object, uploads continue at the start offset.
    index.trimBelow(this.#state.startOffset)
    const skipped = new Set(index.sealedKeys)
    if (isNextNameReserved(folder, this.#endOf(folder), index.endOffset)) skipped.add(index.next.key)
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
    const isOpen = (id: string) => erasureOf(metadata.image, id)?.completion === null
    await updateArchiveState(metadata, this.#name, (latest) =>
      recordProgress(latest, this.#state, this.#context.due, position, isOpen),
    )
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
