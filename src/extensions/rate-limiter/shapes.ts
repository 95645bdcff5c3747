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
    description: 'The domain of the limits: each has names of its own.',
  },
}

/** The query of a check. */
export const CHECK_QUERY: Readonly<Record<string, JsonSchema>> = {
  ...DOMAIN_QUERY,
  headers: {
    type: 'string',
    enum: HEADER_FORMS,
    default: HEADER_FORMS[0],
    description: 'The form of the headers of an answer to a single check.',
  },
}

/** The query for the keys that use most. */
export const TOP_QUERY: Readonly<Record<string, JsonSchema>> = {
  ...DOMAIN_QUERY,
  by: {
    type: 'string',
    enum: ['used', 'refused'],
    default: 'used',
    description: 'Those that used most, or were refused most.',
  },
}

export const NAME_PARAMETER: Readonly<Record<string, JsonSchema>> = {
  name: {
    ...NAMED,
    description: 'The name of the limit: letters, digits, dots, hyphens, underscores.',
  },
}

const RULE_MEMBERS: Readonly<Record<string, JsonSchema>> = {
  name: { ...NAMED, description: 'The name, as in the path.' },
  algorithm: { type: 'string', enum: ALGORITHMS, description: '`token_bucket` if not said.' },
  limit: wholeNumber(1, AMOUNT_MAX, 'The most that may be used in a window, or at once.'),
  window: {
    type: 'string',
    pattern: `${LENGTH.source}|^(day|week|month|year)$`,
    description: 'A length such as `10s` or `1m`; for `fixed_window` also `day` to `year`.',
  },
  zone: { ...STRING, description: 'The time zone of such a day, by its IANA name.' },
  burst: wholeNumber(1, AMOUNT_MAX, 'The most that a bucket lets pass at once.'),
  parts: wholeNumber(2, 120, 'The number of parts of a `sliding_counter`; 60 if not said.'),
  rounding: {
    type: 'string',
    enum: ['interpolate', 'conservative'],
    description: 'Of a `sliding_counter`; `interpolate` if not said.',
  },
  lease: { ...LENGTH_OF_TIME, description: 'Of `concurrency`: a length after which a place is free again.' },
  match: {
    ...byName(TEXT, 'The descriptors that it counts, with `*` for any text.'),
    minProperties: 1,
  },
  instead_of: {
    type: 'array',
    items: NAMED,
    minItems: 1,
    maxItems: ENTRIES_MAX,
    description: 'The names of limits that do not count what this one counts.',
  },
  shares: byName(
    { type: 'number', minimum: 0, maximum: 1 },
    'The share of the limit that a priority can use up.',
  ),
  shadow: { ...BOOLEAN, description: 'True: it refuses nobody, and counts whom it would have refused.' },
  events: { ...NAMED, description: 'The topic that is told each second whom it refused, or nearly.' },
  on_error: {
    type: 'string',
    enum: ['allow', 'deny'],
    description: 'The answer where the limiter cannot be asked; `allow` if not said.',
  },
  mode: { type: 'string', enum: MODES, description: 'Who decides about checks; `strict` if not said.' },
  sync: {
    ...LENGTH_OF_TIME,
    description: 'A length, within which brokers tell what they let pass by themselves.',
  },
  keys: wholeNumber(1, 10_000_000, 'The most keys whose use is kept; 100,000 if not said.'),
}

/** The body of a PUT. */
export const RULE: JsonSchema = {
  ...exactObject(RULE_MEMBERS, ['limit']),
  title: 'LimitDefinition',
  description: 'A limit; docs/guides/rate-limiting.md tells more.',
}

/** The limit as it was given. */
export const LIMIT: JsonSchema = {
  ...object(RULE_MEMBERS, ['name', 'limit']),
  title: 'Limit',
  description: 'The limit.',
}

const COUNTS: JsonSchema = {
  ...object(
    {
      allowed: { ...COUNT, description: 'Checks that were allowed.' },
      near: { ...COUNT, description: 'Those of them after which less than a fifth was left.' },
      refused: { ...COUNT, description: 'Checks that were refused.' },
      shadow: { ...COUNT, description: 'Checks that it would have refused, were it not in the shadow.' },
      keys: { ...COUNT, description: 'Keys whose use is kept.' },
      evicted: { ...COUNT, description: 'Keys that had to make room for others.' },
    },
    ['allowed', 'near', 'refused', 'shadow', 'keys', 'evicted'],
  ),
  title: 'LimitCounts',
  description: 'What came of its checks since its machine began.',
}

/** The limit, and what came of its checks. */
export const COUNTED_LIMIT: JsonSchema = {
  ...object({ ...RULE_MEMBERS, counts: COUNTS }, ['name', 'limit', 'counts']),
  title: 'CountedLimit',
  description: 'The limit, with its counts.',
}

export const LIMITS: JsonSchema = {
  title: 'LimitList',
  ...object({ limits: { type: 'array', items: COUNTED_LIMIT } }, ['limits']),
  description: 'All limits of the domain.',
}

/** The keys that use most of a limit. */
export const TOP: JsonSchema = {
  title: 'TopKeys',
  ...object(
    {
      name: NAMED,
      over_ms: { type: 'integer', description: 'The time that it tells of: one to two minutes.' },
      keys: {
        type: 'array',
        description: 'At most 400, the first of them first.',
        items: {
          title: 'TopKey',
          ...object(
            {
              key: STRING,
              used: { ...COUNT, description: 'The sum of the costs that were allowed.' },
              refused: { ...COUNT, description: 'The sum of the costs that were refused.' },
            },
            ['key', 'used', 'refused'],
          ),
        },
      },
    },
    ['name', 'over_ms', 'keys'],
  ),
  description: 'The keys that use most of a limit.',
}

/** The counts of limits as server-sent events. */
export const WATCHED: JsonSchema = {
  type: 'string',
  contentMediaType: 'text/event-stream',
  description: 'Server-sent events, one a second: `data` has `limits`, each with its `name` and `counts`.',
}

const KEY: JsonSchema = { ...TEXT, description: 'Whom it counts; without one all are counted together.' }

const CHECK: JsonSchema = {
  ...exactObject(
    {
      name: { ...NAMED, description: 'The name of a limit.' },
      key: KEY,
      levels: {
        type: 'array',
        minItems: 1,
        maxItems: 16,
        items: { title: 'CheckLevel', ...exactObject({ name: NAMED, key: KEY }, ['name']) },
        description: 'Several limits: all are charged, or none.',
      },
      descriptor: byName(TEXT, 'Texts by name: all limits count it whose `match` it has.'),
      cost: wholeNumber(0, AMOUNT_MAX, '1 if not said; 0 only looks.'),
      priority: { ...NAMED, description: 'A name that the `shares` of limits know.' },
      action: {
        type: 'string',
        enum: ACTIONS,
        description: '`check` if not said; `block` goes with `for`, `release` with `lease`.',
      },
      for: { ...LENGTH_OF_TIME, description: 'The length of a block, such as `10m`.' },
      lease: { ...STRING, description: 'What a check was answered as its lease.' },
    },
    [],
  ),
  title: 'Check',
  description: 'One check. It names its limits by `name`, `levels` or `descriptor`.',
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
  description: 'Those of gubernator’s GetRateLimits.',
}

/** The body of a request for checks. */
export const CHECKS: JsonSchema = {
  title: 'Checks',
  anyOf: [
    CHECK,
    { type: 'array', minItems: 1, maxItems: 1000, items: CHECK, description: 'Up to 1,000 of them.' },
    GUBERNATOR_REQUESTS,
  ],
  description: 'What is to be checked.',
}

const RESULT_MEMBERS: Readonly<Record<string, JsonSchema>> = {
  allowed: BOOLEAN,
  name: { type: ['string', 'null'], description: 'The limit that is closest to its end.' },
  limit: { type: ['integer', 'null'] },
  remaining: { type: ['integer', 'null'], description: 'null: there is no end to it.' },
  reset_ms: { type: 'number', minimum: 0, description: 'ms until more is left than now.' },
  retry_after_ms: { type: ['number', 'null'], description: 'null: it will never be allowed.' },
  refused_by: { type: 'array', items: NAMED, description: 'The limits that refuse.' },
  lease: { ...STRING, description: 'The place in a limit of `concurrency`, for `release`.' },
  error: { ...STRING, description: 'Why the limiter could not be asked.' },
}

const RESULT: JsonSchema = {
  ...object(RESULT_MEMBERS, ['allowed']),
  title: 'CheckResult',
  description: 'The result of a check.',
}

const LISTED_RESULT: JsonSchema = {
  ...object(RESULT_MEMBERS, []),
  title: 'ListedResult',
  description: 'The result of one of several checks; where its limit is not there, `error` alone.',
}

/** The answer to checks that are allowed, or to several. */
export const RESULTS: JsonSchema = {
  title: 'CheckAnswer',
  anyOf: [
    RESULT,
    {
      title: 'ListedResults',
      ...object({ results: { type: 'array', items: LISTED_RESULT } }, ['results']),
      description: 'The answer to several checks, in their order.',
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
      description: 'The answer to gubernator’s requests.',
    },
  ],
  description: 'What came of it.',
}

/** The answer to a check that is refused. */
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
  title: 'Refusal',
  contentMediaType: 'application/problem+json',
  description: 'A limit refuses it: a problem, with the result.',
}
