import { ALGORITHMS } from '../../../base/rate/limit-definition.ts'
import type { JsonSchema } from '../../api/http-route.ts'
import { exactObject, NEXT_PAGE_SCHEMA, ownershipProperties, withOptional } from '../../api/json-schemas.ts'
import { ORDERINGS, PARKED_POLICIES, WEBHOOK_TIMEOUT_MS_MAX } from '../definition.ts'
import { WEBHOOK_BODY_FORMATS, WEBHOOK_MODES } from '../message/settings.ts'
import { RECORD_FILTER_FIELDS } from './filter-schemas.ts'
import { CIRCUIT_BREAKER_SCHEMA, WEBHOOK_RETRY_SCHEMA } from './retry-schemas.ts'

const DAY_MS = 86_400_000
/** The maximum number of webhooks per request. Each needs a check of its URL. */
const BATCH_WEBHOOKS_MAX = 200
const PEM_LENGTH_MAX = 32_768
const TOPIC_LENGTH_MAX = 249

export const WEBHOOK_ID_SCHEMA: JsonSchema = {
  type: 'string',
  pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,199}$',
  description: 'The webhook name: up to 200 letters, digits, dots, hyphens and underscores.',
}
export const NULLABLE_TIME_SCHEMA: JsonSchema = { type: ['string', 'null'] }
export const COUNT_SCHEMA: JsonSchema = { type: 'integer', minimum: 0 }
export const WEBHOOK_TOPIC_SCHEMA: JsonSchema = { type: 'string', minLength: 1, maxLength: TOPIC_LENGTH_MAX }

export const WEBHOOK_ID_PARAMETER: Readonly<Record<string, JsonSchema>> = { id: WEBHOOK_ID_SCHEMA }

const RATE: JsonSchema = {
  ...exactObject(
    {
      limit: {
        type: 'integer',
        minimum: 1,
        description: 'The maximum number of webhook requests per rate limit window.',
      },
      window: {
        type: 'string',
        description: "The duration of the webhook's rate limit window, such as `1s` or `1m`.",
      },
      algorithm: {
        type: 'string',
        enum: ALGORITHMS.filter((name) => name !== 'concurrency'),
        description: 'The rate-limiting algorithm for webhook requests. Default: `token_bucket`.',
      },
      burst: {
        type: 'integer',
        minimum: 1,
        description: 'The maximum number of webhook requests sent in one burst.',
      },
      zone: { type: 'string', description: 'The time zone for a calendar rate limit window such as `day`.' },
      parts: {
        type: 'integer',
        description: 'The number of sub-windows that the `sliding_counter` rate-limiting algorithm uses.',
      },
      rounding: {
        type: 'string',
        description:
          'How the `sliding_counter` rate-limiting algorithm counts its oldest sub-window: `interpolate` or `conservative`.',
      },
    },
    ['limit', 'window'],
  ),
  title: 'WebhookRateLimit',
  description:
    'Limits the rate of requests to the webhook receiver. Waiting for the limit does not count as a delivery attempt.',
}

const TLS: JsonSchema = {
  ...exactObject(
    {
      certificate: {
        type: 'string',
        maxLength: PEM_LENGTH_MAX,
        description: 'The client certificate for mutual TLS with the webhook receiver, in PEM format.',
      },
      key: {
        type: 'string',
        maxLength: PEM_LENGTH_MAX,
        description:
          "The private key of the webhook's client certificate, in PEM format. It is never returned. If you omit it in an update and the certificate and the origin of the URL are unchanged, the stored key is kept.",
      },
      ca: {
        type: 'string',
        maxLength: PEM_LENGTH_MAX,
        description:
          "The CA certificates that verify the webhook receiver's certificate, in PEM format. They replace the default trusted CAs.",
      },
    },
    [],
  ),
  title: 'WebhookTls',
  description: 'TLS settings for a webhook receiver that requires a client certificate or uses a private CA.',
}

const DEFINITION_FIELDS = {
  url: {
    type: 'string',
    minLength: 1,
    maxLength: 2_000,
    description:
      'The URL of the webhook receiver. Each record is sent to it in a POST request. Query values are returned as `[redacted]`. In an update, that placeholder keeps the stored value if the origin and `tls.ca` are unchanged.',
  },
  topics: {
    type: 'array',
    minItems: 1,
    maxItems: 100,
    items: WEBHOOK_TOPIC_SCHEMA,
    description:
      'The topics that the webhook delivers records from. If a topic does not exist yet, delivery starts when it is created.',
  },
  description: { type: 'string', maxLength: 1_000 },
  starts_at: {
    type: 'string',
    enum: ['latest', 'earliest'],
    description:
      'Where to start in a topic that is new to this webhook: `latest` delivers only new records, and `earliest` also delivers existing ones. Default: `latest`.',
  },
  ...RECORD_FILTER_FIELDS,
  mode: {
    type: 'string',
    enum: WEBHOOK_MODES,
    description:
      "The webhook's request format and signature scheme. Default: `standard` (Standard Webhooks).",
  },
  body: {
    type: 'string',
    enum: WEBHOOK_BODY_FORMATS,
    description:
      'The webhook request body. `json` sends a JSON value unchanged and wraps tombstones and other values in a JSON envelope, because signature libraries parse the body. `as_is` never wraps the value, and `envelope` always does. Default: `json`, or `as_is` in mode `raw`.',
  },
  headers: {
    type: 'object',
    maxProperties: 50,
    additionalProperties: { type: 'string' },
    description:
      'Extra HTTP headers to send with every webhook request. Values are returned as `[redacted]`, except those of `Accept`, `Content-Type`, `Origin` and `User-Agent`. In an update, that placeholder keeps the stored value if the origin of the URL and `tls.ca` are unchanged.',
  },
  handshake: {
    type: 'boolean',
    description:
      'If true, the broker validates the receiver with the CloudEvents OPTIONS handshake when the webhook is created or changed. Requires a CloudEvents mode.',
  },
  ordering: {
    type: 'string',
    enum: ORDERINGS,
    description:
      "The webhook's delivery order. With `key` or `partition`, a record is sent only after the previous record of the same key or partition was delivered or dead-lettered. Default: `none`.",
  },
  concurrency: {
    type: 'integer',
    minimum: 1,
    maximum: 1_000,
    description: 'The maximum number of concurrent requests to the webhook receiver. Default: 10.',
  },
  rate_limit: RATE,
  timeout_ms: {
    type: 'integer',
    minimum: 100,
    maximum: WEBHOOK_TIMEOUT_MS_MAX,
    description:
      'The timeout for each webhook request, including the response, in milliseconds. Default: 15 seconds.',
  },
  retry: WEBHOOK_RETRY_SCHEMA,
  breaker: {
    ...CIRCUIT_BREAKER_SCHEMA,
    type: ['object', 'null'],
    description:
      'Settings for the circuit breaker, which stops requests to a failing webhook receiver. Set to null to turn the circuit breaker off.',
  },
  max_parked: {
    type: 'integer',
    minimum: 1,
    maximum: 100_000,
    description:
      'The maximum number of records that the webhook may park. A record is parked while it waits for a retry, or for an earlier record of the same key or partition. Default: 10,000.',
  },
  when_parked_full: {
    type: 'string',
    enum: PARKED_POLICIES,
    description:
      'What happens when a webhook has `max_parked` records waiting for a retry or behind one. `shorten_retries` retries the oldest record that has had six attempts at once, and dead-letters it if it fails although the receiver is healthy. `wait` stops reading new records. `dead_letter` dead-letters the failing key or partition with the most such records. Default: `shorten_retries`.',
  },
  dead_letter: {
    ...WEBHOOK_TOPIC_SCHEMA,
    description:
      'The dead-letter topic for records whose last webhook delivery attempt failed. Default: the source topic name followed by `.dlq`.',
  },
  disable_after_ms: {
    type: ['integer', 'null'],
    minimum: 60_000,
    maximum: 366 * DAY_MS,
    description:
      'Disables the webhook after all requests have failed for this many milliseconds. Set to null to never disable it for failures. Default: 5 days.',
  },
  tls: TLS,
} satisfies Readonly<Record<string, JsonSchema>>

const SECRET: JsonSchema = {
  type: 'string',
  maxLength: 500,
  description:
    'The signing secret. If you omit it, an existing webhook keeps its secret and a new one gets a generated secret. Only the response to the request that sets a secret includes it.',
}

const SECRETS: JsonSchema = {
  type: 'array',
  items: {
    ...exactObject(
      {
        ends_with: {
          type: 'string',
          description:
            'The last four characters of the webhook signing secret. Empty if the secret has fewer than 16 characters or cannot be decrypted.',
        },
        until: {
          ...NULLABLE_TIME_SCHEMA,
          description:
            'When this webhook signing secret expires after a rotation, or null for the current secret.',
        },
        public_key: {
          type: 'string',
          description:
            'The public key (`whpk_...`) that verifies webhook signatures from an Ed25519 secret (`whsk_...`). Omitted in list and batch responses.',
        },
      },
      ['ends_with', 'until'],
    ),
    title: 'WebhookSecret',
    description: 'A secret that signs webhook deliveries.',
  },
  description: "The webhook's signing secrets, newest first.",
}

const STATE: JsonSchema = {
  ...withOptional(ownershipProperties('delivery'), {
    status: { type: 'string', enum: ['active', 'paused', 'disabled'] },
    reason: {
      type: ['string', 'null'],
      enum: ['paused', 'unauthorized', 'secrets_unavailable', 'gone', 'failing', null],
      description:
        'Why webhook delivery has stopped: `paused` by a user, `unauthorized` while the owner lacks a permission, `secrets_unavailable` while its secrets cannot be decrypted, `gone` after a 410 response, or `failing` for longer than `disable_after_ms`. Null while the webhook is active.',
    },
    since: {
      ...NULLABLE_TIME_SCHEMA,
      description:
        'When the webhook was paused or disabled, or null while it is active, `unauthorized` or `secrets_unavailable`.',
    },
    failing_since: {
      ...NULLABLE_TIME_SCHEMA,
      description:
        'When the current streak of failed webhook requests began, or null if the receiver is healthy.',
    },
    missing_topics: {
      type: 'array',
      items: WEBHOOK_TOPIC_SCHEMA,
      description:
        'Topics that the webhook subscribes to but that do not exist yet. Once created, they are delivered from their first record.',
    },
    lag: {
      type: ['integer', 'null'],
      description:
        'The number of records in the subscribed topics that the webhook has not read yet, as of about two seconds ago. Null except in the response to `getWebhook`.',
    },
    breaker: { type: ['string', 'null'], enum: ['closed', 'open', 'half_open', null] },
    in_flight: { ...COUNT_SCHEMA, description: 'The number of webhook requests in flight.' },
    waiting: {
      ...COUNT_SCHEMA,
      description:
        'The number of records that the webhook has read and that are waiting to be sent or retried.',
    },
    delivered: {
      ...COUNT_SCHEMA,
      description:
        'The number of records that the webhook delivered since the last failover or restart of the broker that runs it.',
    },
    failed: {
      ...COUNT_SCHEMA,
      description:
        'The number of failed delivery attempts since the last failover or restart of the broker that runs the webhook.',
    },
    dead: {
      ...COUNT_SCHEMA,
      description:
        'The number of records that the webhook dead-lettered since the last failover or restart of the broker that runs it.',
    },
  }),
  title: 'WebhookState',
  description: 'The delivery status and counters of a webhook.',
}

/**
 * Response fields that are accepted but ignored in requests, so that a client can send back a webhook as it
 * received it.
 */
const IGNORED_FIELDS = {
  secrets: {
    type: 'array',
    description: 'Ignored. Accepted so that you can send back a webhook exactly as you read it.',
  },
  state: {
    type: 'object',
    description: 'Ignored. Accepted so that you can send back a webhook exactly as you read it.',
  },
} satisfies Readonly<Record<string, JsonSchema>>

/** The request body of `PUT /v1/webhooks/:id`. */
export const NEW_WEBHOOK_SCHEMA: JsonSchema = {
  ...exactObject(
    {
      id: { type: 'string', description: 'Ignored. The webhook name comes from the URL path.' },
      ...DEFINITION_FIELDS,
      secret: SECRET,
      ...IGNORED_FIELDS,
    },
    ['url', 'topics'],
  ),
  title: 'NewWebhook',
  description: 'A webhook definition: which records to deliver, where to, and how.',
}

/** The request body of `POST /v1/webhooks`. */
export const WEBHOOK_BATCH_SCHEMA: JsonSchema = {
  ...exactObject({
    webhooks: {
      type: 'array',
      minItems: 1,
      maxItems: BATCH_WEBHOOKS_MAX,
      items: {
        ...exactObject({ id: WEBHOOK_ID_SCHEMA, ...DEFINITION_FIELDS, secret: SECRET, ...IGNORED_FIELDS }, [
          'id',
          'url',
          'topics',
        ]),
        title: 'WebhookBatchItem',
        description: 'A webhook definition with its name.',
      },
    },
  }),
  title: 'WebhookBatchRequest',
  description: 'Webhooks to create or replace. Each one succeeds or fails independently.',
}

export const WEBHOOK_SCHEMA: JsonSchema = {
  ...exactObject(
    { id: WEBHOOK_ID_SCHEMA, ...DEFINITION_FIELDS, secret: SECRET, secrets: SECRETS, state: STATE },
    ['id', 'url', 'topics', 'secrets', 'state'],
  ),
  title: 'Webhook',
  description: "A webhook's definition and delivery status.",
}

export const WEBHOOK_BATCH_RESPONSE_SCHEMA: JsonSchema = {
  ...exactObject({
    webhooks: {
      type: 'array',
      items: {
        ...exactObject(
          {
            id: WEBHOOK_ID_SCHEMA,
            status: {
              type: 'integer',
              description: 'The HTTP status that a separate PUT of this webhook would have returned.',
            },
            webhook: WEBHOOK_SCHEMA,
            detail: { type: 'string', description: 'The error message, if the webhook was not saved.' },
          },
          ['id', 'status'],
        ),
        title: 'WebhookBatchResult',
        description: 'The result for one webhook in a batch.',
      },
      description: 'The result for each webhook in the batch, in request order.',
    },
  }),
  title: 'WebhookBatchResponse',
  description: 'One result for each webhook in the request.',
}

export const WEBHOOK_PAGE_SCHEMA: JsonSchema = {
  ...exactObject({
    webhooks: { type: 'array', items: WEBHOOK_SCHEMA, description: 'The webhooks, sorted by name.' },
    next: NEXT_PAGE_SCHEMA,
  }),
  title: 'WebhookPage',
  description: 'A page of webhooks.',
}

export const SECRET_ROTATION_SCHEMA: JsonSchema = {
  ...exactObject(
    {
      secret: { ...SECRET, description: "The webhook's new signing secret. Default: a generated secret." },
      grace_ms: {
        type: 'integer',
        minimum: 0,
        maximum: 8 * DAY_MS,
        default: DAY_MS,
        description:
          "How long a webhook's previous secrets keep signing requests alongside the new one, in milliseconds. Default: 1 day.",
      },
    },
    [],
  ),
  title: 'SecretRotation',
  description: 'A new webhook signing secret and the grace period for the previous secrets.',
}
