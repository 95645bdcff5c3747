import { ALGORITHMS, AMOUNT_MAX, DURATION_PATTERN } from '../../../base/rate/limit-definition.ts'
import type { JsonSchema } from '../../api/http-route.ts'
import { exactObject, object, ownershipProperties } from '../../api/json-schemas.ts'
import { LIMIT_ACTIONS } from '../checks/limit-check.ts'
import { IMPORTED_DESCRIPTOR_SCHEMA } from '../envoy/imported-descriptor-schema.ts'
import { REQUESTS_PER_UNIT_MAX } from '../envoy/imported-rule.ts'
import {
  LIMIT_KEY_LENGTH_MAX,
  LIMIT_MODES,
  LIMIT_NAME_PATTERN,
  RULE_ENTRIES_MAX,
} from '../rules/limit-rule.ts'
import { RATE_LIMIT_HEADER_STYLES } from './rate-limit-headers.ts'

/*
 * These schemas serve documentation and client generators. Requests are validated by `parseLimitRule` and
 * `parseLimitCheck`, which also check combinations of fields.
 */

const BOOLEAN: JsonSchema = { type: 'boolean' }
const STRING: JsonSchema = { type: 'string' }
const COUNT: JsonSchema = { type: 'integer', minimum: 0 }

const IDENTIFIER: JsonSchema = { type: 'string', pattern: LIMIT_NAME_PATTERN.source }
const TEXT: JsonSchema = { type: 'string', maxLength: LIMIT_KEY_LENGTH_MAX }
const DURATION: JsonSchema = { type: 'string', pattern: DURATION_PATTERN.source }

function integerSchema(minimum: number, maximum: number, description: string): JsonSchema {
  return { type: 'integer', minimum, maximum, description }
}

/** Returns the schema of an object with user-defined keys whose values match `values`. */
function mapSchema(values: JsonSchema, description: string): JsonSchema {
  return {
    type: 'object',
    additionalProperties: values,
    propertyNames: IDENTIFIER,
    maxProperties: RULE_ENTRIES_MAX,
    description,
  }
}

/** The `domain` query parameter, shared by the rate limiter's routes. */
export const LIMIT_DOMAIN_QUERY: Readonly<Record<string, JsonSchema>> = {
  domain: {
    ...IDENTIFIER,
    default: 'default',
    description: 'The domain (namespace) of the rate limits. Limit names are unique within a domain.',
  },
}

/** Query parameters of `POST /v1/limit-checks`. */
export const LIMIT_CHECK_QUERY: Readonly<Record<string, JsonSchema>> = {
  ...LIMIT_DOMAIN_QUERY,
  headers: {
    type: 'string',
    enum: RATE_LIMIT_HEADER_STYLES,
    default: RATE_LIMIT_HEADER_STYLES[0],
    description: 'The style of the rate limit headers in the response to a single check.',
  },
}

/** Query parameters for listing a rate limit's busiest keys. */
export const TOP_KEYS_QUERY: Readonly<Record<string, JsonSchema>> = {
  ...LIMIT_DOMAIN_QUERY,
  by: {
    type: 'string',
    enum: ['used', 'rejected'],
    default: 'used',
    description: "Whether to sort a rate limit's keys by units allowed (`used`) or units rejected.",
  },
}

export const LIMIT_NAME_PARAMETER: Readonly<Record<string, JsonSchema>> = {
  name: {
    ...IDENTIFIER,
    description: 'The rate limit name: letters, digits, dots, hyphens and underscores.',
  },
}

const RULE_PROPERTIES: Readonly<Record<string, JsonSchema>> = {
  name: { ...IDENTIFIER, description: 'The rate limit name. Must equal the name in the path.' },
  algorithm: {
    type: 'string',
    enum: ALGORITHMS,
    description:
      'The rate-limiting algorithm. `leaky_bucket` is another name for `gcra`, and `sliding_window` for `sliding_counter`. Default: `token_bucket`.',
  },
  limit: integerSchema(
    0,
    REQUESTS_PER_UNIT_MAX,
    'The units (such as requests) that the rate limit allows per window or, with the `concurrency` algorithm, at the same time. From 1 to 1,000,000,000, except in a limit that was imported from Envoy.',
  ),
  window: {
    type: 'string',
    pattern: `${DURATION_PATTERN.source}|^(day|week|month|year)$`,
    description:
      'The rate limit window: a duration such as `10s` or `1m`. The `fixed_window` algorithm also accepts a calendar `day`, `week`, `month` or `year`.',
  },
  zone: {
    ...STRING,
    description: "The IANA time zone of a rate limit's calendar window, such as `day`. Default: `UTC`.",
  },
  burst: integerSchema(
    1,
    AMOUNT_MAX,
    'The maximum burst that the rate limit allows. Default: the value of `limit` for the `token_bucket` algorithm, 1 for `leaky_bucket` and `gcra`.',
  ),
  parts: integerSchema(
    2,
    120,
    'The number of sub-windows in a `sliding_window` or `sliding_counter` rate limit. Default: 60.',
  ),
  rounding: {
    type: 'string',
    enum: ['interpolate', 'conservative'],
    description:
      'How a sliding-window rate limit counts its oldest sub-window: proportionally (`interpolate`) or in full (`conservative`). Default: `interpolate`.',
  },
  lease: {
    ...DURATION,
    description:
      'For a rate limit with the `concurrency` algorithm: the duration after which an unreleased slot is freed.',
  },
  match: {
    ...mapSchema(
      TEXT,
      'The request attributes that a check must have in its `descriptor` field for this rate limit to apply. `*` is a wildcard, and each distinct value has its own quota.',
    ),
    minProperties: 1,
  },
  replaces: {
    type: 'array',
    items: IDENTIFIER,
    minItems: 1,
    maxItems: RULE_ENTRIES_MAX,
    description:
      'Other rate limits to skip when this one matches the request attributes (`descriptor`) of a check.',
  },
  shares: mapSchema(
    { type: 'number', minimum: 0, maximum: 1 },
    'Maps each priority name to the fraction of the rate limit that checks with that `priority` may use.',
  ),
  shadow: {
    ...BOOLEAN,
    description: 'If true, the rate limit allows every check and only counts those it would have rejected.',
  },
  events: {
    ...IDENTIFIER,
    description:
      'A topic that receives one record per second for each key that was rejected or nearly out of quota under this rate limit.',
  },
  on_error: {
    type: 'string',
    enum: ['allow', 'deny'],
    description: 'The result of a check when the rate limiter is unavailable. Default: `allow`.',
  },
  mode: {
    type: 'string',
    enum: LIMIT_MODES,
    description:
      "The rate limit's consistency mode in a cluster. `strict` sends every check to the leader; `leased` and `eventual` let other brokers decide locally. Default: `strict`.",
  },
  sync: {
    ...DURATION,
    description:
      'How often brokers report rate limit usage to the leader in `leased` or `eventual` mode. Default: `100ms`, or a tenth of the refill time if that is shorter.',
  },
  envoy: IMPORTED_DESCRIPTOR_SCHEMA,
  keys: integerSchema(
    1,
    10_000_000,
    'The maximum number of keys, such as user IDs, whose usage the rate limit tracks. Default: 100,000.',
  ),
}

/** Request schema for creating or replacing a rate limit. */
export const LIMIT_DEFINITION_SCHEMA: JsonSchema = {
  ...exactObject(RULE_PROPERTIES, ['limit']),
  title: 'LimitDefinition',
  description: 'The definition of a rate limit.',
}

/** Response schema for a rate limit's definition, without statistics. */
export const LIMIT_SCHEMA: JsonSchema = {
  ...object(RULE_PROPERTIES, ['name', 'limit']),
  title: 'Limit',
  description: 'A rate limit.',
}

const COUNTS: JsonSchema = {
  ...object(
    {
      allowed: { ...COUNT, description: 'The number of allowed rate limit checks.' },
      near: {
        ...COUNT,
        description: 'The number of allowed checks that left less than 20% of the rate limit remaining.',
      },
      rejected: { ...COUNT, description: 'The number of rejected rate limit checks.' },
      shadow: {
        ...COUNT,
        description:
          'The number of checks that the rate limit would have rejected if it were not in shadow (dry-run) mode.',
      },
      keys: {
        ...COUNT,
        description: 'The number of keys, such as user IDs, whose usage the rate limit currently tracks.',
      },
      evicted: {
        ...COUNT,
        description:
          'The number of keys whose usage was discarded because the rate limit reached its key or memory cap.',
      },
    },
    ['allowed', 'near', 'rejected', 'shadow', 'keys', 'evicted'],
  ),
  title: 'LimitCounts',
  description: 'Statistics of the rate limit. They restart at 0 after a broker restart or a failover.',
}

/** Response schema for a rate limit's definition and statistics. */
export const LIMIT_WITH_COUNTS_SCHEMA: JsonSchema = {
  ...object({ ...RULE_PROPERTIES, counts: COUNTS, ...ownershipProperties('the writing of events') }, [
    'name',
    'limit',
    'counts',
  ]),
  title: 'LimitWithCounts',
  description: 'The rate limit and its statistics.',
}

export const LIMIT_LIST_SCHEMA: JsonSchema = {
  title: 'LimitList',
  ...object({ limits: { type: 'array', items: LIMIT_WITH_COUNTS_SCHEMA } }, ['limits']),
  description: 'All rate limits in the domain.',
}

/** Response schema for a rate limit's busiest keys. */
export const TOP_KEYS_SCHEMA: JsonSchema = {
  title: 'TopKeys',
  ...object(
    {
      name: IDENTIFIER,
      period_ms: {
        type: 'integer',
        description:
          "The period that the rate limit's per-key totals cover, in milliseconds: one to two minutes.",
      },
      keys: {
        type: 'array',
        description: 'Up to 400 keys of the rate limit, busiest first.',
        items: {
          title: 'TopKey',
          ...object(
            {
              key: STRING,
              used: { ...COUNT, description: 'The total units that the rate limit allowed for this key.' },
              rejected: {
                ...COUNT,
                description: 'The total units that the rate limit rejected for this key.',
              },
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

/** Response schema for the server-sent event stream of rate limit statistics. */
export const LIMIT_STREAM_SCHEMA: JsonSchema = {
  type: 'string',
  contentMediaType: 'text/event-stream',
  description:
    'One server-sent event per second. Its `data` holds `limits`: the `name` and statistics (`counts`) of each rate limit.',
}

const KEY: JsonSchema = {
  ...TEXT,
  description:
    'What to rate-limit by, such as a user ID or an IP address. Checks without a key share one quota.',
}

const CHECK: JsonSchema = {
  ...exactObject(
    {
      name: { ...IDENTIFIER, description: 'The name of the rate limit to check.' },
      key: KEY,
      levels: {
        type: 'array',
        minItems: 1,
        maxItems: 16,
        items: { title: 'CheckLevel', ...exactObject({ name: IDENTIFIER, key: KEY }, ['name']) },
        description: 'Several rate limits to check atomically: either all are charged or none is.',
      },
      descriptor: mapSchema(
        TEXT,
        'Attributes of the request, such as user or path. The check applies every rate limit whose `match` field they satisfy.',
      ),
      cost: integerSchema(
        0,
        AMOUNT_MAX,
        'The units of rate limit quota to consume. 0 reads the quota without using it. Default: 1.',
      ),
      priority: {
        ...IDENTIFIER,
        description:
          "The priority of the check. A rate limit's `shares` field sets how much of its quota each priority may use.",
      },
      action: {
        type: 'string',
        enum: LIMIT_ACTIONS,
        description:
          'The operation to perform on the rate limit key. `block` requires a duration in `for`, and `release` requires the `lease` of a concurrency slot. Default: `check`.',
      },
      for: {
        ...DURATION,
        description:
          'How long the `block` action makes the rate limit reject every check for the key, such as `10m`.',
      },
      lease: {
        ...STRING,
        description:
          'The lease on the concurrency slot to release, as returned by an earlier rate limit check.',
      },
    },
    [],
  ),
  title: 'Check',
  description:
    'One rate limit check. Select its limits with exactly one of `name` (one limit), `levels` (several) or `descriptor` (by request attributes).',
}

/** A proto3 int64, which clients may also send as a string. */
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
        properties: { name: IDENTIFIER, uniqueKey: TEXT, hits: INT64, behavior: INT64 },
        additionalProperties: true,
      },
    },
  },
  description: "A batch of rate limit checks in the format of Gubernator's GetRateLimits.",
}

/** Request schema of `POST /v1/limit-checks`. */
export const CHECK_REQUEST_SCHEMA: JsonSchema = {
  title: 'Checks',
  anyOf: [
    CHECK,
    {
      type: 'array',
      minItems: 1,
      maxItems: 1000,
      items: CHECK,
      description: 'A batch of up to 1,000 rate limit checks.',
    },
    GUBERNATOR_REQUESTS,
  ],
  description:
    'One rate limit check, an array of checks, or a batch in the format of the Gubernator rate limiter.',
}

const RESULT_PROPERTIES: Readonly<Record<string, JsonSchema>> = {
  allowed: BOOLEAN,
  name: {
    type: ['string', 'null'],
    description: 'The most restrictive rate limit that applied to the check, or null if no limit applied.',
  },
  limit: { type: ['integer', 'null'] },
  remaining: {
    type: ['integer', 'null'],
    description: 'The units of rate limit quota remaining, or null if no limit applied.',
  },
  reset_ms: {
    type: 'number',
    minimum: 0,
    description: 'Milliseconds until the remaining rate limit quota next increases.',
  },
  retry_after_ms: {
    type: ['number', 'null'],
    description:
      'Milliseconds until the same rate limit check can be allowed: 0 if it was allowed, null if it never can be.',
  },
  rejected_by: { type: 'array', items: IDENTIFIER, description: 'The rate limits that rejected the check.' },
  lease: {
    ...STRING,
    description:
      'The lease on a slot of a `concurrency` rate limit. To free the slot, send it in a check with the `release` action.',
  },
  error: {
    ...STRING,
    description:
      "Why the rate limit check could not be evaluated. If `allowed` is present, it is the fallback from the limit's `on_error` setting.",
  },
}

const RESULT: JsonSchema = {
  ...object(RESULT_PROPERTIES, ['allowed']),
  title: 'CheckResult',
  description: 'The result of a rate limit check.',
}

const BATCH_RESULT: JsonSchema = {
  ...object(RESULT_PROPERTIES, []),
  title: 'BatchCheckResult',
  description:
    'The result of one rate limit check in a batch. If the limit does not exist, only `error` is present.',
}

/** Schema of the 200 response to an allowed rate limit check or to a batch of checks. */
export const CHECK_RESPONSE_SCHEMA: JsonSchema = {
  title: 'CheckResponse',
  anyOf: [
    RESULT,
    {
      title: 'BatchCheckResponse',
      ...object({ results: { type: 'array', items: BATCH_RESULT } }, ['results']),
      description: 'The results of a batch of rate limit checks, in request order.',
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
      description: "The rate limit results in the format of Gubernator's GetRateLimits.",
    },
  ],
  description:
    'The rate limit check was allowed, its `action` (such as a refund) was applied, or the batch was processed. In a batch, read the outcome of each result.',
}

/** Schema of the 429 response to a rejected rate limit check. */
export const LIMIT_EXCEEDED_SCHEMA: JsonSchema = {
  ...object(
    {
      type: STRING,
      title: STRING,
      status: { type: 'integer', minimum: 429, maximum: 429 },
      'violated-policies': { type: 'array', items: IDENTIFIER },
      ...RESULT_PROPERTIES,
    },
    ['type', 'title', 'status', 'allowed'],
  ),
  title: 'RateLimitExceeded',
  contentMediaType: 'application/problem+json',
  description:
    'A rate limit rejected the check. The body is a problem document that includes the check result.',
}
