import { BROKER_LIST_OPTIONS } from '../../model/broker/broker-state.ts'
import { WRITE_FENCED_MESSAGE, type WriteFence } from '../../model/broker/write-fence.ts'
import { ARCHIVE_ENTRY_PREFIX } from '../options/tiered-configs.ts'
import {
  type ConfigAlteration,
  type MetadataCommand,
  type MetadataOutcome,
  reject,
} from './metadata-command.ts'
import type { MetadataImage } from './metadata-image.ts'

/**
 * The entry of `MetadataImage.clusterState` that holds the fence, in the configs `id`, `reason` and `since`. The
 * config `confirmed` repeats the ID once all brokers have confirmed that fence, and `replaced` does once a standby
 * has replaced the cluster.
 */
export const WRITE_FENCE_ENTRY = 'fence'

export const WRITE_FENCED = reject('POLICY_VIOLATION', WRITE_FENCED_MESSAGE)

type ClusterState = Pick<MetadataImage, 'clusterState'>

export function isWriteFenced({ clusterState }: ClusterState): boolean {
  return clusterState.get(WRITE_FENCE_ENTRY)?.has('id') === true
}

/** Returns the cluster's fence, or null if the cluster accepts writes. */
export function writeFenceOf({ clusterState }: ClusterState): WriteFence | null {
  const fields = clusterState.get(WRITE_FENCE_ENTRY)
  const id = fields?.get('id')
  if (fields === undefined || id === undefined) return null
  const isConfirmed = fields.get('confirmed') === id
  const isReplaced = fields.get('replaced') === id
  return {
    id,
    reason: fields.get('reason') ?? '',
    sinceMs: Number(fields.get('since')),
    isConfirmed,
    isReplaced,
  }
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
export function isAllowedWhileFenced({ resource, name, replace, changes }: ConfigAlteration): boolean {
  if (resource === 'access') return name.startsWith('session:') || name.startsWith('cluster-key:')
  if (resource !== 'broker') return resource === 'cluster' && !name.startsWith(ARCHIVE_ENTRY_PREFIX)
  return name !== '' || (!replace && changes.every((change) => BROKER_LIST_OPTIONS.includes(change.name)))
}
