import { enumField, type FieldValidators, integerField } from '../../../base/rate/limit-definition.ts'
import {
  arrayOf,
  boolean,
  exactObject,
  type JsonOf,
  nonNegativeInteger,
} from '../../../endpoint/json-schemas.ts'
import type { RlsUnit } from './rls-messages.ts'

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

const TEXT = { type: 'string', minLength: 1, maxLength: IMPORTED_TEXT_MAX } as const

const WILDCARD = exactObject('EnvoyWildcard', {
  properties: {
    order: nonNegativeInteger('Among the wildcards of one level, the lowest that matches wins.', {
      maximum: 1_000_000,
    }),
    anywhere: boolean('If true, every `*` is a wildcard, instead of only the last character.'),
    shared: boolean('If true, all matching values share one counter.'),
  },
  required: ['order'],
})

/** The schema of the `envoy` field of a rate limit. */
export const IMPORTED_DESCRIPTOR_SCHEMA = exactObject('EnvoyDescriptor', {
  description: 'Set by `millrace limit import`: the Envoy descriptor that the rate limit applies to.',
  properties: {
    path: arrayOf(
      exactObject('EnvoyDescriptorLevel', {
        properties: { key: TEXT, value: TEXT, wildcard: WILDCARD },
        required: ['key'],
      }),
      'The nested Envoy descriptors that lead to the rate limit, from the top level down.',
      { maxItems: DESCRIPTOR_DEPTH_MAX },
    ),
    name: { ...TEXT, description: 'The name of the rate limit in the Envoy configuration.' },
    replaces: arrayOf(TEXT, 'The Envoy names of rate limits to skip in a request that matches this one.', {
      maxItems: REPLACES_MAX,
    }),
    unlimited: boolean('If true, matching Envoy descriptors are always allowed.'),
  },
  required: ['path'],
})

/**
 * The `envoy` field of an imported limit: its position in the descriptor tree, and its Envoy settings. `path` is
 * empty for the limit that holds the shared counters. `name` need not be unique.
 */
export type ImportedDescriptor = JsonOf<typeof IMPORTED_DESCRIPTOR_SCHEMA>

/**
 * One level of a descriptor in a configuration of envoyproxy/ratelimit. Without `wildcard`, a `*` is an ordinary
 * character. `wildcard.shared` is Envoy's `share_threshold`.
 */
export type DescriptorStep = ImportedDescriptor['path'][number]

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
