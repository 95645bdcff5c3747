import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { FEATURES, levelOf, rangeIn } from './features.ts'
import type { CommandOf, Refused } from './metadata-command.ts'
import type { MetadataEvent } from './metadata-event.ts'
import type { MetadataState } from './metadata-image.ts'

/** The event that raises features, or why they are not raised: all of them, or none. null: they are there already, or nothing is to be done. */
export function planLevels(
  { levels: wanted, validateOnly }: CommandOf<'finalise-features'>,
  state: MetadataState,
): MetadataEvent | Refused | null {
  const levels = new Map(state.levels)
  for (const [name, level] of wanted) {
    const fault = levelFault(name, level, state)
    if (fault !== null)
      return {
        errorCode: ERROR_CODES.INVALID_UPDATE_VERSION,
        message: `No feature was updated: ${name} cannot be set to ${level}: ${fault}`,
      }
    if (level !== levelOf(levels, name)) levels.set(name, level)
  }
  if (validateOnly || levels.size === 0 || isSame(levels, state.levels)) return null
  return { kind: 'features-finalised', epoch: state.levelsEpoch + 1, levels: [...levels] }
}

function isSame(one: ReadonlyMap<string, number>, other: ReadonlyMap<string, number>): boolean {
  return one.size === other.size && [...one].every(([name, level]) => other.get(name) === level)
}

function levelFault(name: string, level: number, { levels, brokers }: MetadataState): string | null {
  const feature = FEATURES.find((known) => known.name === name)
  if (feature === undefined) return 'unknown feature'
  if (level < feature.min || level > feature.max)
    return `the supported levels are ${feature.min} to ${feature.max}`
  const present = levelOf(levels, name)
  if (level < present)
    return `the feature is finalized at level ${present} and cannot be downgraded, because brokers may have written data that needs that level`
  for (const { id, features } of brokers.values()) {
    const [, , max] = rangeIn(features, name)
    if (level > max)
      return `broker ${id} last ran a release that supports this feature only up to level ${max}`
  }
  return null
}
