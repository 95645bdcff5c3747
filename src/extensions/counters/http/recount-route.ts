import { TimeSlice } from '../../../base/time-slice.ts'
import { isRejected, type Rejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import type { HttpRequest, HttpResponse, HttpRoute } from '../../api/http-route.ts'
import { eventStreamResponse, type ServerSentEvent } from '../../api/server-sent-events.ts'
import { COUNTER_MACHINE_KEYS, counterMachineKey, validateCounterName } from '../counter-name.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../state/counter-command.ts'
import { type RecountInput, type RecountResult, recount } from '../worker/recount.ts'
import { CounterRouter } from './counter-router.ts'
import { NAMESPACE_PARAMETER } from './counter-schemas.ts'
import { counterNotFound, counterProblem, countersUnavailableProblem } from './problems.ts'
import { RECOUNT_QUERY, RECOUNT_STREAM_SCHEMA } from './recount-schemas.ts'
import { COUNTER_ROUTE_DOCS } from './route-docs.ts'

type Port = RoutePort<CounterCommand, CounterReply, CounterQuery>

/** The maximum number of counters that one recount verifies. */
const RECOUNT_COUNTERS_MAX = 100_000
/**
 * The maximum number of concurrent recounts on a broker, one per user. Each recount reads an entire topic.
 */
const CONCURRENT_RECOUNTS_MAX = 4
/** The maximum number of counter names fetched at a time. */
const PAGE_SIZE_MAX = 1_000

/**
 * Returns the HTTP route that verifies the counters of a namespace by recomputing them; see
 * docs/guides/counters.md.
 */
export function recountRoute(port: Port): HttpRoute {
  const running = new Map<string, HttpRequest>()
  return {
    method: 'GET',
    path: '/v1/counter-namespaces/:namespace/recount',
    requires: { operation: 'read', type: 'counter', nameParameter: 'namespace' },
    longPolls: true,
    isSelfValidating: true,
    group: 'Counters',
    operation: 'recountCounters',
    ...COUNTER_ROUTE_DOCS.recountCounters,
    parameters: NAMESPACE_PARAMETER,
    query: RECOUNT_QUERY,
    responseSchemas: { 200: RECOUNT_STREAM_SCHEMA },
    async handle(request) {
      const { namespace } = request.parameters as { namespace: string }
      const { name, prefix = '' } = request.query
      const error = validateCounterName(namespace, name)
      if (error !== null) return counterProblem('bad-request', error)
      const user = request.principal.name
      if (running.has(user) || running.size === CONCURRENT_RECOUNTS_MAX)
        return counterProblem(
          'not-ready',
          `another recount (verification of counter values) is running: a broker runs one per user, and ${CONCURRENT_RECOUNTS_MAX} in total; try again when it has finished`,
        )
      running.set(user, request)
      const releaseSlot = (): void => {
        if (running.get(user) === request) running.delete(user)
      }
      request.aborted.addEventListener('abort', releaseSlot)
      const selected = await selectCounters(port, namespace, name, prefix, request).catch(
        (error: unknown) => {
          releaseSlot()
          throw error
        },
      )
      if (!('status' in selected))
        return eventStreamResponse(recountEvents(port, request, selected, releaseSlot))
      releaseSlot()
      return selected
    },
  }
}

/** Returns snapshots of the counters selected by `name` or `prefix`, or an HTTP error response. */
async function selectCounters(
  port: Port,
  namespace: string,
  name: string | undefined,
  prefix: string,
  request: HttpRequest,
): Promise<readonly RecountInput[] | HttpResponse> {
  const names =
    name === undefined ? await listNames(new CounterRouter(port), namespace, prefix, request) : [name]
  if ('rejected' in names) return countersUnavailableProblem(names)
  if (names.length > RECOUNT_COUNTERS_MAX)
    return counterProblem(
      'bad-request',
      `a recount (verification of counter values) covers at most ${RECOUNT_COUNTERS_MAX} counters; select fewer with a prefix`,
    )
  const snapshots = (await port.isUnused()) ? [] : await fetchSnapshots(port, namespace, names)
  if ('rejected' in snapshots) return countersUnavailableProblem(snapshots)
  if (name !== undefined && snapshots.length === 0) return counterNotFound(namespace, name)
  return snapshots
}

/** Lists the counter names with a prefix. Stops at most one page beyond `RECOUNT_COUNTERS_MAX`. */
async function listNames(
  counters: CounterRouter,
  namespace: string,
  prefix: string,
  request: HttpRequest,
): Promise<readonly string[] | Rejected> {
  const names: string[] = []
  for (let isLast = false; !isLast && names.length <= RECOUNT_COUNTERS_MAX; ) {
    const page = await counters.page(namespace, prefix, names.at(-1) ?? '', PAGE_SIZE_MAX, request)
    if (isRejected(page)) return page
    for (const [name] of page) names.push(name)
    isLast = page.length < PAGE_SIZE_MAX
  }
  return names
}

async function fetchSnapshots(
  port: Port,
  namespace: string,
  names: readonly string[],
): Promise<readonly RecountInput[] | Rejected> {
  const snapshots: RecountInput[] = []
  for (let index = 0; index < names.length; index += PAGE_SIZE_MAX) {
    const page = names.slice(index, index + PAGE_SIZE_MAX)
    for (const key of COUNTER_MACHINE_KEYS) {
      const ownedNames = page.filter((name) => counterMachineKey(namespace, name) === key)
      if (ownedNames.length === 0) continue
      const reply = await port.submit(key, { kind: 'snapshot-counters', namespace, names: ownedNames }, null)
      if (isRejected(reply)) return reply
      const { snapshots: fetched, until } = reply as Extract<CounterReply, { snapshots: unknown }>
      for (const snapshot of fetched) snapshots.push({ ...snapshot, until })
    }
  }
  return snapshots
}

/**
 * Yields a server-sent event for each counter that differs from its recomputed value or cannot be verified,
 * then a final event with the totals.
 */
async function* recountEvents(
  port: Port,
  { parameters, query, aborted }: HttpRequest,
  snapshots: readonly RecountInput[],
  releaseSlot: () => void,
): AsyncGenerator<ServerSentEvent | null> {
  const counts = { equal: 0, different: 0, unverified: 0 }
  let id = 0
  try {
    const { sourceTopics: topics, environment } = port
    const source = topics?.find(parameters['namespace']!) ?? null
    const timeSlice = new TimeSlice(environment!)
    for await (const result of snapshots.length === 0 ? [] : recount(snapshots, source, topics, timeSlice)) {
      if (aborted.aborted) return
      if (result === null) {
        yield null
        continue
      }
      const outcome = outcomeOf(result)
      counts[outcome]++
      if (outcome !== 'equal' || query['name'] !== undefined)
        yield { id: `${id++}`, data: resultBody(result, outcome) }
    }
  } finally {
    releaseSlot()
  }
  yield { id: `${id}`, data: counts }
}

function outcomeOf({
  unverifiedReason,
  value,
  recounted,
}: RecountResult): 'equal' | 'different' | 'unverified' {
  if (unverifiedReason !== null) return 'unverified'
  return value === recounted ? 'equal' : 'different'
}

function resultBody(
  { name, value, recounted, sinceS, unverifiedReason }: RecountResult,
  outcome: string,
): object {
  return {
    name,
    outcome,
    value: String(value),
    ...(recounted === null ? {} : { recounted: String(recounted) }),
    ...(sinceS === null ? {} : { since_ms: sinceS * 1_000 }),
    ...(unverifiedReason === null ? {} : { reason: unverifiedReason }),
  }
}
