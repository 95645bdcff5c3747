import type { Uuid } from '../../../base/uuid.ts'
import type { Actor, ServiceAccess } from '../service-access.ts'
import type { PartitionId } from '../service-machine.ts'
import type { FoundRecords, Readers, RecordLookups, SourceTopics } from './source-topics.ts'
import { DEAD_LETTER_READER } from './source-topics.ts'

/**
 * `RecordLookups` with authorization: the caller specifies on whose behalf it reads records or creates a
 * topic.
 */
export interface AuthorizedLookups extends Omit<RecordLookups, 'find' | 'createTopic'> {
  /**
   * Reads the records at the given offsets. Resolves to null if the partition is unavailable or none of the
   * readers may read the topic.
   */
  find(source: PartitionId, offsets: readonly number[], readers: Readers): Promise<FoundRecords | null>
  /** Requests creation of a topic, if the actor is authorized to create it. */
  createTopic(name: string, actor: Actor): void
}

/** Wraps `topics` so that reads by a service's HTTP routes and workers are authorized. */
export function authorizedTopics(topics: SourceTopics, access: ServiceAccess): SourceTopics {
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
      readIfAuthorized(access, readers, source, () => topics.read(source, offset, readers)),
    longPoll: (source, offset, readers) =>
      readIfAuthorized(access, readers, source, () => topics.longPoll(source, offset, readers)),
    findByKeys: (source, search, readers) =>
      readIfAuthorized(access, readers, source, () => topics.findByKeys(source, search, readers)),
  }
}

/** Adds authorization to record lookups and topic creation. */
export function authorizedLookups(lookups: RecordLookups, access: ServiceAccess): AuthorizedLookups {
  return {
    ...lookups,
    find: (source, offsets, readers) =>
      readIfAuthorized(access, readers, source, () => lookups.find(source, offsets)),
    createTopic(name, actor) {
      if (access.mayCreate(actor, name)) lookups.createTopic(name)
    },
  }
}

/**
 * Runs `read` if any reader is authorized, and otherwise resolves to null. Checks again afterwards if
 * permissions have changed, because they can be revoked during a long poll.
 */
async function readIfAuthorized<Result>(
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
  for (const actor of readers())
    if (actor === DEAD_LETTER_READER || access.mayRead(actor, topicId)) return true
  return false
}
