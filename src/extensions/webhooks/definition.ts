import { CALENDAR_UNITS } from '../../base/rate/calendar-windows.ts'
import { ALGORITHMS, type LimitDefinition } from '../../base/rate/limit-definition.ts'
import {
  arrayOf,
  boolean,
  duration,
  enumOf,
  exactObject,
  type FieldsOf,
  integer,
  nullableInteger,
  string,
} from '../../endpoint/json-schemas.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../model/formats/service-records.ts'
import { TOPIC_NAME_LENGTH_MAX } from '../../model/formats/topic-name.ts'
import type { FilterSources } from './filter/filter-schemas.ts'
import { RECORD_FILTER_FIELDS } from './filter/filter-schemas.ts'
import { WEBHOOK_BODY_FORMATS, WEBHOOK_MODES } from './message/settings.ts'
import { CIRCUIT_BREAKER_SCHEMA } from './worker/circuit-breaker.ts'
import { WEBHOOK_RETRY_SCHEMA } from './worker/retry-policy.ts'

/**
 * The delivery order guarantees of a webhook:
 *
 * - `none`: records are sent concurrently, in any order.
 * - `key`: a record is sent only after the previous record with its key was delivered or dead-lettered.
 * - `partition`: a record is sent only after the previous record of its partition was delivered or
 *   dead-lettered.
 */
export const ORDERINGS = ['none', 'key', 'partition'] as const

/**
 * The ways to handle a webhook that has `max_parked` records waiting for a retry or behind one:
 *
 * - `shorten_retries`: retry the oldest failing record now, and dead-letter it if it fails although the
 *   receiver is healthy.
 * - `wait`: stop reading until a retry schedule ends.
 * - `dead_letter`: dead-letter the failing key or partition with the most parked records, including all of
 *   those.
 */
export const PARKED_POLICIES = ['shorten_retries', 'wait', 'dead_letter'] as const

const WEBHOOK_TIMEOUT_MS_MAX = 30_000
const DAY_MS = 86_400_000
const PEM_LENGTH_MAX = 32_768
export const WEBHOOK_TOPIC_SCHEMA = {
  type: 'string',
  minLength: 1,
  maxLength: TOPIC_NAME_LENGTH_MAX,
} as const
const RATE = exactObject('WebhookRateLimit', {
  description:
    'Limits the rate of requests to the webhook receiver. Waiting for the limit does not count as a delivery attempt.',
  properties: {
    limit: integer('The maximum number of webhook requests per rate limit window.', { minimum: 1 }),
    window: duration(
      "The duration of the webhook's rate limit window, such as `1s` or `1m`.",
      CALENDAR_UNITS,
    ),
    algorithm: enumOf(
      ALGORITHMS.filter((name) => name !== 'concurrency'),
      'The rate-limiting algorithm for webhook requests. Default: `token_bucket`.',
    ),
    burst: integer('The maximum number of webhook requests sent in one burst.', { minimum: 1 }),
    zone: string('The time zone for a calendar rate limit window such as `day`.'),
    parts: integer('The number of sub-windows that the `sliding_counter` rate-limiting algorithm uses.'),
    // `validateWebhook` rejects other values, so that an error fails only one item of a batch.
    rounding: string(
      'How the `sliding_counter` rate-limiting algorithm counts its oldest sub-window: `interpolate` or `conservative`.',
    ) as { type: 'string'; enum: NonNullable<LimitDefinition['rounding']>[] },
  },
  required: ['limit', 'window'],
})

const TLS = exactObject('WebhookTls', {
  description: 'TLS settings for a webhook receiver that requires a client certificate or uses a private CA.',
  properties: {
    certificate: string('The client certificate for mutual TLS with the webhook receiver, in PEM format.', {
      maxLength: PEM_LENGTH_MAX,
    }),
    key: string(
      "The private key of the webhook's client certificate, in PEM format. It is never returned. If you omit it in an update and the certificate and the origin of the URL are unchanged, the stored key is kept.",
      { maxLength: PEM_LENGTH_MAX },
    ),
    ca: string(
      "The CA certificates that verify the webhook receiver's certificate, in PEM format. They replace the default trusted CAs.",
      { maxLength: PEM_LENGTH_MAX },
    ),
  },
  required: [],
})

/**
 * The schemas of a webhook's fields. Stored definitions use the same names, so these are also the disk
 * format.
 */
export const WEBHOOK_FIELDS = {
  url: string(
    'The URL of the webhook receiver. Each record is sent to it in a POST request. A user and password in it are sent as basic authentication, unless `headers` has `Authorization`. They, the path and the query values are returned as `[redacted]`. In an update, that placeholder keeps the stored value if the origin and `tls.ca` are unchanged.',
    { minLength: 1, maxLength: 2_000 },
  ),
  topics: arrayOf(
    WEBHOOK_TOPIC_SCHEMA,
    'The topics that the webhook delivers records from. If a topic does not exist yet, delivery starts when it is created.',
    { minItems: 1, maxItems: 100 },
  ),
  description: { type: 'string', maxLength: 1_000 },
  starts_at: enumOf(
    ['latest', 'earliest'],
    'Where to start in a topic that is new to this webhook: `latest` delivers only new records, and `earliest` also delivers existing ones. Default: `latest`.',
  ),
  ...RECORD_FILTER_FIELDS,
  mode: enumOf(
    WEBHOOK_MODES,
    "The webhook's request format and signature scheme. `svix` also sends the ID, timestamp and signature with the header prefix `svix-`. Default: `standard` (Standard Webhooks).",
  ),
  body: enumOf(
    WEBHOOK_BODY_FORMATS,
    'The webhook request body. `json` sends a JSON value unchanged and wraps tombstones and other values in a JSON envelope, because signature libraries parse the body. `as_is` never wraps the value, and `envelope` always does. Default: `json`, or `as_is` in mode `raw`.',
  ),
  headers: {
    type: 'object',
    maxProperties: 50,
    additionalProperties: { type: 'string' },
    description:
      'Extra HTTP headers to send with every webhook request. Values are returned as `[redacted]`, except those of `Accept`, `Content-Type`, `Origin` and `User-Agent`. In an update, that placeholder keeps the stored value if the origin of the URL and `tls.ca` are unchanged.',
  },
  handshake: boolean(
    'If true, the broker validates the receiver with the CloudEvents OPTIONS handshake when the webhook is created or changed. Requires a CloudEvents mode.',
  ),
  ordering: enumOf(
    ORDERINGS,
    "The webhook's delivery order. With `key` or `partition`, a record is sent only after the previous record of the same key or partition was delivered or dead-lettered. Default: `none`.",
  ),
  concurrency: integer('The maximum number of concurrent requests to the webhook receiver. Default: 10.', {
    minimum: 1,
    maximum: 1_000,
  }),
  rate_limit: RATE,
  timeout_ms: integer(
    'The timeout for each webhook request, including the response, in milliseconds. Default: 15 seconds.',
    { minimum: 100, maximum: WEBHOOK_TIMEOUT_MS_MAX },
  ),
  retry: WEBHOOK_RETRY_SCHEMA,
  breaker: {
    ...CIRCUIT_BREAKER_SCHEMA,
    type: ['object', 'null'],
    description:
      'Settings for the circuit breaker, which stops requests to a failing webhook receiver. Set to null to turn the circuit breaker off.',
  },
  max_parked: integer(
    'The maximum number of records that the webhook may park. A record is parked while it waits for a retry, or for an earlier record of the same key or partition. Default: 10,000.',
    { minimum: 1, maximum: 100_000 },
  ),
  when_parked_full: enumOf(
    PARKED_POLICIES,
    'What happens when a webhook has `max_parked` records waiting for a retry or behind one. `shorten_retries` retries the oldest record that has had six attempts at once, and dead-letters it if it fails although the receiver is healthy. `wait` stops reading new records. `dead_letter` dead-letters the failing key or partition with the most such records. Default: `shorten_retries`.',
  ),
  dead_letter: {
    ...WEBHOOK_TOPIC_SCHEMA,
    description:
      'The dead-letter topic for records whose last webhook delivery attempt failed. Default: the source topic name followed by `.dlq`.',
  },
  status_topic: {
    ...WEBHOOK_TOPIC_SCHEMA,
    description:
      'The topic that gets an event when the webhook starts failing, recovers, is disabled or dead-letters a record. Default: for a webhook with a `tenant`, its first topic followed by `.status`; otherwise none.',
  },
  disable_after_ms: nullableInteger(
    'Disables the webhook after all requests have failed for this many milliseconds. Set to null to never disable it for failures. Default: 5 days.',
    { minimum: 60_000, maximum: 366 * DAY_MS },
  ),
  tls: TLS,
} as const

/** The user's configuration of a webhook: which records to deliver, where to, and how. */
export type WebhookDefinition = FieldsOf<typeof WEBHOOK_FIELDS, 'url' | 'topics'> & FilterSources

/**
 * Returns the topics that a webhook reads: its configured topics, and the internal topic through which
 * schedules call webhooks.
 */
export function subscribedTopics({ topics }: WebhookDefinition): readonly string[] {
  return [...topics, WEBHOOK_CALLS_TOPIC]
}

/** The maximum number of bytes of a receiver's response body that are stored in the attempt log. */
export const LOGGED_RESPONSE_BYTES_MAX = 1_024

/** The maximum number of webhooks that a tenant can create in the portal. */
export const TENANT_WEBHOOKS_MAX = 20

export const WEBHOOK_DEFAULTS = {
  concurrency: 10,
  timeoutMs: 15_000,
  parkedMax: 10_000,
  disableAfterMs: 5 * 86_400_000,
} as const
