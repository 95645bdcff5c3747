import { AddressConflictError } from '../../broker/cluster/membership/peer-address-conflicts.ts'
import { checkMembershipFiles } from '../../broker/startup/cluster-bootstrap.ts'
import { verifyMetadataLog } from '../../broker/startup/metadata-log.ts'
import { directoryOfReplica, nodeOfReplica } from '../../raft/model/replica-id.ts'
import { DataDirectory } from '../../storage/directory/data-directory.ts'
import { checkDirectoryFormat } from '../../storage/directory/directory-format.ts'
import { readMetaProperties } from '../../storage/directory/directory-identity.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import { offlineOptions } from '../../storage/inspection/offline-recovery.ts'
import { loadJournal } from '../../storage/journal/journal-loader.ts'
import type { RecoveryReport } from '../../storage/recovery/log-loader.ts'

/** The result that the next start of a broker would have. */
export interface StartPrediction {
  /** The error with which the broker would exit, or null if it would start. */
  readonly refusal: StorageError | null
  readonly reports: readonly RecoveryReport[]
  /** How the previous process shut down. Without a journal, the start imports any logs, and `reports` omits them. */
  readonly journal: 'clean' | 'unclean' | 'none'
}

/**
 * Opens a data directory as a broker does. Like a start, it reads only the ends of the logs.
 * @param overlay An overlay of the disk, because recovery changes files.
 * @param nodeId Default: the node that the directory belongs to.
 */
export async function predictStart(
  overlay: FileSystem,
  path: string,
  nodeId?: number,
): Promise<StartPrediction> {
  const options = offlineOptions(overlay, path)
  try {
    await checkDirectoryFormat(overlay, path)
    await checkMembershipFiles(overlay, path, options.logger)
    nodeId ??= await readNodeId(overlay, path)
    // An import would read every log in full, and keep its indexes in memory.
    const isImport = (await loadJournal(overlay, path)).lastLsn === 0
    const withoutImport = isImport ? { offline: { acceptsLoss: false, includes: () => false } } : {}
    const directory = await DataDirectory.open({ ...options, ...withoutImport, nodeId, clusterId: null })
    await verifyMetadataLog(directory).finally(() => directory.close())
    const { recoveryReports: reports, journal } = directory
    return {
      refusal: null,
      reports,
      journal: isImport ? 'none' : journal.wasCleanShutdown ? 'clean' : 'unclean',
    }
  } catch (error) {
    const refusal =
      error instanceof AddressConflictError ? new StorageError('mismatch', path, error.message) : error
    if (!(refusal instanceof StorageError)) throw error
    return { refusal, reports: [], journal: 'none' }
  }
}

async function readNodeId(fileSystem: FileSystem, path: string): Promise<number> {
  const meta = await readMetaProperties(fileSystem, path)
  if (meta !== null) return meta.nodeId
  for (const { replicaId } of (await loadJournal(fileSystem, path)).groups.values())
    if (directoryOfReplica(replicaId) !== null) return nodeOfReplica(replicaId)
  return 1
}
