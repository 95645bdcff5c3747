import { chunksOf } from '../../base/collections.ts'
import { METADATA_TOPIC } from '../../broker/metadata/internal-topics.ts'
import { nullIfObjectMissing, StoreError } from '../../storage/objects/object-store.ts'
import type { BackupManifest, ManifestHeader } from '../repository/manifest.ts'
import type { Repository } from '../repository/repository.ts'

const MANIFESTS_IN_MEMORY_MAX = 16

/** The backups from which a topic is recovered. At least one of them exists. */
export interface SelectedBackups {
  readonly topicId: string
  /** The last backup of the topic at or before the requested time. */
  readonly before: BackupManifest | null
  /** The first backup of the topic after that time. */
  readonly after: BackupManifest | null
  /** The last backup of the previous topic that had the same name. */
  readonly predecessor: ManifestHeader | null
}

/**
 * Finds the topic that last had the name `topic` in a backup at or before `untilMs`, or else the first one after it.
 * With `topicId`, ignores all other topics of that name.
 * @throws StoreError `missing` if no backup has the topic
 */
export async function selectBackups(
  repository: Repository,
  wanted: { readonly topic: string; readonly untilMs: number; readonly topicId: string | undefined },
  onCorrupt: (message: string) => void,
): Promise<SelectedBackups> {
  const { topic, untilMs } = wanted
  const found: { readonly header: ManifestHeader; readonly topicId: string }[] = []
  for (const headers of chunksOf(await repository.listHeaders(onCorrupt), MANIFESTS_IN_MEMORY_MAX))
    for (const { partitions, packs, sweep, erasures, ...header } of await readUnpruned(
      repository,
      headers,
      onCorrupt,
    )) {
      const topicId = partitions.find((entry) => entry.topic === topic && topic !== METADATA_TOPIC)?.topicId
      if (topicId !== undefined && topicId === (wanted.topicId ?? topicId)) found.push({ header, topicId })
    }
  const position = found.findLastIndex(({ header }) => header.takenAtMs <= untilMs)
  const topicId = (found[position] ?? found[0])?.topicId
  if (topicId === undefined)
    throw new StoreError('missing', `no backup in ${repository.store.url} has the topic ${topic}`)
  const read = async (index: number) =>
    found[index]?.topicId === topicId ? (await repository.read([found[index].header]))[0]! : null
  const predecessor = found.findLast((other, index) => index < position && other.topicId !== topicId)
  return {
    topicId,
    before: await read(position),
    after: await read(position + 1),
    predecessor: predecessor?.header ?? null,
  }
}

/** Reads manifests, except those that a prune has deleted since they were listed. */
async function readUnpruned(
  repository: Repository,
  headers: ManifestHeader[],
  onCorrupt: (message: string) => void,
) {
  const read = (some: ManifestHeader[]) => repository.read(some, onCorrupt).catch(nullIfObjectMissing)
  const backups = (await read(headers)) ?? (await Promise.all(headers.map((header) => read([header])))).flat()
  return backups.filter((backup) => backup !== null)
}
