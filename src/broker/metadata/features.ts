/** The levels of one feature that a release has, both ends included. */
export type FeatureRange = readonly [name: string, min: number, max: number]

/** The level that each feature was finalised at, by name. One that is not there is as it was before there were levels. */
export type FinalisedLevels = ReadonlyMap<string, number>

/** A thing that all brokers of a cluster must have before any of them uses it (KIP-584), with its levels. */
interface Feature {
  readonly name: string
  readonly min: number
  readonly max: number
  /** The level of clusters that say none, and the highest of a release that says none. */
  readonly before: number
  /** The meaning of each level from 1 on, for those who read the table or ask a broker. */
  readonly brings: Readonly<Record<number, string>>
}

/** The feature that formats and messages of our own go by. */
export const RELEASE_FEATURE = 'millrace.version'
const RELEASE_LEVEL_MAX = 1

/**
 * The fixed level of Kafka's `metadata.version`, 4.0-IV3. It selects nothing in Millrace, but consoles derive the
 * Kafka version from it. A later level would be unknown to older consoles.
 */
const KAFKA_METADATA_LEVEL = 25

/**
 * All that this release supports. A change of a format, or of what brokers say to each other, that the release before can't read is one
 * more level of `millrace.version`: see "Change a format" in CONTRIBUTING.md.
 */
export const FEATURES: readonly Feature[] = [
  {
    name: 'metadata.version',
    min: KAFKA_METADATA_LEVEL,
    max: KAFKA_METADATA_LEVEL,
    before: KAFKA_METADATA_LEVEL,
    brings: { [KAFKA_METADATA_LEVEL]: 'Kafka tools treat the cluster as Kafka 4.0' },
  },
  {
    name: RELEASE_FEATURE,
    min: 0,
    max: RELEASE_LEVEL_MAX,
    before: 0,
    brings: { 1: 'feature levels are stored in the cluster metadata' },
  },
  {
    name: 'transaction.version',
    min: 0,
    max: 2,
    before: 2,
    brings: {
      1: 'offset and transaction records support tagged fields (KIP-915)',
      2: 'each transaction gets a new producer epoch, and partitions are added to it on first write (KIP-890)',
    },
  },
]

/** The levels that this release has, as a broker registers them. */
export const OWN_RANGES: readonly FeatureRange[] = FEATURES.map(({ name, min, max }) => [name, min, max])

/** The same as brokers say it to each other before anything else. */
export const OWN_FEATURES: readonly string[] = OWN_RANGES.map((range) => range.join(' '))

/** Why a process that says these features is not to take part in a cluster; null: it has all levels. */
export function featuresFault(levels: FinalisedLevels, features: readonly string[]): string | null {
  const ranges = features.map((said): FeatureRange => {
    const [name = '', min, max] = said.split(' ')
    return [name, Number(min), Number(max)]
  })
  return releaseFault(levels, ranges)
}

/**
 * Whether the whole cluster has come to a level of `millrace.version`, for good: only then anything of that level may be written, or said to
 * another broker. All code that does so asks here.
 */
export function isAtLevel({ levels }: { readonly levels: FinalisedLevels }, level: number): boolean {
  return levelOf(levels, RELEASE_FEATURE) >= level
}

/** The level that a feature is at. */
export function levelOf(levels: FinalisedLevels, name: string): number {
  return levels.get(name) ?? before(name)
}

/** The levels that a cluster begins with: the highest, since there is no older broker. */
export function firstLevels(): FinalisedLevels {
  return new Map(
    FEATURES.filter((feature) => feature.max > feature.before).map(({ name, max }) => [name, max]),
  )
}

/** The level that each feature can be raised to now that these brokers are there; without those that are there already. */
export function levelsInReach(
  levels: FinalisedLevels,
  brokers: Iterable<{ readonly features: readonly FeatureRange[] }>,
): FinalisedLevels {
  const releases = [...brokers].map(({ features }) => features)
  const reach = new Map<string, number>()
  for (const { name, max } of FEATURES) {
    const common = Math.min(max, ...releases.map((ranges) => rangeIn(ranges, name)[2]))
    if (common > levelOf(levels, name)) reach.set(name, common)
  }
  return reach
}

/** Why a release is not to take part in a cluster; null: it has all levels. The sentence does not depend on who reads it. */
export function releaseFault(levels: FinalisedLevels, ranges: readonly FeatureRange[]): string | null {
  for (const [name, level] of levels) {
    const [, min, max] = rangeIn(ranges, name)
    if (!(min <= level && level <= max))
      return `the cluster has finalized ${name} at level ${level}, but this release supports only levels ${min} to ${max}: run the release that last used this data directory, or a newer one`
  }
  return null
}

/** The range of one feature among those that a release says. */
export function rangeIn(ranges: readonly FeatureRange[], name: string): FeatureRange {
  return ranges.find(([known]) => known === name) ?? [name, 0, before(name)]
}

function before(name: string): number {
  return FEATURES.find((feature) => feature.name === name)?.before ?? 0
}
