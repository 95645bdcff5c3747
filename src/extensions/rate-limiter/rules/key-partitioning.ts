import { javaStringHash, partitionOfKey } from '../../../state-machine/partition-of-key.ts'
import type { LimitRule } from './limit-rule.ts'

/** The domain that stores CL.THROTTLE usage. It is always partitioned by key. */
export const THROTTLE_DOMAIN = 'resp'

/** Returns the partition that stores a key's usage and overrides in a domain that is partitioned by key. */
export function partitionOfLimitKey(domain: string, key: string, partitionCount: number): number {
  // The routing key is `domain/key`. Hashing it in parts saves a string per check.
  return partitionOfKey(key, partitionCount, javaStringHash('/', javaStringHash(domain)))
}

/** Returns an error message if a domain that is partitioned by key cannot have this limit, otherwise null. */
export function validateRuleByKey(domain: string, { mode = 'strict', envoy }: LimitRule): string | null {
  const problem =
    envoy !== undefined
      ? 'limits that are imported from Envoy'
      : mode === 'strict'
        ? null
        : `limits in ${mode} mode`
  return problem && `domain ${domain} is partitioned by key, so it cannot have ${problem}; use another domain`
}
