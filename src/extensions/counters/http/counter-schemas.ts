import {
  arrayOf,
  boolean,
  documentedAs,
  duration,
  enumOf,
  eventStream,
  exactObject,
  integer,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  nullableInteger,
  object,
  ownershipProperties,
  string,
  withRequirement,
} from '../../../endpoint/json-schemas.ts'
import { COUNTER_NAME } from '../counter-increment.ts'
import {
  COUNTER_NAME_REQUIREMENT,
  COUNTER_NAMESPACE_PATTERN,
  NAMESPACE_REQUIREMENT,
} from '../counter-name.ts'
import { NAMESPACE_SETTINGS_SCHEMA } from '../state/settings/namespace-settings.ts'

export const COUNTER_NAME_SCHEMA = documentedAs(
  withRequirement(string('The counter name.', { pattern: COUNTER_NAME.source }), COUNTER_NAME_REQUIREMENT),
  // Drop the surrogate range: UTF-8 cannot carry lone surrogates, and regular expressions in other languages
  // do not support them.
  string('The counter name.', { pattern: COUNTER_NAME.source.replace('\\uD800-\\uDFFF', '') }),
)
const COUNTER_VALUE_SCHEMA = string(
  'A signed 64-bit integer, encoded as a string because many JSON parsers lose precision above 2^53.',
  { pattern: '^-?\\d{1,19}$' },
)

export const NAMESPACE_PARAMETER = {
  namespace: string(
    'The counter namespace (a named group of counters): letters, digits, dots, hyphens and underscores.',
    withRequirement({ pattern: COUNTER_NAMESPACE_PATTERN.source }, NAMESPACE_REQUIREMENT),
  ),
} as const

export const COUNTER_PARAMETERS = {
  ...NAMESPACE_PARAMETER,
  name: COUNTER_NAME_SCHEMA,
} as const

export const INCREMENTS_PER_REQUEST_MAX = 1_000

export const AMOUNT_REQUIREMENT =
  'be a signed 64-bit integer (send it as a string if it has more than 15 digits)'
const AMOUNT_SCHEMA = withRequirement(
  { type: ['integer', 'string'], minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER },
  AMOUNT_REQUIREMENT,
)

export const INCREMENT_SCHEMA = exactObject('Increment', {
  description: 'An increment of one counter. The counter is created if it does not exist.',
  properties: {
    name: COUNTER_NAME_SCHEMA,
    by: documentedAs(
      AMOUNT_SCHEMA,
      integer(
        'The amount to add to the counter, which can be negative. Send a number of more than 15 digits as a string. Default: 1.',
        { 'x-also': { type: 'string', pattern: '^[+-]?\\d{1,19}$' } },
      ),
    ),
    get: boolean("If true, the response includes the counter's new value."),
  },
  required: ['name'],
})

/** The request body for incrementing counters: one increment or a batch. */
export const INCREMENT_REQUEST_SCHEMA = {
  title: 'Increments',
  anyOf: [
    INCREMENT_SCHEMA,
    arrayOf(INCREMENT_SCHEMA, 'A batch of up to 1,000 counter increments.', {
      minItems: 1,
      maxItems: INCREMENTS_PER_REQUEST_MAX,
    }),
  ],
  description: 'One counter increment or an array of increments.',
} as const

const INCREMENT_RESULT_SCHEMA = object('IncrementResult', {
  description: 'The result of one counter increment.',
  properties: {
    name: COUNTER_NAME_SCHEMA,
    value: {
      ...COUNTER_VALUE_SCHEMA,
      description: "The counter's new value. Present only if the increment had `get: true`.",
    },
    error: string('Why the counter increment was not applied. Used only in batch responses.'),
  },
  required: ['name'],
})

/** The response body for incrementing counters: one result or a batch. */
export const INCREMENT_RESPONSE_SCHEMA = {
  title: 'IncrementResponse',
  anyOf: [
    INCREMENT_RESULT_SCHEMA,
    object('BatchIncrementResponse', {
      description: 'The results of a batch of counter increments, in request order.',
      properties: { results: { type: 'array', items: INCREMENT_RESULT_SCHEMA } },
    }),
  ],
  description:
    'The counter increment was applied, or the batch was processed. In a batch, check each result for `error`.',
} as const

const COUNTER_SCHEMA = object('Counter', {
  description: 'A counter and its value.',
  properties: { name: COUNTER_NAME_SCHEMA, value: COUNTER_VALUE_SCHEMA },
})

/** The query parameters for reading a counter. */
export const GET_COUNTER_QUERY = {
  mode: enumOf(
    ['latest', 'exact'],
    'For a counter that counts the records of a topic (`counter.enable=true`), `exact` waits up to 5 seconds until all current records are counted. `latest` does not wait.',
    { default: 'latest' },
  ),
  window: duration('Also return the amount added to the counter in this recent time window, such as `5m`.'),
  history: duration(
    'Also return the amounts added per second (up to `2m`), minute (`2h`), hour (`3d`) or day in this recent time window. Unlike `window`, it does not start the tracking of windows.',
  ),
} as const

/** The response fields that report how far a counter's source topic has been counted. */
export const SOURCE_PROGRESS_PROPERTIES = {
  as_of_offset: arrayOf(
    { type: 'integer', minimum: 0 },
    'For a counter that counts the records of a topic: one offset per partition. All records before that offset have been counted.',
  ),
  lag_ms: nullableInteger(
    'For a counter that counts the records of a topic: the age in milliseconds of the oldest uncounted record, or null if unknown.',
    { minimum: 0 },
  ),
  ...ownershipProperties('the counting of the topic'),
} as const

/**
 * The response body for reading a counter: its value, an optional time-window sum, and the progress in its
 * source topic.
 */
export const COUNTER_DETAILS_SCHEMA = object('CounterDetails', {
  description: 'The current value of the counter.',
  properties: {
    name: COUNTER_NAME_SCHEMA,
    value: COUNTER_VALUE_SCHEMA,
    window: object('WindowSum', {
      description: 'The amount added to the counter in the requested time window.',
      properties: {
        value: {
          ...COUNTER_VALUE_SCHEMA,
          description: 'The amount added to the counter since the start of the time window (`since_ms`).',
        },
        since_ms: integer("The start of the counter's time window, in milliseconds since the Unix epoch."),
      },
    }),
    history: arrayOf(
      object('BucketSum', {
        description: 'The amount added to the counter from `since_ms` until the next entry.',
        properties: {
          value: COUNTER_VALUE_SCHEMA,
          since_ms: integer('In milliseconds since the Unix epoch.'),
        },
      }),
      'The requested history, oldest first. Omitted if the counter does not track time windows.',
    ),
    ...SOURCE_PROGRESS_PROPERTIES,
  },
  required: ['name', 'value'],
})

/** The response body for resetting or deleting a counter, which holds the previous value. */
export const PREVIOUS_COUNTER_SCHEMA = {
  ...COUNTER_SCHEMA,
  description: 'The value of the counter just before it was reset or deleted.',
} as const

export const COUNTER_PAGE_SCHEMA = object('CounterPage', {
  description: 'A page of counters.',
  properties: {
    counters: arrayOf(COUNTER_SCHEMA, 'The counters, sorted by name.'),
    next: NEXT_PAGE_SCHEMA,
  },
})

/** The response for watching a counter: its values as server-sent events. */
export const COUNTER_STREAM_SCHEMA = eventStream(
  "Server-sent events: the counter's current value, then the new value after each second in which it changed.",
)

export const NAMESPACE_PAGE_SCHEMA = object('NamespacePage', {
  description: 'A page of counter namespaces, including those that have settings but no counters.',
  properties: {
    namespaces: {
      type: 'array',
      items: object('CounterNamespace', {
        properties: {
          name: NAMESPACE_PARAMETER.namespace,
          counters: nonNegativeInteger('The number of counters in the namespace.'),
          settings: NAMESPACE_SETTINGS_SCHEMA,
        },
        required: ['name', 'counters'],
      }),
      description: 'The counter namespaces, sorted by name.',
    },
    next: NEXT_PAGE_SCHEMA,
  },
})
