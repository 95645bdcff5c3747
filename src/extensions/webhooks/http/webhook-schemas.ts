import {
  arrayOf,
  definitionName,
  exactObject,
  integer,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  nullableInteger,
  nullableString,
  ownershipProperties,
  string,
  withOptional,
} from '../../../endpoint/json-schemas.ts'
import { WEBHOOK_FIELDS, WEBHOOK_TOPIC_SCHEMA } from '../definition.ts'

/** The maximum number of webhooks per request. Each needs a check of its URL. */
const BATCH_WEBHOOKS_MAX = 200

const DAY_MS = 86_400_000

export const WEBHOOK_ID_SCHEMA = definitionName('webhook')

export const WEBHOOK_ID_PARAMETER = { id: WEBHOOK_ID_SCHEMA } as const

const SECRET = string(
  'The signing secret. If you omit it, an existing webhook keeps its secret and a new one gets a generated secret. Only the response to the request that sets a secret includes it.',
  { maxLength: 500 },
)

const SECRETS = {
  type: 'array',
  items: exactObject('WebhookSecret', {
    description: 'A secret that signs webhook deliveries.',
    properties: {
      ends_with: string(
        'The last four characters of the webhook signing secret. Empty if the secret has fewer than 16 characters or cannot be decrypted.',
      ),
      until: nullableString(
        'When this webhook signing secret expires after a rotation, or null for the current secret.',
      ),
      public_key: string(
        'The public key (`whpk_...`) that verifies webhook signatures from an Ed25519 secret (`whsk_...`). Omitted in list and batch responses.',
      ),
    },
    required: ['ends_with', 'until'],
  }),
  description: "The webhook's signing secrets, newest first.",
} as const

const MISSED = exactObject('WebhookMissed', {
  description:
    'The records that were neither delivered nor dead-lettered since the webhook was created. Absent if there are none. The `missed` events in the attempt log have their offsets.',
  properties: {
    count: nonNegativeInteger(
      'The number of records that got no dead letter, because the webhook had reached `dead.letter.bytes.max` or the record was too large.',
    ),
    first_at: nullableString('The earliest timestamp of those records, or null if `count` is 0.'),
    last_at: nullableString('The latest timestamp of those records, or null if `count` is 0.'),
    unread: nonNegativeInteger(
      'The number of records that were deleted before the webhook could read them, by a user or because disk space was low. It includes records that the webhook would have filtered out, and the unfinished deliveries of a topic that was removed from the webhook.',
    ),
  },
})

const STATE = exactObject('WebhookState', {
  ...withOptional(
    {
      ...ownershipProperties('delivery'),
      missed: MISSED,
      warning: string('Why the filter can select the wrong records, and how to fix it.'),
    },
    {
      status: { type: 'string', enum: ['active', 'paused', 'disabled'] },
      reason: {
        type: ['string', 'null'],
        enum: ['paused', 'unauthorized', 'secrets_unavailable', 'gone', 'failing', 'dead_letters_full', null],
        description:
          'Why webhook delivery has stopped: `paused` by a user, `unauthorized` while the owner lacks a permission, `secrets_unavailable` while its secrets cannot be decrypted, `gone` after a 410 response, `failing` for longer than `disable_after_ms`, or `dead_letters_full` when its pending dead letters have reached `dead.letter.bytes.max`. Null while the webhook is active.',
      },
      since: nullableString(
        'When the webhook was paused or disabled, or null while it is active, `unauthorized` or `secrets_unavailable`.',
      ),
      failing_since: nullableString(
        'When the current streak of failed webhook requests began, or null if the receiver is healthy. Throttling counts as a failure if the receiver requests a pause of over a minute, or still throttles after 30 seconds without a delivery.',
      ),
      throttled_until: nullableString(
        'Until when the webhook sends nothing because its receiver returned 429, or 503 with `Retry-After`. Null if there is no such pause. A resume, a replay or a new URL ends it.',
      ),
      missing_topics: arrayOf(
        WEBHOOK_TOPIC_SCHEMA,
        'Topics that the webhook subscribes to but that do not exist yet. Once created, they are delivered from their first record.',
      ),
      lag: nullableInteger(
        'The number of records in the subscribed topics that the webhook has not read yet, as of about two seconds ago. Null except in the response to `getWebhook`.',
      ),
      breaker: { type: ['string', 'null'], enum: ['closed', 'open', 'half_open', null] },
      in_flight: nonNegativeInteger('The number of webhook requests in flight.'),
      waiting: nonNegativeInteger(
        'The number of records that the webhook has read and that are waiting to be sent or retried.',
      ),
      delivered: nonNegativeInteger(
        'The number of records that the webhook delivered since the last failover or restart of the broker that runs it.',
      ),
      failed: nonNegativeInteger(
        'The number of failed delivery attempts since the last failover or restart of the broker that runs the webhook.',
      ),
      dead: nonNegativeInteger(
        'The number of records that the webhook dead-lettered since the last failover or restart of the broker that runs it.',
      ),
    },
  ),
  description: 'The delivery status and counters of a webhook.',
})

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
} as const

/** The request body of `PUT /v1/webhooks/:id`. */
export const NEW_WEBHOOK_SCHEMA = exactObject('NewWebhook', {
  description: 'A webhook definition: which records to deliver, where to, and how.',
  properties: {
    id: string('Ignored. The webhook name comes from the URL path.'),
    ...WEBHOOK_FIELDS,
    secret: SECRET,
    ...IGNORED_FIELDS,
  },
  required: ['url', 'topics'],
})

/** The request body of `POST /v1/webhooks`. */
export const WEBHOOK_BATCH_SCHEMA = exactObject('WebhookBatchRequest', {
  description: 'Webhooks to create or replace. Each one succeeds or fails independently.',
  properties: {
    webhooks: {
      type: 'array',
      minItems: 1,
      maxItems: BATCH_WEBHOOKS_MAX,
      items: exactObject('WebhookBatchItem', {
        description: 'A webhook definition with its name.',
        properties: { id: WEBHOOK_ID_SCHEMA, ...WEBHOOK_FIELDS, secret: SECRET, ...IGNORED_FIELDS },
        required: ['id', 'url', 'topics'],
      }),
    },
  },
})

export const WEBHOOK_SCHEMA = exactObject('Webhook', {
  description: "A webhook's definition and delivery status.",
  properties: { id: WEBHOOK_ID_SCHEMA, ...WEBHOOK_FIELDS, secret: SECRET, secrets: SECRETS, state: STATE },
  required: ['id', 'url', 'topics', 'secrets', 'state'],
})

export const WEBHOOK_BATCH_RESPONSE_SCHEMA = exactObject('WebhookBatchResponse', {
  description: 'One result for each webhook in the request.',
  properties: {
    webhooks: {
      type: 'array',
      items: exactObject('WebhookBatchResult', {
        description: 'The result for one webhook in a batch.',
        properties: {
          id: WEBHOOK_ID_SCHEMA,
          status: integer('The HTTP status that a separate PUT of this webhook would have returned.'),
          webhook: WEBHOOK_SCHEMA,
          detail: string('The error message, if the webhook was not saved.'),
        },
        required: ['id', 'status'],
      }),
      description: 'The result for each webhook in the batch, in request order.',
    },
  },
})

export const WEBHOOK_PAGE_SCHEMA = exactObject('WebhookPage', {
  description: 'A page of webhooks.',
  properties: {
    webhooks: arrayOf(WEBHOOK_SCHEMA, 'The webhooks, sorted by name.'),
    next: NEXT_PAGE_SCHEMA,
  },
})

export const SECRET_ROTATION_SCHEMA = exactObject('SecretRotation', {
  description: 'A new webhook signing secret and the grace period for the previous secrets.',
  properties: {
    secret: { ...SECRET, description: "The webhook's new signing secret. Default: a generated secret." },
    grace_ms: integer(
      "How long a webhook's previous secrets keep signing requests alongside the new one, in milliseconds. Default: 1 day.",
      { minimum: 0, maximum: 8 * DAY_MS, default: DAY_MS },
    ),
  },
  required: [],
})
