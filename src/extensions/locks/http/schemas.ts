import {
  arrayOf,
  eventStream,
  exactObject,
  integer,
  NEXT_PAGE_SCHEMA,
  nonNegativeInteger,
  object,
  string,
} from '../../../endpoint/json-schemas.ts'
import { LOCK_NAME } from '../../../model/broker/fencing-token.ts'

/** The maximum number of concurrent holders of one lock. */
const HOLDERS_MAX = 1_000
export const LOCK_TTL_MS_MIN = 1_000
export const LOCK_DURATION_MS_MAX = 86_400_000
/** The maximum length of a lock owner's name, in characters. */
export const LOCK_OWNER_LENGTH_MAX = 200

const TOKEN_SCHEMA = integer(
  'The fencing token. It is larger than every token previously issued for this lock.',
  { minimum: 1 },
)
const NAME_SCHEMA = string(
  'The lock name: up to 200 letters, digits, dots, colons, hyphens and underscores.',
  { pattern: LOCK_NAME.source },
)

/** The lock owner's name, which is sent in the acquire request and returned in the list of holders. */
const OWNER_SCHEMA = string('The name of the lock holder, visible to other clients.', {
  maxLength: LOCK_OWNER_LENGTH_MAX,
})
const DATA_SCHEMA = string(
  'Extra information about the lock holder for other clients, such as its address.',
  { maxLength: 1_000 },
)
const TTL_SCHEMA = integer(
  'The lease duration in milliseconds. The lock expires unless it is renewed within this time.',
  { minimum: LOCK_TTL_MS_MIN, maximum: LOCK_DURATION_MS_MAX },
)
const DELAY_SCHEMA = integer(
  'How long the lock stays unavailable after its lease expires, in milliseconds. Does not apply after a release.',
  { minimum: 0, maximum: LOCK_DURATION_MS_MAX },
)
const HOLDER_LIMIT_SCHEMA = integer(
  'The maximum number of concurrent holders of the lock, including the caller. A value above 1 makes the lock a semaphore.',
  { minimum: 1, maximum: HOLDERS_MAX },
)

/** The request body for acquiring a lock. */
export const ACQUIRE_REQUEST_SCHEMA = exactObject('LockRequest', {
  description: 'The options for acquiring a lock.',
  properties: {
    owner: { ...OWNER_SCHEMA, default: '' },
    data: { ...DATA_SCHEMA, default: '' },
    ttl_ms: { ...TTL_SCHEMA, default: 30_000 },
    delay_ms: { ...DELAY_SCHEMA, default: 0 },
    limit: { ...HOLDER_LIMIT_SCHEMA, default: 1 },
    wait_ms: integer(
      'How long to wait if the lock is held, in milliseconds. With 0, the request fails at once.',
      { minimum: 0, maximum: LOCK_DURATION_MS_MAX, default: 0 },
    ),
    request_id: string(
      'A random ID for one acquisition, such as a UUID. If you repeat the request with this ID while it holds the lock, you get the same fencing token. A wait then returns 409 after 10 seconds, and keeps its position in the queue if you repeat it within 5 seconds.',
      { pattern: '^[A-Za-z0-9_-]{1,64}$' },
    ),
  },
  required: [],
})

/** The request body for renewing a lock lease. */
export const LOCK_RENEWAL_SCHEMA = exactObject('LockRenewal', {
  description: 'The fencing token of the lock lease to renew.',
  properties: { token: TOKEN_SCHEMA },
})

export const LOCK_PARAMETERS = { name: NAME_SCHEMA } as const
export const TOKEN_QUERY = { token: TOKEN_SCHEMA } as const

const EXPIRES_IN_SCHEMA = nonNegativeInteger(
  'The milliseconds until the lease on the lock expires, unless it is renewed.',
)

/** The response body for a lock that was acquired or renewed. */
export const LOCK_GRANT_SCHEMA = object('HeldLock', {
  description: 'The lock that you now hold, with its fencing token and remaining lease time.',
  properties: { name: NAME_SCHEMA, token: TOKEN_SCHEMA, expires_in_ms: EXPIRES_IN_SCHEMA },
})

export const LOCK_RELEASED_SCHEMA = object('ReleasedLock', {
  description: 'The lock was released.',
  properties: { name: NAME_SCHEMA, token: TOKEN_SCHEMA },
})

const HOLDER_SCHEMA = object('LockHolder', {
  description: 'A client that holds a lock.',
  properties: {
    token: TOKEN_SCHEMA,
    owner: OWNER_SCHEMA,
    data: DATA_SCHEMA,
    limit: HOLDER_LIMIT_SCHEMA,
    ttl_ms: TTL_SCHEMA,
    delay_ms: DELAY_SCHEMA,
    expires_in_ms: EXPIRES_IN_SCHEMA,
  },
})

/** The response body with a lock's holders and its number of waiting requests. */
export const LOCK_SCHEMA = object('Lock', {
  description: 'A lock and its current holders.',
  properties: {
    name: NAME_SCHEMA,
    holders: arrayOf(
      HOLDER_SCHEMA,
      'The current holders of the lock, oldest first. Empty if the lock is free.',
    ),
    waiting: nonNegativeInteger('The number of requests waiting for the lock.'),
    waiters: arrayOf(
      object('LockWaiter', {
        description: 'A request that waits for a lock.',
        properties: { owner: OWNER_SCHEMA, data: DATA_SCHEMA },
      }),
      'The first 100 waiting requests, in queue order. Present only when you get one lock that has waiters.',
    ),
  },
  required: ['name', 'holders', 'waiting'],
})

/** The response body for listing held locks. */
export const LOCK_PAGE_SCHEMA = object('LockPage', {
  description: 'A page of held locks.',
  properties: {
    locks: arrayOf(LOCK_SCHEMA, 'The held locks, sorted by name.'),
    next: NEXT_PAGE_SCHEMA,
  },
})

export const LOCK_STREAM_SCHEMA = eventStream(
  'A stream of server-sent events: the current state of the lock, then one event each time its holders change.',
)
