import type { ResponseOf } from '../../../protocol/api.ts'
import { type AdvertisedApi, API_TABLE, type ApiName } from '../../../protocol/api.ts'
import { FEATURES, levelOf } from '../../metadata/features.ts'
import type { MetadataImage } from '../../metadata/metadata-image.ts'

/** The APIs without which a feature is not told of (A3). */
const NEEDED_APIS: Readonly<Record<string, readonly ApiName[]>> = {
  'transaction.version': ['AddPartitionsToTxn', 'EndTxn', 'Produce', 'TxnOffsetCommit'],
}

/** Older clients of ApiVersions can't read a supported version of 0 (KAFKA-17011). */
const ZERO_SINCE = 4

type FeatureFields = Pick<
  ResponseOf<'ApiVersions'>,
  'supportedFeatures' | 'finalizedFeatures' | 'finalizedFeaturesEpoch'
>

/** The features in an ApiVersions answer of this version, where these APIs are served and the metadata say these levels (A3). */
export function featuresOf(
  served: readonly AdvertisedApi[],
  apiVersion: number,
  { levels, levelsEpoch }: Pick<MetadataImage, 'levels' | 'levelsEpoch'>,
): FeatureFields {
  const keys = new Set(served.map(({ apiKey }) => apiKey))
  const isServed = (api: ApiName): boolean => keys.has(API_TABLE[api].key)
  const features = FEATURES.filter(({ name }) => NEEDED_APIS[name]?.every(isServed) ?? true)
  const finalised = features
    .map(({ name }) => ({ name, level: levelOf(levels, name) }))
    .filter(({ level }) => level > 0)
  return {
    supportedFeatures: features
      .filter(({ min }) => min > 0 || apiVersion >= ZERO_SINCE)
      .map(({ name, min, max }) => ({ name, minVersion: min, maxVersion: max })),
    finalizedFeatures: finalised.map(({ name, level }) => ({
      name,
      maxVersionLevel: level,
      minVersionLevel: level,
    })),
    finalizedFeaturesEpoch: levelsEpoch,
  }
}
