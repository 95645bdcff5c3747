import { FixedWindowMeter } from '../../../base/rate/fixed-window-meter.ts'
import { hashSecret, keyHash } from '../../../base/rate/key-hash.ts'
import type { KeyedLimit } from '../../../base/rate/keyed-limit.ts'
import {
  algorithmOf,
  createMeter,
  enumField,
  type FieldValidators,
  KEYS_DEFAULT,
  LIMIT_FIELDS,
  type LimitDefinition,
  parseLimitDurationMs,
  validateFields,
  validateLimitDefinition,
  windowMsOf,
} from '../../../base/rate/limit-definition.ts'
import type { Meter } from '../../../base/rate/meter.ts'
import type { Permission } from '../../../model/security/permissions.ts'
import { ENVOY_COUNTERS_NAME, IMPORTED_FIELDS, type ImportedDescriptor } from '../envoy/imported-rule.ts'

/**
 * The definition of a named rate limit, including the requests that it applies to. See
 * docs/guides/rate-limiting.md.
 */
export interface LimitRule extends LimitDefinition {
  readonly name: string
  /**
   * Patterns that a check's request attributes must match, by attribute name. `*` is a wildcard, and each
   * distinct matched value has its own quota.
   */
  readonly match?: Readonly<Record<string, string>>
  /** Names of limits that are skipped for the descriptors that this limit matches. */
  readonly replaces?: readonly string[]
  /**
   * The fraction of the limit that checks may use, by priority. Unlisted priorities may use the whole limit.
   */
  readonly shares?: Readonly<Record<string, number>>
  /** Dry-run mode: allows every check and counts those that would have been rejected. */
  readonly shadow?: boolean
  /** The topic that receives records about keys that were rejected or are nearly out of quota. */
  readonly events?: string
  /** The result of a check when the rate limiter is unavailable. Default: `allow`. */
  readonly on_error?: 'allow' | 'deny'
  /**
   * Selects which broker decides a check. In `strict` mode (the default), the leader does. Otherwise the
   * receiving broker does, from quota that the leader granted (`leased`) or from cached usage (`eventual`).
   */
  readonly mode?: (typeof LIMIT_MODES)[number]
  /** The duration within which a broker reports locally allowed usage to the leader, such as `100ms`. */
  readonly sync?: string
  /** Set by `limit import`: the Envoy descriptor that this limit applies to. */
  readonly envoy?: ImportedDescriptor
}

export const LIMIT_MODES = ['strict', 'leased', 'eventual'] as const
const WINDOW_MS_MAX = 366 * 86_400_000
const SYNC_MS_MIN = 10
const SYNC_MS_MAX = 10_000
const SYNC_MS_DEFAULT = 100
/**
 * Maximum `sync` interval as a fraction of the limit's refill time. Usage that is reported late is also
 * refilled late.
 */
const SYNC_FRACTION_MAX = 0.1

/** Maximum entries in a rule's `match` and `shares`, and in a check's `descriptor`. */
export const RULE_ENTRIES_MAX = 16
export const LIMIT_KEY_LENGTH_MAX = 256
/**
 * Valid names of rate limits and domains. They need no escaping in URL paths or headers. The keys of a
 * descriptor follow the same rule, so `__proto__` is excluded, as is `__proto_`, which msgpackr decodes it to.
 */
export const LIMIT_NAME_PATTERN = /^(?!__proto)[A-Za-z0-9_-][A-Za-z0-9._-]{0,99}$/
/** A limit with this name would collide with the route `/v1/limits/watch`. */
const RESERVED_NAME = 'watch'
export const LIMIT_NAME_REQUIREMENT =
  'have 1 to 100 letters, digits, dots, hyphens or underscores, and not start with a dot or __proto'

export function isLimitName(value: unknown): value is string {
  return typeof value === 'string' && LIMIT_NAME_PATTERN.test(value)
}

/** Returns whether a value is a string short enough to be a rate limit key or a descriptor value. */
export function isLimitKey(value: unknown): value is string {
  return typeof value === 'string' && value.length <= LIMIT_KEY_LENGTH_MAX
}

/**
 * Returns whether a value is an object with at most `RULE_ENTRIES_MAX` entries, whose keys are valid names
 * and whose values pass `isValid`.
 */
function isRecordOf(value: unknown, isValid: (value: unknown) => boolean): boolean {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false
  const entries = Object.entries(value)
  return (
    entries.length <= RULE_ENTRIES_MAX &&
    entries.every(([name, entry]) => isLimitName(name) && isValid(entry))
  )
}

const RULE_FIELDS: FieldValidators<Exclude<keyof LimitRule, 'envoy'>> = {
  ...LIMIT_FIELDS,
  name: { isValid: isLimitName, requirement: LIMIT_NAME_REQUIREMENT },
  match: {
    // An empty `match` would match nothing, although it appears to match everything.
    isValid: (value) => isRecordOf(value, isLimitKey) && Object.keys(value as object).length > 0,
    requirement: `be an object with 1 to ${RULE_ENTRIES_MAX} string values and keys that are valid limit names, such as {"user":"*"}`,
  },
  replaces: {
    isValid: (value) =>
      Array.isArray(value) &&
      value.length > 0 &&
      value.length <= RULE_ENTRIES_MAX &&
      value.every(isLimitName),
    requirement: `be an array of 1 to ${RULE_ENTRIES_MAX} limit names`,
  },
  shares: {
    isValid: (value) => isRecordOf(value, (share) => typeof share === 'number' && share >= 0 && share <= 1),
    requirement: 'be an object that maps priorities to fractions from 0 to 1, such as {"low":0.5}',
  },
  shadow: { isValid: (value) => typeof value === 'boolean', requirement: 'be true or false' },
  events: {
    // The prefix `__` is reserved for internal topics.
    isValid: (value) => isLimitName(value) && !value.startsWith('__'),
    requirement: 'be a topic name of up to 100 characters that does not start with a dot or __',
  },
  on_error: enumField(['allow', 'deny']),
  mode: enumField(LIMIT_MODES),
  sync: {
    isValid: (value) => {
      const ms = parseLimitDurationMs(value)
      return ms !== null && ms >= SYNC_MS_MIN && ms <= SYNC_MS_MAX
    },
    requirement: 'be a duration from 10ms to 10s',
  },
}

const { shadow, events, on_error, keys } = RULE_FIELDS
const IMPORTED_RULE_FIELDS = { name: RULE_FIELDS.name, ...IMPORTED_FIELDS, shadow, events }
const COUNTERS_FIELDS = { name: RULE_FIELDS.name, ...IMPORTED_FIELDS, events, on_error, keys }

/**
 * Parses the JSON definition of the rate limit `name`. Returns an error message for the client if the
 * definition is invalid. The CLI calls this without the HTTP schema, so it checks every field except `envoy`.
 */
export function parseLimitRule(name: string, body: object): LimitRule | string {
  if (!isLimitName(name)) return `the rate limit name must ${LIMIT_NAME_REQUIREMENT}`
  if (name === RESERVED_NAME)
    return `the rate limit name "${RESERVED_NAME}" is reserved for GET /v1/limits/${RESERVED_NAME}; choose another name`
  const input: Partial<LimitRule> = body
  const { envoy, ...fields } = input
  const isImported = envoy !== undefined
  const importedFields = name === ENVOY_COUNTERS_NAME ? COUNTERS_FIELDS : IMPORTED_RULE_FIELDS
  const error = validateFields(fields, isImported ? importedFields : RULE_FIELDS)
  if (error !== null) return error
  if (input.name !== undefined && input.name !== name)
    return `the rate limit name in the request body must be omitted or equal the name in the path (${name})`
  if (input.replaces !== undefined && input.match === undefined)
    return 'in a rate limit, the field "replaces" requires the field "match", because it only overrides other limits that match the same request attributes'
  const definition = input as LimitDefinition
  if ((name === ENVOY_COUNTERS_NAME) !== (envoy?.path.length === 0))
    return `the rate limit name "${ENVOY_COUNTERS_NAME}" and an empty envoy.path are reserved for \`millrace limit import\`, and require each other`
  if (isImported)
    return input.algorithm === undefined || input.limit === undefined || input.window === undefined
      ? 'an imported rate limit requires the fields algorithm, limit and window'
      : { name, ...definition }
  return validateLimitDefinition(input) ?? validateMode(definition) ?? { name, ...definition }
}

/**
 * Returns an error message if a limit's `mode` or `sync` conflicts with its other settings, otherwise null.
 */
function validateMode(rule: LimitDefinition & Partial<LimitRule>): string | null {
  const { mode = 'strict', sync, algorithm } = rule
  if (mode === 'strict')
    return sync === undefined
      ? null
      : 'in a rate limit, the field "sync" is valid only when mode is leased or eventual; it sets how often brokers report usage to the leader'
  if (algorithm === 'concurrency')
    return 'the rate limit mode must be strict for a concurrency limit, because only the leader broker can assign its slots'
  const syncMsMax = Math.floor(refillTimeMs(rule) * SYNC_FRACTION_MAX)
  if (syncMsMax < SYNC_MS_MIN)
    return `the rate limit mode must be strict (the leader decides every check) for a limit that refills in less than 100ms; this limit refills in ${refillTimeMs(rule)}ms`
  if ((parseLimitDurationMs(sync) ?? 0) <= syncMsMax) return null
  return `sync must be at most ${syncMsMax}ms, one tenth of the time that this rate limit takes to refill; sync sets how often brokers report usage to the leader`
}

/**
 * Returns the interval within which brokers report a limit's usage to the leader (`sync`). Default: 100 ms,
 * or a tenth of the refill time if that is shorter.
 */
export function usageSyncIntervalMs(rule: LimitRule): number {
  return (
    parseLimitDurationMs(rule.sync) ??
    Math.min(SYNC_MS_DEFAULT, Math.floor(refillTimeMs(rule) * SYNC_FRACTION_MAX))
  )
}

/**
 * Returns the time for an exhausted limit to recover fully: its window, or the time to fill its bucket.
 * Returns Infinity for calendar windows.
 */
export function refillTimeMs(rule: LimitDefinition): number {
  const algorithm = algorithmOf(rule)
  const windowMs = windowMsOf(rule) ?? Number.POSITIVE_INFINITY
  if (algorithm !== 'token_bucket' && algorithm !== 'gcra') return windowMs
  return (windowMs * createMeter(rule).limit) / rule.limit
}

/**
 * Creates the meter (rate-limiting algorithm) for a rule. An `eventual` bucket can be up to one window in
 * debt, because brokers can overshoot. `slotCount` is the number of leases that a `concurrency` limit can
 * hold, which exceeds the limit after the limit is lowered.
 */
export function createRuleMeter(rule: LimitRule, slotCount = rule.limit): Meter {
  // The shared Envoy counters belong to windows of different durations, and each must last until its own
  // window ends.
  if (rule.envoy?.path.length === 0) return new FixedWindowMeter(rule.limit, (nowMs) => nowMs + WINDOW_MS_MAX)
  if (rule.algorithm === 'concurrency') return createMeter(rule, slotCount - rule.limit)
  return createMeter(rule, rule.mode === 'eventual' ? Math.max(rule.limit, rule.burst ?? 0) : undefined)
}

/**
 * Returns whether the usage recorded under `rule` is valid without conversion under the rule `next` and its
 * `meter`.
 */
export function isUsageCompatible(
  usage: { readonly meter: Meter },
  rule: LimitRule,
  next: LimitRule,
  meter: Meter,
): boolean {
  const previous = usage.meter
  if (previous.constructor !== meter.constructor || previous.width !== meter.width) return false
  // A bucket's row is the time at which it is full again, so it depends on the rate and the size.
  if (meter.kind === 'bucket' && (rule.limit !== next.limit || previous.limit !== meter.limit)) return false
  return rule.window === next.window && rule.zone === next.zone && rule.keys === next.keys
}

/**
 * Applies a changed rule and its `meter` to the recorded usage. The units that each key has used at `nowMs`
 * still count.
 */
export function applyRuleChange(
  usage: KeyedLimit,
  rule: LimitRule,
  next: LimitRule,
  meter: Meter,
  nowMs: number,
): void {
  if (isUsageCompatible(usage, rule, next, meter)) usage.changeMeter(meter)
  else usage.convertTo(meter, next.keys ?? KEYS_DEFAULT, nowMs)
}

/**
 * Returns how many of a limit's `size` units are unavailable to checks of this priority, according to the
 * rule's `shares`.
 */
export function reservedUnits({ shares }: LimitRule, size: number, priority: string | null): number {
  if (priority === null || shares === undefined || !Object.hasOwn(shares, priority)) return 0
  return size - Math.floor(size * shares[priority]!)
}

/**
 * Returns the permissions that a rate limit's owner needs. If one is missing, the limit still applies but
 * writes nothing to its events topic.
 */
export function limitOwnerPermissions(domain: string, { events }: LimitRule): readonly Permission[] {
  if (events === undefined) return []
  return [{ operation: 'write', type: 'topic', name: events }, ...keyReadPermissions({ domain })]
}

/**
 * Returns the permissions needed to see a domain's rate limit keys. Published events contain keys, so they
 * need the same permission as the list of top keys.
 */
export function keyReadPermissions({ domain }: { readonly domain: string }): readonly Permission[] {
  return [{ operation: 'read', type: 'limit', name: domain }]
}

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
