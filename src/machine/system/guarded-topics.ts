import type { Uuid } from '../../base/uuid.ts'
import type { FoundRecords, RecordLookups } from './record-lookups.ts'
import type { Actor, ServiceAccess } from './service-access.ts'
import type { Readers, SourceTopics } from './source-topics.ts'
import type { PartitionId } from './system-machine.ts'

/** `RecordLookups` for a worker, which has to name the actors that it works for. */
export interface GuardedLookups extends Omit<RecordLookups, 'find' | 'makeTopic'> {
  /** See `RecordLookups.find`. Resolves to null if none of the readers may read the topic. */
  find(source: PartitionId, offsets: readonly number[], readers: Readers): Promise<FoundRecords | null>
  /** Creates a topic, if the actor may. */
  makeTopic(name: string, actor: Actor): void
}

/** Adds authorization to the reads of routes and workers. */
export function guardedTopics(topics: SourceTopics, access: ServiceAccess): SourceTopics {
  return {
    ...topics,
    find(name, includesFormer) {
      const topic = topics.find(name, includesFormer)
      if (topic === null) return null
      return {
        ...topic,
        owner: access.sourceOwner(topic.topicId),
        denial: access.sourceDenial(topic.topicId),
      }
    },
    read: (source, offset, readers) =>
      readFor(access, readers, source, () => topics.read(source, offset, readers)),
    follow: (source, offset, readers) =>
      readFor(access, readers, source, () => topics.follow(source, offset, readers)),
  }
}

/** Adds authorization to record lookups and topic creation. */
export function guardedLookups(lookups: RecordLookups, access: ServiceAccess): GuardedLookups {
  return {
    ...lookups,
    find: (source, offsets, readers) => readFor(access, readers, source, () => lookups.find(source, offsets)),
    makeTopic(name, actor) {
      if (access.mayCreate(actor, name)) lookups.makeTopic(name)
    },
  }
}

/** Checks again after the read if permissions have changed, because a long poll can outlast them. */
async function readFor<Result>(
  access: ServiceAccess,
  readers: Readers,
  { topicId }: PartitionId,
  read: () => Promise<Result | null>,
): Promise<Result | null> {
  const { version } = access
  if (!anyMayRead(access, readers, topicId)) return null
  const result = await read()
  return access.version === version || anyMayRead(access, readers, topicId) ? result : null
}

function anyMayRead(access: ServiceAccess, readers: Readers, topicId: Uuid): boolean {
  for (const actor of readers()) if (access.mayRead(actor, topicId)) return true
  return false
}
