import type { KeyedLimit } from '../../../base/rate/keyed-limit.ts'
import {
  CAPACITY_WARNING_USAGE,
  type ResourceCondition,
  type ResourceWarning,
} from '../../../model/broker/health-report.ts'

const EVICTION_WARNING_MS = 15 * 60_000
/** A smaller table keeps its idle keys until new keys replace them. */
const TRIMMED_KEYS_MIN = 500
/** One step reads about this many stored numbers, or this many shards, which takes a few milliseconds. */
const TRIM_CELLS_MAX = 32_000
const TRIM_SHARDS_MAX = 8

const KEYS_EVICTED: ResourceCondition = {
  kind: 'limit-keys-evicted',
  type: 'limit',
  label: 'domains with a rate limit that forgot the usage of keys in the last 15 minutes',
  nextStep:
    'Those keys got a full quota. `millrace limit describe NAME` counts them. Raise the `keys` setting of the limit if it tracks that many, and otherwise service.memory.bytes.',
}

const KEYS_HIGH: ResourceCondition = {
  kind: 'limit-keys-high',
  type: 'limit',
  label: 'domains with a rate limit that tracks 80% of its maximum of keys',
  nextStep:
    'A full limit forgets the usage of keys. Find it with `millrace limit list`, and raise its `keys` setting.',
}

export const DOMAIN_ALMOST_FULL: ResourceCondition = {
  kind: 'limit-domain-almost-full',
  type: 'limit',
  label: 'domains that have almost as many rate limits or overrides as a domain can have',
  nextStep: 'Delete unused ones, or spread the rate limits over more domains.',
}

/** Returns the health warning about the keys of a limit in the domain `name`, or null. */
export function capacityWarning(name: string, usage: KeyedLimit, nowMs: number): ResourceWarning | null {
  if (nowMs - usage.evictions.lastMs < EVICTION_WARNING_MS) return { condition: KEYS_EVICTED, name }
  return usage.fullness >= CAPACITY_WARNING_USAGE ? { condition: KEYS_HIGH, name } : null
}

/** Returns whether a limit's idle keys could hold much memory, or cause a warning. */
export function isWorthTrimming(usage: KeyedLimit): boolean {
  return usage.keyCount >= TRIMMED_KEYS_MIN || usage.fullness >= CAPACITY_WARNING_USAGE
}

/** Frees the memory of some of a limit's idle keys, so that other limits and services can use it. */
export function trimSome(usage: KeyedLimit, nowMs: number): void {
  for (let step = 0, cells = 0; step < TRIM_SHARDS_MAX && cells < TRIM_CELLS_MAX; step++)
    cells += usage.trim(nowMs)
}
