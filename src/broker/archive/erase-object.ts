import type { ErasedRecords } from '../../storage/compaction/compaction-filter.ts'
import { eraseBatches } from '../../storage/erasure/erase-records.ts'
import { isStoreError } from '../../storage/objects/object-store.ts'
import { lineageOf } from '../metadata/cluster-lineage.ts'
import type { ArchiveContext } from './archive-context.ts'
import {
  ObjectEncoder,
  type ObjectHeader,
  type ObjectLocation,
  readBlock,
  readHeader,
} from './archive-object.ts'
import { archiveStatesOf } from './archive-state.ts'
import { parseObjectKey, partitionOfKey, SEAL } from './folder-index.ts'

/** An object with records of this cluster, or of a cluster from which it was restored. */
interface LineageObject extends ObjectLocation {
  /** The path of its folder. */
  readonly path: string
  readonly topicId: string
  readonly partition: number
  /** Whether a partition's state lists the object's folder. If not, a restore or a rollback has discarded the folder. */
  readonly isListed: boolean
  /**
   * The offset from which the cluster does not use the records of the object's folder. They can belong to a history that
   * a restore or a rollback has discarded, so their offsets cannot be compared with those of an erasure request. Null if
   * the folder has no such end.
   */
  readonly discardedFrom: number | null
}

/**
 * Lists the objects of some topics that this cluster and its ancestors have written, whether the metadata knows them or not.
 * @param topicIds In Kafka's text form.
 * @throws StoreError
 */
export async function* lineageObjects(
  { store, metadata }: ArchiveContext,
  topicIds: ReadonlySet<string>,
): AsyncGenerator<LineageObject> {
  const { image, barrier } = metadata
  const endOffsets = new Map<string, number | null>()
  const readFolders = async (): Promise<void> => {
    if (!(await barrier.pass())) throw new Error('the controller is unavailable')
    for (const { state } of archiveStatesOf(image))
      for (const { path, endOffset } of state.folders) endOffsets.set(path, endOffset)
  }
  await readFolders()
  for (const writer of lineageOf(image))
    for await (const page of store.scan(`${writer}/`)) {
      const objects = page.flatMap(({ key, byteLength }) => {
        const path = key.slice(0, key.lastIndexOf('/') + 1)
        const firstOffset = parseObjectKey(path, key)?.firstOffset
        const { topicId, partition } = partitionOfKey(key)
        const hasRecords =
          firstOffset !== undefined && Number.isInteger(partition) && byteLength !== SEAL.length
        return hasRecords && topicIds.has(topicId) ? [{ key, path, firstOffset, topicId, partition }] : []
      })
      // A folder is in the metadata before its first upload.
      if (objects.some(({ path }) => !endOffsets.has(path))) await readFolders()
      for (const object of objects) {
        const { path } = object
        const isListed = endOffsets.has(path)
        yield {
          ...object,
          isListed,
          discardedFrom: isListed ? (endOffsets.get(path) ?? null) : 0,
        }
      }
    }
}

interface EraseOptions {
  /** Returns the records to remove from the object, or null if it need not be downloaded. */
  readonly recordsOf: (header: ObjectHeader) => ErasedRecords | null
  /** Awaited before each transfer, with its size. */
  readonly throttle: (bytes: number) => Promise<void>
  readonly isDryRun?: boolean
}

interface EraseResult {
  readonly endOffset: number
  readonly timestampMs: number
  readonly hadErasedRecords: boolean
}

/**
 * Atomically replaces an object if it has erased records. The new one has the same blocks, offsets and timestamps.
 * It starts over if the object is replaced between two of its downloads.
 * @throws StoreError, also `missing` and `corrupt`
 * @throws Error if the object has such records, and another cluster owns it
 */
export async function eraseObject(
  context: ArchiveContext,
  location: ObjectLocation,
  options: EraseOptions,
): Promise<EraseResult> {
  // A dry run needs the version only to distinguish a corrupt object from one that was replaced.
  for (let version = options.isDryRun ? '' : await context.store.versionOf(location.key); ; )
    try {
      return await eraseVersion(context, location, version, options)
    } catch (error) {
      if (!isStoreError(error, 'corrupt')) throw error
      const latest = await context.store.versionOf(location.key)
      if (latest === version) throw error
      version = latest
    }
}

async function eraseVersion(
  { store, cache, environment }: ArchiveContext,
  location: ObjectLocation,
  version: string,
  { recordsOf, throttle, isDryRun = false }: EraseOptions,
): Promise<EraseResult> {
  const { key } = location
  const header = await readHeader(store, location)
  const { blocks, endOffset, lastEpoch, timestampMs, builtMs } = header
  const erased = recordsOf(header)
  if (erased === null || location.firstOffset >= erased.endOffset)
    return { endOffset, timestampMs, hadErasedRecords: false }
  const encoder = new ObjectEncoder()
  let hadErasedRecords = false
  for (const entry of blocks) {
    await throttle(entry.byteLength)
    const block = await readBlock(store, key, entry)
    const retained = await eraseBatches(block.bytes, erased, environment)
    hadErasedRecords ||= retained !== null
    const aborted = block.abortedBetween(0, Number.POSITIVE_INFINITY)
    encoder.add({ ...entry, batches: [retained ?? block.bytes], aborted })
  }
  if (!hadErasedRecords || isDryRun) return { endOffset, timestampMs, hadErasedRecords }
  await throttle(encoder.byteLength)
  await store
    .replace(key, encoder.finish(key, lastEpoch, timestampMs, builtMs, header.topic), version)
    .finally(() => cache.forget(key))
  return { endOffset, timestampMs, hadErasedRecords }
}
