import { sumBy } from '../../base/collections.ts'
import type { ObjectStore } from '../../storage/objects/object-store.ts'
import { type BatchRange, trimRange } from './batch-ranges.ts'
import { type BackupManifest, type ManifestPartition, packKindOf } from './manifest.ts'
import {
  comparePartitionRefs,
  type Extent,
  PACK_KINDS,
  type PackKind,
  type PackRef,
  PackWriter,
  type PartitionRef,
  packBytesMax,
  readExtents,
} from './pack-file-writer.ts'
import { PackReader } from './pack-reader.ts'
import { mapConcurrently } from './repository.ts'

/** Maximum number of backup pack files that are merged into one. */
const PACKS_PER_MERGE_MAX = 16
/**
 * Packs of this size are never merged. A backup waits for its merges, which thus add to the age of a standby: about
 * 2 s for the largest merge in a distant bucket.
 */
const MERGED_BYTES = 32 * 1024 * 1024
/** The packs of a merge share this read size. Small reads from a distant bucket delay the backup by seconds. */
const MERGE_WINDOWS_BYTES = 16 * 1024 * 1024
/**
 * In each interval, backups read about `SWEEP_BYTES_MAX` of each kind of pack to erase deleted records.
 * Without a limit, every segment that retention deletes would rewrite all packs of its time span.
 */
const SWEEP_INTERVAL_MS = 3_600_000
const SWEEP_BYTES_MAX = 1024 * 1024 * 1024
/** The cost of a request for a pack's index towards `SWEEP_BYTES_MAX`, in addition to its size. */
const INDEX_REQUEST_BYTES = 64 * 1024

/** Returns a map key built from the topic ID and the partition number. */
export function partitionRefKey({ topicId, partition }: PartitionRef): string {
  return `${topicId}-${partition}`
}

/** Determines which extents (per-partition ranges of a pack file) a backup still needs. */
export class LiveExtents {
  readonly #partitions: ReadonlyMap<string, ManifestPartition>

  constructor(partitions: readonly ManifestPartition[]) {
    this.#partitions = new Map(partitions.map((partition) => [partitionRefKey(partition), partition]))
  }

  /**
   * Returns the backup manifest's entry for the partition whose records are in this range of a pack file, or
   * null if those records are obsolete.
   */
  ownerOf(pack: PackRef, extent: Extent): ManifestPartition | null {
    const owner = this.#partitions.get(partitionRefKey(extent))
    const isLive = owner !== undefined && pack.order >= owner.packOrderMin && extent.to > owner.startOffset
    return isLive ? owner : null
  }

  /** Estimates how many bytes of a pack hold records that the backup no longer needs. */
  deletedBytes(pack: PackRef, extents: readonly Extent[]): number {
    return sumBy(extents, (extent) => {
      const { from, to, byteLength } = extent
      const { startOffset = to } = this.ownerOf(pack, extent) ?? {}
      return startOffset <= from ? 0 : Math.ceil((byteLength * (startOffset - from)) / (to - from))
    })
  }
}

/**
 * Returns consecutive packs of one kind to merge, or null. Small packs of equal level are merged once their
 * count or total size reaches a threshold. Each byte is therefore copied only a few times, and the pack count
 * grows logarithmically with the number of backups.
 */
function findPacksToMerge(packs: readonly PackRef[]): readonly PackRef[] | null {
  let run: PackRef[] = []
  for (const pack of packs) {
    const largeBytes = Math.min(MERGED_BYTES, packBytesMax(pack.kind) / 2)
    if (pack.byteLength >= largeBytes) run = []
    else run = pack.level === run[0]?.level ? [...run, pack] : [pack]
    if (run.length === PACKS_PER_MERGE_MAX || sumBy(run, ({ byteLength }) => byteLength) >= largeBytes)
      return run
  }
  return null
}

/** Returns the kinds of packs in which records of the `previous` backup's partitions are now deleted. */
function kindsWithDeletions(
  previous: readonly ManifestPartition[],
  current: readonly ManifestPartition[],
): ReadonlySet<PackKind> {
  const byKey = new Map(current.map((partition) => [partitionRefKey(partition), partition]))
  const shrunk = previous.filter((before) => {
    const after = byKey.get(partitionRefKey(before))
    return after?.startOffset !== before.startOffset || after.packOrderMin !== before.packOrderMin
  })
  return new Set(shrunk.map(packKindOf))
}

/** Merges and rewrites pack files, dropping the records that a new backup does not need. */
export class PackRewriter {
  readonly live: LiveExtents
  readonly #store: ObjectStore
  readonly #randomBytes: (count: number) => Buffer
  readonly #partitions: readonly ManifestPartition[]
  readonly #signal: AbortSignal | undefined

  /**
   * Creates a rewriter of backup pack files. `partitions` must include every partition whose records are to
   * be retained.
   */
  constructor(
    store: ObjectStore,
    randomBytes: (count: number) => Buffer,
    partitions: ManifestPartition[],
    signal?: AbortSignal,
  ) {
    this.#signal = signal
    this.#store = store
    this.#randomBytes = randomBytes
    this.#partitions = partitions
    this.live = new LiveExtents(partitions)
  }

  /**
   * Prepares the packs of a new backup: merges small packs, and erases deleted records.
   * @param erasesAll Erase all deleted records now, however much must be read.
   */
  async maintain(
    packs: readonly PackRef[],
    previous: BackupManifest | null,
    nowMs: number,
    erasesAll = false,
  ): Promise<Pick<BackupManifest, 'packs' | 'sweep'>> {
    const isNewInterval = previous === null || Math.abs(nowMs - previous.sweep.atMs) >= SWEEP_INTERVAL_MS
    const spentBytes = isNewInterval ? PACK_KINDS.map(() => 0) : [...previous.sweep.spentBytes]
    const shrunk = kindsWithDeletions(previous?.partitions ?? [], this.#partitions)
    const retained: (readonly PackRef[])[] = []
    for (const [index, kind] of PACK_KINDS.entries()) {
      const merged = await this.#mergeSmall(packs.filter((pack) => pack.kind === kind))
      const bytesMax = isNewInterval || shrunk.has(kind) ? SWEEP_BYTES_MAX - spentBytes[index]! : 0
      const swept = await this.#sweep(merged, erasesAll ? Number.POSITIVE_INFINITY : bytesMax)
      spentBytes[index]! += swept.readBytes
      retained.push(swept.packs)
    }
    const sweep = { atMs: isNewInterval ? nowMs : previous.sweep.atMs, spentBytes }
    return { packs: retained.flat().sort((a, b) => a.order - b.order), sweep }
  }

  async #mergeSmall(packs: PackRef[]): Promise<readonly PackRef[]> {
    for (let run = findPacksToMerge(packs); run !== null; run = findPacksToMerge(packs))
      packs.splice(packs.indexOf(run[0]!), run.length, ...(await this.rewrite(run, run[0]!.level + 1)))
    return packs
  }

  /**
   * Drops the packs that have only deleted records. Rewrites those that have some, starting with the highest
   * share, until it has read `bytesMax`.
   */
  async #sweep(packs: readonly PackRef[], bytesMax: number) {
    if (bytesMax <= 0) return { packs, readBytes: 0 }
    const scanned = await mapConcurrently(packs, async (pack) => {
      const deletedBytes = this.live.deletedBytes(pack, await readExtents(this.#store, pack))
      return { pack, deletedBytes, share: deletedBytes / Math.max(1, pack.byteLength) }
    })
    const retained: PackRef[] = []
    let readBytes = 0
    for (const { pack, deletedBytes } of scanned.sort((a, b) => b.share - a.share)) {
      const shouldRewrite = deletedBytes > 0 && readBytes < bytesMax
      if (shouldRewrite) readBytes += pack.byteLength - deletedBytes
      retained.push(...(shouldRewrite ? await this.rewrite([pack], pack.level) : [pack]))
    }
    readBytes += sumBy(packs, ({ indexLength }) => indexLength + INDEX_REQUEST_BYTES)
    return { packs: retained, readBytes }
  }

  /**
   * Writes the records that are still needed from consecutive packs of one kind to a new pack. Creates no
   * file if there are none. `replacementOf` can supply other content for an extent.
   */
  async rewrite(
    packs: readonly PackRef[],
    level: number,
    replacementOf: (extent: Extent) => AsyncIterable<BatchRange> | null = () => null,
  ): Promise<readonly PackRef[]> {
    const store = this.#store
    const sources = await mapConcurrently(packs, async (pack) => {
      const reader = new PackReader(store, pack, Math.ceil(MERGE_WINDOWS_BYTES / packs.length))
      return (await readExtents(store, pack)).flatMap((extent) => {
        const owner = this.live.ownerOf(pack, extent)
        return owner === null ? [] : [{ extent, owner, reader }]
      })
    })
    // The sort is stable, so each partition's extents stay in pack order.
    const inputs = sources.flat().sort((a, b) => comparePartitionRefs(a.extent, b.extent))
    if (inputs.length === 0) return []
    const { kind, order } = packs.at(-1)!
    const writer = new PackWriter(store, this.#randomBytes, { kind, order, level }, this.#signal)
    try {
      for (const { extent, owner, reader } of inputs) {
        const ranges = replacementOf(extent) ?? [trimRange(await reader.readRange(extent), owner.startOffset)]
        for await (const range of ranges) await writer.append(extent, range)
      }
      return [await writer.finish()]
    } catch (error) {
      await writer.abort()
      throw error
    }
  }
}
