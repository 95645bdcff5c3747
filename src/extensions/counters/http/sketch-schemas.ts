import type { JsonSchema } from '../../api/http-route.ts'
import { exactObject, object } from '../../api/json-schemas.ts'
import {
  COUNTER_NAME_SCHEMA,
  GET_COUNTER_QUERY,
  INCREMENTS_PER_REQUEST_MAX,
  SOURCE_PROGRESS_PROPERTIES,
} from './counter-schemas.ts'

const MODE_QUERY = { mode: GET_COUNTER_QUERY['mode']! }

/** The request body for adding elements to a distinct count. */
export const ADD_ELEMENTS_REQUEST_SCHEMA: JsonSchema = {
  type: 'array',
  minItems: 1,
  maxItems: INCREMENTS_PER_REQUEST_MAX,
  items: { type: 'string' },
  description: "Up to 1,000 elements, such as visitor IDs, to add to a counter's distinct count.",
}

/** The response body for adding elements to a distinct count. */
export const ADD_ELEMENTS_RESPONSE_SCHEMA: JsonSchema = {
  ...object(
    {
      name: COUNTER_NAME_SCHEMA,
      changed: {
        type: 'boolean',
        description:
          "False if the elements did not change the counter's HyperLogLog sketch, which usually means that all were added before.",
      },
    },
    ['name', 'changed'],
  ),
  title: 'UniquesUpdateResult',
  description: "The elements were added to the counter's distinct count.",
}

/** The query parameters for reading a distinct count. */
export const UNIQUES_QUERY: Readonly<Record<string, JsonSchema>> = {
  ...MODE_QUERY,
  window: {
    ...GET_COUNTER_QUERY['window']!,
    description:
      "Also return the counter's number of distinct elements for this recent time window, such as `5m`.",
  },
  names: {
    type: 'string',
    description:
      'Up to 100 other counters in the namespace, comma-separated. The result is the distinct count of the union. Write a comma inside a name as `%2C` before you URL-encode the query.',
  },
}

/** The response body with a counter's estimated number of distinct elements. */
export const UNIQUES_SCHEMA: JsonSchema = {
  ...object(
    {
      name: COUNTER_NAME_SCHEMA,
      uniques: {
        type: 'integer',
        minimum: 0,
        description:
          'The estimated number of distinct elements added to the counter: nearly exact up to 3,000, with a standard error of about 0.8% above that.',
      },
      window: {
        title: 'UniquesWindow',
        ...object(
          {
            uniques: {
              type: 'integer',
              minimum: 0,
              description:
                'The estimated number of distinct elements added to the counter since the start of the time window (`since_ms`), with a standard error of about 1.6%.',
            },
            since_ms: {
              type: 'integer',
              description: "The start of the counter's time window, in milliseconds since the Unix epoch.",
            },
          },
          ['uniques', 'since_ms'],
        ),
        description: 'The number of distinct elements added to the counter in the requested time window.',
      },
      ...SOURCE_PROGRESS_PROPERTIES,
    },
    ['name', 'uniques'],
  ),
  title: 'Uniques',
  description: 'The estimated number of distinct elements added to a counter.',
}

/** The response body for updating a top-k list or quantile sketch. */
export const SKETCH_UPDATE_RESPONSE_SCHEMA: JsonSchema = {
  ...object({ name: COUNTER_NAME_SCHEMA }, ['name']),
  title: 'SketchUpdateResult',
  description: "The items or values were added to the counter's top-k list or quantile sketch.",
}

const ITEM_SCHEMA: JsonSchema = {
  type: 'string',
  minLength: 1,
  maxLength: 200,
  description:
    "An item in a counter's top-k list, such as a search term: a string without control characters.",
}

/** The request body for adding items to a top-k list. */
export const ADD_ITEMS_REQUEST_SCHEMA: JsonSchema = {
  type: 'array',
  minItems: 1,
  maxItems: INCREMENTS_PER_REQUEST_MAX,
  items: {
    title: 'TopItemInput',
    description:
      "An item to count once in a counter's top-k list, or an object with an item and its number of occurrences.",
    anyOf: [
      ITEM_SCHEMA,
      {
        title: 'WeightedItem',
        ...exactObject(
          {
            item: ITEM_SCHEMA,
            by: {
              type: 'integer',
              minimum: 1,
              description: 'The number of occurrences of the item to add to the top-k list. Default: 1.',
            },
          },
          ['item'],
        ),
      },
    ],
  },
  description: "Up to 1,000 items to add to a counter's top-k list.",
}

export const TOP_QUERY: Readonly<Record<string, JsonSchema>> = {
  ...MODE_QUERY,
  k: {
    type: 'integer',
    minimum: 1,
    maximum: 1_000,
    default: 10,
    description: 'The maximum number of top-k items to return.',
  },
}

/** The response body with a counter's most frequent items. */
export const TOP_ITEMS_SCHEMA: JsonSchema = {
  ...object(
    {
      name: COUNTER_NAME_SCHEMA,
      top: {
        type: 'array',
        items: {
          title: 'TopItem',
          ...object(
            {
              item: ITEM_SCHEMA,
              count: {
                type: 'integer',
                description: 'The number of occurrences of the top-k item, as an upper bound.',
              },
              error: {
                type: 'integer',
                minimum: 0,
                description:
                  'The maximum amount by which `count` overestimates the true count of the top-k item.',
              },
            },
            ['item', 'count', 'error'],
          ),
        },
        description: "The counter's top-k items, most frequent first.",
      },
      ...SOURCE_PROGRESS_PROPERTIES,
    },
    ['name', 'top'],
  ),
  title: 'TopItems',
  description: "The most frequent items in a counter's top-k list.",
}

/** The request body for adding values to a quantile sketch. */
export const ADD_VALUES_REQUEST_SCHEMA: JsonSchema = {
  type: 'array',
  minItems: 1,
  maxItems: INCREMENTS_PER_REQUEST_MAX,
  items: { type: 'number', minimum: -1e15, maximum: 1e15 },
  description: "Up to 1,000 values to add to a counter's quantile sketch.",
}

export const QUANTILES_QUERY: Readonly<Record<string, JsonSchema>> = {
  ...MODE_QUERY,
  q: {
    type: 'string',
    default: '0.5,0.9,0.99',
    description: 'Comma-separated quantiles from 0 to 1. For example, 0.5 is the median.',
  },
}

/** The response body with the requested quantiles of a counter's recorded values. */
export const QUANTILES_SCHEMA: JsonSchema = {
  ...object(
    {
      name: COUNTER_NAME_SCHEMA,
      count: {
        type: 'integer',
        minimum: 0,
        description: "The number of values added to the counter's quantile sketch.",
      },
      quantiles: {
        type: 'array',
        items: {
          title: 'Quantile',
          ...object(
            {
              q: { type: 'number', description: 'The quantile, from 0 to 1.' },
              value: {
                type: ['number', 'null'],
                description: 'The value at this quantile, accurate to 1%, or null if no values were added.',
              },
            },
            ['q', 'value'],
          ),
        },
        description: 'The quantiles, in request order.',
      },
      ...SOURCE_PROGRESS_PROPERTIES,
    },
    ['name', 'count', 'quantiles'],
  ),
  title: 'Quantiles',
  description: 'The requested quantiles of the values recorded in a counter.',
}
