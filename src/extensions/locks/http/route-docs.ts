const parameters = { name: 'report' }
const GRANT = { name: 'report', token: 1, expires_in_ms: 30_000 }
const HOLDER = {
  token: 1,
  owner: 'host-1',
  data: '',
  limit: 1,
  ttl_ms: 30_000,
  delay_ms: 0,
  expires_in_ms: 21_400,
}
const LOCK = { name: 'report', holders: [HOLDER], waiting: 0 }

/** Summaries, descriptions and examples of the lock operations in the OpenAPI document. */
export const LOCK_ROUTE_DOCS = {
  listLocks: {
    summary: 'List held locks',
    description:
      'Returns the locks that are currently held, sorted by name, one page at a time. Includes only the locks on which you have the `describe` permission.',
    example: { response: { locks: [LOCK], next: null } },
  },
  acquireLock: {
    summary: 'Acquire a lock',
    description:
      'Acquires a lease on the lock and returns its fencing token. If the lock is held, the request waits up to `wait_ms` and then fails with 409. You do not need to create a lock first.',
    example: { parameters, request: { owner: 'host-1', ttl_ms: 30_000 }, response: GRANT },
  },
  getLock: {
    summary: 'Get the holders of a lock',
    description:
      'Returns the current holders of a lock and the number of waiting requests. A free lock has no holders.',
    example: { parameters, response: LOCK },
  },
  releaseLock: {
    summary: 'Release a lock',
    description:
      'Releases the lock lease identified by the fencing token in `token`, so that the next waiting request can acquire the lock. Fails with 409 if the token does not hold the lock.',
    example: { parameters: { ...parameters, token: 1 }, response: { name: 'report', token: 1 } },
  },
  renewLock: {
    summary: 'Renew a lock',
    description:
      'Extends the lease on a lock by its original `ttl_ms`. The fencing token stays the same. Fails with 409 if the lock has expired or was released.',
    responses: { 200: 'The lease on the lock was renewed.' },
    example: { parameters, request: { token: 1 }, response: GRANT },
  },
  watchLock: {
    summary: 'Watch a lock',
    description:
      'Streams the holders of a lock as server-sent events. The stream can end during a failover; reconnect to continue.',
    example: { parameters, response: `id: 1\ndata: ${JSON.stringify(LOCK)}\n\n` },
  },
} as const
