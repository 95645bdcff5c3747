import { getOrCreate } from '../../base/collections.ts'
import { ErasureFilter } from '../../storage/erasure/erasure-filter.ts'
import { ERASURES_PREFIX } from '../../storage/erasure/erasure-objects.ts'
import { isStoreError } from '../../storage/objects/object-store.ts'
import { erasuresOf, type StoredErasure } from '../erasure/stored-erasure.ts'
import type { MetadataImage, TopicImage } from '../metadata/metadata-image.ts'
import type { ArchiveContext } from './archive-context.ts'
import { identifyArchive } from './archive-identity.ts'
import { type ObjectHeader, precedes, readLatestBlock } from './archive-object.ts'
import {
  type ArchiveMetadata,
  archiveStateNames,
  archiveStateOf,
  tieredPartitionsOf,
  writerOf,
} from './archive-state.ts'
import { ADOPTER_NAME, type ArchiveStore, IDENTITY_KEY } from './archive-store.ts'
import { eraseObject, lineageObjects } from './erase-object.ts'
import { parseObjectKey } from './folder-index.ts'
import { PartitionIndex } from './partition-index.ts'

/** Blocks are downloaded one at a time, so that a check holds one in memory. */
const CONCURRENT_HEADERS = 8
const OWN_OBJECT = new RegExp(
  `^(${IDENTITY_KEY}|(keys|probes)/[0-9a-f-]+|[\\w-]+/(${ADOPTER_NAME}|${ERASURES_PREFIX}[0-9a-f]+))$`,
)

/** The offsets `[startOffset, endOffset)` of a partition, which cannot be read from the archive or have erased records. */
export interface ArchiveDamage {
  readonly kind: 'missing' | 'corrupt' | 'erased'
  readonly topic: string
  readonly partition: number
  readonly startOffset: number
  readonly endOffset: number
  /** Names the folder or object. */
  readonly message: string
}

/** Objects that belong to no partition of the cluster. */
export interface UnaccountedObjects {
  /** A folder, the prefix of a cluster whose objects this one does not use, or the key of a single object. */
  readonly prefix: string
  objects: number
  bytes: number
}

interface CheckOptions {
  /**
   * Returns the offset below which the archive must have a partition's records, which is at least its local start
   * offset. If it is null, the partition is skipped.
   */
  readonly endOffsetOf: (topic: TopicImage, partition: number) => number | null | Promise<number | null>
  /** Whether to download and validate all blocks, instead of only the headers and sizes. */
  readonly readsBlocks?: boolean
  /** Called for each object. The check ends with its error. */
  readonly onObject?: (byteLength: number) => void
}

type ObjectCheckOptions = Omit<CheckOptions, 'endOffsetOf'>
type Range = Omit<ArchiveDamage, 'topic' | 'partition'>

/**
 * Yields the offsets of tiered topics that the archive should have, but does not have intact. It only reads, and
 * ignores the objects outside those offsets. `metadata` can be that of a backup, or change during the check.
 * @throws StoreError if the store is unavailable, or is not the archive that `metadata` refers to
 */
export async function* checkArchive(
  store: ArchiveStore,
  metadata: ArchiveMetadata,
  options: CheckOptions,
): AsyncGenerator<ArchiveDamage> {
  for (const { topic, partition, name } of [...tieredPartitionsOf(metadata)]) {
    if (archiveStateOf(metadata, name) === null) continue
    const end = await options.endOffsetOf(topic, partition)
    const state = archiveStateOf(metadata, name)
    if (state === null || end === null || state.startOffset >= end) continue
    const index = await PartitionIndex.load(store, state, partition)
    for await (const range of findDamage(index, state.startOffset, end, options)) {
      // A directory may have been unmounted, or the records deleted, since the check started.
      if (state.archiveId !== null) await store.identify(state.archiveId)
      const startOffset = Math.max(range.startOffset, archiveStateOf(metadata, name)?.startOffset ?? end)
      if (startOffset < range.endOffset) yield { ...range, topic: topic.name, partition, startOffset }
    }
  }
}

/** Yields the parts of the offsets `[from, end)` that a reader cannot get from the archive. @throws StoreError */
export async function* findDamage(
  index: PartitionIndex,
  from: number,
  end: number,
  options: ObjectCheckOptions = {},
): AsyncGenerator<Range> {
  for (let offset = from; offset < end; ) {
    const checks: Promise<Range | null>[] = []
    while (offset < end && checks.length < (options.readsBlocks ? 1 : CONCURRENT_HEADERS)) {
      const object = index.findObject(offset)
      const endOffset = Math.min(end, object?.endOffset ?? index.nextObjectOffset(offset))
      checks.push(checkRange(index, offset, endOffset, options))
      offset = endOffset
    }
    for (const range of await Promise.all(checks)) if (range !== null) yield range
  }
}

/** Like `findDamage`, but it checks only the objects of an earlier index that a new listing lacks. */
export async function* findVanished(
  known: PartitionIndex,
  listed: PartitionIndex,
  from: number,
  end: number,
) {
  const ranges: [from: number, end: number][] = []
  known.every(from, ({ endOffset }, firstOffset) => {
    if (listed.findObject(firstOffset)?.firstOffset !== firstOffset)
      ranges.push([Math.max(from, firstOffset), Math.min(end, endOffset)])
    return endOffset < end
  })
  for (const range of ranges) yield* findDamage(listed, ...range)
}

/** Checks the offsets of one listed object, or those between two objects. */
async function checkRange(
  index: PartitionIndex,
  from: number,
  endOffset: number,
  { readsBlocks, onObject }: ObjectCheckOptions,
): Promise<Range | null> {
  let startOffset = from
  try {
    onObject?.(index.objectAt(from).byteLength)
    for await (const [header, , end] of index.headers(from, endOffset)) {
      for (const [position, entry] of readsBlocks ? header.blocks.entries() : [])
        if (entry.endOffset > from && entry.firstOffset < end)
          await readLatestBlock(index.store, header, position)
      startOffset = end
    }
    return null
  } catch (error) {
    if (!isStoreError(error, 'missing', 'corrupt')) throw error
    if (error.kind === 'corrupt') return { kind: 'corrupt', startOffset, endOffset, message: error.message }
    const message = `${index.folderUrlAt(from)} has no object with these offsets`
    return { kind: 'missing', startOffset, endOffset, message }
  }
}

/** Returns the requests whose records must be in no object. @throws InvalidEntryError */
export function completedErasuresOf(image: MetadataImage): StoredErasure[] {
  return erasuresOf(image).filter(({ kind, completion }) => kind === 'keys' && completion !== null)
}

/**
 * Downloads the objects that completed erasure requests cover, and yields those that have erased records again. An operator
 * has put them back, or the bucket has stored them late. With `erases`, it replaces them first. It also yields the corrupt
 * ones, because nothing proves that they lack the records.
 * @param proceed Called before each download. The check ends with its error.
 * @throws StoreError, or Error if another cluster owns an object that must be replaced
 */
export async function* findErasedRecords(
  context: ArchiveContext,
  completed: readonly StoredErasure[],
  erases: boolean,
  proceed: () => void,
): AsyncGenerator<ArchiveDamage> {
  if (completed.length === 0) return
  const names = new Map(completed.flatMap(({ topics }) => topics.map(({ id, name }) => [id, name] as const)))
  const filter = new ErasureFilter(completed)
  for await (const object of lineageObjects(context, new Set(names.keys()))) {
    const { key, topicId, partition, firstOffset: startOffset, discardedFrom } = object
    // A history that was discarded after a request can have later records with its keys.
    const recordsOf = ({ builtMs }: Pick<ObjectHeader, 'builtMs'>) =>
      filter.recordsOf(
        topicId,
        partition,
        undefined,
        (erasure) => (precedes(builtMs, erasure) ? discardedFrom : null),
        builtMs,
      )
    if (startOffset >= (recordsOf({ builtMs: 0 })?.endOffset ?? 0)) continue
    const place = { topic: names.get(topicId)!, partition, startOffset }
    try {
      const { hadErasedRecords, endOffset } = await eraseObject(context, object, {
        recordsOf,
        throttle: async () => proceed(),
        isDryRun: !erases,
      })
      const message = `${context.store.url}/${key} has records that a completed request has erased`
      if (hadErasedRecords) yield { kind: 'erased', ...place, endOffset, message }
    } catch (error) {
      if (isStoreError(error, 'missing')) continue
      if (!isStoreError(error, 'corrupt')) throw error
      const message = `${error.message}; it can have erased records, so put back an intact copy or delete it`
      yield { kind: 'corrupt', ...place, endOffset: startOffset + 1, message }
    }
  }
  // A directory that was unmounted meanwhile has listed nothing.
  await identifyArchive(context)
}

/**
 * Lists the whole archive, and yields the objects that are in no folder of any partition. `currentMetadata` must
 * show every folder that existed when it was called, so a backup's metadata does not suffice.
 * @throws StoreError
 */
export async function* findUnaccountedObjects(
  store: ArchiveStore,
  clusterId: string,
  currentMetadata: () => Promise<ArchiveMetadata>,
): AsyncGenerator<UnaccountedObjects> {
  const paths = new Set<string>()
  const writers = new Set([clusterId])
  const addFolders = (metadata: ArchiveMetadata): void => {
    for (const name of archiveStateNames(metadata))
      for (const folder of archiveStateOf(metadata, name)?.folders ?? []) {
        paths.add(folder.path)
        writers.add(writerOf(folder))
      }
  }
  const unaccountedPrefixOf = (key: string): string | null => {
    const writer = key.split('/', 1)[0]!
    const path = key.slice(0, key.lastIndexOf('/') + 1)
    if (OWN_OBJECT.test(key)) return null
    if (path !== '' && !writers.has(writer)) return `${writer}/`
    if (parseObjectKey(path, key) === null || path.split('/').length !== 5) return key
    return paths.has(path) ? null : path
  }
  addFolders(await currentMetadata())
  const groups = new Map<string, UnaccountedObjects>()
  for await (const page of store.scan('')) {
    // A folder is in the metadata before its first upload.
    if (page.some(({ key }) => unaccountedPrefixOf(key) !== null)) addFolders(await currentMetadata())
    for (const { key, byteLength } of page) {
      const prefix = unaccountedPrefixOf(key)
      if (prefix === null) continue
      const group = getOrCreate(groups, prefix, () => ({ prefix, objects: 0, bytes: 0 }))
      group.objects++
      group.bytes += byteLength
      // A folder can continue on any later page, but single objects must not pile up in memory.
      if (!prefix.endsWith('/') && groups.delete(prefix)) yield group
    }
  }
  for (const prefix of [...groups.keys()].sort()) yield groups.get(prefix)!
}
