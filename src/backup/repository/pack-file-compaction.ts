import { sumBy } from '../../base/collections.ts'
import type { ObjectStore } from '../store/object-store.ts'
import type { ManifestPartition } from './manifest.ts'
import {
  comparePartitionRefs,
  type Extent,
  type PackRef,
  PackWriter,
  type PartitionRef,
  readExtents,
} from './pack-file-writer.ts'
import { PackReader } from './pack-reader.ts'
import { mapConcurrently } from './repository.ts'

/**
 * Maximum number of backup pack files that are merged into one. Files of `LARGE_PACK_BYTES` or more are not
 * merged.
 */
const PACKS_PER_MERGE_MAX = 16
const LARGE_PACK_BYTES = 128 * 1024 * 1024
const MERGE_WINDOW_BYTES = 1024 * 1024
/**
 * Interval between scans of all backup pack files for obsolete records. Each scan rewrites up to
 * `REWRITES_PER_SWEEP_MAX` files.
 */
const SWEEP_INTERVAL_MS = 3_600_000
const REWRITES_PER_SWEEP_MAX = 4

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
}

/**
 * Returns how many of the newest packs to merge, or 0. Packs of equal level are merged once their count or
 * total size reaches a threshold. Each byte is therefore copied only a few times, and the pack count grows
 * logarithmically with the number of backups.
 */
function countPacksToMerge(packs: readonly PackRef[]): number {
  const { level = 0 } = packs.at(-1) ?? {}
  let count = 0
  let byteLength = 0
  for (const pack of [...packs].reverse()) {
    if (pack.level !== level || pack.byteLength >= LARGE_PACK_BYTES) break
    count++
    byteLength += pack.byteLength
    if (count === PACKS_PER_MERGE_MAX || (count > 1 && byteLength >= LARGE_PACK_BYTES)) return count
  }
  return 0
}

/** Merges and rewrites pack files, dropping the records that a new backup does not need. */
export class PackRewriter {
  readonly #store: ObjectStore
  readonly #randomBytes: (count: number) => Buffer
  readonly #live: LiveExtents

  /**
   * Creates a rewriter of backup pack files. `partitions` must include every partition whose records are to
   * be retained.
   */
  constructor(store: ObjectStore, randomBytes: (count: number) => Buffer, partitions: ManifestPartition[]) {
    this.#store = store
    this.#randomBytes = randomBytes
    this.#live = new LiveExtents(partitions)
  }

  /**
   * Prepares the previous backup's pack files for the next backup: merges small packs and periodically drops
   * obsolete data. Returns the new pack list.
   */
  async maintain(packs: readonly PackRef[], sweptAtMs: number, nowMs: number) {
    let retained = packs
    for (let count = countPacksToMerge(retained); count > 0; count = countPacksToMerge(retained)) {
      const merged = await this.#merge(retained.slice(-count))
      retained = [...retained.slice(0, -count), ...merged]
    }
    if (nowMs >= sweptAtMs && nowMs < sweptAtMs + SWEEP_INTERVAL_MS) return { packs: retained, sweptAtMs }
    return { packs: await this.#sweep(retained), sweptAtMs: nowMs }
  }

  /**
   * Drops backup pack files whose records are all obsolete, and rewrites a limited number that are more than
   * half obsolete.
   */
  async #sweep(packs: readonly PackRef[]): Promise<readonly PackRef[]> {
    const liveBytes = await mapConcurrently(packs, async (pack) => {
      const extents = await readExtents(this.#store, pack)
      return sumBy(extents, (extent) => (this.#live.ownerOf(pack, extent) === null ? 0 : extent.byteLength))
    })
    const retained: PackRef[] = []
    let rewriteCount = 0
    for (const [index, pack] of packs.entries()) {
      const shouldRewrite = liveBytes[index]! < pack.byteLength / 2 && rewriteCount < REWRITES_PER_SWEEP_MAX
      if (liveBytes[index] === 0) continue
      if (shouldRewrite) rewriteCount++
      retained.push(...(shouldRewrite ? await this.#merge([pack]) : [pack]))
    }
    return retained
  }

  /** Rewrites packs without the `excluded` partitions (keys from `partitionRefKey`). Returns the new list. */
  async removePartitions(packs: PackRef[], excluded: ReadonlySet<string>): Promise<readonly PackRef[]> {
    if (excluded.size === 0) return packs
    const retained: PackRef[] = []
    for (const pack of packs) {
      const extents = await readExtents(this.#store, pack)
      const isUnaffected = !extents.some((extent) => excluded.has(partitionRefKey(extent)))
      retained.push(...(isUnaffected ? [pack] : await this.#merge([pack], excluded)))
    }
    return retained
  }

  /**
   * Merges consecutive backup pack files into one, keeping only the records that are still needed. Creates no
   * file if there are none.
   */
  async #merge(packs: readonly PackRef[], excluded?: ReadonlySet<string>): Promise<readonly PackRef[]> {
    const store = this.#store
    const last = packs.at(-1)!
    const sources = await mapConcurrently(packs, async (pack) => {
      const extents = await readExtents(store, pack)
      const reader = new PackReader(store, pack, MERGE_WINDOW_BYTES)
      return extents
        .filter(
          (extent) => this.#live.ownerOf(pack, extent) !== null && !excluded?.has(partitionRefKey(extent)),
        )
        .map((extent) => ({ extent, reader }))
    })
    // The sort is stable, so each partition's extents stay in pack order.
    const inputs = sources.flat().sort((a, b) => comparePartitionRefs(a.extent, b.extent))
    if (inputs.length === 0) return []
    const writer = new PackWriter(store, this.#randomBytes, last.order, last.level + 1)
    try {
      for (const [index, { extent, reader }] of inputs.entries()) {
        const previous = inputs[index - 1]?.extent
        const next = inputs[index + 1]?.extent
        if (previous === undefined || comparePartitionRefs(previous, extent) !== 0)
          writer.beginExtent(extent, extent.from)
        for await (const bytes of reader.read(extent)) await writer.write(bytes)
        if (next === undefined || comparePartitionRefs(next, extent) !== 0) writer.endExtent(extent.to)
      }
      return [await writer.finish()]
    } catch (error) {
      await writer.abort()
      throw error
    }
  }
}
