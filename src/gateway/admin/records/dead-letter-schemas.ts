import {
  arrayOf,
  boolean,
  COUNT_SCHEMA,
  enumOf,
  exactObject,
  integer,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  nullableString,
  object,
  string,
  withOptional,
} from '../../../endpoint/json-schemas.ts'
import { PARTITION_PARAMETERS, TOPIC_PARAMETERS } from '../../http/record-schemas.ts'
import { FOUND_RECORD_FIELDS, OFFSET_RANGE, SEARCH_PAGE_FIELDS } from './record-search.ts'

const TEXT = { type: 'string' } as const
const REASON_COUNT = object('FailureReason', { properties: { reason: TEXT, count: COUNT_SCHEMA } })

export const REASON_FILTER = string('Select only dead letters whose failure reason contains this text.', {
  default: '',
  maxLength: 1024,
})

export const DEAD_LETTER_TOPICS = object('DeadLetterTopicPage', {
  description: 'A page of dead-letter topics.',
  properties: {
    topics: arrayOf(object('DeadLetterTopic', { properties: { name: TEXT } }), 'The topics, sorted by name.'),
    next: NEXT_PAGE_SCHEMA,
  },
})

export const DEAD_LETTER_SUMMARY = object('DeadLetterSummary', {
  description: 'The record counts and failure reasons of a dead-letter topic.',
  ...withOptional(
    {
      counts_offsets: boolean(
        'Present if the topic is too large to count its records. The counts are then of offsets, including erased records and transaction markers.',
      ),
      unavailable_count: integer(
        'The number of partitions without a leader. If present, the counts are lower bounds.',
      ),
      newest_timestamp: integer(
        'The time of the newest record, in milliseconds since the Unix epoch. Omitted if the topic is empty.',
      ),
    },
    {
      records: nonNegativeInteger('The number of records in the topic.'),
      pending: nonNegativeInteger('The number of records that have not been redriven.'),
      reasons: arrayOf(REASON_COUNT, 'The failure reasons of the newest 100 records, most frequent first.'),
    },
  ),
})

const DEAD_LETTER = object('DeadLetter', {
  description: 'A record of a dead-letter topic, with the failure details from its headers.',
  ...withOptional(
    {
      source: object('DeadLetterSource', {
        description: 'What failed to process the record. Omitted if unknown.',
        properties: {
          kind: enumOf(['consumer', 'webhook', 'queue', 'delayed'], 'The kind of source.'),
          name: string('The name of the group, connector, webhook, job queue or delay topic.'),
        },
      }),
      original: object('OriginalRecord', {
        description:
          "A preview of the record at `origin`, for a share group's dead letter without a key and value. Requires `read` on its topic.",
        properties: FOUND_RECORD_FIELDS,
      }),
      original_error: string('The reason why `original` is missing from such a dead letter.'),
      origin: object('DeadLetterOrigin', {
        description: 'The original record. Omitted if unknown.',
        properties: { topic: TEXT, partition: { type: 'integer' }, offset: { type: 'integer' } },
      }),
    },
    {
      ...FOUND_RECORD_FIELDS,
      reason: nullableString('The error message, limited to 1,024 characters.'),
      error: nullableString('The class name of the error.'),
      redrives: integer('How often the record was redriven before this failure.'),
      redriven: boolean('Whether this dead letter has been redriven.'),
      redrive_topic: nullableString('The default destination of a redrive. If null, the redrive needs `to`.'),
    },
  ),
})

export const DEAD_LETTER_PAGE = object('DeadLetterPage', {
  description: 'The matching dead letters between two cursors, and the progress of the search.',
  properties: {
    records: arrayOf(DEAD_LETTER, 'The matches, in the direction of the search.'),
    ...SEARCH_PAGE_FIELDS,
  },
})

const RANGE = exactObject('RedriveRange', {
  description: 'Consecutive offsets of a dead-letter topic.',
  properties: {
    partition: PARTITION_PARAMETERS.partition,
    offset: integer('The first offset.', OFFSET_RANGE),
    end: integer('The offset after the last.', OFFSET_RANGE),
  },
})

export const REDRIVE_REQUEST = exactObject('RedriveRequest', {
  description: 'The dead letters to redrive, and their destination.',
  required: [],
  properties: {
    ranges: arrayOf(RANGE, 'The offsets to redrive. Default: all.', { maxItems: 1000 }),
    reason: string('Redrive only dead letters whose failure reason contains this text. Default: all.', {
      minLength: 1,
      maxLength: 1024,
    }),
    to: {
      ...TOPIC_PARAMETERS.topic,
      description: "The destination. Default: each record's `redrive_topic`.",
    },
    only_to: arrayOf(
      TEXT,
      'Redrive only the records with one of these destinations. Others stay pending. Default for `NAME.dlq`: `NAME.retry` if it exists, otherwise `NAME`.',
      { maxItems: 1000 },
    ),
    copy_from: arrayOf(
      TEXT,
      "With `to`, the topics from which to copy the records that a share group's dead letters refer to. Default: none.",
      { maxItems: 1000 },
    ),
    include_unverified: boolean(
      'Also redrive records that any writer of the dead-letter topic could have forged.',
      { default: false },
    ),
    dry_run: boolean('Count the records without writing them.', { default: false }),
  },
})

const REDRIVE_COUNT = object(
  'RedriveCount',
  withOptional(
    {
      reader: string(
        'The only reader of the topic that got the records, such as `webhook crm`. Nothing was written to the topic.',
      ),
    },
    { topic: TEXT, records: COUNT_SCHEMA },
  ),
)

export const REDRIVE_RESULT = object('RedriveResult', {
  description: 'The progress that one redrive request made.',
  properties: {
    sent: arrayOf(REDRIVE_COUNT, 'The number of records sent to each topic.'),
    unconfirmed: arrayOf(
      REDRIVE_COUNT,
      'The records that stay pending until you confirm their destination with `only_to`.',
    ),
    unread: arrayOf(
      REASON_COUNT,
      'The records that stay pending for another reason, such as a deleted original or other readers of the source topic.',
    ),
    unverified: nonNegativeInteger(
      'The number of records that were skipped because they need `include_unverified`.',
    ),
    unroutable: nonNegativeInteger('The number of records that were skipped because they need `to`.'),
    selected: arrayOf(
      RANGE,
      'The offsets that the request selected. Pass those of a dry run as `ranges` to redrive no newer dead letter.',
    ),
    remaining: arrayOf(RANGE, 'Pass this value as `ranges` to continue. Empty when the redrive is complete.'),
  },
})
