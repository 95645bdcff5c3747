import { assert } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import { type Environment, expiryMs } from '../../base/environment.ts'
import { type Uuid, uuidFromString, uuidToString } from '../../base/uuid.ts'
import { coveredEndOffset, type Erasure, type ErasureTopic } from '../../model/broker/erasure.ts'
import { hasInternalTopicPrefix } from '../../storage/files/file-names.ts'
import { archiveStatesOf } from '../archive/archive-state.ts'
import { type ClusterState, entryConfigs } from '../metadata/cluster-entry.ts'
import { alterEntry, EntryWriteError, removeEntry } from '../metadata/cluster-entry-writes.ts'
import {
  type BrokerDisk,
  DEFERRED,
  ERASURES,
  type ErasureDefinition,
  type StoredErasure,
} from '../metadata/erasure-entry.ts'
import {
  ERASURE_COMPLETION,
  ERASURE_ENTRY_PREFIX,
  ERASURE_FOLLOW_UP_OF,
  ERASURE_OWNER,
} from '../metadata/erasures.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'

export type { ErasureDefinition, StoredErasure }

/** How long a completed request is kept if a new request needs its space. */
const COMPLETED_RETENTION_MS_MIN = 7 * 24 * 60 * 60 * 1000
const topicsById = new WeakMap<Erasure, ReadonlyMap<Uuid | null, ErasureTopic>>()

type Metadata = Pick<MetadataNode, 'submit'>

/** Returns a stored request, or null if there is none with this ID. @throws InvalidEntryError */
export function erasureOf(image: ClusterState, id: string): StoredErasure | null {
  const name = ERASURE_ENTRY_PREFIX + id
  const erasure = ERASURES.read(image, name)
  return image.clusterState.get(name)?.has(DEFERRED) ? null : erasure
}

/** Returns whether a request with this ID is stored, but cannot be read. */
export function isInvalidErasure(image: ClusterState, id: string): boolean {
  return ERASURES.isInvalid(image, ERASURE_ENTRY_PREFIX + id)
}

/**
 * Checks that all stored requests can be read. An invalid one can cover any key of any topic, and can be open.
 * @throws InvalidEntryError
 */
export function requireValidErasures(image: ClusterState): void {
  const [name] = ERASURES.invalidNames(image)
  if (name !== undefined) throw ERASURES.invalidError(name)
}

/**
 * Returns all requests, oldest first. There can be thousands of completed ones.
 * @throws InvalidEntryError if any request is invalid
 */
export function erasuresOf(image: ClusterState, isOpenOnly = false): StoredErasure[] {
  requireValidErasures(image)
  return validErasuresOf(image, isOpenOnly)
}

/**
 * Like `erasuresOf`, but omits invalid requests, so that they do not stop the work on the others. The caller must not
 * conclude anything from the absence of a request.
 */
export function validErasuresOf(image: ClusterState, isOpenOnly = false): StoredErasure[] {
  const isListed = (configs: ReadonlyMap<string, string>) =>
    !configs.has(DEFERRED) && !(isOpenOnly && configs.has(ERASURE_COMPLETION))
  return selectValid(image, isListed).sort((a, b) => a.createdMs - b.createdMs)
}

/** Returns whether any request is stored, even an invalid one. */
export function hasErasures(image: ClusterState): boolean {
  return ERASURES.names(image).length > 0
}

function selectValid(image: ClusterState, isListed: (configs: ReadonlyMap<string, string>) => boolean) {
  return ERASURES.names(image)
    .filter((name) => isListed(image.clusterState.get(name)!) && !ERASURES.isInvalid(image, name))
    .map((name) => ERASURES.read(image, name)!)
}

/** Returns the IDs of the requests that have been complete for a duration, oldest first. Default: those that may be evicted. */
export function completedErasureIds(
  image: ClusterState,
  environment: Environment,
  durationMs = COMPLETED_RETENTION_MS_MIN,
): string[] {
  const endMs = expiryMs(environment) - durationMs
  return validErasuresOf(image).flatMap(({ id, completion }) =>
    completion !== null && completion.completedMs < endMs ? id : [],
  )
}

/** Returns the valid requests that a link has copied, and not started yet. */
export function deferredErasuresOf(image: ClusterState, link: string): StoredErasure[] {
  return selectValid(image, (configs) => configs.get(DEFERRED) === link)
}

/** Returns the deleted topics whose objects wait for `remote.delete.delay.ms`, with all of their offsets. */
export function deletedTopicsOf(image: MetadataImage): ErasureTopic[] {
  const topics = new Map<string, ErasureTopic>()
  for (const { id, topicId, state } of archiveStatesOf(image))
    if (!image.topicsById.has(topicId) && state.folders.length > 0 && !hasInternalTopicPrefix(state.topic))
      topics.set(id, { id, name: state.topic, endOffsets: [], coversAll: true })
  return [...topics.values()]
}

/** Returns the data directories of the cluster's brokers. */
export function disksOf({ brokers }: MetadataImage): BrokerDisk[] {
  return Array.from(brokers.values(), ({ id, directoryId }) => ({
    brokerId: id,
    directoryId: uuidToString(directoryId),
  }))
}

/** Returns the offset from which a request keeps a partition's records, or null if it does not cover the partition. */
export function endOffsetOf(
  erasure: Erasure,
  { topicId, index }: { topicId: Uuid; index: number },
): number | null {
  const byId = getOrCreate(
    topicsById,
    erasure,
    () => new Map(erasure.topics.map((topic) => [uuidFromString(topic.id), topic])),
  )
  const topic = byId.get(topicId)
  return topic === undefined ? null : coveredEndOffset(topic, index)
}

/** Returns a request without its owner and the marks of its progress. */
export function definitionOf(erasure: StoredErasure): ErasureDefinition {
  const { owner, areTombstonesWritten, areUnlistedErased, completion, ...definition } = erasure
  return definition
}

/** Returns the configs of the metadata entry of a new request. */
export function erasureConfigs(
  definition: ErasureDefinition,
  owner: string,
): [name: string, value: string][] {
  // The controller applies its limits by the configs `owner` and `follow-up-of`, also to an invalid entry.
  const { followUpOf, ...json } = definition
  const configs: [string, string][] = [[ERASURE_OWNER, owner], ...entryConfigs(json)]
  if (followUpOf !== undefined) configs.push([ERASURE_FOLLOW_UP_OF, followUpOf])
  return configs
}

/** Why a request was rejected before it reached the controller. */
export class ErasureError extends EntryWriteError {}

/** Stores a new request. @throws EntryWriteError, also if its ID exists */
export function storeErasure(
  metadata: Metadata,
  definition: ErasureDefinition,
  owner: string,
): Promise<void> {
  const changes = erasureConfigs(definition, owner).map(([name, value]) => ({ name, value, expected: null }))
  return alter(metadata, definition.id, changes)
}

/** Replaces the definition of an open request, and removes its marks. @throws EntryWriteError */
export function replaceErasure(metadata: Metadata, erasure: StoredErasure): Promise<void> {
  assert(erasure.completion === null, 'a completed erasure request must not change')
  const changes = erasureConfigs(definitionOf(erasure), erasure.owner).map(([name, value]) => ({
    name,
    value,
  }))
  return alter(metadata, erasure.id, changes, true)
}

/** Adds a config to an existing request, unless it is set. @throws EntryWriteError */
export function markErasure(
  metadata: Metadata,
  { id, owner }: StoredErasure,
  name: string,
  value: string,
): Promise<void> {
  return alter(metadata, id, [
    { name: ERASURE_OWNER, value: owner, expected: owner },
    { name, value, expected: null },
  ])
}

/** @throws EntryWriteError */
export function removeErasure(metadata: Metadata, id: string): Promise<void> {
  return removeEntry(metadata, ERASURE_ENTRY_PREFIX + id)
}

function alter(
  metadata: Metadata,
  id: string,
  values: readonly { name: string; value: string; expected?: string | null }[],
  replace = false,
): Promise<void> {
  const changes = values.map((change) => ({ ...change, operation: 'set' as const }))
  return alterEntry(metadata, ERASURE_ENTRY_PREFIX + id, changes, replace)
}
