import type { JsonSchema } from '../../base/http-route.ts'
import { exactObject, NEXT_PAGE } from '../../base/json-shapes.ts'
import { ALGORITHMS } from '../../base/rate/definition.ts'
import { OTHER_EVENTS } from './attempt-log.ts'
import { ATTEMPT_STATES } from './attempt-record.ts'
import { CHOICE_MEMBERS } from './choice/shapes.ts'
import { ORDERINGS, PARKED_POLICIES, TIMEOUT_MS_MAX } from './definition.ts'
import { BREAKER, RETRY } from './delivery/shapes.ts'
import { MODES } from './message/settings.ts'

const DAY_MS = 86_400_000
/** The most webhooks of one request: the URL of each is looked at. */
const PUT_MAX = 200
const PEM_MAX = 32_768
const TOPIC_MAX = 249

const ID: JsonSchema = {
  type: 'string',
  pattern: '^[A-Za-z0-9][A-Za-z0-9._-]{0,199}$',
  description: 'The name of the webhook: up to 200 letters, digits, dots, hyphens, underscores.',
}
const TIME: JsonSchema = { type: 'string', description: 'A time such as `2026-12-24T18:00:00Z`.' }
const TIME_OR_NONE: JsonSchema = { type: ['string', 'null'] }
const COUNT: JsonSchema = { type: 'integer', minimum: 0 }
const TOPIC: JsonSchema = { type: 'string', minLength: 1, maxLength: TOPIC_MAX }

export const ID_PARAMETER: Readonly<Record<string, JsonSchema>> = { id: ID }

const RATE: JsonSchema = {
  ...exactObject(
    {
      limit: { type: 'integer', minimum: 1, description: 'The most requests in each window.' },
      window: { type: 'string', description: 'A length such as `1s` or `1m`.' },
      algorithm: {
        type: 'string',
        enum: ALGORITHMS.filter((name) => name !== 'concurrency'),
        description: 'As docs/guides/rate-limiting.md tells of them; `token_bucket` if not said.',
      },
      burst: { type: 'integer', minimum: 1, description: 'The most that go out at once.' },
      zone: { type: 'string', description: 'The time zone of a window such as `day`.' },
      parts: { type: 'integer', description: 'The number of parts of a `sliding_counter`.' },
      rounding: { type: 'string', description: 'Of a `sliding_counter`: `interpolate` or `conservative`.' },
    },
    ['limit', 'window'],
  ),
  title: 'WebhookRate',
  description: 'The most requests in a time. What has to wait uses up no attempt.',
}

const TLS: JsonSchema = {
  ...exactObject(
    {
      certificate: { type: 'string', maxLength: PEM_MAX, description: 'Shown to the receiver; PEM.' },
      key: {
        type: 'string',
        maxLength: PEM_MAX,
        description:
          'The key of the certificate; PEM. It is never shown, and stays while the certificate does.',
      },
      authority: {
        type: 'string',
        maxLength: PEM_MAX,
        description:
          'The certificates by which that of the receiver is checked, in the place of the usual; PEM.',
      },
    },
    [],
  ),
  title: 'WebhookTls',
  description: 'The certificates of both sides, where the receiver asks for one, or has one of its own.',
}

const DEFINITION = {
  url: { type: 'string', minLength: 1, maxLength: 2_000, description: 'Records are sent to it by POST.' },
  topics: {
    type: 'array',
    minItems: 1,
    maxItems: 100,
    items: TOPIC,
    description: 'The topics whose records it gets. One that is not there yet is read once it is.',
  },
  description: { type: 'string', maxLength: 1_000 },
  starts_at: {
    type: 'string',
    enum: ['latest', 'earliest'],
    description:
      'The place to begin at in topics that it has not read before; `latest` if not said: only what comes.',
  },
  ...CHOICE_MEMBERS,
  mode: {
    type: 'string',
    enum: MODES,
    description:
      'The form of the requests, and how they are signed; `standard` (Standard Webhooks) if not said.',
  },
  body: {
    type: 'string',
    enum: ['as_is', 'envelope'],
    description: '`envelope`: a JSON object around the value of the record; `as_is` if not said.',
  },
  headers: {
    type: 'object',
    maxProperties: 50,
    additionalProperties: { type: 'string' },
    description: 'Further headers of each request.',
  },
  handshake: {
    type: 'boolean',
    description:
      'With the modes of CloudEvents: the receiver is asked by OPTIONS, when it is put, whether it wants events.',
  },
  ordering: {
    type: 'string',
    enum: ORDERINGS,
    description:
      'The records that wait until the one before is delivered or given up: those of the same `key`, of the same `partition`, or `none`, if not said.',
  },
  concurrency: {
    type: 'integer',
    minimum: 1,
    maximum: 1_000,
    description: 'The most requests at a time; 10 if not said.',
  },
  rate_limit: RATE,
  timeout_ms: {
    type: 'integer',
    minimum: 100,
    maximum: TIMEOUT_MS_MAX,
    description: 'The time for each request and its answer; 15 seconds if not said.',
  },
  retry: RETRY,
  breaker: {
    ...BREAKER,
    type: ['object', 'null'],
    description: 'When a receiver that fails is left alone; null: it never is.',
  },
  parked_max: {
    type: 'integer',
    minimum: 1,
    maximum: 100_000,
    description:
      'The most records that wait for another attempt, or behind one that does; 10,000 if not said.',
  },
  when_parked_full: {
    type: 'string',
    enum: PARKED_POLICIES,
    description:
      'What happens then: all others `wait`, if not said, or what fails is a `dead_letter` at once.',
  },
  dead_letter: {
    ...TOPIC,
    description: 'The topic for what is given up; that of the record with `.dlq` behind it if not said.',
  },
  disable_after_ms: {
    type: ['integer', 'null'],
    minimum: 60_000,
    maximum: 366 * DAY_MS,
    description: 'It is disabled after nothing but failures for so long; 5 days if not said, null: never.',
  },
  tls: TLS,
} satisfies Readonly<Record<string, JsonSchema>>

const SECRET: JsonSchema = {
  type: 'string',
  maxLength: 500,
  description:
    'Signs from now on. One is made for a webhook that has none. It is shown in this answer alone.',
}

const SECRETS: JsonSchema = {
  type: 'array',
  items: {
    ...exactObject(
      {
        ends_with: { type: 'string', description: 'Its last characters.' },
        until: { ...TIME_OR_NONE, description: 'When it signs no more; null: it goes on.' },
        public_key: {
          type: 'string',
          description:
            'The key (`whpk_…`) by which receivers check what a `whsk_…` signs; not where many are shown.',
        },
      },
      ['ends_with', 'until'],
    ),
    title: 'WebhookSecret',
    description: 'A secret by which deliveries are signed.',
  },
  description: 'The newest first.',
}

/** How a webhook does. */
const STATE: JsonSchema = {
  ...exactObject({
    status: { type: 'string', enum: ['active', 'paused', 'disabled'] },
    reason: {
      type: ['string', 'null'],
      enum: ['paused', 'gone', 'failing', null],
      description:
        'Why nothing is sent: somebody has paused it, the receiver has answered 410, or it has failed for too long.',
    },
    since: { ...TIME_OR_NONE, description: 'When that began.' },
    failing_since: {
      ...TIME_OR_NONE,
      description: 'There is nothing but failures since then; null: it is well.',
    },
    missing_topics: {
      type: 'array',
      items: TOPIC,
      description:
        'Topics of it that do not exist. It gets their records from the first one on, once they do.',
    },
    behind: {
      type: ['integer', 'null'],
      description:
        'Records of its topics that it had not come to two seconds ago; null but where one webhook is asked for.',
    },
    breaker: { type: ['string', 'null'], enum: ['closed', 'open', 'half_open', null] },
    sending: { ...COUNT, description: 'Requests under way.' },
    waiting: { ...COUNT, description: 'Records that wait for room, for others, or for their next attempt.' },
    delivered: { ...COUNT, description: 'Records that were delivered since its leader began.' },
    failed: { ...COUNT, description: 'Attempts that failed since then.' },
    dead: { ...COUNT, description: 'Records that were given up since then.' },
  }),
  title: 'WebhookState',
  description: 'How it does.',
}

/** Members that are shown and not taken, so that a webhook can be put as it was read. */
const PASSED_OVER = {
  secrets: { type: 'array', description: 'Passed over, so that a webhook can be put as it was read.' },
  state: { type: 'object', description: 'Passed over too.' },
} satisfies Readonly<Record<string, JsonSchema>>

/** A webhook as it is put under the name in the path. */
export const DEFINED: JsonSchema = {
  ...exactObject(
    {
      id: { type: 'string', description: 'Passed over: the path names it.' },
      ...DEFINITION,
      secret: SECRET,
      ...PASSED_OVER,
    },
    ['url', 'topics'],
  ),
  title: 'NewWebhook',
  description: 'Where records are sent, and which.',
}

/** Several webhooks with their names. */
export const DEFINED_ALL: JsonSchema = {
  ...exactObject({
    webhooks: {
      type: 'array',
      minItems: 1,
      maxItems: PUT_MAX,
      items: {
        ...exactObject({ id: ID, ...DEFINITION, secret: SECRET, ...PASSED_OVER }, ['id', 'url', 'topics']),
        title: 'NamedWebhook',
        description: 'A webhook and its name.',
      },
    },
  }),
  title: 'NewWebhooks',
  description: 'Webhooks that are made or changed, each by itself.',
}

/** A webhook as it is shown. */
export const WEBHOOK: JsonSchema = {
  ...exactObject({ id: ID, ...DEFINITION, secret: SECRET, secrets: SECRETS, state: STATE }, [
    'id',
    'url',
    'topics',
    'secrets',
    'state',
  ]),
  title: 'Webhook',
  description: 'A webhook, and how it does.',
}

/** The answer to several that were put. */
export const OUTCOMES: JsonSchema = {
  ...exactObject({
    webhooks: {
      type: 'array',
      items: {
        ...exactObject(
          {
            id: ID,
            status: { type: 'integer', description: 'The status that a PUT of it alone would have had.' },
            webhook: WEBHOOK,
            detail: { type: 'string', description: 'The reason why it was not put.' },
          },
          ['id', 'status'],
        ),
        title: 'PutWebhook',
        description: 'The outcome of one.',
      },
      description: 'In the order of the request.',
    },
  }),
  title: 'PutWebhooks',
  description: 'The outcome of each.',
}

/** A page of a list. */
export const WEBHOOKS: JsonSchema = {
  ...exactObject({
    webhooks: { type: 'array', items: WEBHOOK, description: 'In the order of their names.' },
    next: NEXT_PAGE,
  }),
  title: 'WebhookPage',
  description: 'A page of webhooks.',
}

export const ROTATION: JsonSchema = {
  ...exactObject(
    {
      secret: { ...SECRET, description: 'The new secret; one is made if it is not said.' },
      grace_ms: {
        type: 'integer',
        minimum: 0,
        maximum: 8 * DAY_MS,
        default: DAY_MS,
        description: 'The former ones sign too for so long; a day if not said.',
      },
    },
    [],
  ),
  title: 'SecretRotation',
  description: 'A new secret, beside which the former ones go on for a while.',
}

export const TRIAL: JsonSchema = {
  ...exactObject(
    {
      event_type: { type: 'string', minLength: 1, maxLength: 200, default: 'test' },
      body: {
        description:
          'The value of the record that is sent: JSON, or a text as it is; an example if not said.',
      },
    },
    [],
  ),
  title: 'WebhookTrial',
  description: 'An example for the receiver.',
}

const ANSWERED = {
  status: { type: 'integer', description: 'That of the answer; not there: there was none.' },
  answer: { type: 'string', description: 'The beginning of the answer.' },
  error: {
    type: 'string',
    description: 'Why there was no answer, such as `timeout` or `connection_refused`.',
  },
  duration_ms: { type: 'number', description: 'From the beginning of the request to the end of the answer.' },
} satisfies Readonly<Record<string, JsonSchema>>

export const TRIED: JsonSchema = {
  ...exactObject(
    {
      message: { type: 'string', description: 'The `webhook-id` of the example.' },
      state: {
        type: 'string',
        enum: ['delivered', 'failed', 'throttled', 'gone'],
        description: 'As it would have counted.',
      },
      ...ANSWERED,
    },
    ['message', 'state', 'duration_ms'],
  ),
  title: 'TriedWebhook',
  description: 'The answer of the receiver. It counts nowhere.',
}

export const REPLAY: JsonSchema = {
  ...exactObject(
    {
      topic: { ...TOPIC, description: 'Only what is of this topic.' },
      partition: { ...COUNT, description: 'Only what is of this partition of it.' },
      since: {
        ...TIME,
        description: 'The first time. With `status` that of the attempts, else of the records.',
      },
      until: { ...TIME, description: 'Nothing from then on.' },
      from_offset: { ...COUNT, description: 'The first offset, with `topic` and `partition`.' },
      until_offset: { ...COUNT, description: 'Nothing from there on.' },
      status: {
        type: 'string',
        enum: ['failed'],
        description: 'Only what was given up, or has failed and is to be tried again.',
      },
      messages: {
        type: 'array',
        minItems: 1,
        maxItems: 1_000,
        items: { type: 'string', minLength: 1, maxLength: 255 },
        description: 'The messages with these ids, as attempts show them.',
      },
    },
    [],
  ),
  title: 'WebhookReplay',
  description: 'Records that are to be sent again, under the same ids.',
}

export const REPLAYED: JsonSchema = {
  ...exactObject({
    offsets: {
      ...COUNT,
      description: 'So many offsets are looked at. Those of their records that the webhook wants are sent.',
    },
  }),
  title: 'ReplayedRecords',
  description: 'What is being sent again.',
}

export const ATTEMPTS_QUERY: Readonly<Record<string, JsonSchema>> = {
  state: {
    type: 'string',
    enum: [...ATTEMPT_STATES, ...OTHER_EVENTS],
    description: 'Only attempts with this outcome.',
  },
  message: { type: 'string', maxLength: 255, description: 'Only attempts to deliver this message.' },
  since: { ...TIME, description: 'Only attempts since then.' },
  cursor: {
    type: 'string',
    pattern: '^\\d{0,16}$',
    default: '',
    description: 'The `next` of the page before.',
  },
  limit: {
    type: 'integer',
    minimum: 1,
    maximum: 1_000,
    default: 100,
    description: 'The most attempts of a page.',
  },
}

const ATTEMPT: JsonSchema = {
  ...exactObject(
    {
      type: {
        type: 'string',
        enum: ['attempt', ...OTHER_EVENTS],
        description:
          '`missed`: records were deleted before they could be sent; `breaker`: the receiver is left alone, or no longer; `disabled`: nothing is sent any more.',
      },
      webhook: ID,
      message: { type: 'string', description: 'The `webhook-id`, which is the same on each attempt.' },
      topic: TOPIC,
      partition: COUNT,
      offset: COUNT,
      attempt: { ...COUNT, description: 'From 1 on.' },
      state: {
        type: 'string',
        enum: [...ATTEMPT_STATES, 'opened', 'closed'],
        description: '`failed`: it is tried again; `dead`: it was given up, and is a dead letter.',
      },
      ...ANSWERED,
      at: { ...TIME, description: 'When it began.' },
      next: { ...TIME_OR_NONE, description: 'The time of the next attempt.' },
      count: { ...COUNT, description: 'The number of records that were missed.' },
      reason: { type: 'string', description: 'Why it was disabled: `gone` or `failing`.' },
    },
    ['type', 'webhook', 'at'],
  ),
  title: 'WebhookAttempt',
  description: 'An attempt to deliver a record, or another event of the webhook.',
}

export const ATTEMPTS: JsonSchema = {
  ...exactObject({
    attempts: { type: 'array', items: ATTEMPT, description: 'The newest first.' },
    next: {
      ...NEXT_PAGE,
      description:
        'The `cursor` to go on with; null: there are no more. A page may be empty where few of many fit.',
    },
  }),
  title: 'AttemptPage',
  description: 'A page of attempts.',
}
