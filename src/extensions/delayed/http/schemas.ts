import type { JsonSchema } from '../../api/http-route.ts'
import { CURSOR_SCHEMA, NEXT_PAGE_SCHEMA, ownershipProperties } from '../../api/json-schemas.ts'

/** Schema of the path parameter that names a delay topic. */
export const DELAY_TOPIC_PARAMETER: Readonly<Record<string, JsonSchema>> = {
  topic: {
    type: 'string',
    description:
      'The name of a delay topic, which holds records until they are due and then delivers them to the topic in its `delayed.target` config.',
  },
}

const SCHEDULE_ID: JsonSchema = {
  type: 'string',
  description:
    'The ID of a delayed record: its `schedule-id` header. If it has none, its partition and offset, such as `0-17`.',
}

export const DELAYED_RECORD_PARAMETERS: Readonly<Record<string, JsonSchema>> = {
  ...DELAY_TOPIC_PARAMETER,
  schedule_id: SCHEDULE_ID,
}

/** Pagination parameters for listing pending delayed records. */
export const DELAYED_LIST_QUERY: Readonly<Record<string, JsonSchema>> = {
  cursor: { ...CURSOR_SCHEMA, pattern: '^(\\d{1,9}-\\d{1,15})?$' },
  limit: {
    type: 'integer',
    minimum: 0,
    maximum: 1_000,
    default: 100,
    description: 'The maximum number of delayed records per page. Use 0 to get only their total count.',
  },
}

/** Response schema for one page of pending delayed records. */
export const DELAYED_PAGE_SCHEMA: JsonSchema = {
  title: 'DelayedPage',
  type: 'object',
  properties: {
    waiting: {
      type: 'integer',
      minimum: 0,
      description:
        'The total number of delayed records in the topic that are waiting for their delivery time.',
    },
    records: {
      type: 'array',
      items: {
        type: 'object',
        title: 'DelayedRecord',
        description: 'A delayed record that has not been delivered yet.',
        properties: {
          schedule_id: SCHEDULE_ID,
          partition: { type: 'integer', minimum: 0 },
          offset: { type: 'integer', minimum: 0 },
          scheduled_for: { type: 'string', description: 'When the delayed record is due for delivery.' },
        },
        required: ['schedule_id', 'partition', 'offset', 'scheduled_for'],
      },
      description: 'The pending delayed records, sorted by partition and offset.',
    },
    next: NEXT_PAGE_SCHEMA,
    ...ownershipProperties('delivery'),
  },
  required: ['waiting', 'records', 'next'],
  description: 'A page of pending delayed records.',
}

/** Response schema for cancelling a delayed record. */
export const CANCELLED_RECORD_SCHEMA: JsonSchema = {
  title: 'CancelledRecord',
  type: 'object',
  properties: { schedule_id: SCHEDULE_ID },
  required: ['schedule_id'],
  description: 'The delayed record was cancelled and will not be delivered.',
}
