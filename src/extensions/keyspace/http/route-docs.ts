const parameters = { name: 'login:ann' }
const KEY = { ...parameters, type: 'string', expires_in_ms: 41_500 }

/** Summaries, descriptions and examples of the keyspace operations in the OpenAPI document. */
export const KEYSPACE_ROUTE_DOCS = {
  getKeyspace: {
    summary: 'Get the size of the keyspace',
    description: 'Returns the number of Redis keys and the memory that they use.',
    example: {
      response: {
        keys: 1_200,
        expiring_keys: 1_150,
        databases: [{ database: 0, keys: 1_200, expiring_keys: 1_150 }],
        memory_bytes: 81_600,
        memory_limit_bytes: 73_987_522,
      },
    },
  },
  listRedisKeys: {
    summary: 'List Redis keys',
    description:
      'Scans a part of one database, like the Redis command `SCAN`. A page can be empty, so continue until `next` is null. Includes only the keys on which you have the `read` permission.',
    example: { parameters: { prefix: 'login:' }, response: { keys: [KEY], next: null } },
  },
  getRedisKey: {
    summary: 'Inspect a Redis key',
    description:
      'Returns the type and TTL of the key `name`, and the start of its value. You need the `read` permission on the key.',
    example: { parameters, response: { ...KEY, size: 1, elements: [{ value: '3' }], truncated: false } },
  },
  deleteRedisKey: {
    summary: 'Delete a Redis key',
    description:
      'Deletes the key `name`, like the Redis command `DEL`. You need the `write` permission on the key.',
    example: { parameters, response: parameters },
  },
} as const
