import type { RequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { Handler } from '../../net/handler.ts'
import { featuresOf } from './features.ts'
import type { AdminPorts } from './ports.ts'
import { refusalCode } from './refusal-codes.ts'
import { RESOURCES_NAMED_MAX } from './request-limits.ts'

/** Kafka's kinds of update. */
const UPDATE = { upgrade: 1, safeDowngrade: 2, unsafeDowngrade: 3 } as const
const KINDS_SINCE = 1
const ONE_RESULT_SINCE = 2

type FeatureUpdate = RequestOf<'UpdateFeatures'>['featureUpdates'][number]

/**
 * UpdateFeatures (KIP-584): has the metadata raise features to levels that every broker has. Levels never go down again: until one is
 * finalised nothing of it is in use, and there is nothing to take back. One update that is refused refuses them all.
 *
 * Versions:
 * - 1: a request names the kind of update, and may only ask whether it would be taken; before, it can only allow to lower a level.
 * - 2: features have no results of their own any more (KIP-1022).
 */
export function updateFeaturesHandler({ advertised, metadata }: AdminPorts): Handler<'UpdateFeatures'> {
  return async ({ featureUpdates, validateOnly }, { apiVersion }) => {
    const failed = (errorCode: number, errorMessage: string | null) => ({
      throttleTimeMs: 0,
      errorCode,
      errorMessage,
      results: [],
    })
    if (featureUpdates.length > RESOURCES_NAMED_MAX)
      return failed(
        ERROR_CODES.POLICY_VIOLATION,
        `A request can update at most ${RESOURCES_NAMED_MAX} features`,
      )
    const { supportedFeatures } = featuresOf(advertised(), Number.POSITIVE_INFINITY, metadata.image)
    for (const update of featureUpdates) {
      const isKnown = supportedFeatures.some(({ name }) => name === update.feature)
      const fault = isKnown ? kindFault(kindOf(update, apiVersion)) : 'unknown feature'
      if (fault !== null)
        return failed(
          ERROR_CODES.INVALID_UPDATE_VERSION,
          `No feature was updated: ${update.feature} cannot be set to ${update.maxVersionLevel}: ${fault}`,
        )
    }
    const levels = featureUpdates.map(({ feature, maxVersionLevel }) => [feature, maxVersionLevel] as const)
    const outcome = await metadata.submit({ kind: 'finalise-features', levels, validateOnly })
    if ('refused' in outcome) return failed(refusalCode(outcome.refused), null)
    if (outcome.errorCode !== ERROR_CODES.NONE) return failed(outcome.errorCode, outcome.message)
    const named = apiVersion < ONE_RESULT_SINCE ? featureUpdates : []
    const results = named.map(({ feature }) => ({ feature, errorCode: ERROR_CODES.NONE, errorMessage: null }))
    return { ...failed(ERROR_CODES.NONE, null), results }
  }
}

function kindOf({ upgradeType, allowDowngrade }: FeatureUpdate, apiVersion: number): number {
  if (apiVersion >= KINDS_SINCE) return upgradeType
  return allowDowngrade ? UPDATE.safeDowngrade : UPDATE.upgrade
}

function kindFault(kind: number): string | null {
  return kind < UPDATE.upgrade || kind > UPDATE.unsafeDowngrade ? `unknown upgrade type ${kind}` : null
}
