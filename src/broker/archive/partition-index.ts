import type { SegmentRetentionInfo } from '../../storage/log/retention.ts'
import { StoreError } from '../../storage/objects/object-store.ts'
import {
  HEADER_BYTES,
  nullIfDamaged,
  type ObjectHeader,
  readCheckedHeader,
  readHeader,
} from './archive-object.ts'
import { type ArchiveState, readableFolders } from './archive-state.ts'
import type { ArchiveStore } from './archive-store.ts'
import { type ArchivedObject, FolderIndex } from './folder-index.ts'

/** Limits the duration of one retention check. The next one continues. */
const CONFIRMED_AGES_MAX = 1_000

/** The objects of one folder, and the offsets `[startOffset, endOffset)` for which they are valid. */
interface Part {
  readonly objects: FolderIndex
  readonly startOffset: number
  endOffset: number
}

/** The archived objects of one partition, from all its folders. */
export class PartitionIndex {
  readonly store: ArchiveStore
  readonly #parts: readonly Part[]
  /** Names the partition in errors. */
  readonly #label: string
  /** The last result of `byteLengthFrom`, which every scrape requests. */
  #size = { range: '', bytes: 0 }

  private constructor(store: ArchiveStore, parts: readonly Part[], label: string) {
    this.store = store
    this.#parts = parts
    this.#label = label
  }

  /** Lists the folders that hold records from the state's start offset on. @throws StoreError */
  static async load(
    store: ArchiveStore,
    state: ArchiveState | null,
    partition: number,
  ): Promise<PartitionIndex> {
    const parts: Part[] = []
    if (state?.archiveId) {
      await store.identify(state.archiveId)
      for (const folder of readableFolders(state)) {
        const { startOffset } = folder
        const endOffset = folder.endOffset ?? Number.POSITIVE_INFINITY
        if (endOffset <= Math.max(startOffset, state.startOffset)) continue
        parts.push({
          objects: await FolderIndex.load(store, folder, state.startOffset),
          startOffset,
          endOffset,
        })
      }
      // A directory that was unmounted meanwhile has listed nothing.
      await store.identify(state.archiveId)
    }
    return new PartitionIndex(store, parts, `${state?.topic}-${partition}`)
  }

  /** The folder that uploads continue, or null if a new one must be started. */
  get openFolder(): FolderIndex | null {
    const last = this.#parts.at(-1)
    return last?.endOffset === Number.POSITIVE_INFINITY ? last.objects : null
  }

  /** The offset after the last archived record, or 0 if there is no folder. */
  get endOffset(): number {
    const last = this.#parts.at(-1)
    return last === undefined ? 0 : Math.min(last.endOffset, last.objects.endOffset)
  }

  /** Ignores the archived records from `endOffset` on, and ends the uploads to the open folder. */
  closeAt(endOffset: number): void {
    for (const part of this.#parts) part.endOffset = Math.min(part.endOffset, endOffset)
  }

  /** Releases the memory for the objects below the partition's start offset. */
  trimBelow(offset: number): void {
    for (const { objects } of this.#parts) objects.trimBelow(offset)
  }

  /**
   * Returns the object that should hold `offset`. Its `endOffset` is the end of its valid records.
   * @throws StoreError `missing` or `corrupt`
   */
  objectAt(offset: number): ArchivedObject {
    const object = this.findObject(offset)
    if (object === null) throw this.missingError(offset)
    return object
  }

  /** Like `objectAt`, but returns null if the listing has no such object. */
  findObject(offset: number): ArchivedObject | null {
    const part = this.#partAt(offset)
    const object = part?.objects.objectAt(offset)
    return object ? { ...object, endOffset: Math.min(object.endOffset, part!.endOffset) } : null
  }

  #partAt(offset: number): Part | undefined {
    return this.#parts.find(({ startOffset, endOffset }) => startOffset <= offset && offset < endOffset)
  }

  /** Returns the URL of the folder that should hold `offset`, or that of the archive if no folder does. */
  folderUrlAt(offset: number): string {
    const part = this.#partAt(offset)
    return part ? `${this.store.url}/${part.objects.path}` : this.store.url
  }

  /** Returns the lowest offset after `offset` at which a folder or a listed object starts, or infinity. */
  nextObjectOffset(offset: number): number {
    const starts = this.#parts.flatMap(({ objects, startOffset }) => [
      startOffset,
      objects.objectAt(offset)?.endOffset ?? objects.startOffset,
    ])
    return Math.min(...starts.filter((start) => start > offset))
  }

  /** Returns the error for an offset that no object holds. It is `corrupt` if a folder's unreadable last object can hold it. */
  missingError(offset: number): StoreError {
    const folder = this.#partAt(offset)?.objects
    if (folder?.isBroken && offset >= folder.endOffset)
      return new StoreError(
        'corrupt',
        `${this.store.url}/${folder.next.key} is corrupt: its header is invalid`,
      )
    return new StoreError(
      'missing',
      `${this.store.url} has no object with offset ${offset} of ${this.#label}`,
    )
  }

  /**
   * Downloads the headers of the objects that hold the offsets `[from, end)`. Yields each with the range that it
   * provides.
   * @throws StoreError `missing` or `corrupt` at the first offset that no complete object holds
   */
  async *headers(from: number, end: number): AsyncGenerator<[ObjectHeader, from: number, end: number]> {
    for (let offset = from; offset < end; ) {
      const object = this.objectAt(offset)
      const header = await readCheckedHeader(this.store, object)
      if (header.endOffset <= offset) throw this.missingError(offset)
      const nextOffset = Math.min(end, header.endOffset, object.endOffset)
      yield [header, offset, nextOffset]
      offset = nextOffset
    }
  }

  /**
   * Corrects the ages of the objects in `[from, end)` by their headers, and resolves to the offset that it has reached. The
   * listing takes an object's age from the next name, which is wrong if objects in between are missing or were discarded.
   * @throws StoreError
   */
  async confirmAges(from: number, end: number, archiveId: string): Promise<number> {
    let count = 0
    for (const { objects, startOffset, endOffset } of this.#parts)
      for (
        let offset = Math.max(from, startOffset, objects.startOffset);
        offset < Math.min(end, endOffset);
      ) {
        const object = objects.objectAt(offset)
        if (object === null) break
        if (count++ === CONFIRMED_AGES_MAX) return offset
        const header = await readHeader(this.store, object).catch(nullIfDamaged)
        // Damage must not stop retention, but an unmounted directory must.
        if (header === null) await this.store.identify(archiveId)
        else if (header.timestampMs > object.timestampMs)
          objects.correctedTimestamps.set(object.firstOffset, header.timestampMs)
        offset = object.endOffset
      }
    return end
  }

  /**
   * Visits the objects that hold records from `startOffset` on, until `visit` returns false. Returns whether it has
   * visited them all. An object that a later folder repeats in part has no size, so that no record counts twice.
   */
  every(startOffset: number, visit: (object: SegmentRetentionInfo, firstOffset: number) => boolean): boolean {
    return this.#parts.every(({ objects, endOffset: limit }) =>
      objects.every((firstOffset, end, timestampMs, bytes) => {
        const endOffset = Math.min(end, limit)
        if (endOffset <= Math.max(firstOffset, startOffset)) return true
        return visit(
          { endOffset, timestampMs, byteLength: end > limit ? 0 : bytes - HEADER_BYTES },
          firstOffset,
        )
      }),
    )
  }

  /** Returns the size of the objects that hold records from `startOffset` on. */
  byteLengthFrom(startOffset: number): number {
    const range = `${startOffset} ${this.endOffset} ${this.openFolder === null}`
    if (this.#size.range === range) return this.#size.bytes
    let bytes = 0
    this.every(startOffset, ({ byteLength }) => {
      bytes += byteLength
      return true
    })
    this.#size = { range, bytes }
    return bytes
  }
}
