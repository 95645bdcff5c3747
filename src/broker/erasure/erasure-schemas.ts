import {
  arrayOf,
  boolean,
  CURSOR_SCHEMA,
  enumOf,
  exactObject,
  integer,
  NEXT_PAGE_SCHEMA,
  nullableInteger,
  nullableString,
  object,
  string,
} from '../../endpoint/json-schemas.ts'
import { ERASURE_KEYS_MAX } from '../../model/broker/erasure.ts'
import { KEY_ENCODINGS } from '../../model/formats/key-encoding.ts'

/** The most pending copies that a status lists one by one. */
export const PENDING_LISTED_MAX = 100

const NAME = { type: 'string' } as const
const SELECTION = {
  keys: arrayOf({ type: 'string', minLength: 1 }, 'The record keys. Each must match exactly.', {
    minItems: 1,
    maxItems: ERASURE_KEYS_MAX,
  }),
  key_encoding: enumOf(KEY_ENCODINGS, 'The encoding of `keys`.', { default: 'utf8' }),
  topics: arrayOf(
    { type: 'string', pattern: '^[\\w.*-]{1,249}$' },
    'Topic names, or patterns with `*`. A pattern selects only topics that you may delete. Default: `*`.',
    { minItems: 1, maxItems: 10_000 },
  ),
}

export const CREATE_REQUEST = exactObject('ErasureRequest', {
  properties: {
    ...SELECTION,
    services: boolean("Erase deleted state from the services' logs. Omit `keys` and `topics`."),
    confirm: boolean('Must be true, because an erasure cannot be cancelled or undone.'),
  },
  required: ['confirm'],
})

export const PREVIEW_REQUEST = exactObject('ErasurePreviewRequest', {
  properties: { ...SELECTION, cursor: CURSOR_SCHEMA },
  required: [],
})

const MATCHES = object('ErasureMatches', {
  description: 'The matching records in a part of one topic.',
  properties: {
    topic: string('The topic name.'),
    count: nullableInteger('The number of records that match. Null if the topic could not be read.'),
    warning: nullableString('Why some records were not counted, or null.'),
  },
})

const NEAR_MISS = object('ErasureNearMiss', {
  description:
    'The key of a record that differs from one of `keys` only in the spaces, quotes or separators around it.',
  properties: {
    index: integer('The index among the distinct `keys`.'),
    found: string("The record's key. A request would not erase it."),
  },
})

export const PREVIEW = object('ErasurePreview', {
  description: 'One page of a dry run.',
  properties: {
    topics: arrayOf(NAME, 'All topics that the request would cover.'),
    denied_topics: arrayOf(
      NAME,
      'The topics that match a pattern, and that you may describe but not delete.',
    ),
    matches: arrayOf(MATCHES, 'The counts of this page. Add up those of one topic over all pages.'),
    matched_keys: arrayOf(
      { type: 'integer' },
      'The indexes among the distinct `keys` of those that match in this page.',
    ),
    near_misses: arrayOf(NEAR_MISS, 'The near misses of this page, at most one per key.'),
    next: NEXT_PAGE_SCHEMA,
  },
})

const SUMMARY_FIELDS = {
  id: string('The ID of the request.'),
  owner: string('The principal who made the request.'),
  link: nullableString('The link that copied the request from another cluster, or null.'),
  created_at_ms: integer('When the request was made, in ms since 1970.'),
  completed_at_ms: nullableInteger(
    'When all copies in this cluster were done. Null while the request is open.',
  ),
  key_count: nullableInteger("The number of keys. Null in a request for the services' logs."),
  topic_count: integer('The number of covered topics that you may describe.'),
  record_count: nullableInteger(
    'The number of records that the request removes, counted when it was made. Null if unknown.',
  ),
  unmatched_key_count: nullableInteger('The number of keys that matched no record. Null if unknown.'),
  is_count_exact: boolean(
    'False if some records were not read, so that more records and keys can have matched.',
  ),
}

export const SUMMARY = object('ErasureSummary', {
  description: 'An erasure request.',
  properties: SUMMARY_FIELDS,
})

export const LIST = object('ErasureList', {
  description: 'One page of erasure requests.',
  properties: { erasures: arrayOf(SUMMARY, 'The requests, newest first.'), next: NEXT_PAGE_SCHEMA },
})

const COPY_FIELDS = {
  kind: string(
    "The kind of copy, such as `replica`, or `disk` for a broker's write-ahead log and its deleted and moved partitions.",
  ),
  broker_id: nullableInteger("The broker that has the copy. Null if the partition's leader erases it."),
}
const COPIES = object('ErasureCopies', {
  description: 'The copies of one kind on one broker.',
  properties: {
    ...COPY_FIELDS,
    done: integer('The number of copies without the records.'),
    pending: integer('The number of other copies, including those of a broker that did not respond.'),
  },
})
const PENDING = object('ErasurePendingCopy', {
  description: 'A copy that may still have the records.',
  properties: {
    ...COPY_FIELDS,
    topic: nullableString(
      'The topic name. Null if the copy belongs to no known partition, as for `disk` and `services`.',
    ),
    partition: nullableInteger(
      'The partition index. Null if the copy belongs to no known partition, as for `disk` and `services`.',
    ),
    reason: nullableString('Why the copy makes no progress, or null if no obstacle is known.'),
  },
})
const OTHER_COPY = object('ErasureOtherCopy', {
  description: 'A copy for which the request does not wait.',
  properties: {
    kind: string('The kind of copy, such as `history` or `backup`.'),
    name: string('The name of the copy.'),
    state: enumOf(['done', 'pending', 'unknown'], 'Whether the copy has applied the request.'),
    expires_at_ms: nullableInteger(
      'When its last older data expires, in ms since 1970. Null if unknown or never.',
    ),
    hint: nullableString('How to check the copy or its expiry, or null.'),
  },
})
const DISK = object('ErasureRemovedDisk', {
  description: 'The data directory of a broker that was removed while the request was open.',
  properties: { broker_id: integer('The broker ID.'), directory_id: string('The ID of the directory.') },
})

export const STATUS = object('ErasureStatus', {
  description: 'An erasure request and the state of its copies.',
  properties: {
    ...SUMMARY_FIELDS,
    topics: arrayOf(NAME, 'The covered topics that you may describe.'),
    copies: arrayOf(COPIES, 'The copies of those topics, by kind and broker.'),
    pending: arrayOf(PENDING, `The first ${PENDING_LISTED_MAX} pending copies.`),
    other_copies: arrayOf(OTHER_COPY, 'The copies for which the request does not wait.'),
    removed_disks: arrayOf(DISK, 'The disks that can still have the records. Wipe them.'),
  },
})

const ID = '5d1c0a7be2f94c36a81b07de'
const OPEN = {
  id: ID,
  owner: 'User:alice',
  link: null,
  created_at_ms: 1_767_225_600_000,
  completed_at_ms: null,
  key_count: 1,
  topic_count: 1,
  record_count: 3,
  unmatched_key_count: 0,
  is_count_exact: true,
}
const SELECTED = { keys: ['user-42'], topics: ['orders*'] }

export const DOCS = {
  createErasure: {
    summary: 'Erase records by key',
    description:
      'Starts to remove the existing records with these keys from every copy, after it has counted them for up to 5 s. A request is accepted even if no key matches, so check `record_count`. Requires `delete` on each topic, or `alter` on the cluster for `services`. The status is 404 if an entry of `topics` selects no topic, 409 at a limit, and 503 if the cluster is fenced or a partition has no leader.',
    example: { request: { ...SELECTED, confirm: true }, response: OPEN },
  },
  previewErasure: {
    summary: 'Dry-run an erasure',
    description:
      'Returns the topics that a request would cover. With `keys`, it also counts the matches in the topics that you may `read`, for about a second. Repeat the request with `cursor` until `next` is null.',
    example: {
      request: SELECTED,
      response: {
        topics: ['orders'],
        denied_topics: [],
        next: null,
        matches: [{ topic: 'orders', count: 3, warning: null }],
        matched_keys: [0],
        near_misses: [],
      },
    },
  },
  listErasures: {
    summary: 'List erasure requests',
    description:
      'Returns your requests, or those of all users if you have `describe` on the cluster. The status is 409 if any stored request is invalid.',
    example: { response: { erasures: [OPEN], next: null } },
  },
  getErasure: {
    summary: 'Get the status of an erasure',
    description:
      "Returns which copies are done. Another user's request requires `describe` on the cluster, or the status is 404. It is 409 if the stored request is invalid.",
    example: {
      parameters: { id: ID },
      response: {
        ...OPEN,
        topics: ['orders'],
        other_copies: [],
        removed_disks: [],
        copies: [{ kind: 'replica', broker_id: 1, done: 2, pending: 1 }],
        pending: [{ kind: 'replica', broker_id: 1, topic: 'orders', partition: 0, reason: null }],
      },
    },
  },
} as const
