import type { RequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Handler } from '../../net/handler.ts'
import { controllerErrorCode } from './controller-error-code.ts'
import { advertisedFeaturesOf } from './features.ts'
import type { AdminPorts } from './ports.ts'
import { REQUESTED_RESOURCES_MAX } from './request-limits.ts'

/** Kafka's protocol codes for the type of a feature update. */
const UPGRADE_TYPE = { upgrade: 1, safeDowngrade: 2, unsafeDowngrade: 3 } as const
const UPGRADE_TYPE_SINCE = 1
const SINGLE_RESULT_SINCE = 2

type FeatureUpdate = RequestOf<'UpdateFeatures'>['featureUpdates'][number]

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
    const responseOf = (errorCode: number, errorMessage: string | null) => ({
      throttleTimeMs: 0,
      errorCode,
      errorMessage,
      results: [],
    })
    if (featureUpdates.length > REQUESTED_RESOURCES_MAX)
      return responseOf(
        ERROR_CODES.POLICY_VIOLATION,
        `A request can update at most ${REQUESTED_RESOURCES_MAX} features`,
      )
    const { supportedFeatures } = advertisedFeaturesOf(
      advertisedApis(),
      Number.POSITIVE_INFINITY,
      metadata.image,
    )
    for (const update of featureUpdates) {
      const isKnown = supportedFeatures.some(({ name }) => name === update.feature)
      const error = isKnown ? validateUpgradeType(upgradeTypeOf(update, apiVersion)) : 'unknown feature'
      if (error !== null)
        return responseOf(
          ERROR_CODES.INVALID_UPDATE_VERSION,
          `No feature was updated: ${update.feature} cannot be set to ${update.maxVersionLevel}: ${error}`,
        )
    }
    const levels = featureUpdates.map(({ feature, maxVersionLevel }) => [feature, maxVersionLevel] as const)
    const outcome = await metadata.submit({ kind: 'finalize-features', levels, validateOnly })
    if ('rejected' in outcome) return responseOf(controllerErrorCode(outcome.rejected), null)
    if (outcome.errorCode !== ERROR_CODES.NONE) return responseOf(outcome.errorCode, outcome.message)
    const reportedUpdates = apiVersion < SINGLE_RESULT_SINCE ? featureUpdates : []
    const results = reportedUpdates.map(({ feature }) => ({
      feature,
      errorCode: ERROR_CODES.NONE,
      errorMessage: null,
    }))
    return { ...responseOf(ERROR_CODES.NONE, null), results }
  }
}

function upgradeTypeOf({ upgradeType, allowDowngrade }: FeatureUpdate, apiVersion: number): number {
  if (apiVersion >= UPGRADE_TYPE_SINCE) return upgradeType
  return allowDowngrade ? UPGRADE_TYPE.safeDowngrade : UPGRADE_TYPE.upgrade
}

function validateUpgradeType(upgradeType: number): string | null {
  return upgradeType < UPGRADE_TYPE.upgrade || upgradeType > UPGRADE_TYPE.unsafeDowngrade
    ? `unknown upgrade type ${upgradeType}`
    : null
}
