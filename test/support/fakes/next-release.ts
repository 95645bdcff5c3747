import { onTestFinished } from 'vitest'
import { FEATURES, RELEASE_FEATURE, SUPPORTED_FEATURE_RANGES } from '../../../src/broker/metadata/features.ts'

/** The feature ranges of this release, which `supportNextLevel` leaves unchanged. */
export const THIS_RELEASE_RANGES = structuredClone(SUPPORTED_FEATURE_RANGES)

/** Supports one more level of `millrace.version` than a new cluster starts with, until the test ends. */
export function supportNextLevel(): void {
  const index = FEATURES.findIndex(({ name }) => name === RELEASE_FEATURE)
  const { max } = FEATURES[index]!
  function support(level: number): void {
    Object.assign(FEATURES[index]!, { max: level })
    Object.assign(SUPPORTED_FEATURE_RANGES[index]!, { 2: level })
  }
  onTestFinished(() => support(max))
  support(max + 1)
}
