import {
  arrayOf,
  boolean,
  enumOf,
  integer,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  object,
  string,
  withOptional,
} from '../../../endpoint/json-schemas.ts'
import { DATABASE_COUNT } from '../../../endpoint/resp-database.ts'

export const PREVIEW_ELEMENTS_MAX = 100
export const PREVIEW_BYTES_MAX = 32 * 1024

const NAME = string('The key as UTF-8 text, in which `\\xHH` stands for one byte.')
const TYPE = enumOf(['string', 'hash', 'list', 'set', 'zset'], 'The Redis data type.')
const EXPIRY = {
  expires_in_ms: nonNegativeInteger('The time until the key expires. Omitted if it never expires.'),
}

const DATABASE = integer('The Redis database.', { minimum: 0, maximum: DATABASE_COUNT - 1, default: 0 })

export const KEY_QUERY = { name: NAME, database: DATABASE }

export const LIST_QUERY = {
  database: DATABASE,
  prefix: string('Return only keys that start with this prefix. `\\xHH` stands for one byte.', {
    default: '',
    maxLength: 1_024,
  }),
  cursor: string('The `next` value of the previous page. Omit it for the first page.', {
    default: '',
    pattern: '^[0-9]{0,19}$',
  }),
  limit: integer('The scan stops after it has found this many keys. A page can have more or fewer.', {
    minimum: 1,
    maximum: 200,
    default: 100,
  }),
}

const DATABASE_SCHEMA = object('RedisDatabase', {
  description: 'The size of one Redis database.',
  properties: {
    database: nonNegativeInteger('The index that clients pass to `SELECT`.'),
    keys: nonNegativeInteger('The number of keys.'),
    expiring_keys: nonNegativeInteger('The number of keys that have a TTL.'),
  },
})

export const KEYSPACE_SCHEMA = object('Keyspace', {
  description: 'The size of the Redis keyspace, for all users and databases together.',
  properties: {
    keys: nonNegativeInteger('The number of keys.'),
    expiring_keys: nonNegativeInteger('The number of keys that have a TTL.'),
    databases: arrayOf(DATABASE_SCHEMA, 'The databases that have keys.'),
    memory_bytes: nonNegativeInteger('The service memory that the keys use.'),
    memory_limit_bytes: nonNegativeInteger(
      'The service memory that the keys may use. Omitted before the first write.',
    ),
  },
  required: ['keys', 'expiring_keys', 'databases', 'memory_bytes'],
})

const KEY_SUMMARY_SCHEMA = object('RedisKeySummary', {
  description: 'A Redis key without its value.',
  ...withOptional(EXPIRY, { name: NAME, type: TYPE }),
})

export const KEY_PAGE_SCHEMA = object('RedisKeyPage', {
  description: 'One page of Redis keys.',
  properties: {
    keys: arrayOf(KEY_SUMMARY_SCHEMA, 'The keys, sorted within this page only.'),
    next: NEXT_PAGE_SCHEMA,
  },
})

const ELEMENT_SCHEMA = object('RedisElement', {
  description: 'A string value, or one element of a collection. `\\xHH` stands for one byte.',
  ...withOptional(
    { name: string('The field of a hash, or the member of a sorted set.') },
    { value: string('The value. For a set, the member. For a sorted set, the score.') },
  ),
})

export const KEY_SCHEMA = object('RedisKey', {
  description: 'A Redis key and the start of its value.',
  ...withOptional(EXPIRY, {
    name: NAME,
    type: TYPE,
    size: nonNegativeInteger('The bytes of a string, or the number of elements of a collection.'),
    elements: arrayOf(ELEMENT_SCHEMA, `The first ${PREVIEW_ELEMENTS_MAX} elements. A string has one.`),
    truncated: boolean(
      `Whether elements were omitted, or shortened to fit ${PREVIEW_BYTES_MAX / 1024} KiB in total.`,
    ),
  }),
})

export const DELETED_KEY_SCHEMA = object('DeletedRedisKey', {
  description: 'The key was deleted.',
  properties: { name: NAME },
})
