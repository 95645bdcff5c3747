import type { Environment } from '../../base/environment.ts'
import { type Uuid, uuidFromRandom, uuidFromString, uuidToString } from '../../base/uuid.ts'
import { directoryOfReplica, nodeOfReplica } from '../../raft/model/replica-id.ts'
import { hasOtherVoters } from '../../raft/model/term-marks.ts'
import { type FileSystem, replaceFileAtomically } from '../files/file-system.ts'
import { StorageError } from '../files/storage-error.ts'
import type { Journal } from '../journal/journal.ts'
import { loadJournal } from '../journal/journal-loader.ts'
import { formatMetaProperties, type MetaProperties, parseMetaProperties } from './checkpoint-files.ts'
import { parseFileIfExists } from './kafka-file-reader.ts'

const META_NAME = 'meta.properties'

/** The cluster ID and directory ID that a data directory's `meta.properties` stores. */
export interface DirectoryIdentity {
  readonly clusterId: string
  readonly directoryId: Uuid
}

/** The location of a data directory and the identity that it is expected to have. */
export interface IdentityOptions {
  readonly path: string
  readonly fileSystem: FileSystem
  readonly environment: Environment
  readonly nodeId: number
  /** The expected cluster ID. Null accepts the stored ID, or generates one for a new directory. */
  readonly clusterId: string | null
  /** The ID to assign to a new data directory. Default: a random UUID. */
  readonly directoryId?: Uuid | undefined
}

/**
 * Reads the `meta.properties` of the data directory at `path`, or returns null if the file is missing.
 * @throws StorageError if the file is unreadable or malformed.
 */
export function readMetaProperties(fileSystem: FileSystem, path: string): Promise<MetaProperties | null> {
  return parseFileIfExists(fileSystem, `${path}/${META_NAME}`, parseMetaProperties)
}

/**
 * Reads `meta.properties`, and writes it if it is missing or has no directory ID.
 * @throws StorageError `mismatch` if the data directory belongs to another broker or cluster.
 */
export async function loadOrCreateIdentity(options: IdentityOptions): Promise<DirectoryIdentity> {
  const { fileSystem, environment, path, nodeId } = options
  const stored = await readMetaProperties(fileSystem, path)
  if (stored !== null) {
    const mismatch = (message: string) => new StorageError('mismatch', `${path}/${META_NAME}`, message)
    if (stored.nodeId !== nodeId)
      throw mismatch(`the data directory belongs to node ${stored.nodeId}, but this broker is node ${nodeId}`)
    if (options.clusterId !== null && stored.clusterId !== options.clusterId)
      throw mismatch(`the data directory belongs to cluster ${stored.clusterId}, not ${options.clusterId}`)
    const directoryId = stored.directoryId === null ? null : uuidFromString(stored.directoryId)
    if (directoryId !== null) return { clusterId: stored.clusterId, directoryId }
  }
  const recoveredId = await recoverDirectoryId(options)
  const newUuid = (): Uuid => uuidFromRandom(environment.randomBytes(16))
  const clusterId = stored?.clusterId ?? options.clusterId ?? uuidToString(newUuid())
  const directoryId = recoveredId ?? options.directoryId ?? newUuid()
  await writeMetaProperties(options, { clusterId, directoryId })
  return { clusterId, directoryId }
}

/** Creates or replaces `meta.properties` atomically. */
export async function writeMetaProperties(
  { fileSystem, environment, path, nodeId }: Omit<IdentityOptions, 'clusterId'>,
  { clusterId, directoryId }: DirectoryIdentity,
): Promise<void> {
  const text = formatMetaProperties(
    { clusterId, nodeId, directoryId: uuidToString(directoryId) },
    environment.wallMs(),
  )
  await replaceFileAtomically(fileSystem, path, META_NAME, Buffer.from(text))
}

/**
 * Checks that the Raft journal and `meta.properties` come from the same data directory. Otherwise the broker
 * would delete every log as the leftover of an earlier replica.
 * @throws StorageError `mismatch`, after closing the journal
 */
export async function checkJournalOwner(
  journal: Journal,
  { directoryId }: Pick<DirectoryIdentity, 'directoryId'>,
): Promise<void> {
  let owner: Uuid | null = null
  for (const { replicaId } of journal.groups.values()) {
    owner = directoryOfReplica(replicaId) ?? owner
    if (owner === directoryId) return
  }
  if (owner === null) return
  await journal.abandon()
  const reason = `the journal belongs to data directory ${uuidToString(owner)}, but ${META_NAME} to ${uuidToString(directoryId)}`
  throw new StorageError('mismatch', journal.path, `${reason}: put back the file that was replaced`)
}

/**
 * Recovers the directory ID from the replica IDs in the Raft journal after `meta.properties` was lost. A new
 * ID would orphan those replicas. Returns null if no replica ID contains a directory ID.
 * @throws StorageError `mismatch` if the replicas belong to another broker or directory, or if they are
 * replicated and no cluster ID was given. The journal does not store the cluster ID.
 */
async function recoverDirectoryId(options: IdentityOptions): Promise<Uuid | null> {
  const { path, fileSystem, nodeId, clusterId, directoryId } = options
  const { groups } = await loadJournal(fileSystem, path)
  let id: Uuid | null = null
  for (const { replicaId, marks } of groups.values()) {
    const recoveredId = directoryOfReplica(replicaId)
    if (recoveredId === null) continue
    const owner = nodeOfReplica(replicaId)
    const isExpected = owner === nodeId && (directoryId ?? recoveredId) === recoveredId
    const isReplicated = hasOtherVoters(marks.last(), replicaId)
    if (!isExpected || (isReplicated && clusterId === null)) {
      const lines = `version=1, node.id=${owner}, directory.id=${uuidToString(recoveredId)}, and the cluster.id of the other brokers`
      const advice = isReplicated
        ? `recreate the file with the lines ${lines}`
        : `start the broker with node id ${owner}`
      const reason = `the file is missing, and the logs in this directory belong to node ${owner}`
      throw new StorageError('mismatch', `${path}/${META_NAME}`, `${reason}: ${advice}`)
    }
    id = recoveredId
  }
  return id
}
