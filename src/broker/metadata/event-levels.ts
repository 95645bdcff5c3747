import { type FinalisedLevels, levelOf, RELEASE_FEATURE } from './features.ts'
import type { MetadataEvent } from './metadata-event.ts'

/** The level of `millrace.version` from which on each kind of event may be in the metadata log: what an older release reads there it must know. */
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
  'topic-known': 0,
  'configs-known': 0,
  'deletion-known': 0,
  'numbers-known': 0,
  'features-finalised': 1,
}

/** Why an event is not to be written yet; null: every broker can read it. */
export function eventFault(levels: FinalisedLevels, events: readonly MetadataEvent[]): string | null {
  const finalised = events.find((event) => event.kind === 'features-finalised')
  const level = levelOf(finalised === undefined ? levels : new Map(finalised.levels), RELEASE_FEATURE)
  const needed = Math.max(0, ...events.map(({ kind }) => EVENT_LEVELS[kind]))
  if (needed <= level) return null
  return `This operation requires ${RELEASE_FEATURE} level ${needed}, but the cluster is at level ${level}: see 'millrace cluster features' to raise the feature level`
}
