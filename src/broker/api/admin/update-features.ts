import { type ApiError, apiError, ERROR_CODES, type ErrorName } from '../../../protocol/error-codes.ts'
import type { Handler } from '../../net/handler.ts'
import { truncateForMessage } from '../truncate-for-message.ts'
import { controllerResult } from './controller-outcome.ts'
import { advertisedFeaturesOf } from './features.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { REQUESTED_RESOURCES_MAX } from './request-limits.ts'

/** Kafka's protocol codes for the type of a feature update. */
const UPGRADE_TYPE = { upgrade: 1, safeDowngrade: 2, unsafeDowngrade: 3 } as const
const UPGRADE_TYPE_SINCE = 1
const SINGLE_RESULT_SINCE = 2
/** Kafka's features that Millrace does not have. They are always off, so disabling one succeeds. */
const ABSENT_FEATURES = ['eligible.leader.replicas.version', 'kraft.version']

/**
 * Handles UpdateFeatures (KIP-584): finalizes features at levels that every broker supports. If one update is
 * rejected, all are. Levels are never lowered. A level is unused until it is finalized, so there is nothing
 * to roll back before then.
 *
 * Versions:
 * - 1: adds the upgrade type and `validateOnly`. Version 0 has only `allowDowngrade`.
 * - 2: the response has no per-feature results (KIP-1022).
 */
export function updateFeaturesHandler({ advertisedApis, metadata }: AdminPorts): Handler<'UpdateFeatures'> {
  return async ({ featureUpdates, validateOnly }, { apiVersion }) => {
    const responseOf = (error: ApiError) => ({ throttleTimeMs: 0, ...error, results: [] })
    const reject = (error: ErrorName, message: string) => responseOf(apiError(error, message))
    if (featureUpdates.length > REQUESTED_RESOURCES_MAX)
      return reject('POLICY_VIOLATION', `A request can update at most ${REQUESTED_RESOURCES_MAX} features`)
    const { supportedFeatures } = advertisedFeaturesOf(
      advertisedApis(),
      Number.POSITIVE_INFINITY,
      metadata.image,
    )
    for (const update of featureUpdates) {
      const isKnown =
        disablesAbsentFeature(update) || supportedFeatures.some(({ name }) => name === update.feature)
      const error = isKnown ? validateUpgradeType(update.upgradeType, apiVersion) : 'unknown feature'
      if (error !== null)
        return reject(
          'INVALID_UPDATE_VERSION',
          `No feature was updated: ${truncateForMessage(update.feature)} cannot be set to ${update.maxVersionLevel}: ${error}`,
        )
    }
    const levels = featureUpdates
      .filter((update) => !disablesAbsentFeature(update))
      .map(({ feature, maxVersionLevel }) => [feature, maxVersionLevel] as const)
    const outcome = await metadata.submit({ kind: 'finalize-features', levels, validateOnly })
    const result = controllerResult(outcome)
    if (result.errorCode !== ERROR_CODES.NONE) return responseOf(result)
    const success = apiError('NONE')
    const reportedUpdates = apiVersion < SINGLE_RESULT_SINCE ? featureUpdates : []
    return {
      ...responseOf(success),
      results: reportedUpdates.map(({ feature }) => ({ feature, ...success })),
    }
  }
}

function disablesAbsentFeature(update: { feature: string; maxVersionLevel: number }): boolean {
  return update.maxVersionLevel === 0 && ABSENT_FEATURES.includes(update.feature)
}

function validateUpgradeType(upgradeType: number, apiVersion: number): string | null {
  const isKnown = upgradeType >= UPGRADE_TYPE.upgrade && upgradeType <= UPGRADE_TYPE.unsafeDowngrade
  return isKnown || apiVersion < UPGRADE_TYPE_SINCE ? null : `unknown upgrade type ${upgradeType}`
}
