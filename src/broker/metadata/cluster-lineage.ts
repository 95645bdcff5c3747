import { boundedString, listOf, objectOf } from '../../base/peer-schemas.ts'
import { ClusterEntryType, entryConfigs } from './cluster-entry.ts'
import type { MetadataEvent } from './metadata-event.ts'
import type { MetadataImage } from './metadata-image.ts'

type Image = Pick<MetadataImage, 'clusterId' | 'clusterState'>

const LINEAGE_ENTRY = 'lineage'
/** The maximum length of a lineage. It keeps the first cluster and the most recent ones. */
export const LINEAGE_MAX = 100

const isLineage = objectOf({ ancestors: listOf(boundedString(300), LINEAGE_MAX - 1) })

export const LINEAGE = new ClusterEntryType({
  name: LINEAGE_ENTRY,
  label: 'list of ancestors',
  parse: (json) => (isLineage(json) ? json : null),
})

/**
 * Returns the IDs of the clusters from which this one was restored, oldest first, and then its own.
 * @throws InvalidEntryError
 */
export function lineageOf(image: Image): readonly string[] {
  return [...(LINEAGE.read(image, LINEAGE_ENTRY)?.ancestors ?? []), image.clusterId]
}

/** Returns the event with which a restore records that the new cluster descends from the one in `backup`. */
export function lineageEvent(backup: Image): MetadataEvent {
  const [first, ...later] = lineageOf(backup)
  const configs = entryConfigs({ ancestors: [first, ...later.slice(2 - LINEAGE_MAX)] })
  return { kind: 'configs-checkpoint', resource: 'cluster', name: LINEAGE_ENTRY, configs }
}
