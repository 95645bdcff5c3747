import { getOrCreate } from '../../base/collections.ts'
import { uuidFromString } from '../../base/uuid.ts'
import { nullIfDamaged, type ObjectLocation, readHeader } from '../../broker/archive/archive-object.ts'
import type { ArchiveStore } from '../../broker/archive/archive-store.ts'
import { parseObjectKey, partitionOfKey, SEAL } from '../../broker/archive/folder-index.ts'
import { PartitionIndex } from '../../broker/archive/partition-index.ts'
import type { BackupManifest } from '../repository/manifest.ts'
import { listedEndOf, PARTITIONS_MAX } from './backup-view.ts'
import type { ReadOptions, Source } from './source-reader.ts'

/** A folder as the archive itself describes it, whether a backup lists it or not. */
export interface ScannedFolder {
  readonly path: string
  readonly archiveId: string
  readonly topicId: string
  readonly partition: number
  readonly startOffset: number
  /** When the cluster built the folder's last object. */
  readonly builtMs: number
}

/**
 * Lists all objects of a backup's cluster, and resolves to the folders of the topics named `topic`, oldest first. The
 * backup cannot locate the folders, partitions and topics that came after it.
 * @param log Receives a message for everything that may hide such a folder.
 * @throws StoreError
 */
export async function scanArchive(
  archive: ArchiveStore,
  { clusterId, partitions }: BackupManifest,
  topic: string,
  log: (message: string) => void,
): Promise<ScannedFolder[]> {
  // The cluster can have chosen its archive after the backup. In any archive, the cluster's ID identifies its objects.
  const archiveId = await archive.identify(null, false)
  const bounds = await listFolders(archive, clusterId)
  if (bounds.size === 0) log(`the archive ${archive.url} has no records of the cluster ${clusterId}`)
  const otherIds = new Set(partitions.filter((entry) => entry.topic !== topic).map(({ topicId }) => topicId))
  const ownIds = new Set(partitions.filter((entry) => entry.topic === topic).map(({ topicId }) => topicId))
  const read = (object: ObjectLocation) => readHeader(archive, object).catch(nullIfDamaged)
  const folders: ScannedFolder[] = []
  for (const [path, { first, last }] of bounds) {
    const { topicId, partition } = partitionOfKey(path)
    const isValid =
      uuidFromString(topicId) !== null && /\/\d+\/\w+\/$/.test(path) && partition < PARTITIONS_MAX
    if (!isValid || otherIds.has(topicId)) continue
    const header = (await read(last)) ?? (await read(first))
    if (header === null) log(`cannot read ${archive.url}/${path}, which can have later records of ${topic}`)
    // An object of format 12 does not name its topic.
    if (header === null || !(header.topic === '' ? ownIds.has(topicId) : header.topic === topic)) continue
    const { builtMs } = header
    folders.push({ path, archiveId, topicId, partition, startOffset: first.firstOffset, builtMs })
  }
  // A directory that was unmounted meanwhile has listed nothing.
  await archive.identify(archiveId)
  return folders.sort((a, b) => a.builtMs - b.builtMs || (a.path < b.path ? -1 : 1))
}

/** Lists a folder that no backup describes. @throws StoreError */
export async function openFolder({ topic, archive }: ReadOptions, folder: ScannedFolder): Promise<Source> {
  const { path, archiveId, startOffset, partition } = folder
  // Its own start is unknown. One below all offsets makes the listing allow for the overlaps after a DeleteRecords.
  const folders = [{ path, startOffset: -1, endOffset: null }]
  const state = { topic, archiveId, startOffset, folders, deletions: [] }
  const index = await PartitionIndex.load(archive!, state, partition)
  return { kind: 'archive', from: startOffset, to: listedEndOf(index), index }
}

/** Resolves to the first and the last object with records in each folder of a cluster, by path. */
async function listFolders(archive: ArchiveStore, clusterId: string) {
  const bounds = new Map<string, { first: ObjectLocation; last: ObjectLocation }>()
  for await (const page of archive.scan(`${clusterId}/`))
    for (const { key, byteLength } of page) {
      const path = key.slice(0, key.lastIndexOf('/') + 1)
      const name = parseObjectKey(path, key)
      if (name === null || byteLength === SEAL.length) continue
      const object = { key, firstOffset: name.firstOffset }
      const bound = getOrCreate(bounds, path, () => ({ first: object, last: object }))
      if (key < bound.first.key) bound.first = object
      if (key > bound.last.key) bound.last = object
    }
  return bounds
}
