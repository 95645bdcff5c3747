import {
  arrayOf,
  boolean,
  COUNT_SCHEMA,
  enumOf,
  exactObject,
  integer,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  nullableString,
  number,
  string,
} from '../../../endpoint/json-schemas.ts'
import { WEBHOOK_TOPIC_SCHEMA } from '../definition.ts'
import { TENANT_SCHEMA } from '../filter/filter-schemas.ts'
import { ATTEMPT_STATES } from '../worker/attempt-record.ts'
import { NON_ATTEMPT_EVENT_TYPES } from './attempt-log.ts'
import { WEBHOOK_ID_SCHEMA } from './webhook-schemas.ts'

export const WEBHOOK_TEST_REQUEST_SCHEMA = exactObject('WebhookTestRequest', {
  description: 'The test event to send to the webhook receiver.',
  properties: {
    event_type: { type: 'string', minLength: 1, maxLength: 200, default: 'test' },
    body: {
      description:
        'The record value to send as the webhook test event: any JSON value, or a string that is sent unchanged. Default: a sample event.',
    },
  },
  required: [],
})

const RESPONSE_FIELDS = {
  status: integer("The webhook receiver's HTTP status code. Omitted if there was no response."),
  response: string("The first 1,024 bytes of the webhook receiver's response body."),
  error: string(
    'Why the webhook receiver returned no response, such as `timeout` or `connection_refused`. `expired` means that the record was dead-lettered without a request, because retention was about to delete it.',
  ),
  duration_ms: number(
    'The time from the start of the webhook request to the end of the response, in milliseconds.',
  ),
} as const

export const WEBHOOK_TEST_RESULT_SCHEMA = exactObject('WebhookTestResult', {
  description: 'The result of the webhook test request, including any failure at the receiver.',
  properties: {
    message: string('The message ID of the webhook test event, sent in the `webhook-id` header.'),
    state: enumOf(
      ['delivered', 'failed', 'throttled', 'gone'],
      'The state that a real webhook delivery attempt would have after the response to this test request.',
    ),
    ...RESPONSE_FIELDS,
  },
  required: ['message', 'state', 'duration_ms'],
})

export const WEBHOOK_REPLAY_SCHEMA = exactObject('WebhookReplay', {
  description:
    'Selects the records to deliver to the webhook again. Replayed records keep their message IDs.',
  properties: {
    topic: { ...WEBHOOK_TOPIC_SCHEMA, description: 'Replay to the webhook only records from this topic.' },
    partition: nonNegativeInteger(
      'Replay to the webhook only records from this partition. Requires `topic`.',
    ),
    since: string(
      'The start of the time range to replay to the webhook, inclusive. If `status` or `messages` is set, it applies to delivery attempt times, and otherwise to record timestamps.',
    ),
    until: string('The end of the time range to replay to the webhook, exclusive.'),
    from_offset: nonNegativeInteger(
      'The first offset to replay to the webhook. Requires `topic` and `partition`.',
    ),
    until_offset: nonNegativeInteger(
      'The offset at which the webhook replay stops, exclusive. Requires `topic` and `partition`.',
    ),
    status: enumOf(
      ['failed'],
      'Replay to the webhook only records that were dead-lettered, or whose latest delivery attempt failed.',
    ),
    messages: arrayOf(
      { type: 'string', minLength: 1, maxLength: 255 },
      "Replay only these message IDs, as shown in the webhook's list of delivery attempts.",
      { minItems: 1, maxItems: 1_000 },
    ),
  },
  required: [],
})

export const WEBHOOK_REPLAY_RESULT_SCHEMA = exactObject('WebhookReplayResult', {
  description: 'The webhook replay was accepted. Its records are delivered in the background.',
  properties: {
    offsets: nonNegativeInteger(
      "The number of offsets selected for replay. Only records that match the webhook's filters are sent, and each once even if an earlier replay has queued it. Records that are no longer stored are not counted.",
    ),
  },
})

export const ATTEMPTS_QUERY = {
  state: enumOf(
    [...ATTEMPT_STATES, ...NON_ATTEMPT_EVENT_TYPES],
    'Return only webhook delivery attempts in this state, or only other webhook events of this type, such as `disabled`.',
  ),
  message: string(
    'Return only webhook delivery attempts for this message ID, which is the `id` of an event. An ellipsis (`…`) stands for any middle part. The search is complete only when `next` is null.',
    { maxLength: 255 },
  ),
  since: string('Return only webhook delivery attempts at or after this RFC 3339 timestamp.'),
  cursor: string('The `next` value from the previous page.', { pattern: '^\\d{0,16}$', default: '' }),
  limit: integer('The maximum number of webhook delivery attempts per page.', {
    minimum: 1,
    maximum: 1_000,
    default: 100,
  }),
} as const

const ATTEMPT = exactObject('WebhookAttempt', {
  description: "A delivery attempt, or another event in the webhook's history.",
  properties: {
    id: string(
      "The ID of this entry in the webhook's history, with which you can get the request of an attempt.",
    ),
    type: enumOf(
      ['attempt', ...NON_ATTEMPT_EVENT_TYPES],
      "The type of event in the webhook's history. `attempt`: a delivery attempt. `missed`: records were deleted before they were delivered. `breaker`: the circuit breaker opened or closed. `disabled`: the webhook was disabled.",
    ),
    webhook: WEBHOOK_ID_SCHEMA,
    tenant: TENANT_SCHEMA,
    event_type: string("The event type in the record's `event-type` or `ce_type` header, if it has one."),
    message: string(
      'The message ID, sent in the `webhook-id` header. It is the same for every attempt to deliver a record.',
    ),
    topic: WEBHOOK_TOPIC_SCHEMA,
    partition: COUNT_SCHEMA,
    offset: COUNT_SCHEMA,
    dead_letter: exactObject('WebhookAttemptDeadLetter', {
      description:
        'The dead letter from which a redrive or replay read the record of this webhook delivery attempt.',
      properties: { topic: WEBHOOK_TOPIC_SCHEMA, partition: COUNT_SCHEMA, offset: COUNT_SCHEMA },
    }),
    attempt: nonNegativeInteger('The number of this webhook delivery attempt, starting at 1.'),
    state: enumOf(
      [...ATTEMPT_STATES, 'opened', 'closed'],
      'The result of the webhook delivery attempt: `delivered`, `failed` (will be retried), `throttled` (postponed), `gone` (410 response) or `dead` (dead-lettered). Circuit breaker events use `opened` and `closed`.',
    ),
    ...RESPONSE_FIELDS,
    at: string('When the webhook delivery attempt started or the other event occurred.'),
    next: nullableString('When the next webhook delivery attempt is due, or null if none is scheduled.'),
    count: nonNegativeInteger(
      'For a `missed` event, the number of records that were deleted from their topic before the webhook delivered them.',
    ),
    last_offset: nonNegativeInteger(
      'For a `missed` event, the offset of the last record. `offset` is that of the first.',
    ),
    reason: string(
      'For a `disabled` event, why the webhook was disabled: `gone` (410 response), `failing` (requests failed for too long) or `dead_letters_full` (its dead letters reached their size limit).',
    ),
  },
  required: ['id', 'type', 'webhook', 'at'],
})

export const ATTEMPT_PAGE_SCHEMA = exactObject('AttemptPage', {
  description: 'A page of webhook delivery attempts.',
  properties: {
    attempts: arrayOf(ATTEMPT, "The webhook's delivery attempts and other events, newest first."),
    next: {
      ...NEXT_PAGE_SCHEMA,
      description:
        'The `cursor` for the next page, or null on the last page. If few webhook delivery attempts match, a page can be empty even though more pages follow.',
    },
  },
})

export const ATTEMPT_PARAMETERS = {
  id: WEBHOOK_ID_SCHEMA,
  attempt: string('The `id` of a webhook delivery attempt.', { pattern: '^\\d{1,15}$' }),
} as const

export const ATTEMPT_DETAIL_SCHEMA = exactObject('WebhookAttemptDetail', {
  description: 'A webhook delivery attempt and its request.',
  properties: {
    attempt: ATTEMPT,
    request: {
      ...exactObject('WebhookRequest', {
        properties: {
          headers: {
            type: 'object',
            additionalProperties: { type: 'string' },
            description: 'The headers of the webhook request, without signatures. Credentials are redacted.',
          },
          body: string('The body of the webhook request, as text.'),
          is_truncated: boolean('Whether the body of the webhook request was cut off after 256 KiB.'),
        },
      }),
      type: ['object', 'null'],
      description:
        "The webhook request, rebuilt from the source record or its dead letter with the webhook's current settings. Null if the record was deleted, or the entry is not a delivery attempt.",
    },
  },
})
