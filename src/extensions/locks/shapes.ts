import { LOCK_NAME } from '../../base/fence.ts'
import type { JsonSchema } from '../../base/http-route.ts'
import { exactObject, NEXT_PAGE, object } from '../../base/json-shapes.ts'

/** The most that may hold a lock together. */
const HOLDERS_MAX = 1_000
export const TTL_MS_MIN = 1_000
export const DAY_MS = 86_400_000
/** The most characters of an owner. */
export const OWNER_MAX = 200

const TOKEN: JsonSchema = {
  type: 'integer',
  minimum: 1,
  description: 'The fencing token. It is larger than every token previously issued for this lock.',
}
const NAME: JsonSchema = {
  type: 'string',
  pattern: LOCK_NAME.source,
  description: 'The lock name: up to 200 letters, digits, dots, colons, hyphens and underscores.',
}

/** A part of a request, which its holder shows. */
const OWNER: JsonSchema = {
  type: 'string',
  maxLength: OWNER_MAX,
  description: 'The name of the lock holder, visible to other clients.',
}
const DATA: JsonSchema = {
  type: 'string',
  maxLength: 1_000,
  description: 'Extra information about the lock holder for other clients, such as its address.',
}
const TTL_MS: JsonSchema = {
  type: 'integer',
  minimum: TTL_MS_MIN,
  maximum: DAY_MS,
  description: 'The lease duration in milliseconds. The lock expires unless it is renewed within this time.',
}
const DELAY_MS: JsonSchema = {
  type: 'integer',
  minimum: 0,
  maximum: DAY_MS,
  description:
    'How long the lock stays unavailable after its lease expires, in milliseconds. Does not apply after a release.',
}
const LIMIT: JsonSchema = {
  type: 'integer',
  minimum: 1,
  maximum: HOLDERS_MAX,
  description:
    'The maximum number of concurrent holders of the lock, including the caller. A value above 1 makes the lock a semaphore.',
}

/** The body of a request for a lock. */
export const ASK: JsonSchema = {
  ...exactObject(
    {
      owner: { ...OWNER, default: '' },
      data: { ...DATA, default: '' },
      ttl_ms: { ...TTL_MS, default: 30_000 },
      delay_ms: { ...DELAY_MS, default: 0 },
      limit: { ...LIMIT, default: 1 },
      wait_ms: {
        type: 'integer',
        minimum: 0,
        maximum: DAY_MS,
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

/** The body of a request to renew a lock. */
export const RENEWAL: JsonSchema = {
  ...exactObject({ token: TOKEN }),
  title: 'LockRenewal',
  description: 'The fencing token of the lock lease to renew.',
}

export const LOCK_PARAMETERS: Readonly<Record<string, JsonSchema>> = { name: NAME }
export const TOKEN_QUERY: Readonly<Record<string, JsonSchema>> = { token: TOKEN }

const EXPIRES_IN: JsonSchema = {
  type: 'integer',
  minimum: 0,
  description: 'The milliseconds until the lease on the lock expires, unless it is renewed.',
}

/** The answer to who has a lock. */
export const HELD: JsonSchema = {
  ...object({ name: NAME, token: TOKEN, expires_in_ms: EXPIRES_IN }),
  title: 'HeldLock',
  description: 'The lock that you now hold, with its fencing token and remaining lease time.',
}

export const RELEASED: JsonSchema = {
  ...object({ name: NAME, token: TOKEN }),
  title: 'ReleasedLock',
  description: 'The lock was released.',
}

const HOLDER: JsonSchema = {
  ...object({
    token: TOKEN,
    owner: OWNER,
    data: DATA,
    limit: LIMIT,
    ttl_ms: TTL_MS,
    delay_ms: DELAY_MS,
    expires_in_ms: EXPIRES_IN,
  }),
  title: 'LockHolder',
  description: 'A client that holds a lock.',
}

/** A lock as everybody sees it. */
export const LOCK: JsonSchema = {
  ...object({
    name: NAME,
    holders: {
      type: 'array',
      items: HOLDER,
      description: 'The current holders of the lock, oldest first. Empty if the lock is free.',
    },
    waiting: { type: 'integer', minimum: 0, description: 'The number of requests waiting for the lock.' },
  }),
  title: 'Lock',
  description: 'A lock and its current holders.',
}

/** The answer to a list. */
export const LOCKS: JsonSchema = {
  ...object({
    locks: { type: 'array', items: LOCK, description: 'The held locks, sorted by name.' },
    next: NEXT_PAGE,
  }),
  title: 'LockPage',
  description: 'A page of held locks.',
}

export const WATCHED: JsonSchema = {
  type: 'string',
  contentMediaType: 'text/event-stream',
  description:
    'A stream of server-sent events: the current state of the lock, then one event each time its holders change.',
}
