import { readRestoreMarker } from '../../storage/directory/restore-marker.ts'
import type { FileSystem } from '../../storage/files/file-system.ts'
import { StorageError } from '../../storage/files/storage-error.ts'
import type { ManifestHeader, ManifestPartition } from '../repository/manifest.ts'
import { sha256Hex } from '../repository/pack-file-writer.ts'
import type { ErasedDefinition } from './erased-definitions.ts'

/** The progress of a restore, which the data directory's restore marker stores. */
export interface RestoreProgress {
  readonly isStandby: boolean
  readonly nodeId: number
  /** The newest backup from which the logs can have records. */
  readonly backup: ManifestHeader
  /**
   * For each log, the range that is durable and equal to a backup. The log can have later records of the same
   * history. A log that is not listed is discarded.
   */
  readonly logs: readonly ManifestPartition[]
  /** The last backup after which the logs had none of the records that it is free of. See `ErasureEntry`. */
  readonly sweptSequence?: number
  /** Set once the logs equal `backup` for good. The remaining steps can be repeated, and need no repository. */
  readonly outcome: RestoreOutcome | null
}

/** The facts about a restored cluster that are fixed before the last steps of its restore. */
export interface RestoreOutcome {
  readonly clusterId: string
  /** The Raft term at which all logs start. */
  readonly term: number
  /** Why the term could not be recorded in the repository, or null if it was. */
  readonly recordingError: string | null
  /** Whether the backup has users or ACLs, which only a broker with its security settings enforces. */
  readonly isSecured: boolean
  /** Whether the backup has everything that its cluster acknowledged, because that was fenced before. */
  readonly isFinal: boolean
  /** The number of erasure requests that did not fit into the restored metadata. */
  readonly skippedErasures: number
  /** The restored schedules that write an erased key, or null if the scheduler's log could not be read. */
  readonly erasedSchedules: readonly ErasedDefinition[] | null
  readonly topicCount: number
}

/** Encodes the progress as its SHA-256 in hex, a newline, and JSON. */
export function encodeProgress(progress: RestoreProgress): Buffer {
  const json = JSON.stringify(progress)
  return Buffer.from(`${sha256Hex(Buffer.from(json))}\n${json}`)
}

/**
 * Returns the progress of the unfinished restore into `path`, or null if there is none.
 * @throws StorageError `corrupt`
 */
export async function readProgress(fileSystem: FileSystem, path: string): Promise<RestoreProgress | null> {
  const bytes = await readRestoreMarker(fileSystem, path)
  if (bytes === null) return null
  const [digest, json = ''] = bytes.toString().split('\n')
  if (digest === sha256Hex(Buffer.from(json))) return JSON.parse(json)
  throw new StorageError(
    'corrupt',
    path,
    'the restore marker is corrupt: restore again into another directory, and keep this one until that has succeeded',
  )
}
