import { LOCK_NAME } from '../../../broker/model/fencing-token.ts'
import type { JsonSchema } from '../../api/http-route.ts'
import { exactObject, NEXT_PAGE_SCHEMA, object } from '../../api/json-schemas.ts'

/** The maximum number of concurrent holders of one lock. */
const HOLDERS_MAX = 1_000
export const LOCK_TTL_MS_MIN = 1_000
export const LOCK_DURATION_MS_MAX = 86_400_000
/** The maximum length of a lock owner's name, in characters. */
export const LOCK_OWNER_LENGTH_MAX = 200

const TOKEN_SCHEMA: JsonSchema = {
  type: 'integer',
  minimum: 1,
  description: 'The fencing token. It is larger than every token previously issued for this lock.',
}
const NAME_SCHEMA: JsonSchema = {
  type: 'string',
  pattern: LOCK_NAME.source,
  description: 'The lock name: up to 200 letters, digits, dots, colons, hyphens and underscores.',
}

/** The lock owner's name, which is sent in the acquire request and returned in the list of holders. */
const OWNER_SCHEMA: JsonSchema = {
  type: 'string',
  maxLength: LOCK_OWNER_LENGTH_MAX,
  description: 'The name of the lock holder, visible to other clients.',
}
const DATA_SCHEMA: JsonSchema = {
  type: 'string',
  maxLength: 1_000,
  description: 'Extra information about the lock holder for other clients, such as its address.',
}
const TTL_SCHEMA: JsonSchema = {
  type: 'integer',
  minimum: LOCK_TTL_MS_MIN,
  maximum: LOCK_DURATION_MS_MAX,
  description: 'The lease duration in milliseconds. The lock expires unless it is renewed within this time.',
}
const DELAY_SCHEMA: JsonSchema = {
  type: 'integer',
  minimum: 0,
  maximum: LOCK_DURATION_MS_MAX,
  description:
    'How long the lock stays unavailable after its lease expires, in milliseconds. Does not apply after a release.',
}
const HOLDER_LIMIT_SCHEMA: JsonSchema = {
  type: 'integer',
  minimum: 1,
  maximum: HOLDERS_MAX,
  description:
    'The maximum number of concurrent holders of the lock, including the caller. A value above 1 makes the lock a semaphore.',
}

/** The request body for acquiring a lock. */
export const ACQUIRE_REQUEST_SCHEMA: JsonSchema = {
  ...exactObject(
    {
      owner: { ...OWNER_SCHEMA, default: '' },
      data: { ...DATA_SCHEMA, default: '' },
      ttl_ms: { ...TTL_SCHEMA, default: 30_000 },
      delay_ms: { ...DELAY_SCHEMA, default: 0 },
      limit: { ...HOLDER_LIMIT_SCHEMA, default: 1 },
      wait_ms: {
        type: 'integer',
        minimum: 0,
        maximum: LOCK_DURATION_MS_MAX,
        default: 0,
        description:
          'How long to wait if the lock is held, in milliseconds. With 0, the request fails at once.',
      },
    },
    [],
  ),
  title: 'LockRequest',
  description: 'The options for acquiring a lock.',
}

/** The request body for renewing a lock lease. */
export const LOCK_RENEWAL_SCHEMA: JsonSchema = {
  ...exactObject({ token: TOKEN_SCHEMA }),
  title: 'LockRenewal',
  description: 'The fencing token of the lock lease to renew.',
}

export const LOCK_PARAMETERS: Readonly<Record<string, JsonSchema>> = { name: NAME_SCHEMA }
export const TOKEN_QUERY: Readonly<Record<string, JsonSchema>> = { token: TOKEN_SCHEMA }

const EXPIRES_IN_SCHEMA: JsonSchema = {
  type: 'integer',
  minimum: 0,
  description: 'The milliseconds until the lease on the lock expires, unless it is renewed.',
}

/** The response body for a lock that was acquired or renewed. */
export const LOCK_GRANT_SCHEMA: JsonSchema = {
  ...object({ name: NAME_SCHEMA, token: TOKEN_SCHEMA, expires_in_ms: EXPIRES_IN_SCHEMA }),
  title: 'HeldLock',
  description: 'The lock that you now hold, with its fencing token and remaining lease time.',
}

export const LOCK_RELEASED_SCHEMA: JsonSchema = {
  ...object({ name: NAME_SCHEMA, token: TOKEN_SCHEMA }),
  title: 'ReleasedLock',
  description: 'The lock was released.',
}

const HOLDER_SCHEMA: JsonSchema = {
  ...object({
    token: TOKEN_SCHEMA,
    owner: OWNER_SCHEMA,
    data: DATA_SCHEMA,
    limit: HOLDER_LIMIT_SCHEMA,
    ttl_ms: TTL_SCHEMA,
    delay_ms: DELAY_SCHEMA,
    expires_in_ms: EXPIRES_IN_SCHEMA,
  }),
  title: 'LockHolder',
  description: 'A client that holds a lock.',
}

/** The response body with a lock's holders and its number of waiting requests. */
export const LOCK_SCHEMA: JsonSchema = {
  ...object({
    name: NAME_SCHEMA,
    holders: {
      type: 'array',
      items: HOLDER_SCHEMA,
      description: 'The current holders of the lock, oldest first. Empty if the lock is free.',
    },
    waiting: { type: 'integer', minimum: 0, description: 'The number of requests waiting for the lock.' },
  }),
  title: 'Lock',
  description: 'A lock and its current holders.',
}

/** The response body for listing held locks. */
export const LOCK_PAGE_SCHEMA: JsonSchema = {
  ...object({
    locks: { type: 'array', items: LOCK_SCHEMA, description: 'The held locks, sorted by name.' },
    next: NEXT_PAGE_SCHEMA,
  }),
  title: 'LockPage',
  description: 'A page of held locks.',
}

export const LOCK_STREAM_SCHEMA: JsonSchema = {
  type: 'string',
  contentMediaType: 'text/event-stream',
  description:
    'A stream of server-sent events: the current state of the lock, then one event each time its holders change.',
}
