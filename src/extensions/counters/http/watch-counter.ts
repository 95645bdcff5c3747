import type { Int64 } from '../../../base/int64.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { HttpRequest, HttpResponse } from '../../api/http-route.ts'
import { eventStreamResponse, type ServerSentEvent } from '../../api/server-sent-events.ts'
import type { CounterRouter } from './counter-router.ts'
import { counterNotFound, countersUnavailableProblem } from './problems.ts'

/** Streams a counter as server-sent events: the current value, then at most one update per second. */
export async function watchCounter(
  counters: CounterRouter,
  { parameters, aborted }: HttpRequest,
): Promise<HttpResponse> {
  const { namespace, name } = parameters as { namespace: string; name: string }
  const initial = await counters.value(namespace, name)
  if (isRejected(initial)) return countersUnavailableProblem(initial)
  if (initial.value === null) return counterNotFound(namespace, name)
  return eventStreamResponse(valueEvents(counters, namespace, name, initial.value, aborted))
}

/**
 * Yields an event whenever the counter's value has changed. Ends if the counter is deleted or its state
 * machine becomes unavailable; the client then reconnects.
 */
async function* valueEvents(
  counters: CounterRouter,
  namespace: string,
  name: string,
  initial: Int64,
  aborted: AbortSignal,
): AsyncGenerator<ServerSentEvent | null> {
  let lastSent: Int64 | null = null
  let value: Int64 | null | Rejected = initial
  for (let id = 0; !aborted.aborted && value !== null && !isRejected(value); id++) {
    yield value === lastSent ? null : { id: `${id}`, data: { name, value: String(value) } }
    lastSent = value
    value = await counters.pollValue(namespace, name)
  }
}
