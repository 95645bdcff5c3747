import { DURATION_PATTERN } from '../../../base/rate/limit-definition.ts'
import type { JsonSchema } from '../../api/http-route.ts'
import { exactObject, NEXT_PAGE_SCHEMA, object, ownershipProperties } from '../../api/json-schemas.ts'
import { COUNTER_NAME } from '../counter-increment.ts'
import { COUNTER_NAMESPACE_PATTERN } from '../counter-name.ts'

/*
 * These JSON schemas serve the API documentation and client generators. The route handlers validate requests
 * themselves, with their own error messages.
 */

export const COUNTER_NAME_SCHEMA: JsonSchema = {
  type: 'string',
  // Drop the surrogate range: UTF-8 cannot carry lone surrogates, and regular expressions in other languages
  // do not support them.
  pattern: COUNTER_NAME.source.replace('\\uD800-\\uDFFF', ''),
  description: 'The counter name.',
}
export const COUNTER_VALUE_SCHEMA: JsonSchema = {
  type: 'string',
  pattern: '^-?\\d{1,19}$',
  description:
    'A signed 64-bit integer, encoded as a string because many JSON parsers lose precision above 2^53.',
}

export const NAMESPACE_PARAMETER: Readonly<Record<string, JsonSchema>> = {
  namespace: {
    type: 'string',
    pattern: COUNTER_NAMESPACE_PATTERN.source,
    description:
      'The counter namespace (a named group of counters): letters, digits, dots, hyphens and underscores.',
  },
}

export const COUNTER_PARAMETERS: Readonly<Record<string, JsonSchema>> = {
  ...NAMESPACE_PARAMETER,
  name: COUNTER_NAME_SCHEMA,
}

export const INCREMENTS_PER_REQUEST_MAX = 1_000

const INCREMENT_SCHEMA: JsonSchema = {
  ...exactObject(
    {
      name: COUNTER_NAME_SCHEMA,
      by: {
        type: 'integer',
        description:
          'The amount to add to the counter, which can be negative. Send a number of more than 15 digits as a string. Default: 1.',
        'x-also': { type: 'string', pattern: '^[+-]?\\d{1,19}$' },
      },
      get: { type: 'boolean', description: "If true, the response includes the counter's new value." },
    },
    ['name'],
  ),
  title: 'Increment',
  description: 'An increment of one counter. The counter is created if it does not exist.',
}

/** The request body for incrementing counters: one increment or a batch. */
export const INCREMENT_REQUEST_SCHEMA: JsonSchema = {
  title: 'Increments',
  anyOf: [
    INCREMENT_SCHEMA,
    {
      type: 'array',
      minItems: 1,
      maxItems: INCREMENTS_PER_REQUEST_MAX,
      items: INCREMENT_SCHEMA,
      description: 'A batch of up to 1,000 counter increments.',
    },
  ],
  description: 'One counter increment or an array of increments.',
}

const INCREMENT_RESULT_SCHEMA: JsonSchema = {
  ...object(
    {
      name: COUNTER_NAME_SCHEMA,
      value: {
        ...COUNTER_VALUE_SCHEMA,
        description: "The counter's new value. Present only if the increment had `get: true`.",
      },
      error: {
        type: 'string',
        description: 'Why the counter increment was not applied. Used only in batch responses.',
      },
    },
    ['name'],
  ),
  title: 'IncrementResult',
  description: 'The result of one counter increment.',
}

/** The response body for incrementing counters: one result or a batch. */
export const INCREMENT_RESPONSE_SCHEMA: JsonSchema = {
  title: 'IncrementResponse',
  anyOf: [
    INCREMENT_RESULT_SCHEMA,
    {
      title: 'BatchIncrementResponse',
      ...object({ results: { type: 'array', items: INCREMENT_RESULT_SCHEMA } }, ['results']),
      description: 'The results of a batch of counter increments, in request order.',
    },
  ],
  description:
    'The counter increment was applied, or the batch was processed. In a batch, check each result for `error`.',
}

const COUNTER_SCHEMA: JsonSchema = {
  ...object({ name: COUNTER_NAME_SCHEMA, value: COUNTER_VALUE_SCHEMA }, ['name', 'value']),
  title: 'Counter',
  description: 'A counter and its value.',
}

/** The query parameters for reading a counter. */
export const GET_COUNTER_QUERY: Readonly<Record<string, JsonSchema>> = {
  mode: {
    type: 'string',
    enum: ['latest', 'exact'],
    default: 'latest',
    description:
      'For a counter that counts the records of a topic (`counter.enable=true`), `exact` waits up to 5 seconds until all current records are counted. `latest` does not wait.',
  },
  window: {
    type: 'string',
    pattern: DURATION_PATTERN.source,
    description: 'Also return the amount added to the counter in this recent time window, such as `5m`.',
  },
}

/** The response fields that report how far a counter's source topic has been counted. */
export const SOURCE_PROGRESS_PROPERTIES: Readonly<Record<string, JsonSchema>> = {
  as_of_offset: {
    type: 'array',
    items: { type: 'integer', minimum: 0 },
    description:
      'For a counter that counts the records of a topic: one offset per partition. All records before that offset have been counted.',
  },
  lag_ms: {
    type: ['integer', 'null'],
    minimum: 0,
    description:
      'For a counter that counts the records of a topic: the age in milliseconds of the oldest uncounted record, or null if unknown.',
  },
  ...ownershipProperties('the counting of the topic'),
}

/**
 * The response body for reading a counter: its value, an optional time-window sum, and the progress in its
 * source topic.
 */
export const COUNTER_DETAILS_SCHEMA: JsonSchema = {
  ...object(
    {
      name: COUNTER_NAME_SCHEMA,
      value: COUNTER_VALUE_SCHEMA,
      window: {
        title: 'WindowSum',
        ...object(
          {
            value: {
              ...COUNTER_VALUE_SCHEMA,
              description: 'The amount added to the counter since the start of the time window (`since_ms`).',
            },
            since_ms: {
              type: 'integer',
              description: "The start of the counter's time window, in milliseconds since the Unix epoch.",
            },
          },
          ['value', 'since_ms'],
        ),
        description: 'The amount added to the counter in the requested time window.',
      },
      ...SOURCE_PROGRESS_PROPERTIES,
    },
    ['name', 'value'],
  ),
  title: 'CounterDetails',
  description: 'The current value of the counter.',
}

/** The response body for resetting or deleting a counter, which holds the previous value. */
export const PREVIOUS_COUNTER_SCHEMA: JsonSchema = {
  ...COUNTER_SCHEMA,
  description: 'The value of the counter just before it was reset or deleted.',
}

export const COUNTER_PAGE_SCHEMA: JsonSchema = {
  title: 'CounterPage',
  ...object(
    {
      counters: { type: 'array', items: COUNTER_SCHEMA, description: 'The counters, sorted by name.' },
      next: NEXT_PAGE_SCHEMA,
    },
    ['counters', 'next'],
  ),
  description: 'A page of counters.',
}

/** The response for watching a counter: its values as server-sent events. */
export const COUNTER_STREAM_SCHEMA: JsonSchema = {
  type: 'string',
  contentMediaType: 'text/event-stream',
  description:
    "Server-sent events: the counter's current value, then the new value after each second in which it changed.",
}
