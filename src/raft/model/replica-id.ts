import { type Uuid, uuidFromString, uuidToString } from '../../base/uuid.ts'

/**
 * Identifies one replica of a partition, and is never reused, even on the same broker. Raft identifies voters
 * by this ID, so a broker whose disk was wiped returns as a new member. The format is private to this file:
 * `NODE.DIRECTORY.GENERATION`.
 */
export type ReplicaId = string

const REPLICA_ID = /^\d{1,10}\.[A-Za-z0-9_-]{22}\.\d{1,16}$/

/**
 * The size of the cache of formatted directory IDs. A cluster has few, and scans over partitions format them
 * repeatedly.
 */
const PREFIX_CACHE_SIZE_MAX = 1_000
const prefixCache = new Map<Uuid, string>()

/** The generation of a partition's initial replicas. Replicas added later have higher generations. */
export const FIRST_GENERATION = 0

/** Builds the ID of a replica in a broker's data directory. */
export function replicaIdOf(node: number, directoryId: Uuid, generation: number): ReplicaId {
  return `${node}.${uuidToString(directoryId)}.${generation}`
}

/** Returns whether `value` is a well-formed replica ID. */
export function isReplicaId(value: unknown): value is ReplicaId {
  return typeof value === 'string' && REPLICA_ID.test(value)
}

/** Returns the ID of the broker that hosts the replica. */
export function nodeOfReplica(id: ReplicaId): number {
  return Number.parseInt(id, 10)
}

/**
 * Returns the generation of the reassignment that created a replica, or `FIRST_GENERATION` for an initial
 * replica.
 */
export function generationOfReplica(id: ReplicaId): number {
  return Number(id.split('.')[2])
}

/** Returns the ID of a replica's data directory, or null for an imported log that has no replica ID yet. */
export function directoryOfReplica(id: ReplicaId): Uuid | null {
  return uuidFromString(id.split('.')[1] ?? '')
}

export function isReplicaInDirectory(id: ReplicaId, directoryId: Uuid): boolean {
  return id.startsWith(directoryPrefix(directoryId), id.indexOf('.') + 1)
}

/** Returns the formatted directory ID followed by a dot. */
function directoryPrefix(directoryId: Uuid): string {
  let text = prefixCache.get(directoryId)
  if (text === undefined) {
    if (prefixCache.size === PREFIX_CACHE_SIZE_MAX) prefixCache.clear()
    text = `${uuidToString(directoryId)}.`
    prefixCache.set(directoryId, text)
  }
  return text
}
