import { effectiveTerm } from '../../raft/model/unsafe-recovery-term-gap.ts'
import { listObjects, type ObjectStore, StoreError } from '../../storage/objects/object-store.ts'
import { BACKUP_EPOCH_MAX, type BackupManifest } from '../repository/manifest.ts'

/** Key prefix of one object per restore, which is named after the restore's term. */
const RESTORES_PREFIX = 'restores/'
const RESTORE_KEY = /^restores\/(\d{1,10})$/
/** Raises fencing tokens by 10^12. */
const TERMS_SKIPPED_MIN = 250_000
/** Separates restores that cannot see each other, such as those from two copies of a repository. */
const RANDOM_TERMS_MAX = 100_000

/** The Raft term at which all logs of a restored cluster start, and from which it derives its IDs. */
interface RestoredTerm {
  readonly term: number
  /** Why the term could not be recorded in the repository, or null if it was. */
  readonly recordingError: string | null
}

/**
 * Chooses a term far above those of the backup and of every earlier restore from the repository, and records
 * it there. Uses no clock. `previousTerm` is the term at which the backed-up cluster was restored, or 0.
 * @throws StoreError `rejected` if no terms are left
 */
export async function claimRestoredTerm(
  store: ObjectStore,
  { partitions }: BackupManifest,
  previousTerm: number,
  random: () => number,
): Promise<RestoredTerm> {
  let recordingError: string | null = null
  // A read-only repository must not prevent a restore.
  const tolerate = (error: unknown): [] => {
    if (!(error instanceof StoreError)) throw error
    recordingError = error.message
    return []
  }
  let highest = 0
  for (const { leaderEpoch } of partitions)
    highest = Math.max(highest, effectiveTerm(leaderEpoch, previousTerm))
  for (const { key } of await listObjects(store, RESTORES_PREFIX).catch(tolerate))
    highest = Math.max(highest, Number(RESTORE_KEY.exec(key)?.[1] ?? 0))
  const term = highest + TERMS_SKIPPED_MIN + Math.floor(random() * RANDOM_TERMS_MAX)
  if (term > BACKUP_EPOCH_MAX)
    throw new StoreError(
      'rejected',
      `cannot restore: no leader epochs are left above ${highest}; delete the files that test restores have left in ${store.url}/${RESTORES_PREFIX}`,
    )
  await store.put(`${RESTORES_PREFIX}${term}`, Buffer.from(`${term}\n`)).catch(tolerate)
  return { term, recordingError }
}
