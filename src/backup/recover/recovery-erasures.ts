import { readArchivedErasures } from '../../broker/archive/archived-erasures.ts'
import { erasuresOf } from '../../broker/erasure/stored-erasure.ts'
import { ORIGIN_LENGTH } from '../../broker/mirror/control/erasure-steps.ts'
import { BrokerOptions } from '../../broker/options/broker-options.ts'
import { topicConfigOf } from '../../broker/options/topic-config.ts'
import { describeBrokers } from '../../kafka-client/admin/cluster-admin.ts'
import type { Cluster } from '../../kafka-client/cluster.ts'
import {
  coveredEndOffset,
  type Erasure,
  type ErasureTopic,
  withoutStartTime,
} from '../../model/broker/erasure.ts'
import { ErasureFilter } from '../../storage/erasure/erasure-filter.ts'
import type { BackupManifest } from '../repository/manifest.ts'
import { coverEarlierBackup, erasedIdsOf, readErasuresFor } from '../repository/stored-erasures.ts'
import { readMetadata } from '../restore/backup-reader.ts'
import type { ReadOptions } from './source-reader.ts'
import { readTargetErasure, type TargetErasures } from './target-erasures.ts'
import type { TopicHistory } from './topic-history.ts'

/** The erasure requests that apply to the recovery of a topic. */
export interface RecoveryErasures {
  /** Matches the records to leave out. */
  readonly filter: ErasureFilter
  /** Matches records that count as newer than a request, but are older if their producer's clock was fast. */
  readonly doubtful: ErasureFilter
}

/**
 * Returns the filters of all requests that apply to the recovery of a topic. They come from four places:
 * - The repository has those whose records the oldest backup can have.
 * - The newest backup's metadata has the completed ones too, which matter if an archived object was put back.
 * - The archive has those that came after the last backup.
 * - The cluster that the recovery writes to has those that it keeps. The repository of a replaced cluster never gets them.
 * @throws StoreError or ClientError
 */
export async function readRecoveryErasures(
  { store, archive, cluster }: Pick<ReadOptions, 'store' | 'archive'> & { readonly cluster: Cluster },
  { backups, partitions, configs }: TopicHistory,
  topicId: string,
  target: TargetErasures,
): Promise<RecoveryErasures> {
  const newest = backups.at(-1)!
  const metadata = await readMetadata(store, newest)
  const kept = erasuresOf(metadata)
  const isKept = ({ id }: Erasure) => kept.some((other) => other.id === id)
  const withTopic = (erasure: Erasure, change: (topic: ErasureTopic) => ErasureTopic): Erasure => ({
    ...erasure,
    topics: erasure.topics.filter(({ id }) => id === topicId).map(change),
  })
  // If a rollback has discarded a request, its later offsets now belong to new records.
  const limitToOlderRecords = ({ coversAll, ...topic }: ErasureTopic): ErasureTopic => ({
    ...topic,
    endOffsets: partitions.map(({ copiedEnd }, index) =>
      Math.min(copiedEnd, coveredEndOffset({ ...topic, coversAll }, index) ?? 0),
    ),
  })
  const absentIds = erasedIdsOf(newest)
  // Only the metadata and the archive show that no rollback has discarded a request, so only their copies keep `startedMs`.
  let erasures = (await readErasuresFor(store, backups[0]!))
    .map(withoutStartTime)
    .map((erasure) =>
      absentIds.has(erasure.id) && !isKept(erasure) ? withTopic(erasure, limitToOlderRecords) : erasure,
    )
  // `scanArchive` has identified the archive.
  if (archive !== null) {
    const { own, adopters } = await readArchivedErasures(archive, newest.clusterId)
    // The newest backup lacks an earlier request only if that has expired or was rolled back.
    erasures.push(...own.filter(({ createdMs }) => createdMs >= newest.takenAtMs))
    // A successor has made its own requests after this cluster was lost, so they cover all its records.
    const isKnown = backups.some((backup) =>
      [...backup.partitions, ...(backup.deletedTopics ?? [])].some((entry) => entry.topicId === topicId),
    )
    const knownIds = new Set([...erasures, ...kept, ...own].map(({ id }) => id))
    for (const erasure of adopters.filter(({ id }) => !knownIds.has(id)))
      erasures.push(
        withTopic(isKnown ? erasure : withUnknownTopic(erasure, topicId), (topic) => ({
          ...topic,
          coversAll: topic.offsets === undefined,
        })),
      )
  }
  const originOf = ({ id }: Erasure) => id.slice(0, ORIGIN_LENGTH)
  const covering = erasures.filter(({ topics }) => topics.some(({ id }) => id === topicId))
  const knownOrigins = new Set([...covering, ...kept].map(originOf))
  const isOwnBackup = (await describeBrokers(cluster)).clusterId === newest.clusterId
  const foreign: Erasure[] = []
  for (const [id, name] of target.names) {
    const erasure = await readTargetErasure(cluster, id, name, topicId)
    const hasOffsets = erasure.topics[0]!.endOffsets.length > 0
    const isKnown = knownOrigins.has(originOf(erasure))
    // Even a known request can add keys, because a restore merges requests.
    if (hasOffsets && (isOwnBackup || isKnown)) erasures.push(erasure)
    else if (!isKnown) foreign.push(erasure)
  }
  for (const backup of backups) erasures = coverEarlierBackup(erasures, backup)
  const older = foreign.flatMap((erasure) => coverOlderRecords(erasure, backups))
  const aheadMs = topicConfigOf(
    configs ?? new Map(),
    BrokerOptions.from({}),
    metadata.dynamicConfigs,
  ).messageTimestampAfterMaxMs
  return {
    filter: new ErasureFilter([...erasures, ...kept, ...older].filter(({ kind }) => kind === 'keys')),
    doubtful: new ErasureFilter(foreign.map((erasure) => coverUntil(erasure, erasure.createdMs + aheadMs))),
  }
}

/**
 * The offsets of another cluster, or of another topic with the name, do not refer to the backups. Such a request covers
 * the records with an earlier timestamp. Producers can set any timestamp, so it also covers all records of an earlier backup,
 * and those of the next backup whose timestamp is after that backup, and thus wrong.
 */
function coverOlderRecords(erasure: Erasure, backups: readonly BackupManifest[]): Erasure[] {
  const { createdMs } = erasure
  const { id, name } = erasure.topics[0]!
  const coverBackup = (backup: BackupManifest | undefined, timestampMsMin?: number): Erasure => {
    const endOffsets: number[] = []
    for (const entry of backup?.partitions ?? [])
      if (entry.topicId === id) endOffsets[entry.partition] = entry.endOffset
    return { ...erasure, topics: [{ id, name, endOffsets, timestampMsMin }] }
  }
  const earlier = backups.findLast(({ takenAtMs }) => takenAtMs <= createdMs)
  const next = backups.find(({ takenAtMs }) => takenAtMs > createdMs)
  return [
    coverBackup(earlier),
    coverUntil(erasure, createdMs),
    ...(next ? [coverBackup(next, next.takenAtMs + 1)] : []),
  ]
}

function coverUntil(erasure: Erasure, timestampMsMax: number): Erasure {
  const { id, name } = erasure.topics[0]!
  return { ...erasure, topics: [{ id, name, endOffsets: [], coversAll: true, timestampMsMax }] }
}

/** A restored cluster cannot name a topic that was created after its backup, so each of its requests counts for that topic. */
function withUnknownTopic(erasure: Erasure, id: string): Erasure {
  const isFollowUp = erasure.topics.every(
    ({ offsets, origins }) => offsets !== undefined || origins !== undefined,
  )
  return isFollowUp ? erasure : { ...erasure, topics: [{ id, name: '', endOffsets: [] }] }
}
