import {
  booleanValue,
  boundedString,
  integerInRange,
  listOf,
  objectOf,
  optional,
} from '../../base/peer-schemas.ts'
import { BROKER_LIST_OPTIONS } from '../../model/broker/broker-state.ts'
import { WRITE_FENCED_MESSAGE, type WriteFence } from '../../model/broker/write-fence.ts'
import { ARCHIVE_ENTRY_PREFIX } from '../options/tiered-configs.ts'
import { ClusterEntryType, type ClusterState } from './cluster-entry.ts'
import {
  type ConfigAlteration,
  type MetadataCommand,
  type MetadataOutcome,
  reject,
} from './metadata-command.ts'

/** The entry of `MetadataImage.clusterState` that exists while the cluster is fenced. */
export const WRITE_FENCE_ENTRY = 'fence'

export const WRITE_FENCED = reject('POLICY_VIOLATION', WRITE_FENCED_MESSAGE)

const isFence = objectOf<WriteFence>({
  id: boundedString(50),
  reason: boundedString(1_000),
  sinceMs: integerInRange(0),
  isConfirmed: booleanValue,
  isReplaced: booleanValue,
  replacedBy: optional(boundedString(1_000)),
  allowsLinks: booleanValue,
  drainsOutput: optional(booleanValue),
  excludedBrokers: listOf(integerInRange(0), 10_000),
})

export const WRITE_FENCE = new ClusterEntryType({
  name: WRITE_FENCE_ENTRY,
  label: 'write fence',
  parse: (json) => (isFence(json) ? json : null),
})

/** An invalid entry still rejects writes. It is never confirmed, so no backup counts as final because of it. */
const INVALID_FENCE: WriteFence = {
  id: 'invalid',
  reason: "the stored fence is invalid; remove it with 'millrace cluster unfence'",
  sinceMs: 0,
  isConfirmed: false,
  isReplaced: false,
  allowsLinks: false,
  excludedBrokers: [],
}

export function isWriteFenced({ clusterState }: ClusterState): boolean {
  return clusterState.has(WRITE_FENCE_ENTRY)
}

/** Returns whether the fence also stops links and admin changes, which it does unless it was set for a failback. */
export function isFullyFenced(image: ClusterState): boolean {
  return isWriteFenced(image) && !writeFenceOf(image)!.allowsLinks
}

/** Returns the cluster's fence, or null if the cluster accepts writes. */
export function writeFenceOf(image: ClusterState): WriteFence | null {
  if (WRITE_FENCE.isInvalid(image, WRITE_FENCE_ENTRY)) return INVALID_FENCE
  return WRITE_FENCE.read(image, WRITE_FENCE_ENTRY)
}

/** Returns the outcome of a client's command that changes topics in a fenced cluster, or null for other commands. */
export function rejectTopicChange(command: MetadataCommand): MetadataOutcome | null {
  const { kind } = command
  const isChange =
    kind === 'delete-topics' ||
    kind === 'create-partitions' ||
    (kind === 'create-topics' && !command.internal)
  return isChange ? { kind, topics: command.topics.map(() => ({ ...WRITE_FENCED, topic: null })) } : null
}

/**
 * Returns whether a fenced cluster accepts a config change. It accepts the state that runs this cluster, which a
 * standby does not need: the fence, logins, the cluster key, and the configs and states of single brokers.
 */
export function isAllowedWhileFenced({
  resource,
  name,
  replace,
  changes,
  bypassesFence,
}: ConfigAlteration): boolean {
  if (resource === 'access')
    return bypassesFence || name.startsWith('session:') || name.startsWith('cluster-key:')
  if (resource !== 'broker') return resource === 'cluster' && !name.startsWith(ARCHIVE_ENTRY_PREFIX)
  return name !== '' || (!replace && changes.every((change) => BROKER_LIST_OPTIONS.includes(change.name)))
}
