import { chunksOf, partitionPoint } from '../../base/collections.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { formatFileOffset } from '../../storage/files/file-names.ts'
import { isStoreError } from '../../storage/objects/object-store.ts'
import { nullIfDamaged, type ObjectHeader, type ObjectLocation, readHeader } from './archive-object.ts'
import type { ArchiveFolder } from './archive-state.ts'
import type { ArchiveStore } from './archive-store.ts'

/**
 * An object's name is `FIRST_OFFSET.TIMESTAMP`, with the timestamp of the previous object. Every leader thus chooses
 * the same name for the next object, and a listing shows the offsets, size and age of all objects but the last.
 */
const OBJECT_NAME = /^(\d{20})\.(0|[1-9]\d{0,15})$/

/** How many objects before a DeleteRecords are checked for overlaps. Each deposed leader can add one. */
const OVERLAPS_MAX = 4
const PAGE_OBJECTS_MAX = 1_000

/** The content of an object that only occupies a name, so that a late upload fails. No object with records is that short. */
export const SEAL = Buffer.from('sealed\n')

/** An object as the listing of its folder describes it. */
export interface ArchivedObject extends ObjectLocation {
  /** The first offset of the next object. The header has a lower end offset if objects are missing. */
  readonly endOffset: number
  readonly timestampMs: number
  readonly byteLength: number
}

type Source = Pick<ArchiveStore, 'url' | 'get' | 'scan' | 'environment'>

export function objectKey(path: string, firstOffset: number, previousTimestampMs: number): string {
  return `${path}${formatFileOffset(firstOffset)}.${previousTimestampMs}`
}

/** Returns the numbers in the name of a folder's object, or null for an object that no broker has written. */
export function parseObjectKey(path: string, key: string) {
  const [, firstOffset, timestampMs] = OBJECT_NAME.exec(key.slice(path.length))?.map(Number) ?? []
  const isValid = Number.isSafeInteger(firstOffset) && Number.isSafeInteger(timestampMs)
  return isValid ? { firstOffset: firstOffset!, previousTimestampMs: timestampMs! } : null
}

/**
 * Yields the objects of a folder that start below `endOffset`, in the order of their keys. A store can list them in any
 * order, so this first reads the whole listing. It holds only the numbers of each object, not its key.
 */
export async function* listFolder(store: Source, path: string, endOffset = Number.POSITIVE_INFINITY) {
  const offsets: number[] = []
  const timestamps: number[] = []
  const byteLengths: number[] = []
  for await (const page of store.scan(path))
    for (const { key, byteLength } of page) {
      const name = parseObjectKey(path, key)
      if (name === null || name.firstOffset >= endOffset) continue
      offsets.push(name.firstOffset)
      timestamps.push(name.previousTimestampMs)
      byteLengths.push(byteLength)
    }
  const compare = (a: number, b: number) =>
    offsets[a]! - offsets[b]! || (`${timestamps[a]}` < `${timestamps[b]}` ? -1 : 1)
  const timeSlice = new TimeSlice(store.environment)
  for (const chunk of chunksOf(offsets.map((_, index) => index).sort(compare), PAGE_OBJECTS_MAX))
    yield await timeSlice.map(chunk, (index) => ({
      key: objectKey(path, offsets[index]!, timestamps[index]!),
      firstOffset: offsets[index]!,
      previousTimestampMs: timestamps[index]!,
      byteLength: byteLengths[index]!,
    }))
}

/** Returns the cluster, the topic ID and the partition in the key of an object, or in the path of its folder. */
export function partitionOfKey(key: string): { writer: string; topicId: string; partition: number } {
  const [writer = '', topicId = '', partition] = key.split('/')
  return { writer, topicId, partition: Number(partition) }
}

/** Resolves to the end of an object, or to -1 if it is corrupt or gone. After erasure, its size does not show that. */
export async function endOffsetOf(store: Source, location: ObjectLocation): Promise<number> {
  return (await readHeader(store, location).catch(nullIfDamaged))?.endOffset ?? -1
}

/** The objects of one folder, in offset order. It needs 24 bytes of memory per object. */
export class FolderIndex {
  readonly path: string
  /** The leader epoch of the last offset, or null if the header of the last object was not read. */
  lastEpoch: number | null = null
  /** Whether the last object is corrupt, so that its end is unknown. The index then omits it. */
  isBroken = false
  /** The keys that hold a `SEAL`. The index omits them. */
  readonly sealedKeys = new Set<string>()
  /** These two hold the name of each object, and then the name of the next one. */
  readonly #firstOffsets: number[] = []
  readonly #previousTimestamps: number[] = []
  readonly #byteLengths: number[] = []
  /** By first offset, the timestamps of the objects that are newer than the name of their successor shows. */
  readonly correctedTimestamps = new Map<number, number>()

  private constructor(path: string) {
    this.path = path
  }

  /** Returns the index of a folder without objects. */
  static empty({ path, startOffset }: ArchiveFolder): FolderIndex {
    const index = new FolderIndex(path)
    index.#addName(startOffset, 0)
    return index
  }

  /**
   * Lists the objects of a folder that start before its end offset.
   * @param startOffset The partition's start offset, if known. Objects can overlap only in a folder with deleted records.
   * @throws StoreError
   */
  static async load(
    store: Source,
    folder: ArchiveFolder,
    startOffset = Number.POSITIVE_INFINITY,
  ): Promise<FolderIndex> {
    const index = new FolderIndex(folder.path)
    await index.#list(store, folder.endOffset ?? Number.POSITIVE_INFINITY)
    if (startOffset > folder.startOffset) await index.#dropNested(store, folder)
    if (index.#firstOffsets.length === 0) index.#addName(folder.startOffset, 0)
    else {
      // The listed size, unlike that in the header, shows that the object was truncated.
      const byteLength = index.#byteLengths.pop()!
      try {
        index.add({ ...(await readHeader(store, index.next)), byteLength })
      } catch (error) {
        if (!isStoreError(error, 'corrupt')) throw error
        index.isBroken = true
      }
    }
    return index
  }

  /** Ignores the names from `endOffset` on. After a DeleteRecords, they lack the timestamp of the previous object. */
  async #list(store: Source, endOffset: number): Promise<void> {
    for await (const page of listFolder(store, this.path, endOffset))
      for (const { key, byteLength, firstOffset, previousTimestampMs } of page) {
        if (byteLength === SEAL.length) {
          this.sealedKeys.add(key)
          continue
        }
        // A deposed leader has finished an upload late. The object with more offsets has all records of the other.
        if (firstOffset === this.#firstOffsets.at(-1)) {
          const end = await endOffsetOf(store, { key, firstOffset })
          if (end <= (await endOffsetOf(store, this.next))) continue
          for (const list of [this.#firstOffsets, this.#previousTimestamps, this.#byteLengths]) list.pop()
        }
        this.#addName(firstOffset, previousTimestampMs)
        this.#byteLengths.push(byteLength)
      }
  }

  /**
   * Omits the objects that lie within an earlier one, if they would hide its last records. After a DeleteRecords, a leader
   * continues at the start offset with the timestamp 0, and an upload of another leader can span that offset. Only the
   * latest such name matters, because the records before it are deleted. The cleaner may have removed its object.
   */
  async #dropNested(store: Source, folder: ArchiveFolder): Promise<void> {
    const offsets = this.#firstOffsets
    const restart = Math.max(0, this.#previousTimestamps.lastIndexOf(0))
    const restartOffset = offsets[restart]!
    let longest = { index: -1, end: -1 }
    for (
      let index = Math.max(0, restart - OVERLAPS_MAX);
      index < offsets.length && offsets.length > 1;
      index++
    ) {
      const firstOffset = offsets[index]!
      if (firstOffset > restartOffset && firstOffset >= longest.end) return
      const end = await endOffsetOf(store, { key: this.#keyAt(index), firstOffset })
      if (end > longest.end) longest = { index, end }
      const neededEnd = Math.min(longest.end, offsets[index + 1] ?? folder.endOffset ?? longest.end)
      if (end < 0 || end >= neededEnd) continue
      for (const list of [offsets, this.#previousTimestamps, this.#byteLengths])
        list.splice(longest.index + 1, index - longest.index)
      index = longest.index
    }
  }

  #addName(firstOffset: number, previousTimestampMs: number): void {
    this.#firstOffsets.push(firstOffset)
    this.#previousTimestamps.push(previousTimestampMs)
  }

  get startOffset(): number {
    return this.#firstOffsets[0]!
  }

  get endOffset(): number {
    return this.#firstOffsets.at(-1)!
  }

  /** The location of the object that continues the folder. */
  get next(): ObjectLocation {
    return { key: this.#keyAt(this.#firstOffsets.length - 1), firstOffset: this.endOffset }
  }

  /** Adds the object that is stored at `next`. */
  add({ endOffset, timestampMs, byteLength, lastEpoch }: ObjectHeader): void {
    this.#byteLengths.push(byteLength)
    this.#addName(endOffset, timestampMs)
    this.lastEpoch = lastEpoch
  }

  /** Drops the objects that end at or below `offset`. If that is beyond the end, the folder continues there. */
  trimBelow(offset: number): void {
    if (offset > this.endOffset) {
      this.#addName(offset, 0)
      this.#byteLengths.push(0)
      this.lastEpoch = null
    }
    const count = this.#indexAt(offset)
    if (count <= 0) return
    for (const list of [this.#firstOffsets, this.#previousTimestamps, this.#byteLengths])
      list.splice(0, count)
  }

  /** Returns the object whose range in the listing contains `offset`, or null. */
  objectAt(offset: number): ArchivedObject | null {
    const index = this.#indexAt(offset)
    if (index < 0 || index === this.#byteLengths.length) return null
    return {
      key: this.#keyAt(index),
      firstOffset: this.#firstOffsets[index]!,
      endOffset: this.#firstOffsets[index + 1]!,
      timestampMs: this.#timestampAt(index),
      byteLength: this.#byteLengths[index]!,
    }
  }

  /** Visits the objects in order until `visit` returns false. Returns whether it has visited them all. */
  every(
    visit: (firstOffset: number, endOffset: number, timestampMs: number, byteLength: number) => boolean,
  ): boolean {
    const offsets = this.#firstOffsets
    return this.#byteLengths.every((byteLength, index) =>
      visit(offsets[index]!, offsets[index + 1]!, this.#timestampAt(index), byteLength),
    )
  }

  #timestampAt(index: number): number {
    return this.correctedTimestamps.get(this.#firstOffsets[index]!) ?? this.#previousTimestamps[index + 1]!
  }

  #indexAt(offset: number): number {
    return partitionPoint(this.#firstOffsets, (firstOffset) => firstOffset <= offset) - 1
  }

  #keyAt(index: number): string {
    return objectKey(this.path, this.#firstOffsets[index]!, this.#previousTimestamps[index]!)
  }
}
