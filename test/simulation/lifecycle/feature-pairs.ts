/** The features that work together in any combination. Chains of links are rejected, and Kafka is not simulated. */
const FEATURES = ['links', 'tiering', 'erasure', 'standby', 'recovery'] as const

export type Feature = (typeof FEATURES)[number]

/** The cluster of a link that uses the other feature, or `topic` for a topic recovery from the mirror's backups. */
type Variant = 'source' | 'mirror' | 'topic'

const LINK_VARIANTS: Partial<Record<Feature, readonly Variant[]>> = {
  tiering: ['source', 'mirror'],
  standby: ['source', 'mirror'],
  recovery: ['source', 'mirror', 'topic'],
}

/** Returns the name under which a run counts that two features have met. */
export function pairName(a: Feature, b: Feature, variant?: Variant): string {
  const name = FEATURES.filter((feature) => feature === a || feature === b).join('+')
  return variant === undefined ? name : `${name} (${variant})`
}

/** Returns the names of all pairs that the runs with links, or those without, must cover. */
export function requiredPairs(hasLinks: boolean): string[] {
  const others = FEATURES.filter((feature) => feature !== 'links')
  return others.flatMap((a, index) =>
    hasLinks
      ? (LINK_VARIANTS[a] ?? [undefined]).map((variant) => pairName('links', a, variant))
      : others.slice(index + 1).map((b) => pairName(a, b)),
  )
}
