import type { MetadataEvent } from './metadata-event.ts'
import type { MetadataImage } from './metadata-image.ts'

type Image = Pick<MetadataImage, 'clusterId' | 'clusterState'>

const LINEAGE_ENTRY = 'lineage'
const ANCESTORS = 'ancestors'
/** The maximum length of a lineage. It keeps the first cluster and the most recent ones. */
export const LINEAGE_MAX = 100

/** Returns the IDs of the clusters from which this one was restored, oldest first, and then its own. */
export function lineageOf({ clusterId, clusterState }: Image): readonly string[] {
  return [...(clusterState.get(LINEAGE_ENTRY)?.get(ANCESTORS)?.split(',') ?? []), clusterId]
}

/** Returns the event with which a restore records that the new cluster descends from the one in `backup`. */
export function lineageEvent(backup: Image): MetadataEvent {
  const [first, ...later] = lineageOf(backup)
  const ancestors = [first, ...later.slice(2 - LINEAGE_MAX)].join(',')
  return {
    kind: 'configs-checkpoint',
    resource: 'cluster',
    name: LINEAGE_ENTRY,
    configs: [[ANCESTORS, ancestors]],
  }
}
