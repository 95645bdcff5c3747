import type { JsonSchema } from '../../base/http-route.ts'
import { exactObject, NEXT_PAGE, object, ownershipMembers } from '../../base/json-shapes.ts'
import { LENGTH } from '../../base/rate/definition.ts'
import { COUNTER_NAME } from '../../protocol/increment.ts'
import { NAMESPACE } from './counter-name.ts'

/*
 * The shapes are for readers, and for programs that make clients of them. What is wrong with a request the routes say, in words of
 * their own.
 */

/** The name of a counter. */
export const NAME: JsonSchema = {
  type: 'string',
  // Halves of characters can't be sent in UTF-8, and no other language's patterns know them.
  pattern: COUNTER_NAME.source.replace('\\uD800-\\uDFFF', ''),
  description: 'The counter name.',
}
/** The value of a counter. */
export const VALUE: JsonSchema = {
  type: 'string',
  pattern: '^-?\\d{1,19}$',
  description:
    'A signed 64-bit integer, encoded as a string because many JSON parsers lose precision above 2^53.',
}

export const NAMESPACE_PARAMETER: Readonly<Record<string, JsonSchema>> = {
  namespace: {
    type: 'string',
    pattern: NAMESPACE.source,
    description:
      'The counter namespace (a named group of counters): letters, digits, dots, hyphens and underscores.',
  },
}

export const COUNTER_PARAMETERS: Readonly<Record<string, JsonSchema>> = { ...NAMESPACE_PARAMETER, name: NAME }

export const ADDITIONS_MAX = 1_000

const ADDITION: JsonSchema = {
  ...exactObject(
    {
      name: NAME,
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

/** The body of a POST. */
export const ADDITIONS: JsonSchema = {
  title: 'Increments',
  anyOf: [
    ADDITION,
    {
      type: 'array',
      minItems: 1,
      maxItems: ADDITIONS_MAX,
      items: ADDITION,
      description: 'A batch of up to 1,000 counter increments.',
    },
  ],
  description: 'One counter increment or an array of increments.',
}

const ADDED: JsonSchema = {
  ...object(
    {
      name: NAME,
      value: {
        ...VALUE,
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

/** The answer to a POST. */
export const RESULTS: JsonSchema = {
  title: 'IncrementResponse',
  anyOf: [
    ADDED,
    {
      title: 'BatchIncrementResponse',
      ...object({ results: { type: 'array', items: ADDED } }, ['results']),
      description: 'The results of a batch of counter increments, in request order.',
    },
  ],
  description:
    'The counter increment was applied, or the batch was processed. In a batch, check each result for `error`.',
}

/** A counter and its value. */
const COUNTER: JsonSchema = {
  ...object({ name: NAME, value: VALUE }, ['name', 'value']),
  title: 'Counter',
  description: 'A counter and its value.',
}

/** The query of a counter. */
export const SHOW_QUERY: Readonly<Record<string, JsonSchema>> = {
  mode: {
    type: 'string',
    enum: ['latest', 'exact'],
    default: 'latest',
    description:
      'For a counter that counts the records of a topic (`counter.enable=true`), `exact` waits up to 5 seconds until all current records are counted. `latest` does not wait.',
  },
  window: {
    type: 'string',
    pattern: LENGTH.source,
    description: 'Also return the amount added to the counter in this recent time window, such as `5m`.',
  },
}

/** The members of an answer that say how far a topic is counted. */
export const STANDING: Readonly<Record<string, JsonSchema>> = {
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
  ...ownershipMembers('the counting of the topic'),
}

/** A counter, and how far its topic is counted. */
export const SHOWN_COUNTER: JsonSchema = {
  ...object(
    {
      name: NAME,
      value: VALUE,
      window: {
        title: 'WindowSum',
        ...object(
          {
            value: {
              ...VALUE,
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
      ...STANDING,
    },
    ['name', 'value'],
  ),
  title: 'CounterDetails',
  description: 'The current value of the counter.',
}

/** The answer to what takes a value away. */
export const COUNTER_BEFORE: JsonSchema = {
  ...COUNTER,
  description: 'The value of the counter just before it was reset or deleted.',
}

/** A page of counters. */
export const COUNTERS: JsonSchema = {
  title: 'CounterPage',
  ...object(
    {
      counters: { type: 'array', items: COUNTER, description: 'The counters, sorted by name.' },
      next: NEXT_PAGE,
    },
    ['counters', 'next'],
  ),
  description: 'A page of counters.',
}

/** A counter as server-sent events. */
export const WATCHED: JsonSchema = {
  type: 'string',
  contentMediaType: 'text/event-stream',
  description:
    "Server-sent events: the counter's current value, then the new value after each second in which it changed.",
}
