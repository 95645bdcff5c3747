import { RELEASE_LEVEL_MAX } from '../../base/format-version.ts'

/** The inclusive range of levels that a release supports for one feature. */
export type FeatureRange = readonly [name: string, min: number, max: number]

/** The finalized level of each feature, by name. A feature without an entry is at its default level. */
export type FinalizedLevels = ReadonlyMap<string, number>

/** A versioned feature (KIP-584). All brokers must support a level before any broker uses it. */
interface Feature {
  readonly name: string
  readonly min: number
  readonly max: number
  /**
   * The level of a cluster that has not finalized this feature, and the highest level assumed for a release
   * that does not advertise it.
   */
  readonly defaultLevel: number
}

/** The feature that versions Millrace's own storage formats and peer messages. */
export const RELEASE_FEATURE = 'millrace.version'

/**
 * The fixed level of Kafka's `metadata.version`, 4.0-IV3. It selects nothing in Millrace, but consoles derive
 * the Kafka version from it. A later level would be unknown to older consoles.
 */
const KAFKA_METADATA_LEVEL = 25

/**
 * The features that this release supports. A change to a storage format or peer message that the previous
 * release cannot read needs a new level of `millrace.version`: see "Change a format" in CONTRIBUTING.md.
 */
export const FEATURES: readonly Feature[] = [
  // Kafka tools treat the cluster as Kafka 4.0.
  {
    name: 'metadata.version',
    min: KAFKA_METADATA_LEVEL,
    max: KAFKA_METADATA_LEVEL,
    defaultLevel: KAFKA_METADATA_LEVEL,
  },
  { name: RELEASE_FEATURE, min: 1, max: RELEASE_LEVEL_MAX, defaultLevel: 1 },
  // Level 1: offset and transaction records support tagged fields (KIP-915).
  // Level 2: each transaction gets a new producer epoch, and partitions are added on first write (KIP-890).
  { name: 'transaction.version', min: 0, max: 2, defaultLevel: 2 },
  { name: 'group.version', min: 0, max: 1, defaultLevel: 1 },
  // Level 2: dead-letter topics (KIP-1191).
  { name: 'share.version', min: 0, max: 2, defaultLevel: 2 },
  { name: 'streams.version', min: 0, max: 1, defaultLevel: 1 },
]

/** The feature levels that this release supports, as sent in a broker registration. */
export const SUPPORTED_FEATURE_RANGES: readonly FeatureRange[] = FEATURES.map(({ name, min, max }) => [
  name,
  min,
  max,
])

/** The supported feature levels as `name min max` strings, as sent in the peer handshake. */
export const HANDSHAKE_FEATURES: readonly string[] = SUPPORTED_FEATURE_RANGES.map((range) => range.join(' '))

/**
 * Returns an error message if the feature ranges from a peer's handshake do not cover the finalized levels,
 * otherwise null.
 */
export function validateHandshakeFeatures(
  levels: FinalizedLevels,
  features: readonly string[],
): string | null {
  const ranges = features.map((encoded): FeatureRange => {
    const [name = '', min, max] = encoded.split(' ')
    return [name, Number(min), Number(max)]
  })
  return validateFeatureRanges(levels, ranges)
}

/**
 * Returns the finalized level of `millrace.version`, which is never lowered. Code must check it before it writes a
 * format or sends a peer message of a level above 1.
 */
export function releaseLevelOf({ levels }: { readonly levels: FinalizedLevels }): number {
  return featureLevelOf(levels, RELEASE_FEATURE)
}

/** Returns the finalized level of a feature, or its default level if none is finalized. */
export function featureLevelOf(levels: FinalizedLevels, name: string): number {
  return levels.get(name) ?? defaultLevelOf(name)
}

/**
 * Returns an error message if a release's feature ranges do not cover the finalized levels, otherwise null.
 * The message is worded to suit both the rejected and the rejecting broker.
 */
export function validateFeatureRanges(
  levels: FinalizedLevels,
  ranges: readonly FeatureRange[],
): string | null {
  for (const [name, level] of levels) {
    const [, min, max] = featureRangeOf(ranges, name)
    if (!(min <= level && level <= max))
      return `the cluster has finalized ${name} at level ${level}, but this release supports only levels ${min} to ${max}: run the release that last used this data directory, or a newer one`
  }
  return null
}

/**
 * Returns a feature's range from a release's advertised ranges, or 0 to the default level if the feature is
 * not listed.
 */
export function featureRangeOf(ranges: readonly FeatureRange[], name: string): FeatureRange {
  return ranges.find(([featureName]) => featureName === name) ?? [name, 0, defaultLevelOf(name)]
}

function defaultLevelOf(name: string): number {
  return FEATURES.find((feature) => feature.name === name)?.defaultLevel ?? 0
}
