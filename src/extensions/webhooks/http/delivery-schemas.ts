import type { JsonSchema } from '../../api/http-route.ts'
import { exactObject, NEXT_PAGE_SCHEMA } from '../../api/json-schemas.ts'
import { ATTEMPT_STATES } from '../worker/attempt-record.ts'
import { NON_ATTEMPT_EVENT_TYPES } from './attempt-log.ts'
import {
  COUNT_SCHEMA,
  NULLABLE_TIME_SCHEMA,
  WEBHOOK_ID_SCHEMA,
  WEBHOOK_TOPIC_SCHEMA,
} from './webhook-schemas.ts'

const TIME: JsonSchema = {
  type: 'string',
  description: 'An RFC 3339 timestamp, such as `2026-12-24T18:00:00Z`.',
}

export const WEBHOOK_TEST_REQUEST_SCHEMA: JsonSchema = {
  ...exactObject(
    {
      event_type: { type: 'string', minLength: 1, maxLength: 200, default: 'test' },
      body: {
        description:
          'The record value to send as the webhook test event: any JSON value, or a string that is sent unchanged. Default: a sample event.',
      },
    },
    [],
  ),
  title: 'WebhookTestRequest',
  description: 'The test event to send to the webhook receiver.',
}

const RESPONSE_FIELDS = {
  status: {
    type: 'integer',
    description: "The webhook receiver's HTTP status code. Omitted if there was no response.",
  },
  response: { type: 'string', description: "The first 1,024 bytes of the webhook receiver's response body." },
  error: {
    type: 'string',
    description: 'Why the webhook receiver returned no response, such as `timeout` or `connection_refused`.',
  },
  duration_ms: {
    type: 'number',
    description:
      'The time from the start of the webhook request to the end of the response, in milliseconds.',
  },
} satisfies Readonly<Record<string, JsonSchema>>

export const WEBHOOK_TEST_RESULT_SCHEMA: JsonSchema = {
  ...exactObject(
    {
      message: {
        type: 'string',
        description: 'The message ID of the webhook test event, sent in the `webhook-id` header.',
      },
      state: {
        type: 'string',
        enum: ['delivered', 'failed', 'throttled', 'gone'],
        description:
          'The state that a real webhook delivery attempt would have after the response to this test request.',
      },
      ...RESPONSE_FIELDS,
    },
    ['message', 'state', 'duration_ms'],
  ),
  title: 'WebhookTestResult',
  description: 'The result of the webhook test request, including any failure at the receiver.',
}

export const WEBHOOK_REPLAY_SCHEMA: JsonSchema = {
  ...exactObject(
    {
      topic: { ...WEBHOOK_TOPIC_SCHEMA, description: 'Replay to the webhook only records from this topic.' },
      partition: {
        ...COUNT_SCHEMA,
        description: 'Replay to the webhook only records from this partition. Requires `topic`.',
      },
      since: {
        ...TIME,
        description:
          'The start of the time range to replay to the webhook, inclusive. If `status` or `messages` is set, it applies to delivery attempt times, and otherwise to record timestamps.',
      },
      until: { ...TIME, description: 'The end of the time range to replay to the webhook, exclusive.' },
      from_offset: {
        ...COUNT_SCHEMA,
        description: 'The first offset to replay to the webhook. Requires `topic` and `partition`.',
      },
      until_offset: {
        ...COUNT_SCHEMA,
        description:
          'The offset at which the webhook replay stops, exclusive. Requires `topic` and `partition`.',
      },
      status: {
        type: 'string',
        enum: ['failed'],
        description:
          'Replay to the webhook only records that were dead-lettered, or whose latest delivery attempt failed.',
      },
      messages: {
        type: 'array',
        minItems: 1,
        maxItems: 1_000,
        items: { type: 'string', minLength: 1, maxLength: 255 },
        description: "Replay only these message IDs, as shown in the webhook's list of delivery attempts.",
      },
    },
    [],
  ),
  title: 'WebhookReplay',
  description:
    'Selects the records to deliver to the webhook again. Replayed records keep their message IDs.',
}

export const WEBHOOK_REPLAY_RESULT_SCHEMA: JsonSchema = {
  ...exactObject({
    offsets: {
      ...COUNT_SCHEMA,
      description:
        "The number of offsets selected for replay. Only records that match the webhook's filters are sent.",
    },
  }),
  title: 'WebhookReplayResult',
  description: 'The webhook replay was accepted. Its records are delivered in the background.',
}

export const ATTEMPTS_QUERY: Readonly<Record<string, JsonSchema>> = {
  state: {
    type: 'string',
    enum: [...ATTEMPT_STATES, ...NON_ATTEMPT_EVENT_TYPES],
    description:
      'Return only webhook delivery attempts in this state, or only other webhook events of this type, such as `disabled`.',
  },
  message: {
    type: 'string',
    maxLength: 255,
    description: 'Return only webhook delivery attempts for this message ID.',
  },
  since: {
    ...TIME,
    description: 'Return only webhook delivery attempts at or after this RFC 3339 timestamp.',
  },
  cursor: {
    type: 'string',
    pattern: '^\\d{0,16}$',
    default: '',
    description: 'The `next` value from the previous page.',
  },
  limit: {
    type: 'integer',
    minimum: 1,
    maximum: 1_000,
    default: 100,
    description: 'The maximum number of webhook delivery attempts per page.',
  },
}

const ATTEMPT: JsonSchema = {
  ...exactObject(
    {
      type: {
        type: 'string',
        enum: ['attempt', ...NON_ATTEMPT_EVENT_TYPES],
        description:
          "The type of event in the webhook's history. `attempt`: a delivery attempt. `missed`: records were deleted before they were delivered. `breaker`: the circuit breaker opened or closed. `disabled`: the webhook was disabled.",
      },
      webhook: WEBHOOK_ID_SCHEMA,
      message: {
        type: 'string',
        description:
          'The message ID, sent in the `webhook-id` header. It is the same for every attempt to deliver a record.',
      },
      topic: WEBHOOK_TOPIC_SCHEMA,
      partition: COUNT_SCHEMA,
      offset: COUNT_SCHEMA,
      attempt: {
        ...COUNT_SCHEMA,
        description: 'The number of this webhook delivery attempt, starting at 1.',
      },
      state: {
        type: 'string',
        enum: [...ATTEMPT_STATES, 'opened', 'closed'],
        description:
          'The result of the webhook delivery attempt: `delivered`, `failed` (will be retried), `throttled` (postponed), `gone` (410 response) or `dead` (dead-lettered). Circuit breaker events use `opened` and `closed`.',
      },
      ...RESPONSE_FIELDS,
      at: { ...TIME, description: 'When the webhook delivery attempt started or the other event occurred.' },
      next: {
        ...NULLABLE_TIME_SCHEMA,
        description: 'When the next webhook delivery attempt is due, or null if none is scheduled.',
      },
      count: {
        ...COUNT_SCHEMA,
        description:
          'For a `missed` event, the number of records that were deleted from their topic before the webhook delivered them.',
      },
      reason: {
        type: 'string',
        description:
          'For a `disabled` event, why the webhook was disabled: `gone` (410 response) or `failing` (requests failed for too long).',
      },
    },
    ['type', 'webhook', 'at'],
  ),
  title: 'WebhookAttempt',
  description: "A delivery attempt, or another event in the webhook's history.",
}

export const ATTEMPT_PAGE_SCHEMA: JsonSchema = {
  ...exactObject({
    attempts: {
      type: 'array',
      items: ATTEMPT,
      description: "The webhook's delivery attempts and other events, newest first.",
    },
    next: {
      ...NEXT_PAGE_SCHEMA,
      description:
        'The `cursor` for the next page, or null on the last page. If few webhook delivery attempts match, a page can be empty even though more pages follow.',
    },
  }),
  title: 'AttemptPage',
  description: 'A page of webhook delivery attempts.',
}
