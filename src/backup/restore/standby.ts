import { startStopwatch } from '../../base/stopwatch.ts'
import { sleep } from '../../base/timing.ts'
import { uuidFromRandom, uuidToString } from '../../base/uuid.ts'
import { readMetaProperties } from '../../storage/directory/directory-identity.ts'
import { readFileIfExists, replaceFileAtomically } from '../../storage/files/file-system.ts'
import { isStorageError, StorageError } from '../../storage/files/storage-error.ts'
import { isStoreError, StoreError, UnsupportedStoreError } from '../../storage/objects/object-store.ts'
import type { BackupManifest, ManifestHeader } from '../repository/manifest.ts'
import { claimPromotion, PromotedError, readPromotion, throwIfPromoted } from '../repository/promotion.ts'
import { RejectionTimer } from '../repository/rejection-timer.ts'
import type { Repository } from '../repository/repository.ts'
import {
  beginRestore,
  checkSuccessor,
  type Restore,
  type RestoreResult,
  type RestoreTarget,
  withRestore,
} from './restore.ts'
import { readProgress } from './restore-progress.ts'
import { publishStatus, StandbyLag, type StandbyStatus } from './standby-lag.ts'

/** The ID of the new cluster. It is chosen by the promotion, so that copies of a standby's directory differ. */
const PROMOTION_ID_NAME = 'promotion-id'
/** Holds `drill` or `real` once the promotion may proceed. The follower then releases the directory. */
const PROMOTION_STARTED_NAME = 'promotion-started'
const PROMOTION_LOCK_NAME = '.promotion-lock'
/** The interval at which a follower checks for a new backup. */
const POLL_INTERVAL_MS = 1_000
/** The interval at which a follower and a promotion check for each other. */
const HANDOVER_INTERVAL_MS = 100
/** How often a promotion starts again because the backup that it was reading has been pruned. */
const PROMOTION_ATTEMPTS_MAX = 3

interface FollowOptions extends RestoreTarget {
  /** Opens the repository. It is called again until the repository has a backup. */
  readonly openRepository: () => Promise<Repository>
  /** The `node.id` for a new standby. */
  readonly nodeId: number
  readonly signal: AbortSignal
  /** Called after each check of the repository, with the backup that the directory last was equal to. */
  readonly onPoll: (
    applied: ManifestHeader | null,
    error: StoreError | null,
    lagMs: number | null,
  ) => Promise<void>
  /** Called if a new standby may not write to the repository, as a promotion must. */
  readonly onReadOnly?: (error: StoreError) => void
  /** Called twice per second, also during a long copy. */
  readonly onStatus?: (status: StandbyStatus) => Promise<void>
}

/** @throws StoreError `missing` if the repository has no backup */
export async function newestBackup(
  repository: Repository,
  known: BackupManifest | null = null,
): Promise<BackupManifest> {
  const backup = await repository.latest(known)
  if (backup === null) throw new StoreError('missing', `no backup found in ${repository.store.url}`)
  return backup
}

async function readText({ fileSystem, path }: RestoreTarget, name: string): Promise<string | null> {
  return (await readFileIfExists(fileSystem, `${path}/${name}`))?.toString() ?? null
}

/**
 * Applies each new backup to a standby's data directory, until `signal` aborts or a promotion takes the
 * directory over. Retries after repository errors, once the directory exists.
 * @throws StoreError `rejected` if the repository keeps rejecting requests
 * @throws PromotedError if another standby was promoted
 * @throws StorageError if the directory is neither empty nor a standby, or cannot be written
 */
export async function followRepository(options: FollowOptions): Promise<'stopped' | 'promoted'> {
  const { fileSystem, path, environment, signal, onPoll } = options
  const isPromoted = async () => (await readText(options, PROMOTION_STARTED_NAME)) !== null
  let repository: Repository | null = null
  if ((await readProgress(fileSystem, path))?.isStandby !== true) {
    repository = await options.openRepository()
    await throwIfPromoted(repository.store)
    const backup = await newestBackup(repository)
    await repository.store.probe().catch((error: unknown) => {
      // An operator can withhold the permission to write until a failover.
      if (error instanceof UnsupportedStoreError || !isStoreError(error, 'rejected')) throw error
      options.onReadOnly?.(error)
    })
    await beginRestore({ ...options, store: repository.store, backup }, true)
  } else if (await isPromoted()) return 'promoted'
  let applied: BackupManifest | null = null
  const lag = new StandbyLag()
  const poll = async (restore: Restore): Promise<StoreError | null> => {
    try {
      // Without a backup, an encrypted repository has no data key yet, as after a failed mount.
      const opened = repository ?? (await options.openRepository())
      const age = startStopwatch(environment)
      const backup = await newestBackup(opened, applied)
      if (backup !== applied) await restore.apply(opened.store, backup)
      repository = opened
      applied = backup
      lag.onApplied(backup, age)
      await throwIfPromoted(opened.store)
      return null
    } catch (error) {
      if (error === signal.reason) return null
      if (error instanceof PromotedError) {
        if (error.promotion.newClusterId === (await readText(options, PROMOTION_ID_NAME))) return null
      } else if (error instanceof StoreError && (error.kind !== 'rejected' || repository !== null))
        return error
      throw error
    }
  }
  const onProgress = (doneBytes: number): void => {
    signal.throwIfAborted()
    options.onProgress?.(doneBytes)
  }
  const rejections = new RejectionTimer()
  const follow = async (restore: Restore) => {
    for (let nextPollMs = 0; !signal.aborted; await sleep(environment, HANDOVER_INTERVAL_MS, signal)) {
      if (await isPromoted()) return 'promoted'
      if (environment.monotonicMs() < nextPollMs) continue
      nextPollMs = environment.monotonicMs() + POLL_INTERVAL_MS
      const error = await poll(restore)
      if (rejections.isFinal(error, environment.monotonicMs())) throw error
      await onPoll(applied, error, lag.status.lagMs)
    }
    return 'stopped'
  }
  return withRestore({ ...options, onProgress }, async (restore) => {
    const ended = new AbortController()
    const published = publishStatus(options, lag, ended.signal, options.onStatus)
    try {
      return await follow(restore)
    } finally {
      ended.abort()
      await published
    }
  })
}

/** A promotion that can still be given up. */
export interface PendingPromotion {
  /** The ID of the cluster that the standby follows. */
  readonly oldClusterId: string
  /** The ID that an earlier attempt has chosen for the new cluster, or null. */
  readonly storedId: string | null
  /** Chooses and stores the ID of the new cluster, unless an earlier attempt has. */
  reserveId(): Promise<string>
}

export interface PromoteOptions extends RestoreTarget {
  readonly repository: Repository
  /** If true, the repository gets no promotion object, so the primary and other standbys are unaffected. */
  readonly isDrill: boolean
  /** Called before the irreversible step, unless an earlier attempt has taken it. It throws to prevent that step. */
  readonly approve: (pending: PendingPromotion) => Promise<void>
  /** Called while the follower still has the directory locked. */
  readonly onLocked: (error: StorageError) => void
}

/**
 * Turns a standby's directory into that of a new cluster, with the newest backup. After a failure or a crash,
 * call it again. Resolves to null if an earlier call has already finished.
 * @throws PromotedError if another standby was promoted
 */
export async function promoteStandby(options: PromoteOptions): Promise<RestoreResult | null> {
  const { fileSystem, path, environment, onLocked } = options
  if (!options.isDrill && (await readText(options, PROMOTION_STARTED_NAME)) === 'drill')
    throw new StorageError('exists', path, 'this directory was used for a drill: promote another standby')
  const progress = await readProgress(fileSystem, path)
  if (progress?.isStandby !== true) {
    const clusterId = await readText(options, PROMOTION_ID_NAME)
    if (clusterId !== null && clusterId === (await readMetaProperties(fileSystem, path))?.clusterId)
      return null
    throw notStandbyError(path)
  }
  const lock = await lockPromotion(options)
  try {
    const clusterId = await startPromotion(options, progress.backup)
    for (; ; await sleep(environment, HANDOVER_INTERVAL_MS)) {
      try {
        return await withRestore(options, async (restore) => {
          if (restore.progress.outcome === null) await decideOnNewest(options.repository, restore, clusterId)
          return restore.finish()
        })
      } catch (error) {
        if (!isStorageError(error, 'locked')) throw error
        onLocked(error as StorageError)
      }
    }
  } finally {
    lock.release()
  }
}

function notStandbyError(path: string): StorageError {
  return new StorageError(
    'missing',
    path,
    'not a standby, or already promoted: to create a standby, run millrace backup restore --follow',
  )
}

/** Keeps other promotions of this directory out. @throws StorageError `locked` */
export function lockPromotion({ fileSystem, path }: RestoreTarget) {
  return fileSystem.lock(`${path}/${PROMOTION_LOCK_NAME}`, 'another promotion\n')
}

/** Returns the last backup that a standby has begun to apply. @throws StorageError if the directory is no standby */
export async function readStandbyBackup({ fileSystem, path }: RestoreTarget): Promise<ManifestHeader> {
  const progress = await readProgress(fileSystem, path)
  if (progress?.isStandby !== true) throw notStandbyError(path)
  return progress.backup
}

/** Returns the ID that an attempt to promote this directory has chosen for the new cluster, or null. */
export function readPromotionId(target: RestoreTarget): Promise<string | null> {
  return readText(target, PROMOTION_ID_NAME)
}

/** Gives up the ID of the new cluster, so that a claim that still reaches the repository is never completed. */
export async function discardPromotionId({ fileSystem, path }: RestoreTarget): Promise<void> {
  await fileSystem.unlink(`${path}/${PROMOTION_ID_NAME}`)
  await fileSystem.syncDirectory(path)
}

/**
 * Checks that a standby can be promoted from this repository. Resolves to whether an earlier attempt has taken the
 * irreversible step.
 * @throws PromotedError if another standby was promoted, unless this is a drill
 */
export async function checkPromotion(
  options: RestoreTarget & Pick<PromoteOptions, 'repository' | 'isDrill'>,
  applied: ManifestHeader,
): Promise<boolean> {
  const { repository, isDrill } = options
  checkSuccessor(repository.store, applied, await newestBackup(repository))
  const promotion = isDrill ? null : await readPromotion(repository.store)
  if (promotion !== null && promotion.newClusterId !== (await readPromotionId(options)))
    throw new PromotedError(repository.store, promotion)
  return promotion !== null || (await readText(options, PROMOTION_STARTED_NAME)) !== null
}

/** Wins the promotion and stops the follower. Returns the ID of the new cluster. */
async function startPromotion(options: PromoteOptions, applied: ManifestHeader): Promise<string> {
  const { fileSystem, path, environment, repository, isDrill, approve } = options
  const { store } = repository
  const storedId = await readPromotionId(options)
  if (isDrill && storedId !== null && (await readText(options, PROMOTION_STARTED_NAME)) !== 'drill')
    throw new StorageError(
      'exists',
      path,
      'cannot run a drill during an unfinished switch or failover: finish it, or run millrace backup promote --cancel',
    )
  const newClusterId = storedId ?? uuidToString(uuidFromRandom(environment.randomBytes(16)))
  const reserveId = async (): Promise<string> => {
    await replaceFileAtomically(fileSystem, path, PROMOTION_ID_NAME, Buffer.from(newClusterId))
    return newClusterId
  }
  if (!(await checkPromotion(options, applied)))
    await approve({ oldClusterId: applied.clusterId, storedId, reserveId })
  const markStarted = (kind: string) =>
    replaceFileAtomically(fileSystem, path, PROMOTION_STARTED_NAME, Buffer.from(kind))
  if (isDrill) {
    // In this order, an ID without the mark always belongs to a real promotion.
    await markStarted('drill')
    return reserveId()
  }
  // A reserved ID would prevent a drill.
  await store.probe()
  await reserveId()
  await claimPromotion(store, { oldClusterId: applied.clusterId, newClusterId }, environment)
  await markStarted('real')
  return newClusterId
}

async function decideOnNewest(repository: Repository, restore: Restore, clusterId: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await restore.decide(repository.store, await newestBackup(repository), clusterId)
    } catch (error) {
      if (!isStoreError(error, 'missing') || attempt === PROMOTION_ATTEMPTS_MAX) throw error
    }
  }
}
