import { type JsonSchema, OPENAPI_SCHEMA } from '../../api/http-route.ts'
import { exactObject } from '../../api/json-schemas.ts'

const CONDITIONS_MAX = 20
const VALUES_MAX = 1_000
const PROJECTED_FIELDS_MAX = 50
const TEXT_LENGTH_MAX = 1_000

const PATH: JsonSchema = {
  type: 'string',
  maxLength: TEXT_LENGTH_MAX,
  description: 'A JSON path that selects a single value in a JSON record, such as `$.data.items[0].id`.',
}
const VALUES: JsonSchema = {
  type: 'array',
  minItems: 1,
  maxItems: VALUES_MAX,
  items: {
    type: ['string', 'number', 'boolean', 'null'],
    maxLength: TEXT_LENGTH_MAX,
    // Published without a type, so that generated clients accept plain values instead of wrapping each in a
    // four-way union.
    [OPENAPI_SCHEMA]: { description: 'A string, number, boolean or null.' },
  },
}

const CONDITION: JsonSchema = {
  ...exactObject(
    {
      header: {
        type: 'string',
        maxLength: TEXT_LENGTH_MAX,
        description:
          'The record header that the webhook filter tests. If the header is repeated, the last value is used.',
      },
      path: {
        ...PATH,
        description:
          'The JSON path of the field that the webhook filter tests in the record value, such as `$.data.items[0].id`.',
      },
      in: {
        ...VALUES,
        description: 'The webhook filter matches if the header or field equals one of these values.',
      },
      not_in: {
        ...VALUES,
        description:
          'The webhook filter matches if the header or field is missing or equals none of these values.',
      },
      exists: {
        type: 'boolean',
        description:
          'If true, the webhook filter matches when the header or field is present. If false, matches when it is missing.',
      },
      prefix: {
        type: 'string',
        maxLength: TEXT_LENGTH_MAX,
        description:
          'The webhook filter matches if the header or field is a string that starts with this prefix.',
      },
      at_least: {
        type: 'number',
        description:
          'The webhook filter matches if the header or field is a number or numeric string greater than or equal to this number.',
      },
      at_most: {
        type: 'number',
        description:
          'The webhook filter matches if the header or field is a number or numeric string less than or equal to this number.',
      },
    },
    [],
  ),
  title: 'WebhookCondition',
  description:
    'A webhook filter condition on either a record header or a JSON path. All of its operators must match. A path condition never matches a record that is not JSON or is larger than 1 MiB.',
}

/** The schemas of the webhook settings that select records and project their fields. */
export const RECORD_FILTER_FIELDS: Readonly<Record<string, JsonSchema>> = {
  event_types: {
    type: 'array',
    minItems: 1,
    maxItems: VALUES_MAX,
    items: { type: 'string', minLength: 1, maxLength: TEXT_LENGTH_MAX },
    description:
      'The webhook delivers only these event types, such as `invoice.paid` or `invoice.*`. The type comes from the `event-type` or `ce_type` record header, or else from the `type` field of the JSON value. Default: all records.',
  },
  filter: {
    type: 'array',
    maxItems: CONDITIONS_MAX,
    items: CONDITION,
    description:
      'The webhook delivers only records that match all of these conditions. Default: all records.',
  },
  projection: {
    type: 'object',
    minProperties: 1,
    maxProperties: PROJECTED_FIELDS_MAX,
    propertyNames: { type: 'string', maxLength: TEXT_LENGTH_MAX },
    additionalProperties: PATH,
    description:
      'Builds a new JSON body for the webhook request by mapping each field name to a JSON path in the record, such as `{"id": "$.data.id"}`. Missing values are omitted. Default: the whole record value is sent.',
  },
}
