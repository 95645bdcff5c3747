import { ownershipFields } from '../../../security/model/owner.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import {
  conditionalGetResponse,
  parseVersionCondition,
  preconditionFailedResponse,
  versionedResponse,
} from '../../api/conditional-requests.ts'
import { type HttpRequest, type HttpResponse, type HttpRoute, jsonResponse } from '../../api/http-route.ts'
import { COUNTER_MACHINE_KEYS, validateCounterName } from '../counter-name.ts'
import type { CounterCommand, CounterQuery, CounterReply } from '../state/counter-command.ts'
import {
  type NamespaceSettings,
  parseNamespaceSettings,
  settingsPermissions,
} from '../state/settings/namespace-settings.ts'
import type { SettingsCommand, SettingsReply } from '../state/settings/settings-command.ts'
import { NAMESPACE_PARAMETER } from './counter-schemas.ts'
import { counterProblem, countersUnavailableProblem } from './problems.ts'
import { COUNTER_ROUTE_DOCS } from './route-docs.ts'
import { NAMESPACE_SETTINGS_SCHEMA } from './settings-schema.ts'

type Port = RoutePort<CounterCommand, CounterReply, CounterQuery>
type SuccessReply = Extract<SettingsReply, { revision: number }>

/**
 * The routing key of the state machine that orders changes to namespace settings. The other state machines
 * copy its settings.
 */
const PRIMARY_MACHINE_KEY = COUNTER_MACHINE_KEYS[0]!

/**
 * Returns the HTTP routes that read, replace and delete the settings of a counter namespace; see
 * docs/guides/counters.md.
 */
export function counterSettingsRoutes(port: Port): readonly HttpRoute[] {
  const route = {
    path: '/v1/counter-namespaces/:namespace',
    parameters: NAMESPACE_PARAMETER,
    group: 'Counters',
    requires: { operation: 'alter', type: 'counter', nameParameter: 'namespace' },
    isSelfValidating: true,
    isVersioned: true,
  } as const
  return [
    {
      method: 'GET',
      ...route,
      requires: { operation: 'describe', type: 'counter', nameParameter: 'namespace' },
      operation: 'getCounterSettings',
      ...COUNTER_ROUTE_DOCS.getCounterSettings,
      responseSchemas: { 200: NAMESPACE_SETTINGS_SCHEMA },
      handle: (request) => getSettings(port, request),
    },
    {
      method: 'PUT',
      ...route,
      operation: 'putCounterSettings',
      ...COUNTER_ROUTE_DOCS.putCounterSettings,
      body: NAMESPACE_SETTINGS_SCHEMA,
      responseSchemas: { 200: NAMESPACE_SETTINGS_SCHEMA, 201: NAMESPACE_SETTINGS_SCHEMA },
      handle(request) {
        const settings = parseNamespaceSettings(request.body)
        if (typeof settings === 'string') return counterProblem('bad-request', settings)
        return updateSettings(port, request, settings, ({ before, revision }) =>
          versionedResponse(before === null ? 201 : 200, settings, revision),
        )
      },
    },
    {
      method: 'DELETE',
      ...route,
      operation: 'deleteCounterSettings',
      ...COUNTER_ROUTE_DOCS.deleteCounterSettings,
      responseSchemas: { 200: NAMESPACE_SETTINGS_SCHEMA },
      handle: (request) =>
        updateSettings(port, request, null, ({ before }) =>
          before === null ? settingsNotFound(request) : jsonResponse(200, before.config),
        ),
    },
  ]
}

function settingsNotFound({ parameters }: HttpRequest): HttpResponse {
  return counterProblem('not-found', `counter namespace ${parameters['namespace']} has no settings`)
}

async function getSettings(port: Port, request: HttpRequest): Promise<HttpResponse> {
  const namespace = request.parameters['namespace']!
  const error = validateCounterName(namespace)
  if (error !== null) return counterProblem('bad-request', error)
  if (await port.isUnused()) return settingsNotFound(request)
  const reply = await port.submit(PRIMARY_MACHINE_KEY, { kind: 'settings', namespace }, request)
  if (isRejected(reply)) return countersUnavailableProblem(reply)
  const { before, denial } = settingsReplyOf(reply) as SuccessReply
  if (before === null) return settingsNotFound(request)
  const body = { ...before.config, ...ownershipFields(before.owner, denial) }
  // The ETag covers the settings, but not whether expiry is paused.
  return denial === undefined
    ? conditionalGetResponse(request, body, before.revision)
    : versionedResponse(200, body, before.revision)
}

/**
 * Commits a change of namespace settings on the first partition, then copies it to the others. A null
 * `config` deletes the settings.
 */
async function updateSettings(
  port: Port,
  request: HttpRequest,
  config: NamespaceSettings | null,
  respond: (reply: SuccessReply) => HttpResponse,
): Promise<HttpResponse> {
  const namespace = request.parameters['namespace']!
  const error = validateCounterName(namespace)
  if (error !== null) return counterProblem('bad-request', error)
  if (config === null && (await port.isUnused())) return settingsNotFound(request)
  const owner = config === null ? undefined : port.authorize(request, settingsPermissions(namespace, config))
  const command: SettingsCommand = {
    kind: 'configure',
    namespace,
    config,
    owner,
    ...parseVersionCondition(request),
  }
  const reply = await port.submit(PRIMARY_MACHINE_KEY, command, request)
  if (isRejected(reply)) return countersUnavailableProblem(reply)
  const result = settingsReplyOf(reply)
  if ('versionConflict' in result) return preconditionFailedResponse(result.versionConflict)
  if ('limitExceeded' in result)
    return counterProblem('too-many-namespaces', `${result.limitExceeded}: delete unused namespace settings`)
  const { revision } = result
  // The change is already committed, so propagate it even if the client's fencing token has become stale.
  const { fence: _, ...unfenced } = request
  const adopted = await Promise.all(
    COUNTER_MACHINE_KEYS.slice(1).map((key) =>
      port.submit(key, { kind: 'adopt', namespace, config, owner, revision }, unfenced),
    ),
  )
  const isAdoptedByAll = adopted.every(
    (adoption) => !isRejected(adoption) && (settingsReplyOf(adoption) as SuccessReply).revision === revision,
  )
  if (isAdoptedByAll) return respond(result)
  return counterProblem(
    'not-ready',
    'the counter namespace settings were saved, but have not reached every partition that stores counters yet; the broker keeps retrying, and you can send the request again to confirm',
  )
}

function settingsReplyOf(reply: CounterReply): SettingsReply {
  return (reply as { readonly settings: SettingsReply }).settings
}
