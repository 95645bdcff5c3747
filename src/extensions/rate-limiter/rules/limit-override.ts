import { hashSecret, keyHash } from '../../../base/rate/key-hash.ts'
import { AMOUNT_MAX, algorithmOf, validateLimitDefinition } from '../../../base/rate/limit-definition.ts'
import type { LimitRule } from './limit-rule.ts'

/** Replaces the size of a rate limit for one key. The algorithm and the window stay those of the limit. */
export interface LimitOverride {
  readonly key: string
  readonly limit: number
  readonly burst?: number | undefined
  /** When the leader deletes the override, in epoch ms. Absent if it is permanent. */
  readonly expiresAtMs?: number | undefined
}

/**
 * Returns the rule that applies to an overridden key. Unless the override has its own burst, the rule's burst
 * changes in proportion to the limit. Otherwise a large burst would defeat a lowered limit.
 */
export function overriddenRule(rule: LimitRule, { limit, burst }: LimitOverride): LimitRule {
  const algorithm = algorithmOf(rule)
  if (burst !== undefined && (algorithm === 'token_bucket' || algorithm === 'gcra'))
    return { ...rule, limit, burst }
  if (rule.burst === undefined) return { ...rule, limit }
  return { ...rule, limit, burst: Math.min(AMOUNT_MAX, Math.ceil((rule.burst * limit) / rule.limit)) }
}

/** Returns an error message if a rate limit cannot have an override of this size, otherwise null. */
export function validateOverride(
  rule: LimitRule,
  { limit, burst }: Pick<LimitOverride, 'limit' | 'burst'>,
): string | null {
  if (rule.envoy !== undefined)
    return 'a rate limit that was imported from Envoy cannot have overrides; add the value to its configuration file'
  return validateLimitDefinition({ ...rule, limit, ...(burst !== undefined && { burst }) })
}

/** The seed is fixed, because a collision only sends a key's checks to the leader. */
const HASH_SEED = hashSecret(0.5)

/** Returns the 32-bit hash by which every broker recognizes a key that may have an override. */
export function overrideHash(key: string): number {
  return keyHash(key, HASH_SEED)
}
