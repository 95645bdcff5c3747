import { chunksOf, getOrCreate } from '../../base/collections.ts'
import type { ArchiveStore } from '../../broker/archive/archive-store.ts'
import { METADATA_TOPIC } from '../../broker/metadata/internal-topics.ts'
import { nullIfObjectMissing, StoreError } from '../../storage/objects/object-store.ts'
import { type BackupManifest, headerOf, type ManifestHeader } from '../repository/manifest.ts'
import type { Repository } from '../repository/repository.ts'
import { type ScannedFolder, scanArchive } from './scan-archive.ts'

const MANIFESTS_IN_MEMORY_MAX = 16

type OnCorrupt = (message: string) => void

/** The places in which a recovery searches for its topic. */
interface Places {
  readonly repository: Repository
  readonly archive: ArchiveStore | null
  readonly log: (message: string) => void
}

/** Another topic that has or had the requested name. */
export interface OtherTopic {
  readonly topicId: string
  /** Whether it existed before the recovered topic. */
  readonly isEarlier: boolean
  /** The time that recovers all that is left of it. Null if only its ID, without a time, does that. */
  readonly untilMs: number | null
}

/** The backups from which a topic is recovered. `before` exists, or `later` is not empty. */
export interface SelectedBackups {
  readonly topicId: string
  /** The last backup of the topic at or before the requested time. */
  readonly before: BackupManifest | null
  /**
   * The first backup of the topic after that time, and further ones for the partitions that were offline in it. If a
   * partition has no such backup, the list ends with the backup that has the archive state of the deleted topic.
   */
  readonly later: readonly BackupManifest[]
  /** The topic's folders in the archive, oldest first. */
  readonly folders: readonly ScannedFolder[]
  readonly hasEarlier: boolean
  /** Yields the topic's backups that are older than `before`, newest first. */
  earlier(): AsyncGenerator<BackupManifest>
  /** The highest timestamp to recover after `before`. Infinite if the topic was deleted by the requested time. */
  readonly timestampMax: number
  /** Newest first. */
  readonly others: readonly OtherTopic[]
}

/** One of the topics that have had a name. */
interface Generation {
  readonly topicId: string
  /** The backups that have the topic, with the numbers of its offline partitions. */
  readonly backups: { readonly header: ManifestHeader; readonly behind: readonly number[] }[]
  /** The first backup that lists the topic as deleted. If only the archive has the topic, it is the newest backup. */
  listedIn: ManifestHeader | null
  /** The time of the first backup after the deletion, or null if the newest backup has the topic. */
  goneMs: number | null
}

/**
 * Finds the topic that last had the name `topic` in a backup at or before `untilMs`, or else the first one after it.
 * A topic that only the archive has counts from its last upload to its oldest folder. With `topicId`, ignores all other topics
 * of that name.
 * @throws StoreError `missing` if neither a backup nor the archive has the topic
 */
export async function selectBackups(
  places: Places,
  wanted: { readonly topic: string; readonly untilMs: number; readonly topicId: string | undefined },
): Promise<SelectedBackups> {
  const { repository, log } = places
  const onCorrupt = (error: string) => log(`skipped a corrupt backup: ${error}`)
  const { topic, untilMs } = wanted
  const { generations, generationAt, folders } = await findGenerations(places, topic, onCorrupt)
  const chosen =
    wanted.topicId === undefined
      ? generationAt(untilMs)
      : generations.find(({ topicId }) => topicId === wanted.topicId)
  if (chosen === undefined)
    throw new StoreError(
      'missing',
      `no backup in ${repository.store.url} has the topic ${topic}${wanted.topicId === undefined ? '' : ` with the ID ${wanted.topicId}`}`,
    )
  const { topicId, backups, goneMs } = chosen
  const position = backups.findLastIndex(({ header }) => header.takenAtMs <= untilMs)
  const older = backups.slice(0, position + 1).map(({ header }) => header)
  const [before = null] = await repository.read(older.splice(-1))
  const others = generations.flatMap((other, index): OtherTopic[] => {
    const atMs = other.goneMs === null ? null : lastTimeOf(other.goneMs)
    const isSelected =
      atMs !== null && generationAt(atMs) === other && (other.backups.at(-1)?.header.takenAtMs ?? 0) <= atMs
    const isEarlier = index < generations.indexOf(chosen)
    return other === chosen ? [] : [{ topicId: other.topicId, isEarlier, untilMs: isSelected ? atMs : null }]
  })
  const isGone = goneMs !== null && untilMs >= lastTimeOf(goneMs) && position === backups.length - 1
  return {
    topicId,
    before,
    hasEarlier: older.length > 0,
    others: others.reverse(),
    later: await repository.read(laterBackupsOf(chosen, position)),
    folders: folders.filter((folder) => folder.topicId === topicId),
    earlier: () => readUnpruned(repository, older.toReversed(), onCorrupt),
    timestampMax: isGone ? Number.POSITIVE_INFINITY : untilMs,
  }
}

/** Returns the last time that selects a deleted topic. The backup at `goneMs` can have a new topic of the same name. */
function lastTimeOf(goneMs: number): number {
  return goneMs - 1
}

function laterBackupsOf({ backups, listedIn }: Generation, position: number): ManifestHeader[] {
  const headers: ManifestHeader[] = []
  let pending: readonly number[] | null = null
  for (const { header, behind } of backups.slice(position + 1)) {
    const remaining: readonly number[] = pending?.filter((partition) => behind.includes(partition)) ?? behind
    if (remaining.length !== pending?.length || header === backups.at(-1)!.header) headers.push(header)
    if (remaining.length === 0) return headers
    pending = remaining
  }
  return listedIn === null ? headers : [...headers, listedIn]
}

/** Returns the topics that have had a name, oldest first, and a function that selects one by time. */
async function findGenerations({ repository, archive, log }: Places, topic: string, onCorrupt: OnCorrupt) {
  const byId = new Map<string, Generation>()
  const marks: { readonly atMs: number; readonly generation: Generation }[] = []
  const mark = (topicId: string, atMs: number, position = marks.length): Generation => {
    const generation = getOrCreate(byId, topicId, () => ({
      topicId,
      backups: [],
      listedIn: null,
      goneMs: null,
    }))
    marks.splice(position, 0, { atMs, generation })
    return generation
  }
  let current: Generation | null = null
  let newest: BackupManifest | null = null
  for await (const backup of readUnpruned(repository, await repository.listHeaders(onCorrupt), onCorrupt)) {
    newest = backup
    const header = headerOf(backup)
    if (current !== null) current.goneMs = header.takenAtMs
    for (const { topicId, noticedMs, isArchived } of backup.deletedTopics?.filter(
      (one) => one.topic === topic,
    ) ?? []) {
      const generation = byId.get(topicId) ?? (isArchived ? mark(topicId, noticedMs) : null)
      // Unlike the time of the next backup, `noticedMs` does not change when backups are pruned.
      if (generation?.listedIn === null) Object.assign(generation, { listedIn: header, goneMs: noticedMs })
    }
    const entries = backup.partitions.filter((entry) => entry.topic === topic && topic !== METADATA_TOPIC)
    current = entries.length === 0 ? null : mark(entries[0]!.topicId, header.takenAtMs)
    if (current === null) continue
    current.backups.push({
      header,
      behind: entries.filter(({ isBehind }) => isBehind).map(({ partition }) => partition),
    })
    Object.assign(current, { listedIn: null, goneMs: null })
  }
  const folders = archive && newest ? await scanArchive(archive, newest, topic, log) : []
  for (const { topicId, builtMs } of folders) {
    if (byId.has(topicId)) continue
    const position = marks.findLastIndex(({ atMs }) => atMs <= builtMs) + 1
    mark(topicId, builtMs, position).listedIn = headerOf(newest!)
  }
  const generationAt = (untilMs: number) =>
    (marks.findLast(({ atMs }) => atMs <= untilMs) ?? marks[0])?.generation
  return { generations: [...new Set(marks.map(({ generation }) => generation))], generationAt, folders }
}

/** Yields manifests, except those that a prune has deleted since they were listed. */
async function* readUnpruned(repository: Repository, all: readonly ManifestHeader[], onCorrupt: OnCorrupt) {
  const read = (some: ManifestHeader[]) => repository.read(some, onCorrupt).catch(nullIfObjectMissing)
  for (const headers of chunksOf(all, MANIFESTS_IN_MEMORY_MAX)) {
    const backups =
      (await read(headers)) ?? (await Promise.all(headers.map((header) => read([header])))).flat()
    yield* backups.filter((backup) => backup !== null)
  }
}
