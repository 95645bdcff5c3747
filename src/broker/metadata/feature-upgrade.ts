import { isSameMap } from '../../base/collections.ts'
import {
  FEATURES,
  type FinalizedLevels,
  featureLevelOf,
  featureRangeOf,
  RELEASE_FEATURE,
  releaseLevelOf,
} from './features.ts'
import { type CommandOf, type ItemRejection, reject } from './metadata-command.ts'
import type { MetadataEvent } from './metadata-event.ts'
import type { MetadataState } from './metadata-image.ts'

/**
 * Returns the event that raises all requested feature levels atomically, or a rejection if any level is
 * invalid. Returns null if nothing changes or `validateOnly` is set.
 */
export function planFeatureUpgrade(
  { levels: requested, validateOnly }: CommandOf<'finalize-features'>,
  state: MetadataState,
): MetadataEvent | ItemRejection | null {
  const levels = new Map(state.levels)
  for (const [name, level] of requested) {
    const error = validateLevel(name, level, state)
    if (error !== null)
      return reject(
        'INVALID_UPDATE_VERSION',
        `No feature was updated: ${name} cannot be set to ${level}: ${error}`,
      )
    if (level !== featureLevelOf(levels, name)) levels.set(name, level)
  }
  if (validateOnly || levels.size === 0 || isSameMap(levels, state.levels)) return null
  return { kind: 'features-finalized', epoch: state.levelsEpoch + 1, levels: [...levels] }
}

function validateLevel(name: string, level: number, { levels, brokers }: MetadataState): string | null {
  const feature = FEATURES.find((candidate) => candidate.name === name)
  if (feature === undefined) return 'unknown feature'
  if (level < feature.min || level > feature.max)
    return `the supported levels are ${feature.min} to ${feature.max}`
  const current = featureLevelOf(levels, name)
  if (level < current)
    return `the feature is finalized at level ${current} and cannot be downgraded, because brokers may have written data that needs that level`
  for (const { id, features } of brokers.values()) {
    const [, , max] = featureRangeOf(features, name)
    if (level > max)
      return `broker ${id} last ran a release that supports this feature only up to level ${max}`
  }
  return null
}

/**
 * The minimum `millrace.version` level at which each event kind may be written. It keeps events that an older
 * release cannot decode out of the metadata log.
 */
const EVENT_LEVELS: Readonly<Record<MetadataEvent['kind'], number>> = {
  'topic-created': 1,
  'topic-deleted': 1,
  'partitions-added': 1,
  'replicas-changed': 1,
  'partitions-reported': 1,
  'configs-changed': 1,
  'producer-ids-allocated': 1,
  'broker-registered': 1,
  'fencing-changed': 1,
  'broker-unregistered': 1,
  'topic-checkpoint': 1,
  'configs-checkpoint': 1,
  'deletion-checkpoint': 1,
  'ids-checkpoint': 1,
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
  const requiredLevel = Math.max(0, ...events.map(({ kind }) => EVENT_LEVELS[kind]))
  const level = releaseLevelOf({ levels })
  if (level >= requiredLevel) return null
  return `This operation requires ${RELEASE_FEATURE} level ${requiredLevel}, but the cluster is at level ${level}: see 'millrace cluster features' to raise the feature level`
}
