import { rethrowAssertion } from '../../base/assert.ts'
import { chunksOf } from '../../base/collections.ts'
import { expiryMs } from '../../base/environment.ts'
import { messageOf } from '../../base/errors.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { isStoreError } from '../../storage/objects/object-store.ts'
import { ARCHIVE_STATES } from '../metadata/archive-entry.ts'
import { isWriteFenced } from '../metadata/write-fence.ts'
import type { ArchiveContext } from './archive-context.ts'
import { type ObjectLocation, readHeader } from './archive-object.ts'
import {
  type ArchiveFolder,
  type ArchiveState,
  archiveStateNames,
  archiveStateOf,
  tieredPartitionsOf,
  updateArchiveState,
  writerOf,
} from './archive-state.ts'
import type { ArchiveStore } from './archive-store.ts'
import { parseObjectKey } from './folder-index.ts'

/** The start offset of a partition that was deleted, or whose tiering was turned off. */
const EVERYTHING = Number.MAX_SAFE_INTEGER
/** How many start offsets are recorded per delay. Objects can outlast the delay by this fraction of it. */
const STEPS_PER_DELAY = 8
const CONCURRENT_DELETIONS = 8
/** The time of a step whose objects are gone. The step stays, to show that its offset needs no further one. */
const DONE = 0

/**
 * Removes the objects whose records were deleted at least `delayMs` ago, so that older backups stay complete. Runs
 * on the controller. It acts only on committed start offsets, so a second controller does no harm.
 */
export async function cleanArchive(context: ArchiveContext, delayMs: number): Promise<void> {
  const { metadata, environment, failures, log } = context
  if (!metadata.isActiveController || archiveStateNames(metadata.image).length === 0) return
  if (!(await metadata.barrier.pass())) return
  const liveNames = new Set(Array.from(tieredPartitionsOf(metadata.image), ({ name }) => name))
  const timeSlice = new TimeSlice(environment)
  for (const name of archiveStateNames(metadata.image)) {
    if (!metadata.isActiveController || isWriteFenced(metadata.image) || expiryMs(environment) === 0) return
    try {
      await updateArchiveState(
        metadata,
        name,
        (state) =>
          state &&
          recordDeletion(
            state,
            liveNames.has(name) ? state.startOffset : EVERYTHING,
            environment.wallMs(),
            delayMs,
          ),
      )
      await removeDueObjects(context, name, expiryMs(environment) - delayMs)
    } catch (error) {
      rethrowAssertion(error)
      failures.delete++
      const topic = ARCHIVE_STATES.isInvalid(metadata.image, name)
        ? ''
        : (archiveStateOf(metadata.image, name)?.topic ?? '')
      const fields = { topic, reason: messageOf(error) }
      log.log('error', 'failed to remove expired objects from the archive', fields)
    }
    if (timeSlice.isExpired) await timeSlice.next()
  }
}

/** Returns the state with a new step in `deletions` if the start offset has moved, and the last step is not recent. */
function recordDeletion(state: ArchiveState, offset: number, wallMs: number, delayMs: number): ArchiveState {
  const nowMs = Math.floor(wallMs)
  const [lastOffset, lastMs] = state.deletions.at(-1) ?? [0, Number.NEGATIVE_INFINITY]
  // A clock that was far ahead must not keep the objects forever.
  const isInFuture = lastMs > nowMs + delayMs
  if (!isInFuture && (offset <= lastOffset || nowMs - lastMs < delayMs / STEPS_PER_DELAY)) return state
  const past = state.deletions.filter(([, atMs]) => atMs <= nowMs)
  return { ...state, deletions: [...past.slice(0, 2 * STEPS_PER_DELAY), [offset, nowMs]] }
}

async function removeDueObjects(
  { metadata, store }: ArchiveContext,
  name: string,
  dueMs: number,
): Promise<void> {
  const state = archiveStateOf(metadata.image, name)
  const step = state?.deletions.findLast(([, atMs]) => atMs <= dueMs)
  if (state === null || step === undefined || step[1] === DONE) return
  const [offset, atMs] = step
  const emptied = new Set<string>()
  let isDone = true
  for (const folder of state.folders) {
    const isExpired = offset >= (folder.endOffset ?? EVERYTHING)
    if (!isExpired && offset <= folder.startOffset) continue
    await store.identify(state.archiveId)
    if ((await store.ownerOf(writerOf(folder))) !== metadata.image.clusterId) {
      isDone = false
      continue
    }
    await removeObjects(store, folder, isExpired ? EVERYTHING : offset)
    await store.identify(state.archiveId)
    if (isExpired) emptied.add(folder.path)
  }
  await updateArchiveState(metadata, name, (latest) => {
    const position =
      latest?.deletions.findLastIndex((other) => other[0] === offset && other[1] === atMs) ?? -1
    if (latest === null || position < 0 || (!isDone && position === 0 && emptied.size === 0)) return latest
    const folders = latest.folders.filter(({ path }) => !emptied.has(path))
    if (offset === EVERYTHING && folders.length === 0) return null
    return {
      ...latest,
      folders,
      deletions: [[offset, isDone ? DONE : atMs], ...latest.deletions.slice(position + 1)],
    }
  })
}

/** Deletes the objects of a folder that end at or below `offset`. */
async function removeObjects(store: ArchiveStore, { path }: ArchiveFolder, offset: number): Promise<void> {
  /** The objects with the highest first offset so far. They end at or below the first offset of the next one. */
  let newest: ObjectLocation[] = []
  for await (const page of store.scan(path)) {
    const expired: ObjectLocation[] = []
    let isPastOffset = false
    for (const { key } of page) {
      const firstOffset = parseObjectKey(path, key)?.firstOffset
      if (firstOffset === undefined) continue
      isPastOffset = firstOffset > offset
      if (isPastOffset) break
      if (firstOffset !== newest[0]?.firstOffset) expired.push(...newest.splice(0))
      newest.push({ key, firstOffset })
    }
    for (const chunk of chunksOf(expired, CONCURRENT_DELETIONS))
      await Promise.all(chunk.map(({ key }) => store.delete(key)))
    if (isPastOffset) break
  }
  if (offset < EVERYTHING) newest = await endingBy(store, newest, offset)
  for (const { key } of newest) await store.delete(key)
}

/** Returns the objects whose header shows that they end at or below `offset`. */
async function endingBy(store: ArchiveStore, objects: readonly ObjectLocation[], offset: number) {
  const found: ObjectLocation[] = []
  for (const object of objects.filter(({ firstOffset }) => firstOffset < offset))
    try {
      if ((await readHeader(store, object)).endOffset <= offset) found.push(object)
    } catch (error) {
      if (!isStoreError(error, 'missing', 'corrupt')) throw error
    }
  return found
}
