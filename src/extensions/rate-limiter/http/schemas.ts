import { CALENDAR_UNITS } from '../../../base/rate/calendar-windows.ts'
import { ALGORITHMS, AMOUNT_MAX } from '../../../base/rate/limit-definition.ts'
import {
  arrayOf,
  boolean,
  duration,
  enumOf,
  eventStream,
  exactObject,
  integer,
  type JsonOf,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  nullableInteger,
  nullableNumber,
  nullableString,
  number,
  object,
  ownershipProperties,
  string,
  withRequirement,
} from '../../../endpoint/json-schemas.ts'
import { LEVELS_MAX, LIMIT_ACTIONS } from '../checks/limit-check.ts'
import { IMPORTED_DESCRIPTOR_SCHEMA, REQUESTS_PER_UNIT_MAX } from '../envoy/imported-rule.ts'
import {
  LIMIT_KEY_LENGTH_MAX,
  LIMIT_MODES,
  LIMIT_NAME_PATTERN,
  LIMIT_NAME_REQUIREMENT,
  RULE_ENTRIES_MAX,
} from '../rules/limit-rule.ts'
import { RATE_LIMIT_HEADER_STYLES } from './rate-limit-headers.ts'

const BOOLEAN = { type: 'boolean' } as const
const STRING = { type: 'string' } as const

const IDENTIFIER = withRequirement(
  { type: 'string', pattern: LIMIT_NAME_PATTERN.source },
  LIMIT_NAME_REQUIREMENT,
)
const TEXT = { type: 'string', maxLength: LIMIT_KEY_LENGTH_MAX } as const

/** Returns the schema of an object with user-defined keys whose values match `values`. */
function mapSchema<const Values>(values: Values, description: string) {
  return {
    type: 'object',
    additionalProperties: values,
    propertyNames: IDENTIFIER,
    maxProperties: RULE_ENTRIES_MAX,
    description,
  } as const
}

/** The `domain` query parameter, shared by the rate limiter's routes. */
export const LIMIT_DOMAIN_QUERY = {
  domain: {
    ...IDENTIFIER,
    default: 'default',
    description: 'The domain (namespace) of the rate limits. Limit names are unique within a domain.',
  },
} as const

/** Query parameters of `POST /v1/limit-checks`. */
export const LIMIT_CHECK_QUERY = {
  ...LIMIT_DOMAIN_QUERY,
  headers: enumOf(
    RATE_LIMIT_HEADER_STYLES,
    'The style of the rate limit headers. The default for a single check is `ratelimit`. The results of a batch include headers only if you set this parameter.',
  ),
} as const

/** Query parameters for listing a rate limit's busiest keys. */
export const TOP_KEYS_QUERY = {
  ...LIMIT_DOMAIN_QUERY,
  by: enumOf(
    ['used', 'rejected'],
    "Whether to sort a rate limit's keys by units allowed (`used`) or units rejected.",
    { default: 'used' },
  ),
} as const

export const LIMIT_NAME_PARAMETER = {
  name: {
    ...IDENTIFIER,
    description: 'The rate limit name: letters, digits, dots, hyphens and underscores.',
  },
} as const

const RULE_PROPERTIES = {
  name: { ...IDENTIFIER, description: 'The rate limit name. Must equal the name in the path.' },
  algorithm: enumOf(
    ALGORITHMS,
    'The rate-limiting algorithm. `leaky_bucket` is another name for `gcra`, and `sliding_window` for `sliding_counter`. Default: `token_bucket`.',
  ),
  limit: integer(
    'The units (such as requests) that the rate limit allows per window or, with the `concurrency` algorithm, at the same time. From 1 to 1,000,000,000, except in a limit that was imported from Envoy.',
    { minimum: 0, maximum: REQUESTS_PER_UNIT_MAX },
  ),
  window: duration(
    'The rate limit window: a duration such as `10s` or `1m`. The `fixed_window` algorithm also accepts a calendar `day`, `week`, `month` or `year`.',
    CALENDAR_UNITS,
  ),
  zone: string("The IANA time zone of a rate limit's calendar window, such as `day`. Default: `UTC`."),
  burst: integer(
    'The maximum burst that the rate limit allows. Default: the value of `limit` for the `token_bucket` algorithm, 1 for `leaky_bucket` and `gcra`.',
    { minimum: 1, maximum: AMOUNT_MAX },
  ),
  parts: integer(
    'The number of sub-windows in a `sliding_window` or `sliding_counter` rate limit. Default: 60.',
    { minimum: 2, maximum: 120 },
  ),
  rounding: enumOf(
    ['interpolate', 'conservative'],
    'How a sliding-window rate limit counts its oldest sub-window: proportionally (`interpolate`) or in full (`conservative`). Default: `interpolate`.',
  ),
  lease: duration(
    'For a rate limit with the `concurrency` algorithm: the duration after which an unreleased slot is freed.',
  ),
  match: {
    ...mapSchema(
      TEXT,
      'The request attributes that a check must have in its `descriptor` field for this rate limit to apply. `*` is a wildcard, and each distinct value has its own quota.',
    ),
    minProperties: 1,
  },
  replaces: arrayOf(
    IDENTIFIER,
    'Other rate limits to skip when this one matches the request attributes (`descriptor`) of a check.',
    { minItems: 1, maxItems: RULE_ENTRIES_MAX },
  ),
  shares: mapSchema(
    { type: 'number', minimum: 0, maximum: 1 },
    'Maps each priority name to the fraction of the rate limit that checks with that `priority` may use.',
  ),
  shadow: boolean('If true, the rate limit allows every check and only counts those it would have rejected.'),
  events: {
    ...IDENTIFIER,
    description:
      'A topic that receives one record per second for each key that was rejected or nearly out of quota under this rate limit.',
  },
  on_error: enumOf(
    ['allow', 'deny'],
    'The result of a check when the rate limiter is unavailable. Default: `allow`.',
  ),
  mode: enumOf(
    LIMIT_MODES,
    "The rate limit's consistency mode in a cluster. `strict` sends every check to the leader; `leased` and `eventual` let other brokers decide locally. Default: `strict`.",
  ),
  sync: duration(
    'How often brokers report rate limit usage to the leader in `leased` or `eventual` mode. Default: `100ms`, or a tenth of the refill time if that is shorter.',
  ),
  envoy: IMPORTED_DESCRIPTOR_SCHEMA,
  keys: integer(
    'The maximum number of keys, such as user IDs, whose usage the rate limit tracks. Default: 2,000,000.',
    { minimum: 1, maximum: 10_000_000 },
  ),
} as const

/** Request schema for creating or replacing a rate limit. */
export const LIMIT_DEFINITION_SCHEMA = exactObject('LimitDefinition', {
  description: 'The definition of a rate limit.',
  properties: RULE_PROPERTIES,
  required: ['limit'],
})

/** Response schema for a rate limit's definition, without statistics. */
export const LIMIT_SCHEMA = object('Limit', {
  description: 'A rate limit.',
  properties: RULE_PROPERTIES,
  required: ['name', 'limit'],
})

const COUNTS = object('LimitCounts', {
  description: 'Statistics of the rate limit. They restart at 0 after a broker restart or a failover.',
  properties: {
    allowed: nonNegativeInteger('The number of allowed rate limit checks.'),
    near: nonNegativeInteger(
      'The number of allowed checks that left less than 20% of the rate limit remaining.',
    ),
    rejected: nonNegativeInteger('The number of rejected rate limit checks.'),
    shadow: nonNegativeInteger(
      'The number of checks that the rate limit would have rejected if it were not in shadow (dry-run) mode.',
    ),
    keys: nonNegativeInteger(
      'The number of keys, such as user IDs, whose usage the rate limit currently tracks.',
    ),
    evicted: nonNegativeInteger(
      'The number of keys whose usage was discarded because the rate limit reached its key or memory cap.',
    ),
    overrides: nonNegativeInteger('The number of keys that have their own limit. It survives restarts.'),
  },
})

/** Statistics of a rate limit since its state machine started: checks by outcome, and key counts. */
export type LimitCounts = JsonOf<typeof COUNTS>

/** Response schema for a rate limit's definition and statistics. */
export const LIMIT_WITH_COUNTS_SCHEMA = object('LimitWithCounts', {
  description: 'The rate limit and its statistics.',
  properties: { ...RULE_PROPERTIES, counts: COUNTS, ...ownershipProperties('the writing of events') },
  required: ['name', 'limit', 'counts'],
})

export const LIMIT_LIST_SCHEMA = object('LimitList', {
  description: 'All rate limits in the domain.',
  properties: { limits: { type: 'array', items: LIMIT_WITH_COUNTS_SCHEMA } },
})

/** Response schema for a rate limit's busiest keys. */
export const TOP_KEYS_SCHEMA = object('TopKeys', {
  description: 'The busiest keys of the rate limit.',
  properties: {
    name: IDENTIFIER,
    period_ms: integer(
      "The period that the rate limit's per-key totals cover, in milliseconds: one to two minutes.",
    ),
    keys: {
      type: 'array',
      description: 'Up to 400 keys of the rate limit, busiest first.',
      items: object('TopKey', {
        properties: {
          key: STRING,
          used: nonNegativeInteger('The total units that the rate limit allowed for this key.'),
          rejected: nonNegativeInteger('The total units that the rate limit rejected for this key.'),
          override: integer("The key's own limit. Omitted if the key has no override."),
        },
        required: ['key', 'used', 'rejected'],
      }),
    },
  },
})

/** Response schema for the server-sent event stream of rate limit statistics. */
export const LIMIT_STREAM_SCHEMA = eventStream(
  'One server-sent event per second. Its `data` holds `limits`: the `name` and statistics (`counts`) of each rate limit.',
)

const KEY = {
  ...TEXT,
  description:
    'What to rate-limit by, such as a user ID or an IP address. Checks without a key share one quota.',
} as const

const CHECK = exactObject('Check', {
  description:
    'One rate limit check. Select its limits with exactly one of `name` (one limit), `levels` (several) or `descriptor` (by request attributes).',
  properties: {
    name: { ...IDENTIFIER, description: 'The name of the rate limit to check.' },
    key: KEY,
    levels: arrayOf(
      exactObject('CheckLevel', { properties: { name: IDENTIFIER, key: KEY }, required: ['name'] }),
      'Several rate limits to check atomically: either all are charged or none is.',
      { minItems: 1, maxItems: LEVELS_MAX },
    ),
    descriptor: mapSchema(
      TEXT,
      'Attributes of the request, such as user or path. The check applies every rate limit whose `match` field they satisfy.',
    ),
    cost: integer(
      'The units of rate limit quota to consume. 0 reads the quota without using it. Default: 1.',
      { minimum: 0, maximum: AMOUNT_MAX },
    ),
    priority: {
      ...IDENTIFIER,
      description:
        "The priority of the check. A rate limit's `shares` field sets how much of its quota each priority may use.",
    },
    action: enumOf(
      LIMIT_ACTIONS,
      'The operation to perform on the rate limit key. `block` requires a duration in `for`, and `release` requires the `lease` of a concurrency slot. Default: `check`.',
    ),
    for: duration(
      'How long the `block` action makes the rate limit reject every check for the key, such as `10m`.',
    ),
    lease: string(
      'The lease on the concurrency slot to release, as returned by an earlier rate limit check.',
    ),
  },
  required: [],
})

/** Request schema of `POST /v1/limit-checks`. */
export const CHECK_REQUEST_SCHEMA = {
  title: 'Checks',
  anyOf: [
    CHECK,
    arrayOf(CHECK, 'A batch of up to 1,000 rate limit checks.', { minItems: 1, maxItems: 1000 }),
  ],
  description: 'One rate limit check or an array of checks.',
} as const

const RESULT_PROPERTIES = {
  allowed: BOOLEAN,
  name: nullableString(
    'The most restrictive rate limit that applied to the check, or null if no limit applied.',
  ),
  limit: { type: ['integer', 'null'] },
  remaining: nullableInteger('The units of rate limit quota remaining, or null if no limit applied.'),
  reset_ms: number('Milliseconds until the remaining rate limit quota next increases.', { minimum: 0 }),
  retry_after_ms: nullableNumber(
    'Milliseconds until the same rate limit check can be allowed: 0 if it was allowed, null if it never can be.',
  ),
  rejected_by: arrayOf(IDENTIFIER, 'The rate limits that rejected the check.'),
  lease: string(
    'The lease on a slot of a `concurrency` rate limit. To free the slot, send it in a check with the `release` action.',
  ),
  error: string(
    "Why the rate limit check could not be evaluated. If `allowed` is present, it is the fallback from the limit's `on_error` setting.",
  ),
} as const

const RESULT = object('CheckResult', {
  description: 'The result of a rate limit check.',
  properties: RESULT_PROPERTIES,
  required: ['allowed'],
})

const BATCH_RESULT = object('BatchCheckResult', {
  description:
    'The result of one rate limit check in a batch. If the limit does not exist, only `error` is present.',
  properties: {
    ...RESULT_PROPERTIES,
    headers: {
      type: 'object',
      additionalProperties: STRING,
      description:
        'The rate limit headers for your own response, if the request has the `headers` query parameter.',
    },
  },
  required: [],
})

/** Schema of the 200 response to an allowed rate limit check or to a batch of checks. */
export const CHECK_RESPONSE_SCHEMA = {
  title: 'CheckResponse',
  anyOf: [
    RESULT,
    object('BatchCheckResponse', {
      description: 'The results of a batch of rate limit checks, in request order.',
      properties: { results: { type: 'array', items: BATCH_RESULT } },
    }),
  ],
  description:
    'The rate limit check was allowed, its `action` (such as a refund) was applied, or the batch was processed. In a batch, read the outcome of each result.',
} as const

/** Schema of the 429 response to a rejected rate limit check. */
export const LIMIT_EXCEEDED_SCHEMA = {
  ...object('RateLimitExceeded', {
    description:
      'A rate limit rejected the check. The body is a problem document that includes the check result.',
    properties: {
      type: STRING,
      title: STRING,
      status: { type: 'integer', minimum: 429, maximum: 429 },
      'violated-policies': { type: 'array', items: IDENTIFIER },
      ...RESULT_PROPERTIES,
    },
    required: ['type', 'title', 'status', 'allowed'],
  }),
  contentMediaType: 'application/problem+json',
} as const

export const LIMIT_DOMAIN_PAGE_SCHEMA = object('LimitDomainPage', {
  description: 'One page of rate limit domains.',
  properties: { domains: arrayOf({ type: 'string' }, 'The domain names, sorted.'), next: NEXT_PAGE_SCHEMA },
})
