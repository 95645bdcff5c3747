import { NAME_LIST } from '../../lib/name-list.ts'
import {
  DURATION,
  type Field,
  type FieldRows,
  JSON_VALUE,
  listOf,
  NAMED_VALUES,
  NUMBER,
  type Texts,
} from '../definitions/definition-form.tsx'

const hasRateLimit = (texts: Texts) => texts['rate_limit.limit'] !== ''
const isSliding = (texts: Texts) => hasRateLimit(texts) && texts['rate_limit.algorithm'] === 'sliding_counter'
const hasBreaker = (texts: Texts) => texts['breaker'] === ''

/** The webhook fields that the form always shows. */
export const BASIC_FIELDS: FieldRows = [
  [{ path: 'url', label: 'URL', flag: 'url', required: true, placeholder: 'https://example.com/hook' }],
  [
    {
      path: 'topics',
      label: 'Topics',
      flag: 'topic',
      codec: NAME_LIST,
      control: 'topic',
      required: true,
      hint: 'Separate topics with commas.',
    },
    { path: 'starts_at', label: 'Start with', options: { '': 'New records', earliest: 'The oldest record' } },
  ],
  [
    { path: 'description', label: 'Description' },
    {
      path: 'tenant',
      label: 'Tenant',
      flag: 'tenant',
      hint: 'Receives only records with this tenant header.',
    },
    {
      path: 'all_tenants',
      label: 'Events of customers',
      codec: JSON_VALUE,
      options: { '': 'Default', false: 'Do not deliver', true: 'Deliver those of all customers' },
      when: ({ tenant }) => tenant === '',
      hint: 'By default, a new webhook gets no record that has a tenant header.',
    },
  ],
]

/** Returns the URL field of a webhook whose password, path or query the API does not return. */
export function secretUrlField(url: string): Field {
  return {
    path: 'url',
    label: 'URL',
    placeholder: `Unchanged: ${new URL(url).origin}/…`,
    hint: 'The password, path and query are hidden, because they can be secret. To change them, enter the whole URL.',
  }
}

/** The other webhook fields, by heading. */
export const FIELD_GROUPS: Readonly<Record<string, FieldRows>> = {
  'Filter records': [
    [
      {
        path: 'event_types',
        label: 'Event types',
        flag: 'event-type',
        codec: NAME_LIST,
        placeholder: 'order.paid, invoice.*',
        hint: 'Matches the event-type header, or the type field of a JSON value. Put a type that has spaces in quotes.',
      },
    ],
    [
      {
        path: 'filter',
        label: 'Conditions',
        codec: JSON_VALUE,
        rows: 2,
        placeholder: '[{"path": "$.total", "at_least": 100}]',
        hint: 'Each tests a path or a header with in, not_in, exists, prefix, at_least or at_most.',
      },
    ],
    [
      {
        path: 'projection',
        label: 'Fields to send',
        codec: NAMED_VALUES,
        rows: 2,
        placeholder: 'id: $.order.id',
      },
    ],
  ],
  'Request format and credentials': [
    [
      {
        path: 'mode',
        label: 'Format',
        flag: 'mode',
        options: {
          '': 'Standard Webhooks',
          svix: 'Svix',
          github: 'GitHub',
          stripe: 'Stripe',
          cloudevents_binary: 'CloudEvents (binary)',
          cloudevents_structured: 'CloudEvents (structured)',
          raw: 'Raw (unsigned)',
        },
      },
      {
        path: 'body',
        label: 'Body',
        options: { '': 'Default', json: 'JSON', as_is: 'Unchanged value', envelope: 'JSON envelope' },
      },
      {
        path: 'handshake',
        label: 'Handshake',
        codec: JSON_VALUE,
        options: { '': 'Off', true: 'On' },
        when: ({ mode }) => mode!.startsWith('cloudevents'),
      },
    ],
    [
      {
        path: 'headers',
        label: 'Headers',
        codec: NAMED_VALUES,
        rows: 2,
        placeholder: 'Authorization: Bearer TOKEN',
        hint: 'One per line. [redacted] keeps the stored value.',
      },
    ],
    [
      {
        path: 'secret',
        label: 'Signing secret',
        control: 'password',
        hint: 'Default: the current secret, or a generated one.',
      },
    ],
    [
      { path: 'tls.ca', label: 'CA certificate (PEM)', rows: 2 },
      { path: 'tls.certificate', label: 'Client certificate (PEM)', rows: 2 },
      { path: 'tls.key', label: 'Client key (PEM)', rows: 2 },
    ],
  ],
  'Ordering and rate limit': [
    [
      {
        path: 'ordering',
        label: 'Ordering',
        flag: 'ordering',
        options: { '': 'None', key: 'By key', partition: 'By partition' },
      },
      { path: 'concurrency', label: 'Concurrency', flag: 'concurrency', codec: NUMBER, placeholder: '10' },
      { path: 'rate_limit.limit', label: 'Requests per window', codec: NUMBER, placeholder: 'Unlimited' },
    ],
    [
      { path: 'rate_limit.window', label: 'Window', hint: 'Such as 1s, 1m or day.', when: hasRateLimit },
      {
        path: 'rate_limit.algorithm',
        label: 'Algorithm',
        options: {
          '': 'Token bucket',
          gcra: 'GCRA',
          fixed_window: 'Fixed window',
          sliding_log: 'Sliding log',
          sliding_counter: 'Sliding counter',
          leaky_bucket: 'Leaky bucket',
          sliding_window: 'Sliding window',
        },
        when: hasRateLimit,
      },
      { path: 'rate_limit.burst', label: 'Burst', codec: NUMBER, when: hasRateLimit },
      { path: 'rate_limit.zone', label: 'Window time zone', placeholder: 'UTC', when: hasRateLimit },
      { path: 'rate_limit.parts', label: 'Sub-windows', codec: NUMBER, when: isSliding },
      {
        path: 'rate_limit.rounding',
        label: 'Rounding',
        suggestions: ['interpolate', 'conservative'],
        when: isSliding,
      },
    ],
  ],
  'Retries and circuit breaker': [
    [
      { path: 'timeout_ms', label: 'Timeout', flag: 'timeout', codec: DURATION, placeholder: '15s' },
      {
        path: 'retry.profile',
        label: 'Retries',
        flag: 'retry',
        options: { '': '12 in 28 hours', short: '5 in 31 seconds', long: '7 in 28 hours' },
      },
      {
        path: 'retry.schedule_ms',
        label: 'Custom retry delays',
        hint: 'Such as "1s, 1m" or "none".',
        codec: {
          format: (delays) => listOf(DURATION).format(delays) || 'none',
          parse: (text) => (text === 'none' ? [] : listOf(DURATION).parse(text)),
        },
      },
      { path: 'retry.jitter', label: 'Retry jitter', codec: NUMBER, placeholder: '0.2' },
    ],
    [
      { path: 'dead_letter', label: 'Dead-letter topic', flag: 'dead-letter', placeholder: 'TOPIC.dlq' },
      {
        path: 'disable_after_ms',
        label: 'Disable after failing for',
        placeholder: '5d',
        hint: 'A duration, or "never".',
        codec: {
          format: (value) => (value === null ? 'never' : DURATION.format(value)),
          parse: (text) => (text === 'never' ? null : DURATION.parse(text)),
        },
      },
      { path: 'max_parked', label: 'Retry queue size', codec: NUMBER, placeholder: '10000' },
      {
        path: 'when_parked_full',
        label: 'If the queue is full',
        options: { '': 'Shorten retries', wait: 'Wait', dead_letter: 'Dead-letter' },
      },
    ],
    [
      {
        path: 'status_topic',
        label: 'Status topic',
        flag: 'status-topic',
        hint: 'Gets an event when the webhook starts failing, recovers, is disabled or dead-letters a record.',
      },
    ],
    [
      {
        path: 'breaker',
        label: 'Circuit breaker',
        options: { '': 'On', off: 'Off' },
        codec: { format: (value) => (value === null ? 'off' : ''), parse: () => null },
      },
    ],
    [
      {
        path: 'breaker.failure_ratio',
        label: 'Opens at failure ratio',
        codec: NUMBER,
        placeholder: '0.5',
        when: hasBreaker,
      },
      {
        path: 'breaker.window',
        label: 'Requests tracked',
        codec: NUMBER,
        placeholder: '20',
        when: hasBreaker,
      },
      {
        path: 'breaker.min_requests',
        label: 'Minimum requests',
        codec: NUMBER,
        placeholder: '10',
        when: hasBreaker,
      },
      {
        path: 'breaker.open_ms',
        label: 'Stays open for',
        codec: DURATION,
        placeholder: '30s',
        when: hasBreaker,
      },
    ],
  ],
}

export const WEBHOOK_FIELDS = [BASIC_FIELDS, ...Object.values(FIELD_GROUPS)].flat(2)
