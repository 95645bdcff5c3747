import { enumField, type FieldValidators, integerField } from '../../../base/rate/limit-definition.ts'
import type { RlsUnit } from './rls-messages.ts'

/** One level of a descriptor in a configuration of envoyproxy/ratelimit. */
export interface DescriptorStep {
  readonly key: string
  readonly value?: string
  /** Enables wildcard matching for this Envoy descriptor value. If absent, a `*` is an ordinary character. */
  readonly wildcard?: {
    /** Precedence among the wildcards of one level: the match with the lowest order wins. */
    readonly order: number
    /** Whether every `*` is a wildcard, instead of only the last character. */
    readonly anywhere?: boolean
    /** Envoy's `share_threshold`: all matching values share one counter. */
    readonly shared?: boolean
  }
}

/** The `envoy` field of an imported limit: its position in the descriptor tree, and its Envoy settings. */
export interface ImportedDescriptor {
  /** The descriptor levels from the top down. Empty for the limit that holds the shared counters. */
  readonly path: readonly DescriptorStep[]
  /** The name by which `replaces` refers to this limit. Need not be unique. */
  readonly name?: string
  /** Names of limits that are skipped for all descriptors of a request that matches this one. */
  readonly replaces?: readonly string[]
  /** Matching descriptors are always allowed, and no less specific limit applies to them. */
  readonly unlimited?: boolean
}

/**
 * The limit that holds the usage of all imported limits of a domain. As in envoyproxy/ratelimit, a counter
 * belongs to the request's descriptor and not to a limit, so overrides share it and it survives a new import.
 */
export const ENVOY_COUNTERS_NAME = 'envoy.counters'

/** The largest `requests_per_unit`. */
export const REQUESTS_PER_UNIT_MAX = 2 ** 32 - 1
export const DESCRIPTOR_DEPTH_MAX = 16
export const REPLACES_MAX = 16
/** Maximum length of a key, value or name in an imported Envoy configuration. */
export const IMPORTED_TEXT_MAX = 256

/** The window of each unit. envoyproxy/ratelimit aligns all windows to 1970-01-01 and not to the calendar. */
export const UNIT_WINDOWS: Readonly<Record<RlsUnit, string>> = {
  SECOND: '1s',
  MINUTE: '1m',
  HOUR: '1h',
  DAY: '1d',
  WEEK: '7d',
  MONTH: '30d',
  YEAR: '365d',
}

/** Validators for the rule fields whose valid values differ in a limit imported from Envoy. */
export const IMPORTED_FIELDS: FieldValidators<'algorithm' | 'limit' | 'window'> = {
  algorithm: {
    isValid: (value: unknown) => value === 'fixed_window',
    requirement: 'be fixed_window in an imported limit',
  },
  limit: integerField(0, REQUESTS_PER_UNIT_MAX),
  window: enumField(Object.values(UNIT_WINDOWS)),
}

/**
 * Returns the string by which envoyproxy/ratelimit identifies a descriptor among its siblings: `key` or
 * `key_value`.
 */
export function compositeKey({ key, value }: DescriptorStep): string {
  return value === undefined ? key : `${key}_${value}`
}
