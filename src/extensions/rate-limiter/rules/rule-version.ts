import { hashSecret, keyHash } from '../../../base/rate/key-hash.ts'
import type { LimitRule } from './limit-rule.ts'

/** Seeds for the two 32-bit halves of the hash. They are fixed so that versions survive restarts. */
const HASH_SEEDS = [hashSecret(0.25), hashSecret(0.75)]

/** Returns the version of a rate limit for ETags. It depends only on the definition, not on the usage. */
export function ruleVersion(rule: LimitRule): string {
  return stableHashHex(JSON.stringify(rule))
}

/** Returns a 64-bit hash in hexadecimal that is the same on every broker. Not cryptographic. */
export function stableHashHex(text: string): string {
  return HASH_SEEDS.map((seed) => (keyHash(text, seed) >>> 0).toString(16).padStart(8, '0')).join('')
}
