import type { ResponseOf } from '../../../protocol/api.ts'
import { type AdvertisedApi, API_TABLE, type ApiName } from '../../../protocol/api.ts'
import { FEATURES, featureLevelOf } from '../../metadata/features.ts'
import type { MetadataImage } from '../../metadata/metadata-image.ts'

/** The APIs that the broker must serve in order to advertise each feature (A3). */
const REQUIRED_APIS: Readonly<Record<string, readonly ApiName[]>> = {
  'transaction.version': ['AddPartitionsToTxn', 'EndTxn', 'Produce', 'TxnOffsetCommit'],
  'group.version': ['ConsumerGroupHeartbeat'],
  'share.version': ['ShareGroupHeartbeat'],
  'streams.version': ['StreamsGroupHeartbeat'],
}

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
  const features = FEATURES.filter(({ name }) => REQUIRED_APIS[name]?.every(isServed) ?? true)
  return {
    supportedFeatures: features
      .filter(({ min }) => min > 0 || apiVersion >= LEVEL_ZERO_SINCE)
      .map(({ name, min, max }) => ({ name, minVersion: min, maxVersion: max })),
    finalizedFeatures: features.map(({ name }) => ({
      name,
      maxVersionLevel: featureLevelOf(levels, name),
      minVersionLevel: featureLevelOf(levels, name),
    })),
    finalizedFeaturesEpoch: levelsEpoch,
  }
}
