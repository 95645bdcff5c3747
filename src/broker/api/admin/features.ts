import type { ResponseOf } from '../../../protocol/api.ts'
import { type AdvertisedApi, API_TABLE, type ApiName } from '../../../protocol/api.ts'
import { FEATURES, featureLevelOf, GROUP_PROTOCOLS_LEVEL, isAtLevel } from '../../metadata/features.ts'
import type { MetadataImage } from '../../metadata/metadata-image.ts'

/** The APIs that the broker must serve in order to advertise each feature (A3). */
const REQUIRED_APIS: Readonly<Record<string, readonly ApiName[]>> = {
  'transaction.version': ['AddPartitionsToTxn', 'EndTxn', 'Produce', 'TxnOffsetCommit'],
  'group.version': ['ConsumerGroupHeartbeat'],
  'share.version': ['ShareGroupHeartbeat'],
  'streams.version': ['StreamsGroupHeartbeat'],
}

/**
 * Kafka's features for its group protocols, with their highest levels. They are not stored: each is 0 below
 * `GROUP_PROTOCOLS_LEVEL`, and at its highest level from then on. `share.version` 2 adds dead-letter topics.
 */
export const GROUP_FEATURES: ReadonlyMap<string, number> = new Map([
  ['group.version', 1],
  ['share.version', 2],
  ['streams.version', 1],
])

/** The first ApiVersions version whose clients can parse a supported feature level of 0 (KAFKA-17011). */
const LEVEL_ZERO_SINCE = 4

type FeatureFields = Pick<
  ResponseOf<'ApiVersions'>,
  'supportedFeatures' | 'finalizedFeatures' | 'finalizedFeaturesEpoch'
>

/**
 * Returns the supported and finalized features for an ApiVersions response, based on the served APIs and the
 * feature levels in the cluster metadata (A3).
 */
export function advertisedFeaturesOf(
  servedApis: readonly AdvertisedApi[],
  apiVersion: number,
  { levels, levelsEpoch }: Pick<MetadataImage, 'levels' | 'levelsEpoch'>,
): FeatureFields {
  const keys = new Set(servedApis.map(({ apiKey }) => apiKey))
  const isServed = (api: ApiName): boolean => keys.has(API_TABLE[api].key)
  const hasGroups = isAtLevel({ levels }, GROUP_PROTOCOLS_LEVEL)
  const features = [
    ...FEATURES.map((feature) => ({ ...feature, level: featureLevelOf(levels, feature.name) })),
    ...Array.from(GROUP_FEATURES, ([name, max]) => ({ name, min: 0, max, level: hasGroups ? max : 0 })),
  ].filter(({ name }) => REQUIRED_APIS[name]?.every(isServed) ?? true)
  const finalized = features.filter(({ level }) => level > 0)
  return {
    supportedFeatures: features
      .filter(({ min }) => min > 0 || apiVersion >= LEVEL_ZERO_SINCE)
      .map(({ name, min, max }) => ({ name, minVersion: min, maxVersion: max })),
    finalizedFeatures: finalized.map(({ name, level }) => ({
      name,
      maxVersionLevel: level,
      minVersionLevel: level,
    })),
    finalizedFeaturesEpoch: levelsEpoch,
  }
}
