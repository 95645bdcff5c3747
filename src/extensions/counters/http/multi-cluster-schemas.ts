import type { JsonSchema } from '../../api/http-route.ts'
import { exactObject, object } from '../../api/json-schemas.ts'
import { COUNTER_NAMESPACE_PATTERN } from '../counter-name.ts'
import { COUNTER_NAME_SCHEMA, COUNTER_VALUE_SCHEMA } from './counter-schemas.ts'

const AMOUNT_SCHEMA: JsonSchema = { type: 'string', pattern: '^\\d{1,40}$' }

const CONTRIBUTION_PROPERTIES: Readonly<Record<string, JsonSchema>> = {
  epoch: {
    type: 'integer',
    minimum: 0,
    description:
      "Increases when the counter is reset. In a merge, a cluster's contribution with a higher epoch replaces its earlier one.",
  },
  up: {
    ...AMOUNT_SCHEMA,
    description: 'The sum of all positive increments that one cluster made to the counter.',
  },
  down: {
    ...AMOUNT_SCHEMA,
    description:
      'The sum of all negative increments that one cluster made to the counter, as an absolute value.',
  },
}
const CONTRIBUTION_SCHEMA: JsonSchema = {
  ...object(CONTRIBUTION_PROPERTIES, ['epoch', 'up', 'down']),
  title: 'CounterPart',
  description: "One cluster's contribution to a counter that several clusters increment.",
}

/** The response body that lists each cluster's contribution to a counter. */
export const CONTRIBUTIONS_SCHEMA: JsonSchema = {
  title: 'CounterParts',
  ...object(
    {
      name: COUNTER_NAME_SCHEMA,
      own: CONTRIBUTION_SCHEMA,
      imported: {
        type: 'object',
        additionalProperties: CONTRIBUTION_SCHEMA,
        description:
          'The contributions to this counter that were merged from other clusters, by cluster name (`origin`).',
      },
    },
    ['name', 'own', 'imported'],
  ),
  description: "Each cluster's contribution to a counter that several clusters increment.",
}

/** The request body for merging another cluster's contribution into a counter. */
export const MERGE_REQUEST_SCHEMA: JsonSchema = {
  title: 'ImportedPart',
  ...exactObject(
    {
      origin: {
        type: 'string',
        pattern: COUNTER_NAMESPACE_PATTERN.source,
        description:
          'Your name for the cluster whose counter contribution you are merging. Use the same name in every merge.',
      },
      ...CONTRIBUTION_PROPERTIES,
    },
    ['origin', 'epoch', 'up', 'down'],
  ),
  description:
    "Another cluster's contribution to the counter (`own` in its response to `getCounterParts`), with that cluster's name.",
}

/** The response body with a counter's value after another cluster's contribution was merged. */
export const MERGE_RESPONSE_SCHEMA: JsonSchema = {
  title: 'Counter',
  ...object({ name: COUNTER_NAME_SCHEMA, value: COUNTER_VALUE_SCHEMA }, ['name', 'value']),
  description: "The counter after another cluster's contribution was merged into it.",
}
