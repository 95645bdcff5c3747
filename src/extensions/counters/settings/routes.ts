import { type HttpAnswer, type HttpRequest, type HttpRoute, jsonAnswer } from '../../../base/http-route.ts'
import { changedProblem, conditionOf, shownAnswer, versionedAnswer } from '../../../base/http-version.ts'
import { ownershipFields } from '../../../base/owner.ts'
import { isRefused } from '../../../machine/answers.ts'
import type { RoutePort } from '../../../machine/system/system.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../counter-command.ts'
import { MACHINE_KEYS, nameFault } from '../counter-name.ts'
import { problem, refusedProblem } from '../problem.ts'
import { DOCS } from '../route-docs.ts'
import { NAMESPACE_PARAMETER } from '../shapes.ts'
import { readSettings, rightsOfSettings, type Settings } from './settings.ts'
import type { SettingsCommand, SettingsReply } from './settings-command.ts'
import { SETTINGS } from './shapes.ts'

type Port = RoutePort<CounterCommand, CounterReply, CounterQuery>
type Kept = Extract<SettingsReply, { revision: number }>

/** The machine that decides about settings, before all others keep them. */
const FIRST = MACHINE_KEYS[0]!

/** The HTTP routes of the settings that a namespace has; see docs/guides/counters.md. */
export function settingsRoutes(port: Port): readonly HttpRoute[] {
  const route = {
    path: '/v1/counter-namespaces/:namespace',
    parameters: NAMESPACE_PARAMETER,
    group: 'Counters',
    needs: { operation: 'alter', type: 'counter', by: 'namespace' },
    readsItself: true,
    isVersioned: true,
  } as const
  return [
    {
      method: 'GET',
      ...route,
      needs: { operation: 'describe', type: 'counter', by: 'namespace' },
      operation: 'getCounterSettings',
      ...DOCS.getCounterSettings,
      answers: { 200: SETTINGS },
      handle: (request) => show(port, request),
    },
    {
      method: 'PUT',
      ...route,
      operation: 'putCounterSettings',
      ...DOCS.putCounterSettings,
      body: SETTINGS,
      answers: { 200: SETTINGS, 201: SETTINGS },
      handle(request) {
        const settings = readSettings(request.body)
        if (typeof settings === 'string') return problem('bad-request', settings)
        return change(port, request, settings, ({ before, revision }) =>
          versionedAnswer(before === null ? 201 : 200, settings, revision),
        )
      },
    },
    {
      method: 'DELETE',
      ...route,
      operation: 'deleteCounterSettings',
      ...DOCS.deleteCounterSettings,
      answers: { 200: SETTINGS },
      handle: (request) =>
        change(port, request, null, ({ before }) =>
          before === null ? notFound(request) : jsonAnswer(200, before.given),
        ),
    },
  ]
}

function notFound({ parameters }: HttpRequest): HttpAnswer {
  return problem('not-found', `counter namespace ${parameters['namespace']} has no settings`)
}

async function show(port: Port, request: HttpRequest): Promise<HttpAnswer> {
  const namespace = request.parameters['namespace']!
  const fault = nameFault(namespace)
  if (fault !== null) return problem('bad-request', fault)
  if (await port.isUnused()) return notFound(request)
  const reply = await port.submit(FIRST, { kind: 'settings', namespace }, request)
  if (isRefused(reply)) return refusedProblem(reply)
  const { before, denial } = settingsOf(reply) as Kept
  if (before === null) return notFound(request)
  const body = { ...before.given, ...ownershipFields(before.owner, denial) }
  // The ETag covers the settings, but not whether expiry is paused.
  return denial === undefined
    ? shownAnswer(request, body, before.revision)
    : versionedAnswer(200, body, before.revision)
}

/** Has one machine decide about a change, and the others follow it. */
async function change(
  port: Port,
  request: HttpRequest,
  given: Settings | null,
  answer: (kept: Kept) => HttpAnswer,
): Promise<HttpAnswer> {
  const namespace = request.parameters['namespace']!
  const fault = nameFault(namespace)
  if (fault !== null) return problem('bad-request', fault)
  if (given === null && (await port.isUnused())) return notFound(request)
  const owner = given === null ? undefined : port.authorize(request, rightsOfSettings(namespace, given))
  const command: SettingsCommand = { kind: 'configure', namespace, given, owner, ...conditionOf(request) }
  const reply = await port.submit(FIRST, command, request)
  if (isRefused(reply)) return refusedProblem(reply)
  const decided = settingsOf(reply)
  if ('changed' in decided) return changedProblem(decided.changed)
  if ('tooMany' in decided)
    return problem('too-many-namespaces', `${decided.tooMany}: delete unused namespace settings`)
  const { revision } = decided
  // It is decided, whoever has the lock by now.
  const { fence: _, ...unfenced } = request
  const adopted = await Promise.all(
    MACHINE_KEYS.slice(1).map((key) =>
      port.submit(key, { kind: 'adopt', namespace, given, owner, revision }, unfenced),
    ),
  )
  const isKept = adopted.every((one) => !isRefused(one) && (settingsOf(one) as Kept).revision === revision)
  if (isKept) return answer(decided)
  return problem(
    'not-ready',
    'the counter namespace settings were saved, but have not reached every partition that stores counters yet; the broker keeps retrying, and you can send the request again to confirm',
  )
}

function settingsOf(reply: CounterReply): SettingsReply {
  return (reply as { readonly settings: SettingsReply }).settings
}
