import { uuidFromString } from '../../base/uuid.ts'
import { archiveStatesOf } from '../../broker/archive/archive-state.ts'
import {
  definitionOf,
  type ErasureDefinition,
  erasureConfigs,
  erasuresOf,
} from '../../broker/erasure/stored-erasure.ts'
import { ERASURE_ENTRY_PREFIX, RESTORE_OWNER } from '../../broker/metadata/erasures.ts'
import { reservingLinkOf } from '../../broker/metadata/link-selection.ts'
import type { MetadataState } from '../../broker/metadata/metadata-image.ts'
import { mirrorOf } from '../../broker/options/mirror-configs.ts'
import { archiveEpochOf } from '../../broker/options/tiered-configs.ts'
import {
  coveredEndOffset,
  ERASURE_KEYS_MAX,
  type Erasure,
  type ErasureTopic,
  KEY_HASH_BYTES,
  withoutStartTime,
} from '../../model/broker/erasure.ts'
import { hasInternalTopicPrefix } from '../../storage/files/file-names.ts'
import type { BackupManifest } from '../repository/manifest.ts'
import { partitionRefKey } from '../repository/pack-file-compaction.ts'
import { sha256Hex } from '../repository/pack-file-writer.ts'

/** These two limits leave space in the metadata for follow-ups and for the requests of users. */
const ADDED_MAX = 50
const ADDED_LENGTH_MAX = 2 * 1024 * 1024
/** This many requests keep their ranges for a link, which prevents merging them. */
const LINKED_MAX = ADDED_MAX / 2
const HASHES_LENGTH_MAX = (ERASURE_KEYS_MAX * KEY_HASH_BYTES * 4) / 3
/** Requests with longer topic lists are not merged, because the result might not fit into a batch. */
const MERGED_TOPICS_LENGTH_MAX = 512 * 1024

/**
 * Adapts the erasure requests in restored metadata. The new cluster reuses the offsets after the backup, so no request may
 * reach beyond it. A restore changes neither the archive nor the services' logs, so the `stored` requests become open
 * requests. Returns how many of them did not fit. Those for tiered topics are always added, because consumers could
 * otherwise read their records.
 */
export function restoreErasures(
  state: MetadataState,
  backup: BackupManifest,
  stored: readonly Erasure[],
  nowMs: number,
): number {
  const ends = new Map(backup.partitions.map((entry) => [partitionRefKey(entry), entry.endOffset]))
  const imageOf = ({ id }: ErasureTopic) => state.topicsById.get(uuidFromString(id)!)
  const clamp = (topic: ErasureTopic): ErasureTopic => {
    // A topic that was deleted before the backup gets no new records.
    const partitions = imageOf(topic)?.partitions
    if (partitions === undefined) return topic
    const { coversAll, ...rest } = topic
    const endOffsets = Array.from((coversAll ? partitions : topic.endOffsets).keys(), (partition) =>
      Math.min(
        coveredEndOffset(topic, partition)!,
        ends.get(partitionRefKey({ topicId: topic.id, partition })) ?? 0,
      ),
    )
    return { ...rest, endOffsets }
  }
  const put = (definition: ErasureDefinition, owner: string): void => {
    const name = ERASURE_ENTRY_PREFIX + definition.id
    const marks = [...(state.clusterState.get(name) ?? [])].filter(([config]) => !/^\d+$/.test(config))
    const configs = [...new Map([...marks, ...erasureConfigs(definition, owner)])]
    state.apply({ kind: 'configs-checkpoint', resource: 'cluster', name, configs })
  }
  for (const erasure of erasuresOf(state))
    put({ ...definitionOf(erasure), topics: erasure.topics.map(clamp) }, erasure.owner)

  const archivedIds = new Set(Array.from(archiveStatesOf(state), ({ id }) => id))
  const isArchived = (topic: ErasureTopic) =>
    archivedIds.has(topic.id) || archiveEpochOf(imageOf(topic)?.configs ?? new Map()) !== null
  const exists = (topic: ErasureTopic) => imageOf(topic) !== undefined || isArchived(topic)
  const missing = stored.filter(({ id }) => !state.clusterState.has(ERASURE_ENTRY_PREFIX + id))
  // A link fetches the records beyond the backup again, even of a mirror that the backup lacks.
  const isLinked = ({ name, coversAll }: ErasureTopic) => !coversAll && reservingLinkOf(state, name) !== null
  const linked = missing.filter(({ kind, topics }) => kind === 'keys' && topics.some(isLinked))
  const later = missing.map((erasure) => {
    const keepsRanges = linked.slice(0, LINKED_MAX).includes(erasure)
    const topics = erasure.topics.flatMap((topic) => {
      if (keepsRanges && isLinked(topic))
        return { sourceEndOffsets: topic.endOffsets, originalMs: erasure.createdMs, ...clamp(topic) }
      return exists(topic) ? clamp(topic) : []
    })
    return { ...erasure, topics: topics.filter((topic) => isRepeated(erasure, topic)) }
  })
  let count = 0
  let length = 0
  let skipped = Math.max(0, linked.length - LINKED_MAX)
  for (const erasure of merge(later.filter(({ topics }) => topics.length > 0))) {
    const configs = erasure.topics.flatMap((topic) => imageOf(topic)?.configs ?? [])
    const newLength = length + JSON.stringify(erasure).length
    const isFull = count >= ADDED_MAX || newLength > ADDED_LENGTH_MAX
    if (isFull && !erasure.topics.some(isArchived)) {
      skipped++
      continue
    }
    count++
    length = newLength
    // Under its own ID, it would pass for the last follow-up of a request, or for a link's copy with all offsets.
    const isRenamed = erasure.kind === 'services' || configs.some((each) => mirrorOf(each) !== null)
    const id = isRenamed ? derivedId(erasure.id) : erasure.id
    put({ ...withoutStartTime(erasure), id, createdMs: Math.floor(nowMs), disks: [] }, RESTORE_OWNER)
  }
  return skipped
}

function derivedId(id: string, mergedId = ''): string {
  return sha256Hex(Buffer.from(id + mergedId)).slice(0, id.length)
}

/** The restored cluster creates its own follow-ups. It needs those of the original only for offsets in the backup. */
function isRepeated({ kind }: Erasure, { name, endOffsets, offsets, origins }: ErasureTopic): boolean {
  if (kind === 'services') return hasInternalTopicPrefix(name)
  return !origins && (offsets?.some((list, at) => list.some((offset) => offset < endOffsets[at]!)) ?? true)
}

/** Merges requests with the same ranges. Most later requests have the ranges of the whole backup. */
function merge(erasures: readonly Erasure[]): Erasure[] {
  const merged: Erasure[] = []
  const lastIndexes = new Map<string, number>()
  for (const erasure of erasures.toSorted((a, b) => a.createdMs - b.createdMs)) {
    const ranges = JSON.stringify([erasure.kind === 'keys' ? erasure.salt : null, erasure.topics])
    const index = lastIndexes.get(ranges) ?? -1
    const into = merged[index]
    const hashes = into?.kind === 'keys' && erasure.kind === 'keys' ? into.hashes + erasure.hashes : ''
    if (into === undefined || hashes.length > HASHES_LENGTH_MAX || ranges.length > MERGED_TOPICS_LENGTH_MAX)
      lastIndexes.set(ranges, merged.push(erasure) - 1)
    // Under the oldest's ID, a link would take its copy of that request for a copy of all, and report them as done.
    else if (into.kind === 'keys') merged[index] = { ...into, hashes, id: derivedId(into.id, erasure.id) }
  }
  return merged
}
