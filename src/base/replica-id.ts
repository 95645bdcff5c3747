import { assert } from './assert.ts'
import { type Uuid, uuidFromString, uuidToString } from './uuid.ts'

/**
 * The name of one copy of one partition's log, which no other copy ever gets, not even at the same place: votes and voters are
 * told by it, so that a broker whose disk was wiped comes back as somebody new. Opaque but to this file: `NODE.DIRECTORY.GENERATION`,
 * or just `NODE` for a log of before there were clusters.
 */
export type ReplicaId = string

const REPLICA_ID = /^\d{1,10}(?:\.[A-Za-z0-9_-]{22}\.\d{1,16})?$/

/** The printed ids of directories, of which a cluster has few: whoever looks through its partitions asks for them again and again. */
const PRINTED_MAX = 1_000
const printed = new Map<Uuid, string>()

/** The generation of all replicas with which a partition begins. Those that it gets later have greater ones. */
export const FIRST_GENERATION = 0

/** The name of a copy in a broker's data directory. Without a directory id it is one of before clusters, of which a partition has one. */
export function replicaIdOf(node: number, directoryId: Uuid | null, generation: number): ReplicaId {
  if (directoryId !== null) return `${node}.${uuidToString(directoryId)}.${generation}`
  assert(generation === FIRST_GENERATION, 'a replica added after partition creation must have a directory id')
  return String(node)
}

/** True for what `replicaIdOf` can have made. */
export function isReplicaId(text: string): boolean {
  return REPLICA_ID.test(text)
}

/** The number of the broker that has the copy. */
export function nodeOfReplica(id: ReplicaId): number {
  return Number.parseInt(id, 10)
}

/** The generation of the reassignment that created a replica, or FIRST_GENERATION. */
export function generationOfReplica(id: ReplicaId): number {
  return Number(id.split('.')[2] ?? FIRST_GENERATION)
}

/** The directory that a name says; null: it says none. */
export function directoryOfReplica(id: ReplicaId): Uuid | null {
  return uuidFromString(id.split('.')[1] ?? '')
}

/** True for a name that lies in this directory of its broker; null: that does not say a directory. */
export function isReplicaIn(id: ReplicaId, directoryId: Uuid): boolean | null {
  const end = id.indexOf('.')
  return end === -1 ? null : id.startsWith(printedDirectory(directoryId), end + 1)
}

/** With the point behind it. */
function printedDirectory(directoryId: Uuid): string {
  let text = printed.get(directoryId)
  if (text === undefined) {
    if (printed.size === PRINTED_MAX) printed.clear()
    text = `${uuidToString(directoryId)}.`
    printed.set(directoryId, text)
  }
  return text
}
