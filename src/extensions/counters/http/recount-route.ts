import { chunksOf } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { bindRoutes, defineRoute, type RequestOf } from '../../../endpoint/define-route.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import type { HttpRequest, HttpRoute } from '../../../endpoint/http-route.ts'
import { eventStream, string } from '../../../endpoint/json-schemas.ts'
import { eventStreamResponse, type ServerSentEvent } from '../../../endpoint/server-sent-events.ts'
import { counterMachineKey } from '../counter-name.ts'
import type { CounterPort, ReplyWith } from '../state/counter-command.ts'
import { type RecountInput, type RecountResult, recount } from '../worker/recount.ts'
import { CounterRouter } from './counter-router.ts'
import { namespaceAccess } from './counter-routes.ts'
import { COUNTER_NAME_SCHEMA, type NAMESPACE_PARAMETER } from './counter-schemas.ts'
import { counterNotFound, counterProblem, unwrap } from './problems.ts'
import { COUNTER_ROUTE_DOCS } from './route-docs.ts'

/** The query parameters that select which counters a recount verifies. */
const RECOUNT_QUERY = {
  name: { ...COUNTER_NAME_SCHEMA, description: 'Verify only this counter.' },
  prefix: string('Verify only counters whose name starts with this prefix.'),
} as const

/** The response of a counter recount: the verification results as server-sent events. */
const RECOUNT_STREAM_SCHEMA = eventStream(
  'Server-sent events: one for each counter whose stored value differs from its recomputed value or could not be verified, then one with the totals.',
)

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
export function recountRoute(port: CounterPort): HttpRoute {
  const running = new Map<string, HttpRequest>()
  const recountCounters = defineRoute('GET', '/v1/counter-namespaces/:namespace/recount', {
    ...namespaceAccess('read'),
    query: RECOUNT_QUERY,
    responseSchemas: { 200: RECOUNT_STREAM_SCHEMA },
    longPolls: true,
    async handle(request) {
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
      try {
        const snapshots = await selectCounters(port, request)
        return eventStreamResponse(recountEvents(port, request, snapshots, releaseSlot))
      } catch (error) {
        releaseSlot()
        throw error
      }
    },
  })
  return bindRoutes('Counters', COUNTER_ROUTE_DOCS, undefined, { recountCounters })[0]!
}

type RecountRequest = RequestOf<typeof NAMESPACE_PARAMETER, typeof RECOUNT_QUERY>

/** Returns snapshots of the counters selected by `name` or `prefix`. Ends the HTTP request on failure. */
async function selectCounters(port: CounterPort, request: RecountRequest): Promise<readonly RecountInput[]> {
  const { namespace } = request.parameters
  const { name } = request.query
  const names = name === undefined ? await listNames(new CounterRouter(port), request) : [name]
  if (names.length > RECOUNT_COUNTERS_MAX) {
    const detail = `a recount (verification of counter values) covers at most ${RECOUNT_COUNTERS_MAX} counters; select fewer with a prefix`
    failWith(counterProblem('bad-request', detail))
  }
  const snapshots = (await port.isUnused()) ? [] : await fetchSnapshots(port, namespace, names)
  return name !== undefined && snapshots.length === 0 ? failWith(counterNotFound(namespace, name)) : snapshots
}

/** Lists the counter names with a prefix. Stops at most one page beyond `RECOUNT_COUNTERS_MAX`. */
async function listNames(counters: CounterRouter, request: RecountRequest): Promise<readonly string[]> {
  const { namespace } = request.parameters
  const { prefix = '' } = request.query
  const names: string[] = []
  for (let isLast = false; !isLast && names.length <= RECOUNT_COUNTERS_MAX; ) {
    const page = unwrap(await counters.page(namespace, prefix, names.at(-1) ?? '', PAGE_SIZE_MAX, request))
    for (const [name] of page) names.push(name)
    isLast = page.length < PAGE_SIZE_MAX
  }
  return names
}

async function fetchSnapshots(port: CounterPort, namespace: string, names: readonly string[]) {
  const snapshots: RecountInput[] = []
  for (const page of chunksOf(names, PAGE_SIZE_MAX)) {
    for (const partition of port.allPartitions) {
      const ownedNames = page.filter(
        (name) => port.partitionOf(counterMachineKey(namespace, name)) === partition,
      )
      if (ownedNames.length === 0) continue
      const reply = await port.submit(
        partition,
        { kind: 'snapshot-counters', namespace, names: ownedNames },
        null,
      )
      const { snapshots: fetched, until } = unwrap(reply) as ReplyWith<'snapshots'>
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
  port: CounterPort,
  { parameters, query, aborted }: RecountRequest,
  snapshots: readonly RecountInput[],
  releaseSlot: () => void,
): AsyncGenerator<ServerSentEvent | null> {
  const counts: RecountTotalsEvent = { equal: 0, different: 0, unverified: 0 }
  let id = 0
  try {
    const { sourceTopics: topics, environment } = port
    const source = topics?.find(parameters.namespace) ?? null
    const timeSlice = new TimeSlice(environment!)
    for await (const result of snapshots.length === 0 ? [] : recount(snapshots, source, topics, timeSlice)) {
      if (aborted.aborted) return
      if (result === null) {
        yield null
        continue
      }
      const data = resultBody(result)
      counts[data.outcome]++
      if (data.outcome !== 'equal' || query.name !== undefined) yield { id: `${id++}`, data }
    }
  } finally {
    releaseSlot()
  }
  yield { id: `${id}`, data: counts }
}

function resultBody({ name, value, recounted, sinceS, unverifiedReason }: RecountResult) {
  const comparison = value === recounted ? 'equal' : 'different'
  const outcome: RecountOutcome = unverifiedReason === null ? comparison : 'unverified'
  return {
    name,
    outcome,
    value: String(value),
    ...(recounted === null ? {} : { recounted: String(recounted) }),
    ...(sinceS === null ? {} : { since_ms: sinceS * 1_000 }),
    ...(unverifiedReason === null ? {} : { reason: unverifiedReason }),
  }
}

type RecountOutcome = 'equal' | 'different' | 'unverified'

/** The server-sent event with the result of recomputing one counter from its history. */
export type RecountEvent = ReturnType<typeof resultBody>

/** The last server-sent event of a recount: the number of counters with each outcome. */
export type RecountTotalsEvent = Record<RecountOutcome, number>
