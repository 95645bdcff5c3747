import type { JsonSchema } from '../../base/http-route.ts'
import { exactObject, object } from '../../base/json-shapes.ts'
import { ALGORITHMS, AMOUNT_MAX, LENGTH } from '../../base/rate/definition.ts'
import { HEADER_FORMS } from './check-headers.ts'
import { ACTIONS } from './limit-check.ts'
import { ENTRIES_MAX, MODES, NAME, TEXT_LENGTH_MAX } from './rule.ts'

/*
 * The shapes are for readers, and for programs that make clients of them. What is wrong with a request readRule and readCheck say: they
 * know what goes with what.
 */

const BOOLEAN: JsonSchema = { type: 'boolean' }
const STRING: JsonSchema = { type: 'string' }
const COUNT: JsonSchema = { type: 'integer', minimum: 0 }

const NAMED: JsonSchema = { type: 'string', pattern: NAME.source }
const TEXT: JsonSchema = { type: 'string', maxLength: TEXT_LENGTH_MAX }
const LENGTH_OF_TIME: JsonSchema = { type: 'string', pattern: LENGTH.source }

function wholeNumber(minimum: number, maximum: number, description: string): JsonSchema {
  return { type: 'integer', minimum, maximum, description }
}

/** An object of values by names that its writer chooses. */
function byName(values: JsonSchema, description: string): JsonSchema {
  return {
    type: 'object',
    additionalProperties: values,
    propertyNames: NAMED,
    maxProperties: ENTRIES_MAX,
    description,
  }
}

/** The query of all routes of the limiter. */
export const DOMAIN_QUERY: Readonly<Record<string, JsonSchema>> = {
  domain: {
    ...NAMED,
    default: 'default',
    description: 'The domain (namespace) of the limits. Limit names are unique within a domain.',
  },
}

/** The query of a check. */
export const CHECK_QUERY: Readonly<Record<string, JsonSchema>> = {
  ...DOMAIN_QUERY,
  headers: {
    type: 'string',
    enum: HEADER_FORMS,
    default: HEADER_FORMS[0],
    description: 'The style of the rate limit headers in the response to a single check.',
  },
}

/** The query for the keys that use most. */
export const TOP_QUERY: Readonly<Record<string, JsonSchema>> = {
  ...DOMAIN_QUERY,
  by: {
    type: 'string',
    enum: ['used', 'rejected'],
    default: 'used',
    description: 'Whether to sort keys by allowed cost (`used`) or by rejected cost.',
  },
}

export const NAME_PARAMETER: Readonly<Record<string, JsonSchema>> = {
  name: {
    ...NAMED,
    description: 'The limit name: letters, digits, dots, hyphens and underscores.',
  },
}

const RULE_MEMBERS: Readonly<Record<string, JsonSchema>> = {
  name: { ...NAMED, description: 'The limit name. Must equal the name in the path.' },
  algorithm: {
    type: 'string',
    enum: ALGORITHMS,
    description:
      'The algorithm. `leaky_bucket` is another name for `gcra`, and `sliding_window` for `sliding_counter`. Default: `token_bucket`.',
  },
  limit: wholeNumber(1, AMOUNT_MAX, 'Units allowed per window, or the number of slots for `concurrency`.'),
  window: {
    type: 'string',
    pattern: `${LENGTH.source}|^(day|week|month|year)$`,
    description:
      'A duration such as `10s` or `1m`. `fixed_window` also accepts a calendar `day`, `week`, `month` or `year`.',
  },
  zone: { ...STRING, description: 'The IANA time zone of a calendar window. Default: `UTC`.' },
  burst: wholeNumber(
    1,
    AMOUNT_MAX,
    'The maximum burst. Default: `limit` for `token_bucket`, 1 for `leaky_bucket` and `gcra`.',
  ),
  parts: wholeNumber(
    2,
    120,
    'The number of sub-windows in a `sliding_window` or `sliding_counter`. Default: 60.',
  ),
  rounding: {
    type: 'string',
    enum: ['interpolate', 'conservative'],
    description:
      'How a sliding window counts its oldest sub-window: proportionally (`interpolate`) or in full (`conservative`). Default: `interpolate`.',
  },
  lease: {
    ...LENGTH_OF_TIME,
    description: 'For `concurrency`: the duration after which an unreleased slot is freed.',
  },
  match: {
    ...byName(
      TEXT,
      'The descriptor attributes that select this limit. `*` is a wildcard, and each distinct value has its own quota.',
    ),
    minProperties: 1,
  },
  replaces: {
    type: 'array',
    items: NAMED,
    minItems: 1,
    maxItems: ENTRIES_MAX,
    description: 'Other limits to skip when this limit matches a descriptor.',
  },
  shares: byName(
    { type: 'number', minimum: 0, maximum: 1 },
    'For each priority, the fraction of the limit that its checks may use.',
  ),
  shadow: {
    ...BOOLEAN,
    description: 'If true, the limit allows every check and only counts those it would have rejected.',
  },
  events: {
    ...NAMED,
    description:
      'A topic that receives one record per second for each key that was rejected or near the limit.',
  },
  on_error: {
    type: 'string',
    enum: ['allow', 'deny'],
    description: 'The result of a check when the rate limiter is unavailable. Default: `allow`.',
  },
  mode: {
    type: 'string',
    enum: MODES,
    description:
      'The consistency mode in a cluster. `strict` sends every check to the leader; `leased` and `eventual` let other brokers decide locally. Default: `strict`.',
  },
  sync: {
    ...LENGTH_OF_TIME,
    description:
      'How often brokers report usage to the leader in `leased` or `eventual` mode. Default: `100ms`, or a tenth of the refill time if that is shorter.',
  },
  keys: wholeNumber(1, 10_000_000, 'The maximum number of keys to track. Default: 100,000.'),
}

/** The body of a PUT. */
export const RULE: JsonSchema = {
  ...exactObject(RULE_MEMBERS, ['limit']),
  title: 'LimitDefinition',
  description: 'The definition of a rate limit.',
}

/** The limit as it was given. */
export const LIMIT: JsonSchema = {
  ...object(RULE_MEMBERS, ['name', 'limit']),
  title: 'Limit',
  description: 'A rate limit.',
}

const COUNTS: JsonSchema = {
  ...object(
    {
      allowed: { ...COUNT, description: 'The number of allowed checks.' },
      near: {
        ...COUNT,
        description: 'The number of allowed checks that left less than 20% of the limit remaining.',
      },
      rejected: { ...COUNT, description: 'The number of rejected checks.' },
      shadow: {
        ...COUNT,
        description: 'The number of checks that the limit would have rejected if it were not in shadow mode.',
      },
      keys: { ...COUNT, description: 'The number of keys currently tracked.' },
      evicted: {
        ...COUNT,
        description: 'The number of keys whose usage was discarded because of the key or memory cap.',
      },
    },
    ['allowed', 'near', 'rejected', 'shadow', 'keys', 'evicted'],
  ),
  title: 'LimitCounts',
  description: 'Statistics of the limit. They restart at 0 after a broker restart or a failover.',
}

/** The limit, and what came of its checks. */
export const COUNTED_LIMIT: JsonSchema = {
  ...object({ ...RULE_MEMBERS, counts: COUNTS }, ['name', 'limit', 'counts']),
  title: 'LimitWithCounts',
  description: 'The rate limit and its statistics.',
}

export const LIMITS: JsonSchema = {
  title: 'LimitList',
  ...object({ limits: { type: 'array', items: COUNTED_LIMIT } }, ['limits']),
  description: 'All rate limits in the domain.',
}

/** The keys that use most of a limit. */
export const TOP: JsonSchema = {
  title: 'TopKeys',
  ...object(
    {
      name: NAMED,
      period_ms: {
        type: 'integer',
        description: 'The period that the totals cover, in milliseconds: one to two minutes.',
      },
      keys: {
        type: 'array',
        description: 'Up to 400 keys, highest first.',
        items: {
          title: 'TopKey',
          ...object(
            {
              key: STRING,
              used: { ...COUNT, description: 'The total cost of allowed checks.' },
              rejected: { ...COUNT, description: 'The total cost of rejected checks.' },
            },
            ['key', 'used', 'rejected'],
          ),
        },
      },
    },
    ['name', 'period_ms', 'keys'],
  ),
  description: 'The busiest keys of the rate limit.',
}

/** The counts of limits as server-sent events. */
export const WATCHED: JsonSchema = {
  type: 'string',
  contentMediaType: 'text/event-stream',
  description: 'One server-sent event per second. Its `data` holds `limits`, each with `name` and `counts`.',
}

const KEY: JsonSchema = {
  ...TEXT,
  description: 'What to limit by, such as a user ID or an IP address. Checks without a key share one quota.',
}

const CHECK: JsonSchema = {
  ...exactObject(
    {
      name: { ...NAMED, description: 'The name of the limit to check.' },
      key: KEY,
      levels: {
        type: 'array',
        minItems: 1,
        maxItems: 16,
        items: { title: 'CheckLevel', ...exactObject({ name: NAMED, key: KEY }, ['name']) },
        description: 'Several limits to check atomically: either all are charged or none is.',
      },
      descriptor: byName(
        TEXT,
        'Attributes of the request. The check applies every limit whose `match` they satisfy.',
      ),
      cost: wholeNumber(
        0,
        AMOUNT_MAX,
        'The units to consume. 0 reads the quota without using it. Default: 1.',
      ),
      priority: { ...NAMED, description: 'The priority of the check, as named in the `shares` of a limit.' },
      action: {
        type: 'string',
        enum: ACTIONS,
        description:
          'The operation to perform on the key. `block` requires `for`, and `release` requires `lease`. Default: `check`.',
      },
      for: { ...LENGTH_OF_TIME, description: 'How long the `block` action rejects the key, such as `10m`.' },
      lease: { ...STRING, description: 'The lease to release, as returned by an earlier check.' },
    },
    [],
  ),
  title: 'Check',
  description:
    'One rate limit check. Select its limits with exactly one of `name`, `levels` or `descriptor`.',
}

/** A number of proto3, which may come as text too. */
const INT64: JsonSchema = { type: 'integer' }

const GUBERNATOR_REQUESTS: JsonSchema = {
  title: 'GubernatorRequests',
  type: 'object',
  required: ['requests'],
  properties: {
    requests: {
      type: 'array',
      minItems: 1,
      maxItems: 1000,
      items: {
        title: 'GubernatorRequest',
        type: 'object',
        required: ['name'],
        properties: { name: NAMED, uniqueKey: TEXT, hits: INT64, behavior: INT64 },
        additionalProperties: true,
      },
    },
  },
  description: "A batch in the format of Gubernator's GetRateLimits.",
}

/** The body of a request for checks. */
export const CHECKS: JsonSchema = {
  title: 'Checks',
  anyOf: [
    CHECK,
    {
      type: 'array',
      minItems: 1,
      maxItems: 1000,
      items: CHECK,
      description: 'A batch of up to 1,000 checks.',
    },
    GUBERNATOR_REQUESTS,
  ],
  description: 'One check, an array of checks, or a Gubernator batch.',
}

const RESULT_MEMBERS: Readonly<Record<string, JsonSchema>> = {
  allowed: BOOLEAN,
  name: {
    type: ['string', 'null'],
    description: 'The most restrictive limit that applied, or null if no limit applied.',
  },
  limit: { type: ['integer', 'null'] },
  remaining: { type: ['integer', 'null'], description: 'The units remaining, or null if no limit applied.' },
  reset_ms: {
    type: 'number',
    minimum: 0,
    description: 'Milliseconds until the remaining quota next increases.',
  },
  retry_after_ms: {
    type: ['number', 'null'],
    description:
      'Milliseconds until the same check can be allowed: 0 if it was allowed, null if it never can be.',
  },
  rejected_by: { type: 'array', items: NAMED, description: 'The limits that rejected the check.' },
  lease: { ...STRING, description: 'The lease on a `concurrency` slot. Pass it to the `release` action.' },
  error: {
    ...STRING,
    description: 'Why the check could not be evaluated. If `allowed` is present, it comes from `on_error`.',
  },
}

const RESULT: JsonSchema = {
  ...object(RESULT_MEMBERS, ['allowed']),
  title: 'CheckResult',
  description: 'The result of a check.',
}

const LISTED_RESULT: JsonSchema = {
  ...object(RESULT_MEMBERS, []),
  title: 'BatchCheckResult',
  description: 'The result of one check in a batch. If the limit does not exist, only `error` is present.',
}

/** The answer to checks that are allowed, or to several. */
export const RESULTS: JsonSchema = {
  title: 'CheckResponse',
  anyOf: [
    RESULT,
    {
      title: 'BatchCheckResponse',
      ...object({ results: { type: 'array', items: LISTED_RESULT } }, ['results']),
      description: 'The results of a batch, in request order.',
    },
    {
      title: 'GubernatorResponses',
      ...object(
        {
          responses: {
            type: 'array',
            items: {
              title: 'GubernatorResponse',
              ...object(
                {
                  status: { type: 'string', enum: ['UNDER_LIMIT', 'OVER_LIMIT'] },
                  limit: STRING,
                  remaining: STRING,
                  reset_time: STRING,
                  error: STRING,
                },
                [],
              ),
            },
          },
        },
        ['responses'],
      ),
      description: "The results in the format of Gubernator's GetRateLimits.",
    },
  ],
  description:
    'The check was allowed, the action was applied, or the batch was processed. In a batch, read the outcome of each result.',
}

/** The answer to a check that is rejected. */
export const REFUSED: JsonSchema = {
  ...object(
    {
      type: STRING,
      title: STRING,
      status: { type: 'integer', minimum: 429, maximum: 429 },
      'violated-policies': { type: 'array', items: NAMED },
      ...RESULT_MEMBERS,
    },
    ['type', 'title', 'status', 'allowed'],
  ),
  title: 'RateLimitExceeded',
  contentMediaType: 'application/problem+json',
  description:
    'A rate limit rejected the check. The body is a problem document that includes the check result.',
}
