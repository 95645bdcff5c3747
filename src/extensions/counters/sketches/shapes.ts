import type { JsonSchema } from '../../../base/http-route.ts'
import { exactObject, object } from '../../../base/json-shapes.ts'
import { ADDITIONS_MAX, NAME, SHOW_QUERY, STANDING } from '../shapes.ts'

const MODE = { mode: SHOW_QUERY['mode']! }

/** The body by which elements are added. */
export const ELEMENTS: JsonSchema = {
  type: 'array',
  minItems: 1,
  maxItems: ADDITIONS_MAX,
  items: { type: 'string' },
  description: "Up to 1,000 elements, such as visitor IDs, to add to a counter's distinct count.",
}

/** The answer to that. */
export const ELEMENTS_ADDED: JsonSchema = {
  ...object(
    {
      name: NAME,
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

/** The query of an estimate. */
export const UNIQUES_QUERY: Readonly<Record<string, JsonSchema>> = {
  ...MODE,
  window: {
    ...SHOW_QUERY['window']!,
    description:
      "Also return the counter's number of distinct elements for this recent time window, such as `5m`.",
  },
  names: {
    type: 'string',
    description:
      'Up to 100 other counters in the namespace, comma-separated. The result is the distinct count of the union. Write a comma inside a name as `%2C` before you URL-encode the query.',
  },
}

/** The estimate of how many different elements there are. */
export const UNIQUES: JsonSchema = {
  ...object(
    {
      name: NAME,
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
      ...STANDING,
    },
    ['name', 'uniques'],
  ),
  title: 'Uniques',
  description: 'The estimated number of distinct elements added to a counter.',
}

/** The answer to additions of which nothing more is to be told. */
export const ADDED: JsonSchema = {
  ...object({ name: NAME }, ['name']),
  title: 'SketchUpdateResult',
  description: "The items or values were added to the counter's top-k list or quantile sketch.",
}

const ITEM: JsonSchema = {
  type: 'string',
  minLength: 1,
  maxLength: 200,
  description:
    "An item in a counter's top-k list, such as a search term: a string without control characters.",
}

/** The body by which items are added. */
export const ITEMS: JsonSchema = {
  type: 'array',
  minItems: 1,
  maxItems: ADDITIONS_MAX,
  items: {
    title: 'TopItemInput',
    description:
      "An item to count once in a counter's top-k list, or an object with an item and its number of occurrences.",
    anyOf: [
      ITEM,
      {
        title: 'WeightedItem',
        ...exactObject(
          {
            item: ITEM,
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
  ...MODE,
  k: {
    type: 'integer',
    minimum: 1,
    maximum: 1_000,
    default: 10,
    description: 'The maximum number of top-k items to return.',
  },
}

/** The items that were added most. */
export const TOP: JsonSchema = {
  ...object(
    {
      name: NAME,
      top: {
        type: 'array',
        items: {
          title: 'TopItem',
          ...object(
            {
              item: ITEM,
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
      ...STANDING,
    },
    ['name', 'top'],
  ),
  title: 'TopItems',
  description: "The most frequent items in a counter's top-k list.",
}

/** The body by which values are added. */
export const VALUES: JsonSchema = {
  type: 'array',
  minItems: 1,
  maxItems: ADDITIONS_MAX,
  items: { type: 'number', minimum: -1e15, maximum: 1e15 },
  description: "Up to 1,000 values to add to a counter's quantile sketch.",
}

export const QUANTILES_QUERY: Readonly<Record<string, JsonSchema>> = {
  ...MODE,
  q: {
    type: 'string',
    default: '0.5,0.9,0.99',
    description: 'Comma-separated quantiles from 0 to 1. For example, 0.5 is the median.',
  },
}

/** The spread of values. */
export const QUANTILES: JsonSchema = {
  ...object(
    {
      name: NAME,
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
      ...STANDING,
    },
    ['name', 'count', 'quantiles'],
  ),
  title: 'Quantiles',
  description: 'The requested quantiles of the values recorded in a counter.',
}
