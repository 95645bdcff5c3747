import { QUANTILE_VALUE_MAX } from '../../../base/sketch/quantile-sketch.ts'
import {
  arrayOf,
  boolean,
  documentedAs,
  exactObject,
  integer,
  nonNegativeInteger,
  nullableNumber,
  number,
  object,
  string,
  withRequirement,
} from '../../../endpoint/json-schemas.ts'
import { TOP_K_ITEM_PATTERN } from '../counter-sketch-headers.ts'
import {
  COUNTER_NAME_SCHEMA,
  GET_COUNTER_QUERY,
  INCREMENTS_PER_REQUEST_MAX,
  SOURCE_PROGRESS_PROPERTIES,
} from './counter-schemas.ts'

const MODE_QUERY = { mode: GET_COUNTER_QUERY.mode }

/** The request body for adding elements to a distinct count. */
export const ADD_ELEMENTS_REQUEST_SCHEMA = arrayOf(
  { type: 'string' },
  "Up to 1,000 elements, such as visitor IDs, to add to a counter's distinct count.",
  { minItems: 1, maxItems: INCREMENTS_PER_REQUEST_MAX },
)

/** The response body for adding elements to a distinct count. */
export const ADD_ELEMENTS_RESPONSE_SCHEMA = object('UniquesUpdateResult', {
  description: "The elements were added to the counter's distinct count.",
  properties: {
    name: COUNTER_NAME_SCHEMA,
    changed: boolean(
      "False if the elements did not change the counter's HyperLogLog sketch, which usually means that all were added before.",
    ),
  },
})

/** The query parameters for reading a distinct count. */
export const UNIQUES_QUERY = {
  ...MODE_QUERY,
  window: {
    ...GET_COUNTER_QUERY.window,
    description:
      "Also return the counter's number of distinct elements for this recent time window, such as `5m`.",
  },
  names: string(
    'Up to 100 other counters in the namespace, comma-separated. The result is the distinct count of the union. Write a comma inside a name as `%2C` before you URL-encode the query.',
  ),
} as const

/** The response body with a counter's estimated number of distinct elements. */
export const UNIQUES_SCHEMA = object('Uniques', {
  description: 'The estimated number of distinct elements added to a counter.',
  properties: {
    name: COUNTER_NAME_SCHEMA,
    uniques: nonNegativeInteger(
      'The estimated number of distinct elements added to the counter: nearly exact up to 3,000, with a standard error of about 0.8% above that.',
    ),
    window: object('UniquesWindow', {
      description: 'The number of distinct elements added to the counter in the requested time window.',
      properties: {
        uniques: nonNegativeInteger(
          'The estimated number of distinct elements added to the counter since the start of the time window (`since_ms`), with a standard error of about 1.6%.',
        ),
        since_ms: integer("The start of the counter's time window, in milliseconds since the Unix epoch."),
      },
    }),
    ...SOURCE_PROGRESS_PROPERTIES,
  },
  required: ['name', 'uniques'],
})

/** The response body for updating a top-k list or quantile sketch. */
export const SKETCH_UPDATE_RESPONSE_SCHEMA = object('SketchUpdateResult', {
  description: "The items or values were added to the counter's top-k list or quantile sketch.",
  properties: { name: COUNTER_NAME_SCHEMA },
})

const ITEM_SCHEMA = documentedAs(
  withRequirement(
    { type: 'string', pattern: TOP_K_ITEM_PATTERN.source },
    'be a string of 1 to 200 characters, without control characters',
  ),
  string("An item in a counter's top-k list, such as a search term: a string without control characters.", {
    minLength: 1,
    maxLength: 200,
  }),
)

/** The request body for adding items to a top-k list. */
export const ADD_ITEMS_REQUEST_SCHEMA = {
  type: 'array',
  minItems: 1,
  maxItems: INCREMENTS_PER_REQUEST_MAX,
  items: {
    title: 'TopItemInput',
    description:
      "An item to count once in a counter's top-k list, or an object with an item and its number of occurrences.",
    anyOf: [
      ITEM_SCHEMA,
      exactObject('WeightedItem', {
        properties: {
          item: ITEM_SCHEMA,
          by: integer('The number of occurrences of the item to add to the top-k list. Default: 1.', {
            minimum: 1,
            maximum: Number.MAX_SAFE_INTEGER,
          }),
        },
        required: ['item'],
      }),
    ],
  },
  description: "Up to 1,000 items to add to a counter's top-k list.",
} as const

export const TOP_QUERY = {
  ...MODE_QUERY,
  k: integer('The maximum number of top-k items to return.', { minimum: 1, maximum: 1_000, default: 10 }),
} as const

/** The response body with a counter's most frequent items. */
export const TOP_ITEMS_SCHEMA = object('TopItems', {
  description: "The most frequent items in a counter's top-k list.",
  properties: {
    name: COUNTER_NAME_SCHEMA,
    top: {
      type: 'array',
      items: object('TopItem', {
        properties: {
          item: ITEM_SCHEMA,
          count: integer('The number of occurrences of the top-k item, as an upper bound.'),
          error: nonNegativeInteger(
            'The maximum amount by which `count` overestimates the true count of the top-k item.',
          ),
        },
      }),
      description: "The counter's top-k items, most frequent first.",
    },
    ...SOURCE_PROGRESS_PROPERTIES,
  },
  required: ['name', 'top'],
})

/** The request body for adding values to a quantile sketch. */
export const ADD_VALUES_REQUEST_SCHEMA = arrayOf(
  withRequirement(
    { type: 'number', minimum: -QUANTILE_VALUE_MAX, maximum: QUANTILE_VALUE_MAX },
    'be a number between -1e15 and 1e15',
  ),
  "Up to 1,000 values to add to a counter's quantile sketch.",
  { minItems: 1, maxItems: INCREMENTS_PER_REQUEST_MAX },
)

export const QUANTILES_QUERY = {
  ...MODE_QUERY,
  q: string('Comma-separated quantiles from 0 to 1. For example, 0.5 is the median.', {
    default: '0.5,0.9,0.99',
  }),
} as const

/** The response body with the requested quantiles of a counter's recorded values. */
export const QUANTILES_SCHEMA = object('Quantiles', {
  description: 'The requested quantiles of the values recorded in a counter.',
  properties: {
    name: COUNTER_NAME_SCHEMA,
    count: nonNegativeInteger("The number of values added to the counter's quantile sketch."),
    quantiles: {
      type: 'array',
      items: object('Quantile', {
        properties: {
          q: number('The quantile, from 0 to 1.'),
          value: nullableNumber(
            'The value at this quantile, accurate to 1%, or null if no values were added.',
          ),
        },
      }),
      description: 'The quantiles, in request order.',
    },
    ...SOURCE_PROGRESS_PROPERTIES,
  },
  required: ['name', 'count', 'quantiles'],
})
