import { chunksOf, findDuplicates } from '../../../base/collections.ts'
import { type ApiError, apiError, invalidRequest } from '../../../protocol/error-codes.ts'
import type { AlterConfigsResponseResponse } from '../../../protocol/generated/index.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { ConfigAlteration, ConfigOperation, ItemOutcome } from '../../metadata/metadata-command.ts'
import type { ConfigResource } from '../../metadata/metadata-event.ts'
import type { Handler, RequestContext } from '../../net/handler.ts'
import { isDeadLetterConfig } from '../../options/dead-letter-options.ts'
import { truncateForMessage } from '../truncate-for-message.ts'
import { controllerResult, TIMED_OUT } from './controller-outcome.ts'
import { CONFIG_RESOURCE } from './describe-configs.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { CONFIG_CHANGES_PER_RESOURCE_MAX, REQUESTED_RESOURCES_MAX } from './request-limits.ts'

/** The config operations, indexed by their Kafka protocol code. */
const OPERATIONS: readonly ConfigOperation[] = ['set', 'delete', 'append', 'subtract']

/** The maximum number of resources altered by one metadata command. */
const ALTERATIONS_PER_COMMAND = 500

/** One resource of an AlterConfigs or IncrementalAlterConfigs request. */
interface RequestedResource {
  readonly resourceType: number
  readonly resourceName: string
  /** The config changes, or null if the request contains an unknown operation code. */
  readonly changes: ConfigAlteration['changes'] | null
  readonly replace: boolean
}

const RESOURCE_BY_TYPE: ReadonlyMap<number, ConfigResource> = new Map([
  [CONFIG_RESOURCE.topic, 'topic'],
  [CONFIG_RESOURCE.broker, 'broker'],
  [CONFIG_RESOURCE.group, 'group'],
  [CONFIG_RESOURCE.clientMetrics, 'client-metrics'],
])

/** Handles AlterConfigs, which replaces all configs of a resource with those in the request (C12). */
export function alterConfigsHandler(ports: AdminPorts): Handler<'AlterConfigs'> {
  return async ({ resources, validateOnly }, context) => {
    const requested = resources.map(({ resourceType, resourceName, configs }) => ({
      resourceType,
      resourceName,
      changes: configs.map(({ name, value }) => ({ name, value, operation: 'set' as const })),
      replace: true,
    }))
    return { throttleTimeMs: 0, responses: await alterResources(ports, requested, validateOnly, context) }
  }
}

/** Handles IncrementalAlterConfigs, which sets, deletes or edits individual configs (C12, KIP-339). */
export function incrementalAlterConfigsHandler(ports: AdminPorts): Handler<'IncrementalAlterConfigs'> {
  return async ({ resources, validateOnly }, context) => {
    const requested = resources.map(({ resourceType, resourceName, configs }): RequestedResource => {
      const changes = configs.flatMap(({ name, value, configOperation }) => {
        const operation = OPERATIONS[configOperation]
        return operation === undefined ? [] : [{ name, value, operation }]
      })
      const hasOnlyKnownOperations = changes.length === configs.length
      return { resourceType, resourceName, changes: hasOnlyKnownOperations ? changes : null, replace: false }
    })
    return { throttleTimeMs: 0, responses: await alterResources(ports, requested, validateOnly, context) }
  }
}

/**
 * Applies config changes and resolves to one result per resource, in request order. Duplicate resources are
 * rejected.
 */
async function alterResources(
  ports: AdminPorts,
  requested: readonly RequestedResource[],
  validateOnly: boolean,
  context: RequestContext,
): Promise<AlterConfigsResponseResponse[]> {
  if (requested.length > REQUESTED_RESOURCES_MAX) {
    const message = `A request can alter the configs of at most ${REQUESTED_RESOURCES_MAX} resources`
    return requested.map((resource) => resultOf(resource, apiError('POLICY_VIOLATION', message)))
  }
  const duplicates = findDuplicates(requested.map(keyOf))
  const outcomes: (ApiError | null)[] = requested.map((resource) =>
    duplicates.has(keyOf(resource))
      ? invalidRequest('The resource appears more than once in the request to alter configs')
      : validateResource(ports, resource),
  )
  for (const [position, resource] of requested.entries())
    outcomes[position] ??= await validateCertificateChanges(ports, resource)
  const results = await submitValidAlterations(outcomes, async (positions) => {
    const alterations = positions.map((position) => alterationOf(ports, requested[position]!, context))
    if (!validateOnly && !(await ports.prepareAlterations(alterations))) return TIMED_OUT
    return ports.metadata.submit({ kind: 'alter-configs', alterations, validateOnly })
  })
  return requested.map((resource, position) => resultOf(resource, results[position]!))
}

/**
 * Submits, in chunks, the config or quota changes whose entry in `errors` is null. `submit` receives their
 * positions. Resolves to the results of all entries.
 */
export async function submitValidAlterations(
  errors: readonly (ApiError | null)[],
  submit: (positions: number[]) => Promise<{ readonly alterations: readonly ItemOutcome[] } | Rejected>,
): Promise<ApiError[]> {
  const results = [...errors]
  const validPositions = errors.flatMap((error, position) => (error === null ? [position] : []))
  for (const positions of chunksOf(validPositions, ALTERATIONS_PER_COMMAND)) {
    const outcome = await submit(positions)
    for (const [index, position] of positions.entries())
      results[position] = controllerResult('rejected' in outcome ? outcome : outcome.alterations[index]!)
  }
  return results as ApiError[]
}

function resultOf({ resourceType, resourceName }: RequestedResource, error: ApiError) {
  return { ...error, resourceType, resourceName }
}

function keyOf({ resourceType, resourceName }: RequestedResource): string {
  return `${resourceType}:${resourceName}`
}

/**
 * Returns the outcome for a resource that can be decided locally, or null if its changes must go to the
 * controller.
 */
function validateResource(ports: AdminPorts, resource: RequestedResource): ApiError | null {
  const { resourceType, changes, replace } = resource
  if (resourceType === CONFIG_RESOURCE.logger && !replace) return loggerChangeOutcome(ports, resource)
  if (!RESOURCE_BY_TYPE.has(resourceType))
    return invalidRequest(`Cannot alter configs of unknown resource type ${resourceType}`)
  if (changes === null) return invalidRequest('Unknown config operation: use SET, DELETE, APPEND or SUBTRACT')
  return changes.length > CONFIG_CHANGES_PER_RESOURCE_MAX
    ? invalidRequest(`A request can alter at most ${CONFIG_CHANGES_PER_RESOURCE_MAX} configs per resource`)
    : null
}

/**
 * Resolves to an error if the changes configure TLS certificates that this broker cannot use, or else to
 * null. Only changes to this broker's own configs are checked, because the certificate files are local.
 */
async function validateCertificateChanges(
  { metadata, validateCertificates }: AdminPorts,
  { resourceType, resourceName, changes, replace }: RequestedResource,
): Promise<ApiError | null> {
  const { nodeId, dynamicConfigs } = metadata.image
  if (resourceType !== CONFIG_RESOURCE.broker || resourceName !== String(nodeId)) return null
  const configs = new Map(replace ? [] : dynamicConfigs.broker)
  const updatedNames: string[] = []
  for (const { name, operation, value } of changes ?? [])
    if (operation === 'delete') configs.delete(name)
    else if (operation === 'set' && value !== null) {
      configs.set(name, value)
      updatedNames.push(name)
    }
  const error = await validateCertificates(configs, updatedNames)
  return error === null ? null : invalidRequest(error)
}

/**
 * Returns the outcome of a request to change log levels. Every change is rejected, because levels are fixed
 * at startup.
 */
function loggerChangeOutcome(
  { metadata, logLevels }: AdminPorts,
  { resourceName, changes }: RequestedResource,
): ApiError {
  if (resourceName !== String(metadata.image.nodeId))
    return invalidRequest(
      `The request is for broker ${truncateForMessage(resourceName)}, but was sent to broker ${metadata.image.nodeId}`,
    )
  if (changes === null || changes.some(({ operation }) => operation === 'append' || operation === 'subtract'))
    return invalidRequest('Log levels support only the SET and DELETE operations')
  const currentLevels = logLevels()
  const unknown = changes.find(({ name }) => !currentLevels.has(name))
  if (unknown !== undefined)
    return apiError('INVALID_CONFIG', `Logger ${truncateForMessage(unknown.name)} does not exist`)
  return changes.length === 0
    ? apiError('NONE')
    : invalidRequest('Log levels can only be set at broker startup')
}

function alterationOf(
  ports: AdminPorts,
  requested: RequestedResource,
  { connection }: RequestContext,
): ConfigAlteration {
  const { resourceType, resourceName: name, changes, replace } = requested
  const alteration = { resource: RESOURCE_BY_TYPE.get(resourceType)!, name, replace, changes: changes ?? [] }
  const owner =
    alteration.resource === 'group' && alteration.changes.some((change) => isDeadLetterConfig(change.name))
      ? ports.groupOwnerOf?.(connection)
      : ports.ownerOf?.(connection, name, alteration.changes)
  return owner === undefined ? alteration : { ...alteration, owner }
}
