import { eventsAnswer, type HttpEvent } from '../../../base/http-events.ts'
import type { HttpAnswer, HttpRequest, HttpRoute } from '../../../base/http-route.ts'
import { Turn } from '../../../base/turn.ts'
import { isRefused, type Refused } from '../../../machine/answers.ts'
import type { RoutePort } from '../../../machine/system/system.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../counter-command.ts'
import { MACHINE_KEYS, machineKeyOf, nameFault } from '../counter-name.ts'
import { Counters } from '../counters.ts'
import { notFound, problem, refusedProblem } from '../problem.ts'
import { DOCS } from '../route-docs.ts'
import { NAMESPACE_PARAMETER } from '../shapes.ts'
import { type DatedAccount, type Recounted, recount } from './recount.ts'
import { RECOUNT_QUERY, RECOUNTED } from './shapes.ts'

type Port = RoutePort<CounterCommand, CounterReply, CounterQuery>

/** The most counters that are counted again at a time. */
const RECOUNT_MAX = 100_000
/** The most users whose recounts run at the same time. Each recount reads whole topics. */
const USERS_MAX = 4
/** The most names that a page has. */
const PAGE_MAX = 1_000

/** The HTTP route that counts the counters of a namespace again; see docs/guides/counters.md. */
export function recountRoute(port: Port): HttpRoute {
  const running = new Map<string, HttpRequest>()
  return {
    method: 'GET',
    path: '/v1/counter-namespaces/:namespace/recount',
    needs: { operation: 'read', type: 'counter', by: 'namespace' },
    waits: true,
    readsItself: true,
    group: 'Counters',
    operation: 'recountCounters',
    ...DOCS.recountCounters,
    parameters: NAMESPACE_PARAMETER,
    query: RECOUNT_QUERY,
    answers: { 200: RECOUNTED },
    async handle(request) {
      const { namespace } = request.parameters as { namespace: string }
      const { name, prefix = '' } = request.query
      const fault = nameFault(namespace, name)
      if (fault !== null) return problem('bad-request', fault)
      const user = request.principal.name
      if (running.has(user) || running.size === USERS_MAX)
        return problem(
          'not-ready',
          `another recount (verification of counter values) is running: a broker runs one per user, and ${USERS_MAX} in total; try again when it has finished`,
        )
      running.set(user, request)
      const end = (): void => {
        if (running.get(user) === request) running.delete(user)
      }
      request.aborted.addEventListener('abort', end)
      const begun = await begin(port, namespace, name, prefix, request).catch((error: unknown) => {
        end()
        throw error
      })
      if (!('status' in begun)) return eventsAnswer(eventsOf(port, request, begun, end))
      end()
      return begun
    },
  }
}

/** The accounts of the counters that are meant, or the answer where there are none to be had. */
async function begin(
  port: Port,
  namespace: string,
  name: string | undefined,
  prefix: string,
  request: HttpRequest,
): Promise<readonly DatedAccount[] | HttpAnswer> {
  const names = name === undefined ? await namesIn(new Counters(port), namespace, prefix, request) : [name]
  if ('refused' in names) return refusedProblem(names)
  if (names.length > RECOUNT_MAX)
    return problem(
      'bad-request',
      `a recount (verification of counter values) covers at most ${RECOUNT_MAX} counters; select fewer with a prefix`,
    )
  const accounts = (await port.isUnused()) ? [] : await accountsOf(port, namespace, names)
  if ('refused' in accounts) return refusedProblem(accounts)
  if (name !== undefined && accounts.length === 0) return notFound(namespace, name)
  return accounts
}

/** The names of a namespace, and at most a page more than are counted again. */
async function namesIn(
  counters: Counters,
  namespace: string,
  prefix: string,
  request: HttpRequest,
): Promise<readonly string[] | Refused> {
  const names: string[] = []
  for (let isLast = false; !isLast && names.length <= RECOUNT_MAX; ) {
    const page = await counters.page(namespace, prefix, names.at(-1) ?? '', PAGE_MAX, request)
    if (isRefused(page)) return page
    for (const [name] of page) names.push(name)
    isLast = page.length < PAGE_MAX
  }
  return names
}

async function accountsOf(
  port: Port,
  namespace: string,
  names: readonly string[],
): Promise<readonly DatedAccount[] | Refused> {
  const accounts: DatedAccount[] = []
  for (let at = 0; at < names.length; at += PAGE_MAX) {
    const page = names.slice(at, at + PAGE_MAX)
    for (const key of MACHINE_KEYS) {
      const own = page.filter((name) => machineKeyOf(namespace, name) === key)
      if (own.length === 0) continue
      const reply = await port.submit(key, { kind: 'account', namespace, names: own }, null)
      if (isRefused(reply)) return reply
      const { accounts: some, until } = reply as Extract<CounterReply, { accounts: unknown }>
      for (const account of some) accounts.push({ ...account, until })
    }
  }
  return accounts
}

/** Tells of counters that are not as they should be, or could not be seen, and at last how many there were. */
async function* eventsOf(
  port: Port,
  { parameters, query, aborted }: HttpRequest,
  accounts: readonly DatedAccount[],
  end: () => void,
): AsyncGenerator<HttpEvent | null> {
  const counts = { equal: 0, different: 0, unverified: 0 }
  let id = 0
  try {
    const { sourceTopics: topics, environment } = port
    const source = topics?.find(parameters['namespace']!) ?? null
    const turn = new Turn(environment!)
    for await (const one of accounts.length === 0 ? [] : recount(accounts, source, topics, turn)) {
      if (aborted.aborted) return
      if (one === null) {
        yield null
        continue
      }
      const outcome = outcomeOf(one)
      counts[outcome]++
      if (outcome !== 'equal' || query['name'] !== undefined)
        yield { id: `${id++}`, data: bodyOf(one, outcome) }
    }
  } finally {
    end()
  }
  yield { id: `${id}`, data: counts }
}

function outcomeOf({ unseen, value, recounted }: Recounted): 'equal' | 'different' | 'unverified' {
  if (unseen !== null) return 'unverified'
  return value === recounted ? 'equal' : 'different'
}

function bodyOf({ name, value, recounted, sinceS, unseen }: Recounted, outcome: string): object {
  return {
    name,
    outcome,
    value: String(value),
    ...(recounted === null ? {} : { recounted: String(recounted) }),
    ...(sinceS === null ? {} : { since_ms: sinceS * 1_000 }),
    ...(unseen === null ? {} : { reason: unseen }),
  }
}
