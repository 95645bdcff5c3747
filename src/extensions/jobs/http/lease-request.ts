import { failWith, recheckAccess } from '../../../endpoint/http-problem.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { schedulerUnavailableProblem } from '../../scheduler/http/problems.ts'
import type { SchedulerFacade } from '../../scheduler/http/scheduler-facade.ts'

const ID_BYTES = 12

/**
 * Sends a worker's request for jobs or schedule runs, by calling `take` with a new request ID. If the worker
 * disconnects or loses its permission while it waits, the work returns to the queue without using an attempt.
 * @throws ProblemError with status 403 if the permission was lost
 */
export async function requestLease<Reply>(
  scheduler: SchedulerFacade,
  request: HttpRequest,
  queue: string,
  waitMs: number,
  take: (id: string) => Promise<Reply>,
): Promise<Reply> {
  const environment = scheduler.environment ?? failWith(schedulerUnavailableProblem({ rejected: 'loading' }))
  const id = environment.randomBytes(ID_BYTES).toString('base64url')
  // With the same principal, a forwarded command cannot overtake the one that it withdraws.
  const withdraw = () =>
    void scheduler.submit({ kind: 'withdraw', queue, takeId: id }, { principal: request.principal })
  const aborted = waitMs > 0 ? request.aborted : null
  aborted?.addEventListener('abort', withdraw)
  try {
    const reply = await take(id)
    const denial = recheckAccess(request, { operation: 'read', type: 'queue', name: queue })
    // The listener does not run if the worker had disconnected before the request started.
    if (denial !== null || aborted?.aborted) withdraw()
    return denial === null ? reply : failWith(denial)
  } finally {
    aborted?.removeEventListener('abort', withdraw)
  }
}
