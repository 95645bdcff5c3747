import type { HealthWarning } from '../../model/broker/health-report.ts'
import type { ClusterState } from './cluster-entry.ts'
import type { MetadataEvent } from './metadata-event.ts'

/**
 * The entry of `MetadataImage.clusterState` that exists from a restore or an import until the operator's release. Only
 * its presence counts, so it cannot be invalid. A release that does not know it keeps it, and applies retention.
 */
export const RETENTION_HOLD_ENTRY = 'retention-hold'

/** Returns the event that stops retention in the whole cluster, which would delete old data as soon as it arrives. */
export function retentionHoldEvent(cause: 'a restore' | 'an import'): MetadataEvent {
  const changes = [['cause', cause] as const]
  return { kind: 'configs-changed', resource: 'cluster', name: RETENTION_HOLD_ENTRY, changes }
}

/** Returns whether retention must keep all records, archived objects, tombstones, offsets, jobs and counters. */
export function isRetentionHeld({ clusterState }: ClusterState): boolean {
  return clusterState.has(RETENTION_HOLD_ENTRY)
}

/** Returns the warning of a health check while retention is on hold. */
export function retentionHoldWarnings({ clusterState }: ClusterState): HealthWarning[] {
  const entry = clusterState.get(RETENTION_HOLD_ENTRY)
  if (entry === undefined) return []
  const cause = entry.get('cause') === 'an import' ? 'an import' : 'a restore'
  return [
    {
      kind: 'retention-on-hold',
      message: `retention is on hold after ${cause}, so nothing expires and the disks fill`,
      nextStep:
        "Raise the retention of the data that you want to keep, then run 'millrace cluster release-retention --yes'.",
    },
  ]
}
