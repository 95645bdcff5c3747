/* The state of an outbox, as the outbox routes and the cluster health check return it. */

import {
  arrayOf,
  enumOf,
  exactObject,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  nullableInteger,
  nullableString,
  object,
  string,
} from '../../endpoint/json-schemas.ts'
import { REJECTIONS_MAX, REPORT_TEXT_LENGTH_MAX } from '../../model/formats/outbox-rows.ts'

export const OUTBOX_ID = string('The ID of the outbox table. ACLs treat it as a transactional ID.', {
  pattern: '^outbox-[\\w.-]{1,64}$',
})

/** Operators read these texts in terminals and alerts. */
const PRINTABLE = { pattern: '^[\\x20-\\x7e]*$', maxLength: REPORT_TEXT_LENGTH_MAX }

const REJECTION = exactObject('OutboxRejectionReason', {
  description: 'An error that rejected rows have in common.',
  properties: {
    error: string('The reason for the rejection.', PRINTABLE),
    rows: nonNegativeInteger('The number of rows with this error.'),
  },
})

const BACKLOG = exactObject('OutboxBacklog', {
  description: 'The rows in an outbox table. Omitted if they are unknown.',
  properties: {
    waiting: nonNegativeInteger(
      'Rows that are ready, or wait behind a rejected row with their ordering key.',
    ),
    retrying: nonNegativeInteger('Rows that were rejected temporarily.'),
    invalid: nonNegativeInteger('Rows that stay in the table until you correct or delete them.'),
    in_doubt: nonNegativeInteger('Restored rows that may have been applied. They stay until you decide.'),
    oldest_row_age_ms: nonNegativeInteger('The age of the oldest row, or 0 if the table is empty.'),
    rejections: arrayOf(REJECTION, 'The most frequent errors of rejected rows.', {
      maxItems: REJECTIONS_MAX,
    }),
  },
})

const DATABASE = string('The address of the database, as `host:port/name`.', PRINTABLE)
const ERROR = string('Why the relay applies no rows.', PRINTABLE)

export const REPORT = exactObject('OutboxReport', {
  description: "A relay's view of its outbox table. The active relay omits `error`.",
  properties: { database: DATABASE, error: ERROR, backlog: BACKLOG },
  required: ['database'],
})

const PROBLEM = object('OutboxProblem', {
  description:
    'A relay that cannot work. Its database may be a copy of the active one. Omitted if there is none.',
  properties: { database: DATABASE, error: ERROR },
})

const WARNING = object('OutboxWarning', {
  description: 'Something that needs an operator. It does not make the cluster unhealthy.',
  properties: {
    kind: string('A stable name for scripts, such as `outbox-no-contact`.'),
    message: string('What is wrong.'),
    next_step: string('What an operator should do.'),
  },
})

export const OUTBOX = object('OutboxStatus', {
  description: 'What the cluster knows about an outbox table.',
  properties: {
    id: OUTBOX_ID,
    state: enumOf(
      ['active', 'stopped', 'silent'],
      '`active` if a relay has started a batch in the last 15 s, or 5 s if the same database reports a problem. Otherwise `stopped` if a relay reports a problem, or else `silent`.',
    ),
    database: nullableString('The address of the database, or null if no relay has reported it.'),
    batch: nullableInteger(
      'The latest batch. Null if the outbox was deleted, or comes from another cluster.',
    ),
    last_contact_age_ms: nullableInteger(
      'The time since a relay last started a batch. Null if `batch` is null.',
    ),
    backlog: BACKLOG,
    problem: PROBLEM,
    warnings: arrayOf(WARNING, 'The warnings that `millrace cluster health` shows, the most urgent first.'),
  },
  required: ['id', 'state', 'database', 'batch', 'last_contact_age_ms', 'warnings'],
})

export const OUTBOX_PAGE = object('OutboxPage', {
  description: 'A page of outboxes.',
  properties: { outboxes: arrayOf(OUTBOX, 'The outboxes, sorted by ID.'), next: NEXT_PAGE_SCHEMA },
})
