import type { JsonSchema } from '../../../base/http-route.ts'
import { exactObject, object } from '../../../base/json-shapes.ts'
import { NAMESPACE } from '../counter-name.ts'
import { NAME, VALUE } from '../shapes.ts'

const AMOUNT: JsonSchema = { type: 'string', pattern: '^\\d{1,40}$' }

const PART_FIELDS: Readonly<Record<string, JsonSchema>> = {
  epoch: {
    type: 'integer',
    minimum: 0,
    description:
      "Increases when the counter is reset. In a merge, a cluster's contribution with a higher epoch replaces its earlier one.",
  },
  up: { ...AMOUNT, description: 'The sum of all positive increments that one cluster made to the counter.' },
  down: {
    ...AMOUNT,
    description:
      'The sum of all negative increments that one cluster made to the counter, as an absolute value.',
  },
}
const PART: JsonSchema = {
  ...object(PART_FIELDS, ['epoch', 'up', 'down']),
  title: 'CounterPart',
  description: "One cluster's contribution to a counter that several clusters increment.",
}

/** The parts of a counter. */
export const PARTS: JsonSchema = {
  title: 'CounterParts',
  ...object(
    {
      name: NAME,
      own: PART,
      imported: {
        type: 'object',
        additionalProperties: PART,
        description:
          'The contributions to this counter that were merged from other clusters, by cluster name (`origin`).',
      },
    },
    ['name', 'own', 'imported'],
  ),
  description: "Each cluster's contribution to a counter that several clusters increment.",
}

/** A part that is brought in. */
export const BROUGHT_PART: JsonSchema = {
  title: 'ImportedPart',
  ...exactObject(
    {
      origin: {
        type: 'string',
        pattern: NAMESPACE.source,
        description:
          'Your name for the cluster whose counter contribution you are merging. Use the same name in every merge.',
      },
      ...PART_FIELDS,
    },
    ['origin', 'epoch', 'up', 'down'],
  ),
  description:
    "Another cluster's contribution to the counter (`own` in its response to `getCounterParts`), with that cluster's name.",
}

/** The counter after a part was brought in. */
export const MERGED: JsonSchema = {
  title: 'Counter',
  ...object({ name: NAME, value: VALUE }, ['name', 'value']),
  description: "The counter after another cluster's contribution was merged into it.",
}
