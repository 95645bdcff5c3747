import type { Environment } from '../../base/environment.ts'
import { hasOtherVoters } from '../../base/marks.ts'
import { directoryOfReplica, nodeOfReplica } from '../../base/replica-id.ts'
import { type Uuid, uuidFromRandom, uuidFromString, uuidToString } from '../../base/uuid.ts'
import { type FileSystem, readWhole, replaceFile } from '../files/file-system.ts'
import { FormatError } from '../files/format-error.ts'
import { StorageError } from '../files/storage-error.ts'
import { loadJournal } from '../journal/journal-loader.ts'
import { formatMetaProperties, type MetaProperties, parseMetaProperties } from './checkpoint-files.ts'

const META_NAME = 'meta.properties'

/** The owner of a directory, as meta.properties names it. */
export interface DirectoryMeta {
  readonly clusterId: string
  readonly directoryId: Uuid
}

/** The owner that a directory is to have. */
interface WantedMeta {
  readonly path: string
  readonly fileSystem: FileSystem
  readonly environment: Environment
  readonly nodeId: number
  readonly clusterId: string | null
  /** The id of a new directory; one of chance if not given. */
  readonly directoryId?: Uuid | undefined
}

/** The facts in the meta.properties of a directory; null: there is none. @throws StorageError */
export function findMeta(fileSystem: FileSystem, path: string): Promise<MetaProperties | null> {
  return readMeta(fileSystem, `${path}/${META_NAME}`)
}

/**
 * Reads meta.properties, and writes it where it is missing or has no directory id yet. `mismatch` where the directory
 * belongs to another node or cluster.
 */
export async function loadMeta(options: WantedMeta): Promise<DirectoryMeta> {
  const { fileSystem, environment, path, nodeId } = options
  const metaPath = `${path}/${META_NAME}`
  const found = await readMeta(fileSystem, metaPath)
  if (found !== null) {
    if (found.nodeId !== nodeId) {
      throw new StorageError(
        'mismatch',
        metaPath,
        `the data directory belongs to node ${found.nodeId}, but this broker is node ${nodeId}`,
      )
    }
    if (options.clusterId !== null && found.clusterId !== options.clusterId) {
      throw new StorageError(
        'mismatch',
        metaPath,
        `the data directory belongs to cluster ${found.clusterId}, not ${options.clusterId}`,
      )
    }
    const directoryId = found.directoryId === null ? null : uuidFromString(found.directoryId)
    if (directoryId !== null) return { clusterId: found.clusterId, directoryId }
  }
  const known = await idInLogs(options)
  const newUuid = (): Uuid => uuidFromRandom(environment.randomBytes(16))
  const clusterId = found?.clusterId ?? options.clusterId ?? uuidToString(newUuid())
  const directoryId = known ?? options.directoryId ?? newUuid()
  const text = formatMetaProperties(
    { clusterId, nodeId, directoryId: uuidToString(directoryId) },
    environment.wallMs(),
  )
  await replaceFile(fileSystem, path, META_NAME, Buffer.from(text))
  return { clusterId, directoryId }
}

/**
 * The id of a directory whose meta.properties is lost: the replicas in it are named by it, and under another one they would be nobody's.
 * null: it has none. @throws StorageError `mismatch` where they are another broker's than the one that is wanted, or one's of a cluster that
 * is not known: they say which broker and directory they belong to, and only the others know the cluster's id
 */
async function idInLogs({
  path,
  fileSystem,
  nodeId,
  clusterId,
  directoryId,
}: WantedMeta): Promise<Uuid | null> {
  const { groups } = await loadJournal(fileSystem, path)
  let id: Uuid | null = null
  for (const { replicaId, marks } of groups.values()) {
    const known = directoryOfReplica(replicaId)
    if (known === null) continue
    const owner = nodeOfReplica(replicaId)
    const isWanted = owner === nodeId && (directoryId ?? known) === known
    const isOfCluster = hasOtherVoters(marks.last(), replicaId)
    if (!isWanted || (isOfCluster && clusterId === null)) {
      const lines = `version=1, node.id=${owner}, directory.id=${uuidToString(known)}, and the cluster.id of the other brokers`
      const advice = isOfCluster
        ? `recreate the file with the lines ${lines}`
        : `start the broker with node id ${owner}`
      const why = `the file is missing, and the logs in this directory belong to node ${owner}`
      throw new StorageError('mismatch', `${path}/${META_NAME}`, `${why}: ${advice}`)
    }
    id = known
  }
  return id
}

async function readMeta(fileSystem: FileSystem, path: string): Promise<MetaProperties | null> {
  const bytes = await readWhole(fileSystem, path)
  if (bytes === null) return null
  try {
    return parseMetaProperties(bytes.toString('utf8'))
  } catch (error) {
    if (error instanceof FormatError) throw new StorageError('corrupt', path, error.message, { cause: error })
    throw error
  }
}
