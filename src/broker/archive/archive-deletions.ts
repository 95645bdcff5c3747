import { assert, precondition } from '../../base/assert.ts'
import type { ArchiveDeletion, ArchiveFolder, ArchiveState } from '../metadata/archive-entry.ts'

/** The start offset of a partition that was deleted, or whose tiering was turned off. */
export const EVERYTHING = Number.MAX_SAFE_INTEGER
/** How many start offsets are recorded per delay. Objects can outlast the delay by this fraction of it. */
const STEPS_PER_DELAY = 8
/** The earlier deletions that a state keeps. More accumulate only while their objects cannot be removed. */
const EARLIER_DELETIONS_MAX = 2 * STEPS_PER_DELAY

type WaitingDeletion = Extract<ArchiveDeletion, { kind: 'waiting' }>

/** The objects that the cleaner removes for one deletion whose delay has passed. */
export interface Removal {
  readonly deletion: WaitingDeletion
  /** If `isWhole` is false, only the folder's objects that end at or below the deletion's offset are removed. */
  readonly folders: readonly { readonly folder: ArchiveFolder; readonly isWhole: boolean }[]
}

/**
 * Returns the state with a new deletion if the start offset has moved, and the last deletion is not recent.
 * @param startOffset The partition's start offset, or `EVERYTHING`.
 */
export function recordDeletion(
  state: ArchiveState,
  startOffset: number,
  wallMs: number,
  delayMs: number,
): ArchiveState {
  const nowMs = Math.floor(wallMs)
  const last = state.deletions.at(-1)
  const ageMs = last?.kind === 'waiting' ? nowMs - last.sinceMs : Number.POSITIVE_INFINITY
  const isNew = startOffset > (last?.offset ?? 0) && ageMs >= delayMs / STEPS_PER_DELAY
  // A clock that was far ahead must not keep the objects forever.
  const isInFuture = ageMs < -delayMs
  if (!isNew && !isInFuture) return state
  const earlier = state.deletions.filter((each) => each.kind === 'removed' || each.sinceMs <= nowMs)
  const added: ArchiveDeletion = { kind: 'waiting', offset: startOffset, sinceMs: nowMs }
  return { ...state, deletions: [...earlier.slice(0, EARLIER_DELETIONS_MAX), added] }
}

/**
 * Returns the removal for the latest deletion that was recorded by `dueMs`, or null if there is nothing to do.
 * @param startOffset The partition's start offset, or `EVERYTHING`.
 * @throws Error if the deletion covers records that clients can read. A forged backup can have such a state.
 */
export function planRemoval(state: ArchiveState, startOffset: number, dueMs: number): Removal | null {
  const deletion = state.deletions.findLast((each) => each.kind === 'removed' || each.sinceMs <= dueMs)
  if (deletion?.kind !== 'waiting') return null
  const { offset } = deletion
  precondition(
    offset <= startOffset,
    `the archive state has a deletion up to offset ${offset}, but the partition starts at ${startOffset}`,
  )
  const folders = state.folders
    .map((folder) => ({ folder, isWhole: offset >= (folder.endOffset ?? EVERYTHING) }))
    .filter(({ folder, isWhole }) => isWhole || offset > folder.startOffset)
  return { deletion, folders }
}

/**
 * Returns the state after a removal, or null if nothing of the partition remains.
 * @param latest The current state, which can differ from the one that `removal` was planned for.
 * @param cleaned The entries of `removal.folders` whose objects were removed. The others belong to another cluster.
 */
export function recordRemoval(
  latest: ArchiveState,
  removal: Removal,
  cleaned: Removal['folders'],
): ArchiveState | null {
  assert(
    cleaned.every((entry) => removal.folders.includes(entry)),
    'the cleaner must remove only the objects of a due deletion',
  )
  const { offset, sinceMs } = removal.deletion
  const position = latest.deletions.findLastIndex(
    (each) => each.kind === 'waiting' && each.offset === offset && each.sinceMs === sinceMs,
  )
  // Another controller has recorded the removal, or a leader has cancelled the deletion with a new folder.
  if (position < 0) return latest
  const isComplete = cleaned.length === removal.folders.length
  const emptied = new Set(cleaned.filter(({ isWhole }) => isWhole).map(({ folder }) => folder.path))
  // A restored cluster repeats the removal until it adopts the archive. That must not write to the metadata each time.
  if (!isComplete && position === 0 && emptied.size === 0) return latest
  const folders = latest.folders.filter(({ path }) => !emptied.has(path))
  // Erasure finds the objects of a deleted topic through its state, so the state stays while a folder remains.
  if (offset === EVERYTHING && folders.length === 0) return null
  const first: ArchiveDeletion = isComplete ? { kind: 'removed', offset } : removal.deletion
  return { ...latest, folders, deletions: [first, ...latest.deletions.slice(position + 1)] }
}
