import { ignoreClientError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { BrokerDescription } from './cluster-admin.ts'

/** A cluster feature (KIP-584), with its finalized level and the levels that the brokers support. */
export interface FeatureDescription {
  readonly feature: string
  /** The finalized feature level, or 0 if none is finalized. */
  readonly level: number
  /** The highest feature level that all responding brokers support. */
  readonly supportedLevel: number
  /** The highest feature level that each responding broker supports. */
  readonly brokers: readonly { readonly broker: number; readonly max: number }[]
}

const UPGRADE = 1

/**
 * Returns the features that the brokers advertise, sorted by name. Fenced and unreachable brokers are
 * skipped.
 */
export async function describeFeatures(
  cluster: Cluster,
  brokers: readonly Pick<BrokerDescription, 'brokerId' | 'fenced'>[],
): Promise<FeatureDescription[]> {
  const unfenced = brokers.filter(({ fenced }) => !fenced)
  const responses = await Promise.all(unfenced.map(({ brokerId }) => fetchBrokerFeatures(cluster, brokerId)))
  const reports = responses.filter((response) => response !== null)
  const names = new Set(reports.flatMap(({ supported }) => [...supported.keys()]))
  return [...names].sort().map((feature) => {
    const brokerLevels = reports.map(({ broker, supported }) => ({
      broker,
      max: supported.get(feature) ?? 0,
    }))
    const level = Math.max(...reports.map(({ finalized }) => finalized.get(feature) ?? 0))
    return {
      feature,
      level,
      supportedLevel: Math.min(...brokerLevels.map(({ max }) => max)),
      brokers: brokerLevels,
    }
  })
}

async function fetchBrokerFeatures(cluster: Cluster, broker: number) {
  const software = { clientSoftwareName: 'millrace', clientSoftwareVersion: '1' }
  const response = await cluster.sendToNode(broker, 'ApiVersions', software).catch(ignoreClientError)
  if (response === null) return null
  const { supportedFeatures, finalizedFeatures } = response
  return {
    broker,
    supported: new Map(supportedFeatures.map(({ name, maxVersion }) => [name, maxVersion])),
    finalized: new Map(finalizedFeatures.map(({ name, maxVersionLevel }) => [name, maxVersionLevel])),
  }
}

/**
 * Finalizes feature levels atomically.
 * @throws ClientError if a broker does not support a requested level
 */
async function upgradeFeatures(cluster: Cluster, levels: ReadonlyMap<string, number>): Promise<void> {
  const featureUpdates = Array.from(levels, ([feature, maxVersionLevel]) => ({
    feature,
    maxVersionLevel,
    allowDowngrade: false,
    upgradeType: UPGRADE,
  }))
  const response = await cluster.sendToController('UpdateFeatures', { featureUpdates })
  throwOnError(response.errorCode, 'upgrade features', response.errorMessage)
}

/** Finalizes the highest levels that all brokers support, and returns the features afterwards. */
export const finalizeFeatures: typeof describeFeatures = async (cluster, brokers) => {
  const features = await describeFeatures(cluster, brokers)
  const upgradable = features.filter(({ level, supportedLevel }) => supportedLevel > level)
  if (upgradable.length === 0) return features
  await upgradeFeatures(cluster, new Map(upgradable.map((each) => [each.feature, each.supportedLevel])))
  return describeFeatures(cluster, brokers)
}

/** The displayed state of a feature that is already at the highest level that any broker supports. */
export const FEATURE_FINALIZED = 'finalized'

/**
 * Describes a feature's rolling upgrade state: finalized, ready to finalize, or blocked by brokers on an
 * older release.
 */
export function describeFeatureState({ level, supportedLevel, brokers }: FeatureDescription): string {
  const highest = Math.max(...brokers.map(({ max }) => max))
  if (highest <= level) return FEATURE_FINALIZED
  if (supportedLevel === highest)
    return `all brokers support level ${highest}; you can roll back to the previous release until it is finalized`
  const outdated = brokers.filter(({ max }) => max < highest).map(({ broker }) => broker)
  const subject =
    outdated.length === 1 ? `broker ${outdated[0]} runs` : `brokers ${outdated.join(' and ')} run`
  return `${subject} an older release that does not support level ${highest}`
}
