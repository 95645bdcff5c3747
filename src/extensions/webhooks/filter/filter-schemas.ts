import {
  arrayOf,
  boolean,
  definitionName,
  documentedAs,
  exactObject,
  number,
  string,
} from '../../../endpoint/json-schemas.ts'

const CONDITIONS_MAX = 20
const VALUES_MAX = 1_000
const PROJECTED_FIELDS_MAX = 50
const TEXT_LENGTH_MAX = 1_000

const PATH = string(
  'A JSON path that selects a single value in a JSON record, such as `$.data.items[0].id`.',
  { maxLength: TEXT_LENGTH_MAX },
)
const VALUES = {
  type: 'array',
  minItems: 1,
  maxItems: VALUES_MAX,
  // Published without a type, so that generated clients accept plain values instead of wrapping each in a
  // four-way union.
  items: documentedAs(
    { type: ['string', 'number', 'boolean', 'null'], maxLength: TEXT_LENGTH_MAX },
    { description: 'A string, number, boolean or null.' },
  ),
} as const

export const FILTER_CONDITION_SCHEMA = exactObject('WebhookCondition', {
  description:
    'A webhook filter condition on either a record header or a JSON path. All of its operators must match. A path condition never matches a record that is not JSON or is larger than 1 MiB.',
  properties: {
    header: string(
      'The record header that the webhook filter tests. If the header is repeated, the last value is used.',
      { maxLength: TEXT_LENGTH_MAX },
    ),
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
    exists: boolean(
      'If true, the webhook filter matches when the header or field is present. If false, matches when it is missing.',
    ),
    prefix: string(
      'The webhook filter matches if the header or field is a string that starts with this prefix.',
      { maxLength: TEXT_LENGTH_MAX },
    ),
    at_least: number(
      'The webhook filter matches if the header or field is a number or numeric string greater than or equal to this number.',
    ),
    at_most: number(
      'The webhook filter matches if the header or field is a number or numeric string less than or equal to this number.',
    ),
  },
  required: [],
})

/** The record header that names the tenant to which an event belongs. */
export const TENANT_HEADER = 'tenant'
export const TENANT_SCHEMA = definitionName('tenant')

/** The JSON text of `filter` and `projection` in a stored definition. See filter-source.ts. */
export interface FilterSources {
  readonly filter_source?: string
  readonly projection_source?: string
}

/** The schemas of the webhook settings that select records and project their fields. */
export const RECORD_FILTER_FIELDS = {
  tenant: {
    ...TENANT_SCHEMA,
    description:
      'The customer that the webhook belongs to. It then delivers only records whose `tenant` header has this value, reaches only public addresses, and appears in the portal of that tenant. You cannot change it later. Default: none.',
  },
  all_tenants: boolean(
    'If true, a webhook without a `tenant` also gets the records that have a `tenant` header. A `filter` condition on that header selects some of them instead. Default: false. A webhook that is older than this field omits it, and gets all records until you set it.',
  ),
  event_types: arrayOf(
    { type: 'string', minLength: 1, maxLength: TEXT_LENGTH_MAX },
    'The webhook delivers only these event types, such as `invoice.paid` or `invoice.*`. The type comes from the `event-type` or `ce_type` record header, or else from the `type` field of the JSON value. Default: all records.',
    { minItems: 1, maxItems: VALUES_MAX },
  ),
  filter: arrayOf(
    FILTER_CONDITION_SCHEMA,
    'The webhook delivers only records that match all of these conditions. Default: all records.',
    { minItems: 1, maxItems: CONDITIONS_MAX },
  ),
  projection: {
    type: 'object',
    minProperties: 1,
    maxProperties: PROJECTED_FIELDS_MAX,
    propertyNames: { type: 'string', maxLength: TEXT_LENGTH_MAX },
    additionalProperties: PATH,
    description:
      'Builds a new JSON body for the webhook request by mapping each field name to a JSON path in the record, such as `{"id": "$.data.id"}`. Missing values are omitted. Default: the whole record value is sent.',
  },
} as const
