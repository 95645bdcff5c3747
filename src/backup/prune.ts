import type { DeletedTopic, ManifestHeader } from './repository/manifest.ts'
import type { Repository } from './repository/repository.ts'
import { type BackupRetentionPolicy, selectBackupsToPrune, topicsWithinDelay } from './retention.ts'

/** The backups to delete, and the reasons to keep others that no rule of the policy selects. */
interface PrunePlan {
  /** Oldest first. Pass them to `Repository.delete`. */
  readonly expired: readonly ManifestHeader[]
  /** Each of these topics keeps its `lastBackup`. Oldest first. */
  readonly keptFor: readonly DeletedTopic[]
}

/**
 * Decides which backups to prune. It reads the headers and one manifest. To act on the result, the caller must hold the
 * repository's lock.
 * @throws StoreError
 */
export async function planPrune(
  repository: Repository,
  policy: BackupRetentionPolicy,
  nowMs: number,
): Promise<PrunePlan> {
  const headers = await repository.listHeaders()
  const unselected = selectBackupsToPrune(headers, policy, nowMs)
  const newest = unselected.length === 0 ? null : await repository.latest()
  const sequences = new Set<number | null>(unselected.map(({ sequence }) => sequence))
  const keptFor = (newest === null ? [] : topicsWithinDelay(newest, policy, nowMs)).filter(({ lastBackup }) =>
    sequences.has(lastBackup),
  )
  const kept = new Set(keptFor.map(({ lastBackup }) => lastBackup))
  return { expired: unselected.filter(({ sequence }) => !kept.has(sequence)), keptFor }
}
