import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { FEATURES, featureLevelOf, featureRangeOf } from './features.ts'
import type { CommandOf, ItemRejection } from './metadata-command.ts'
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
      return {
        errorCode: ERROR_CODES.INVALID_UPDATE_VERSION,
        message: `No feature was updated: ${name} cannot be set to ${level}: ${error}`,
      }
    if (level !== featureLevelOf(levels, name)) levels.set(name, level)
  }
  if (validateOnly || levels.size === 0 || areLevelsEqual(levels, state.levels)) return null
  return { kind: 'features-finalized', epoch: state.levelsEpoch + 1, levels: [...levels] }
}

function areLevelsEqual(a: ReadonlyMap<string, number>, b: ReadonlyMap<string, number>): boolean {
  return a.size === b.size && [...a].every(([name, level]) => b.get(name) === level)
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
