import { assert, precondition } from '../../base/assert.ts'
import { objectKey, parseObjectKey, SEAL } from '../archive/folder-index.ts'
import type { ArchiveFolder, ArchiveState, ErasureMark } from '../metadata/archive-entry.ts'

/*
 * The decisions of `StatePass`, without I/O.
 *
 * A pass over a folder must prove two things. No object is missing, because an operator could put it back with the records.
 * And no upload that has timed out can still arrive, so the pass occupies ("seals") each name that such an upload can have.
 */

/** The end of a folder, as far as it is known. */
export type FolderEnd =
  /** A later folder replaces it from `offset` on. Any records beyond that belong to a discarded history. */
  | { readonly kind: 'closed'; readonly offset: number }
  /** The newest folder of a tiered partition. Its leader has confirmed that it must reach `offset`. */
  | { readonly kind: 'live'; readonly offset: number; readonly isUploading: boolean }
  /** The newest folder of a topic that is deleted or no longer tiered. Only gaps between its objects can be detected. */
  | { readonly kind: 'unknown' }

/** The last key that a later pass need not read again, and the offset up to which that key's folder has no gap. */
export type Position = Pick<Extract<ErasureMark, { kind: 'partial' }>, 'lastKey' | 'endOffset'>

/** The empty key precedes all others. */
const START: Position = { lastKey: '', endOffset: 0 }

/** The fields of an object's header that determine the name of its successor. */
interface ObjectEnd {
  readonly endOffset: number
  readonly timestampMs: number
}

/** The work of a pass for one entry of a folder's listing, or at the end of the listing. */
export type FolderStep =
  | { readonly kind: 'skip' }
  /** The earlier pass ended with this object. Read its header, and call `onResumed`. */
  | { readonly kind: 'resume'; readonly firstOffset: number }
  /** Seal the `abandoned` names, erase the object, and call `onErased` unless it has disappeared. */
  | { readonly kind: 'erase'; readonly firstOffset: number; readonly abandoned: readonly string[] }
  /** Seal the `abandoned` names. The folder is then done. */
  | { readonly kind: 'finish'; readonly abandoned: readonly string[] }
  /** No object has the offsets `[from, to)`. The pass fails. */
  | { readonly kind: 'gap'; readonly from: number; readonly to: number }

/** Returns how far a request was applied to a state's objects. A state without folders has nothing to erase. */
export function markOf(state: ArchiveState | null, { id }: { readonly id: string }): ErasureMark {
  if (!state?.folders.length) return { kind: 'done', id }
  return state.erased?.find((mark) => mark.id === id) ?? { kind: 'partial', id, ...START }
}

/** Returns whether an earlier pass has finished a folder. Passes read the folders in the order of their paths. */
export function isPassed({ path }: ArchiveFolder, { lastKey }: Position): boolean {
  return lastKey > path && !lastKey.startsWith(path)
}

/**
 * Follows the listing of one folder, in the order of its keys.
 *
 * The name of an object follows from its predecessor, so the names form a chain. A DeleteRecords during an upload starts a
 * second chain at the new start offset. Each chain can end with an abandoned upload, whose name the listing passes over.
 */
export class FolderWalk {
  /** Where a later pass can continue. */
  position: Position
  readonly #folder: ArchiveFolder
  readonly #end: FolderEnd
  readonly #requestEnd: number
  readonly #chainStarts: readonly string[]
  /** The next name of each chain, until the listing reaches or passes it. */
  readonly #expected: Set<string>
  /** The objects that were read have all offsets below this one that are not deleted. */
  #coveredEnd: number
  /** The latest key of the listing, or null after `finish` or `gap`. */
  #listedKey: string | null = ''

  /**
   * @param startOffset The partition's start offset when the pass began.
   * @param requestEnd The highest end offset of the requests.
   */
  constructor(
    folder: ArchiveFolder,
    end: FolderEnd,
    startOffset: number,
    requestEnd: number,
    position: Position,
  ) {
    assert(!isPassed(folder, position), 'an archive pass must not return to a finished folder')
    this.position = position
    this.#folder = folder
    this.#end = end
    this.#requestEnd = requestEnd
    const starts = [folder.startOffset, Math.max(folder.startOffset, startOffset)]
    this.#chainStarts = starts.map((offset) => objectKey(folder.path, offset, 0))
    this.#expected = new Set(this.#chainStarts.filter((key) => key > position.lastKey))
    this.#coveredEnd = position.lastKey.startsWith(folder.path) ? position.endOffset : folder.startOffset
  }

  /** @param startOffset The partition's current start offset. The objects below it may be missing. */
  onListed(key: string, byteLength: number, startOffset: number): FolderStep {
    assert(this.#listedKey !== null, 'an archive pass must not continue a folder after its end or a gap')
    precondition(key > this.#listedKey, 'an archive pass must visit objects in the order of their keys')
    this.#listedKey = key
    this.#expected.delete(key)
    const firstOffset = parseObjectKey(this.#folder.path, key)?.firstOffset
    const { lastKey } = this.position
    if (firstOffset === undefined || key < lastKey || byteLength === SEAL.length) return { kind: 'skip' }
    if (key === lastKey) return { kind: 'resume', firstOffset }
    // Any other folder can have a discarded history, which the requests cover at any offset.
    if (this.#end.kind === 'live' && firstOffset >= this.#requestEnd)
      return this.#finish(firstOffset, key, startOffset)
    const gap = this.#gapBefore(firstOffset, startOffset)
    return gap ?? { kind: 'erase', firstOffset, abandoned: this.#takeAbandoned(key) }
  }

  onListingEnd(startOffset: number): FolderStep {
    const end = this.#end
    // A leader that still uploads needs the name after the last object.
    const sealedEnd = isUploading(end) ? this.#coveredEnd : this.#requestEnd
    const requiredEnd = end.kind === 'unknown' ? this.#coveredEnd : end.offset
    return this.#finish(requiredEnd, objectKey(this.#folder.path, sealedEnd, 0), startOffset)
  }

  onResumed({ endOffset, timestampMs }: ObjectEnd): void {
    this.#expected.add(objectKey(this.#folder.path, endOffset, timestampMs))
  }

  onErased(key: string, object: ObjectEnd): void {
    assert(key === this.#listedKey, 'an archive pass must erase the object that it has just listed')
    this.#coveredEnd = Math.max(this.#coveredEnd, object.endOffset)
    // A pass that continues here finds only this object's chain, and those that start later.
    if ([...this.#expected].every((name) => this.#chainStarts.includes(name)))
      this.position = { lastKey: key, endOffset: this.#coveredEnd }
    this.onResumed(object)
  }

  #finish(requiredEnd: number, endKey: string, startOffset: number): FolderStep {
    this.#listedKey = null
    return (
      this.#gapBefore(requiredEnd, startOffset) ?? { kind: 'finish', abandoned: this.#takeAbandoned(endKey) }
    )
  }

  /** A draft may be incomplete, and offsets that no request covers need no proof. */
  #gapBefore(offset: number, startOffset: number): FolderStep | null {
    const from = Math.max(this.#coveredEnd, startOffset)
    const to = this.#end.kind === 'closed' ? Math.min(offset, this.#end.offset) : offset
    if (this.#folder.isDraft || from >= Math.min(to, this.#requestEnd)) return null
    this.#listedKey = null
    return { kind: 'gap', from, to }
  }

  /** There must be no gap up to `endKey`, or a seal could take the name of a missing object. */
  #takeAbandoned(endKey: string): string[] {
    const passed = [...this.#expected].filter((key) => key < endKey)
    for (const key of passed) this.#expected.delete(key)
    return passed.filter((key) => parseObjectKey(this.#folder.path, key)!.firstOffset < this.#requestEnd)
  }
}

function isUploading(end: FolderEnd): boolean {
  return end.kind === 'live' && end.isUploading
}

/**
 * Returns whether the name after a folder's last object must stay free: the leader uses it next, or it belongs to a
 * missing object that an operator may put back.
 */
export function isNextNameReserved(folder: ArchiveFolder, end: FolderEnd, listedEnd: number): boolean {
  return isUploading(end) || (!folder.isDraft && end.kind !== 'unknown' && listedEnd < end.offset)
}

/** Returns whether the cleaner has passed a name. It would never remove a seal there. */
export function isCleaned(latest: ArchiveState | null, folder: ArchiveFolder, key: string): boolean {
  if (!latest?.folders.some(({ path }) => path === folder.path)) return true
  const { firstOffset } = parseObjectKey(folder.path, key)!
  return latest.deletions.some(({ kind, offset }) => kind === 'removed' && offset > firstOffset)
}

/**
 * Returns `latest` with the progress of a pass that began with the state `passed`. A mark never moves back.
 * @param isOpen Returns whether a request still needs its mark.
 */
export function recordProgress(
  latest: ArchiveState | null,
  passed: ArchiveState,
  requests: readonly { readonly id: string }[],
  position: Position | 'done',
  isOpen: (id: string) => boolean,
): ArchiveState | null {
  if (latest === null || latest.folders.at(-1)?.path !== passed.folders.at(-1)?.path) return latest
  // A draft that has started meanwhile was neither erased nor sealed.
  const paths = new Set(passed.folders.map(({ path }) => path))
  if (latest.folders.some(({ path }) => !paths.has(path))) return latest
  const advanced = requests.flatMap(({ id }): ErasureMark[] => {
    const mark = markOf(latest, { id })
    if (mark.kind === 'done') return []
    if (position === 'done') return [{ kind: 'done', id }]
    const { lastKey, endOffset } = position
    return lastKey > mark.lastKey ? [{ kind: 'partial', id, lastKey, endOffset }] : []
  })
  if (advanced.length === 0) return latest
  const isKept = ({ id }: ErasureMark) => isOpen(id) && !advanced.some((mark) => mark.id === id)
  return { ...latest, erased: [...(latest.erased?.filter(isKept) ?? []), ...advanced] }
}
