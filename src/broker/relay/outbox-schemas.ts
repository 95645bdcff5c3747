import {
  arrayOf,
  boolean,
  exactObject,
  integer,
  nonNegativeInteger,
  object,
  string,
} from '../../endpoint/json-schemas.ts'
import { OUTBOX_ID } from '../../gateway/http/outbox-status-schemas.ts'

export const OUTBOX_PARAMETERS = { outbox: OUTBOX_ID }
export const BATCH_PARAMETERS = {
  ...OUTBOX_PARAMETERS,
  batch: integer('The number of the batch.', { minimum: 0, maximum: Number.MAX_SAFE_INTEGER }),
}
export const CLUSTER_ID = string(
  'The ID of the cluster to which the outbox belongs. Another cluster rejects the request.',
  {
    maxLength: 100,
  },
)
export const ROW_ID = string('An ID that no other row of the outbox has had.', { pattern: '^[\\w.-]{1,32}$' })
export const APPLIED = arrayOf(ROW_ID, 'The IDs of the applied rows.')
const NAME = { maxLength: 255 }

export const ROW = exactObject('OutboxRow', {
  description: 'A row of an outbox table.',
  properties: {
    id: ROW_ID,
    kind: string('`job`, `counter`, `record` or `webhook`.', NAME),
    target: string('The name of the queue, counter namespace or topic.', NAME),
    body: string('The JSON text of the job, increment, record or event.'),
    ordering_key: string('Rows with the same key are applied in order.', NAME),
    age_ms: nonNegativeInteger("The time since the row was inserted, which is deducted from a job's delay."),
  },
  required: ['id', 'kind', 'target', 'body'],
})

export const FAILED_ROW = object('FailedOutboxRow', {
  description: 'A row that was rejected.',
  properties: {
    id: ROW_ID,
    error: string('The reason for the rejection.'),
    is_temporary: boolean('Whether the same row can succeed in a later batch.'),
  },
})
