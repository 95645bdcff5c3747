import { parseVersionCondition, preconditionFailedResponse } from '../../../endpoint/conditional-requests.ts'
import { bindRoutes, type RequestOf } from '../../../endpoint/define-route.ts'
import { failWith } from '../../../endpoint/http-problem.ts'
import type { HttpRoute } from '../../../endpoint/http-route.ts'
import { documentedAs } from '../../../endpoint/json-schemas.ts'
import { ownershipFields } from '../../../model/security/owner.ts'
import { isRejected } from '../../../state-machine/pending-requests.ts'
import { defineCrudRoutes } from '../../../state-machine/service/requests/crud-routes.ts'
import type { CounterPort, CounterReply } from '../state/counter-command.ts'
import {
  NAMESPACE_SETTINGS_SCHEMA,
  type NamespaceSettings,
  parseNamespaceSettings,
  settingsPermissions,
} from '../state/settings/namespace-settings.ts'
import type { SettingsReply } from '../state/settings/settings-command.ts'
import { namespaceAccess } from './counter-routes.ts'
import type { NAMESPACE_PARAMETER } from './counter-schemas.ts'
import { counterProblem, unwrap } from './problems.ts'
import { COUNTER_ROUTE_DOCS } from './route-docs.ts'

type SuccessReply = Extract<SettingsReply, { revision: number }>

/** The partition that orders changes to namespace settings. The others copy its settings. */
const PRIMARY_PARTITION = 0

/**
 * Returns the HTTP routes that read, replace and delete the settings of a counter namespace; see
 * docs/guides/counters.md.
 */
export function counterSettingsRoutes(port: CounterPort): readonly HttpRoute[] {
  return bindRoutes('Counters', COUNTER_ROUTE_DOCS, port, {
    getCounterSettings: crud.get,
    putCounterSettings: crud.put,
    // The `delete` permission is for counters. Removing settings only alters the namespace.
    deleteCounterSettings: { ...crud.delete, ...namespaceAccess('alter') },
  })
}

const crud = defineCrudRoutes('/v1/counter-namespaces/:namespace', {
  access: namespaceAccess,
  body: documentedAs(
    { ...NAMESPACE_SETTINGS_SCHEMA, additionalProperties: false },
    NAMESPACE_SETTINGS_SCHEMA,
  ),
  schema: NAMESPACE_SETTINGS_SCHEMA,
  async read(request, port: CounterPort) {
    const { namespace } = request.parameters
    if (await port.isUnused()) failNotFound(namespace)
    const reply = unwrap(await port.submit(PRIMARY_PARTITION, { kind: 'settings', namespace }, request))
    const { before, denial } = settingsReplyOf(reply) as SuccessReply
    if (before === null) failNotFound(namespace)
    const json = { ...before.config, ...ownershipFields(before.owner, denial) }
    // The ETag covers the settings, but not whether expiry is paused.
    return { json, version: before.revision, isAlwaysSent: denial !== undefined }
  },
  async save(request, port) {
    const settings = parseNamespaceSettings(request.body)
    if (typeof settings === 'string') failWith(counterProblem('bad-request', settings))
    const { before, revision } = await updateSettings(port, request, settings)
    return { json: settings, version: revision, isNew: before === null }
  },
  async remove(request, port) {
    const { before } = await updateSettings(port, request, null)
    return before?.config ?? failNotFound(request.parameters.namespace)
  },
})

function failNotFound(namespace: string): never {
  failWith(counterProblem('not-found', `counter namespace ${namespace} has no settings`))
}

/**
 * Commits a change of namespace settings on the first partition, then copies it to the others. A null
 * `config` deletes the settings.
 */
async function updateSettings(
  port: CounterPort,
  request: RequestOf<typeof NAMESPACE_PARAMETER>,
  config: NamespaceSettings | null,
): Promise<SuccessReply> {
  const { namespace } = request.parameters
  if (config === null && (await port.isUnused())) failNotFound(namespace)
  const owner = config === null ? undefined : port.authorize(request, settingsPermissions(namespace, config))
  const command = { kind: 'configure', namespace, config, owner, ...parseVersionCondition(request) } as const
  const result = settingsReplyOf(unwrap(await port.submit(PRIMARY_PARTITION, command, request)))
  if ('versionConflict' in result) failWith(preconditionFailedResponse(result.versionConflict))
  if ('limitExceeded' in result)
    failWith(
      counterProblem('too-many-namespaces', `${result.limitExceeded}: delete unused namespace settings`),
    )
  const { revision } = result
  // The change is already committed, so propagate it even if the client's fencing token has become stale.
  const { fence: _, ...unfenced } = request
  const adopted = await Promise.all(
    port.allPartitions
      .slice(1)
      .map((key) => port.submit(key, { kind: 'adopt', namespace, config, owner, revision }, unfenced)),
  )
  const isAdoptedByAll = adopted.every(
    (adoption) => !isRejected(adoption) && (settingsReplyOf(adoption) as SuccessReply).revision === revision,
  )
  if (isAdoptedByAll) return result
  failWith(
    counterProblem(
      'not-ready',
      'the counter namespace settings were saved, but have not reached every partition that stores counters yet; the broker keeps retrying, and you can send the request again to confirm',
    ),
  )
}

function settingsReplyOf(reply: CounterReply): SettingsReply {
  return (reply as { readonly settings: SettingsReply }).settings
}
