import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { HttpRequest, HttpResponse } from '../../api/http-route.ts'
import { eventStreamResponse, type ServerSentEvent } from '../../api/server-sent-events.ts'
import type { LockRouter } from '../lock-router.ts'
import { holdersKey, type LockState } from '../state/lock-command.ts'
import { lockResponseBody } from './lock-response-body.ts'
import { locksUnavailableProblem } from './problems.ts'

/** Streams a lock's holders as server-sent events: the current state, then each change. */
export async function watchLock(
  locks: LockRouter,
  { parameters, aborted }: HttpRequest,
): Promise<HttpResponse> {
  const initial = await locks.get(parameters['name']!)
  return isRejected(initial)
    ? locksUnavailableProblem(initial)
    : eventStreamResponse(holderEvents(locks, initial, aborted))
}

/**
 * Yields an event whenever the lock's holders change. Ends if the lock's state machine becomes unavailable;
 * the client then reconnects.
 */
async function* holderEvents(
  locks: LockRouter,
  initial: LockState,
  aborted: AbortSignal,
): AsyncGenerator<ServerSentEvent | null> {
  let lastSent: string | null = null
  let lock: LockState | Rejected = initial
  while (!aborted.aborted && !isRejected(lock)) {
    const key = holdersKey(lock.holders)
    yield key === lastSent ? null : { id: key, data: lockResponseBody(lock) }
    lastSent = key
    lock = await locks.waitForChange(initial.name, key)
  }
}
