import { hashSecret, keyHash } from '../../base/rate/key-hash.ts'
import type { Rule } from './rule.ts'

/** For good: a version is known again after a restart. */
const HALVES = [hashSecret(0.25), hashSecret(0.75)]

/** The version of a limit for ETags: the same for the same rule, whatever was used of it. */
export function versionOf(rule: Rule): string {
  return digestOf(JSON.stringify(rule))
}

/** A 64-bit hash in hexadecimal that is the same on every broker. Not cryptographic. */
export function digestOf(text: string): string {
  return HALVES.map((half) => (keyHash(text, half) >>> 0).toString(16).padStart(8, '0')).join('')
}
