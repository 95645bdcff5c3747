import { type FinalizedLevels, featureLevelOf, RELEASE_FEATURE } from './features.ts'
import type { MetadataEvent } from './metadata-event.ts'

/**
 * The minimum `millrace.version` level at which each event kind may be written. It keeps events that an older
 * release cannot decode out of the metadata log.
 */
const EVENT_LEVELS: Readonly<Record<MetadataEvent['kind'], number>> = {
  'topic-created': 0,
  'topic-deleted': 0,
  'partitions-added': 0,
  'replicas-changed': 0,
  'partitions-reported': 0,
  'configs-changed': 0,
  'producer-ids-allocated': 0,
  'broker-registered': 0,
  'fencing-changed': 0,
  'broker-unregistered': 0,
  'topic-checkpoint': 0,
  'configs-checkpoint': 0,
  'deletion-checkpoint': 0,
  'ids-checkpoint': 0,
  'features-finalized': 1,
}

/**
 * Returns an error message if an event needs a feature level that is not finalized yet, or null if every
 * broker can decode the events.
 */
export function validateEventLevels(
  levels: FinalizedLevels,
  events: readonly MetadataEvent[],
): string | null {
  const finalized = events.find((event) => event.kind === 'features-finalized')
  const level = featureLevelOf(finalized === undefined ? levels : new Map(finalized.levels), RELEASE_FEATURE)
  const requiredLevel = Math.max(0, ...events.map(({ kind }) => EVENT_LEVELS[kind]))
  if (requiredLevel <= level) return null
  return `This operation requires ${RELEASE_FEATURE} level ${requiredLevel}, but the cluster is at level ${level}: see 'millrace cluster features' to raise the feature level`
}
