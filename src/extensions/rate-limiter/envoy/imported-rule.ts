import { type Fields, fieldProblem, oneOf, wholeNumber } from '../../../base/rate/definition.ts'
import type { RlsUnit } from './rls-messages.ts'

/** One level of a descriptor in a configuration of envoyproxy/ratelimit. */
export interface DescriptorStep {
  readonly key: string
  readonly value?: string
  /** If absent, a `*` is an ordinary character. */
  readonly wildcard?: {
    /** Among the wildcards of one level, the lowest that matches wins. */
    readonly order: number
    /** Whether every `*` is a wildcard, instead of only the last character. */
    readonly anywhere?: boolean
    /** Envoy's `share_threshold`: all matching values share one counter. */
    readonly shared?: boolean
  }
}

/** The `envoy` field of an imported limit: its position in the descriptor tree, and its Envoy settings. */
export interface ImportedDescriptor {
  /** From the top level down. Empty for the limit that holds the counters. */
  readonly path: readonly DescriptorStep[]
  /** The name by which `replaces` refers to it. Need not be unique. */
  readonly name?: string
  /** Names of limits that are skipped for all descriptors of a request that matches this one. */
  readonly replaces?: readonly string[]
  /** Matching descriptors are always allowed, and no less specific limit applies to them. */
  readonly unlimited?: boolean
}

/**
 * The limit that holds the usage of all imported limits of a domain. As in envoyproxy/ratelimit, a counter belongs to
 * the request's descriptor and not to a limit, so overrides share it and it survives a new import.
 */
export const COUNTERS_NAME = 'envoy.counters'

/** The largest `requests_per_unit`. */
export const REQUESTS_MAX = 2 ** 32 - 1
export const DEPTH_MAX = 16
export const REPLACES_MAX = 16
/** The longest key, value or name in a configuration. */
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

const text = {
  isRight: (value: unknown) => typeof value === 'string' && value !== '' && value.length <= IMPORTED_TEXT_MAX,
  form: `be a string of 1 to ${IMPORTED_TEXT_MAX} characters`,
}
const flag = { isRight: (value: unknown) => typeof value === 'boolean', form: 'be true or false' }

function isObjectWith(value: unknown, required: string, fields: Fields<string>): boolean {
  return fieldProblem(value, fields) === null && Object.hasOwn(value as object, required)
}

function listOf(lengthMax: number, isRight: (value: unknown) => boolean) {
  return {
    isRight: (value: unknown) => Array.isArray(value) && value.length <= lengthMax && value.every(isRight),
    form: `be an array of at most ${lengthMax} items`,
  }
}

const WILDCARD_FIELDS = { order: wholeNumber(0, 1_000_000), anywhere: flag, shared: flag }
const STEP_FIELDS: Fields<keyof DescriptorStep> = {
  key: text,
  value: text,
  wildcard: { isRight: (value) => isObjectWith(value, 'order', WILDCARD_FIELDS), form: 'be an object' },
}
const DESCRIPTOR_FIELDS: Fields<keyof ImportedDescriptor> = {
  path: listOf(DEPTH_MAX, (step) => isObjectWith(step, 'key', STEP_FIELDS)),
  name: text,
  replaces: listOf(REPLACES_MAX, text.isRight),
  unlimited: flag,
}

/** The fields whose valid values differ for an imported limit. */
export const IMPORTED_FIELDS: Fields<'algorithm' | 'limit' | 'window' | 'envoy'> = {
  algorithm: {
    isRight: (value: unknown) => value === 'fixed_window',
    form: 'be fixed_window in an imported limit',
  },
  limit: wholeNumber(0, REQUESTS_MAX),
  window: oneOf(Object.values(UNIT_WINDOWS)),
  envoy: {
    isRight: (value: unknown) => isObjectWith(value, 'path', DESCRIPTOR_FIELDS),
    form: 'be an Envoy descriptor as `millrace limit import` writes it',
  },
}

/** The text by which envoyproxy/ratelimit identifies a step among its siblings. */
export function compositeKey({ key, value }: DescriptorStep): string {
  return value === undefined ? key : `${key}_${value}`
}
