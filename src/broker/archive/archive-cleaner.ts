import { rethrowAssertion } from '../../base/assert.ts'
import { chunksOf } from '../../base/collections.ts'
import { expiryMs } from '../../base/environment.ts'
import { messageOf } from '../../base/errors.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import { isRetentionHeld } from '../metadata/retention-hold.ts'
import { isWriteFenced } from '../metadata/write-fence.ts'
import type { ArchiveContext } from './archive-context.ts'
import { EVERYTHING, planRemoval, type Removal, recordDeletion, recordRemoval } from './archive-deletions.ts'
import { expectedArchiveId } from './archive-identity.ts'
import type { ObjectLocation } from './archive-object.ts'
import {
  type ArchiveFolder,
  type ArchiveState,
  archiveStateNames,
  archiveStateOf,
  tieredPartitionsOf,
  updateArchiveState,
  validStateOf,
  writerOf,
} from './archive-state.ts'
import type { ArchiveStore } from './archive-store.ts'
import { removeObsoleteErasures } from './archived-erasures.ts'
import { endOffsetOf, listFolder, SEAL } from './folder-index.ts'

const CONCURRENT_DELETIONS = 8

/**
 * Removes the objects whose records were deleted at least `delayMs` ago, so that older backups stay complete. Runs
 * on the controller. It acts only on committed start offsets, so a second controller does no harm.
 */
export async function cleanArchive(context: ArchiveContext, delayMs: number): Promise<void> {
  const { metadata, environment, failures, log } = context
  if (!metadata.isActiveController || !(await metadata.barrier.pass())) return
  await cleanErasures(context).catch((error: unknown) => {
    rethrowAssertion(error)
    failures.delete++
    log.log('error', 'failed to remove expired erasure requests from the archive', {
      reason: messageOf(error),
    })
  })
  const liveNames = new Set(Array.from(tieredPartitionsOf(metadata.image), ({ name }) => name))
  const timeSlice = new TimeSlice(environment)
  for (const name of archiveStateNames(metadata.image)) {
    // The standby that replaces a fenced cluster reads the same objects. The time is 0 while the clock is not trusted.
    if (!metadata.isActiveController || isWriteFenced(metadata.image) || expiryMs(environment) === 0) return
    if (isRetentionHeld(metadata.image)) return
    try {
      await cleanPartition(context, name, liveNames.has(name), delayMs)
    } catch (error) {
      rethrowAssertion(error)
      failures.delete++
      const fields = { topic: validStateOf(metadata.image, name)?.topic ?? '', reason: messageOf(error) }
      log.log('error', 'failed to remove expired objects from the archive', fields)
    }
    if (timeSlice.isExpired) await timeSlice.next()
  }
}

/** The `KeptErasures.version` for which the obsolete copies of requests were last removed. */
const cleanedVersions = new WeakMap<ArchiveContext, number>()

/** Lists the archived erasure requests once after the start, which can be a rollback, and after each change. */
async function cleanErasures(context: ArchiveContext): Promise<void> {
  const { erasures, store, metadata } = context
  const { version } = erasures
  const archiveId = expectedArchiveId(metadata.image)
  if (archiveId === null || cleanedVersions.get(context) === version) return
  await store.identify(archiveId)
  await removeObsoleteErasures(context)
  cleanedVersions.set(context, version)
}

async function cleanPartition(
  context: ArchiveContext,
  name: string,
  isLive: boolean,
  delayMs: number,
): Promise<void> {
  const { metadata, environment } = context
  const startOffsetOf = (state: ArchiveState) => (isLive ? state.startOffset : EVERYTHING)
  await updateArchiveState(
    metadata,
    name,
    (state) => state && recordDeletion(state, startOffsetOf(state), environment.wallMs(), delayMs),
  )
  const state = archiveStateOf(metadata.image, name)
  const removal = state && planRemoval(state, startOffsetOf(state), expiryMs(environment) - delayMs)
  if (state === null || removal === null) return
  const cleaned = await cleanFolders(context, state.archiveId, removal)
  await updateArchiveState(metadata, name, (latest) => latest && recordRemoval(latest, removal, cleaned))
}

/** Deletes the objects of a removal, and resolves to the folders in which it has done so. */
async function cleanFolders(
  { metadata, store }: ArchiveContext,
  archiveId: string | null,
  { deletion, folders }: Removal,
): Promise<Removal['folders']> {
  const cleaned: Removal['folders'][number][] = []
  for (const entry of folders) {
    await store.identify(archiveId)
    // After a restore, the original cluster can still need the objects. After an adoption, the adopter does.
    if ((await store.ownerOf(writerOf(entry.folder))) !== metadata.image.clusterId) continue
    await removeObjects(store, entry.folder, entry.isWhole ? EVERYTHING : deletion.offset)
    // A directory that was unmounted meanwhile has listed nothing.
    await store.identify(archiveId)
    cleaned.push(entry)
  }
  return cleaned
}

/** Deletes the objects of a folder that end at or below `offset`. */
async function removeObjects(store: ArchiveStore, { path }: ArchiveFolder, offset: number): Promise<void> {
  // A late upload of a deposed leader can start within an object, so the next name proves its end only if it is corrupt.
  const remove = async (object: ObjectLocation, hasSuccessor: boolean) => {
    const end = offset === EVERYTHING ? offset : await endOffsetOf(store, object)
    if (end < 0 ? hasSuccessor : end <= offset) await store.delete(object.key)
  }
  /** The objects with the highest first offset so far. Only their headers show where they end. */
  const newest: ObjectLocation[] = []
  for await (const page of listFolder(store, path, offset + 1)) {
    const expired: ObjectLocation[] = []
    for (const { key, byteLength, firstOffset } of page) {
      // A seal can lie within an object, so it is no successor.
      if (firstOffset !== newest[0]?.firstOffset && byteLength !== SEAL.length)
        expired.push(...newest.splice(0))
      newest.push({ key, firstOffset })
    }
    for (const chunk of chunksOf(expired, CONCURRENT_DELETIONS))
      await Promise.all(chunk.map((object) => remove(object, true)))
  }
  for (const object of newest) if (object.firstOffset < offset) await remove(object, false)
}
