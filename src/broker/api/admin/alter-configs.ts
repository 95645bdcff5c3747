import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { AlterConfigsResponseResponse } from '../../../protocol/generated/index.ts'
import type { ConfigAlteration, ConfigOperation, ItemOutcome } from '../../metadata/metadata-command.ts'
import type { ConfigResource } from '../../metadata/metadata-event.ts'
import type { Handler, RequestContext } from '../../net/handler.ts'
import { quoted } from '../quoted.ts'
import { CONFIG_RESOURCE } from './describe-configs.ts'
import type { AdminPorts } from './ports.ts'
import { refusalCode, TIMED_OUT } from './refusal-codes.ts'
import { CHANGES_MAX, RESOURCES_NAMED_MAX } from './request-limits.ts'
import { repeated } from './topic-results.ts'

/** Kafka's numbers of what is done to a config, as positions. */
const OPERATIONS: readonly ConfigOperation[] = ['set', 'delete', 'append', 'subtract']

/** Alterations that one command of the metadata takes. */
const ALTERATIONS_PER_COMMAND = 500

/** One resource of a request, of either API. */
interface WantedResource {
  readonly resourceType: number
  readonly resourceName: string
  /** null: an operation that there is none of. */
  readonly changes: ConfigAlteration['changes'] | null
  readonly replace: boolean
}

const RESOURCE_OF: ReadonlyMap<number, ConfigResource> = new Map([
  [CONFIG_RESOURCE.topic, 'topic'],
  [CONFIG_RESOURCE.broker, 'broker'],
  [CONFIG_RESOURCE.group, 'group'],
  [CONFIG_RESOURCE.clientMetrics, 'client-metrics'],
])

/** AlterConfigs: replaces all configs of a resource by those that the request names (C12). */
export function alterConfigsHandler(ports: AdminPorts): Handler<'AlterConfigs'> {
  return async ({ resources, validateOnly }, context) => {
    const wanted = resources.map(({ resourceType, resourceName, configs }) => ({
      resourceType,
      resourceName,
      changes: configs.map(({ name, value }) => ({ name, value, operation: 'set' as const })),
      replace: true,
    }))
    return { throttleTimeMs: 0, responses: await altered(ports, wanted, validateOnly, context) }
  }
}

/** IncrementalAlterConfigs: sets, drops and edits single configs (C12, KIP-339). */
export function incrementalAlterConfigsHandler(ports: AdminPorts): Handler<'IncrementalAlterConfigs'> {
  return async ({ resources, validateOnly }, context) => {
    const wanted = resources.map(({ resourceType, resourceName, configs }): WantedResource => {
      const changes = configs.flatMap(({ name, value, configOperation }) => {
        const operation = OPERATIONS[configOperation]
        return operation === undefined ? [] : [{ name, value, operation }]
      })
      const isKnown = changes.length === configs.length
      return { resourceType, resourceName, changes: isKnown ? changes : null, replace: false }
    })
    return { throttleTimeMs: 0, responses: await altered(ports, wanted, validateOnly, context) }
  }
}

/** Every resource of the request is answered, in its order; those that are named twice are not touched. */
async function altered(
  ports: AdminPorts,
  wanted: readonly WantedResource[],
  validateOnly: boolean,
  context: RequestContext,
): Promise<AlterConfigsResponseResponse[]> {
  if (wanted.length > RESOURCES_NAMED_MAX) {
    const errorMessage = `A request can alter the configs of at most ${RESOURCES_NAMED_MAX} resources`
    return wanted.map(({ resourceType, resourceName }) => ({
      errorCode: ERROR_CODES.POLICY_VIOLATION,
      errorMessage,
      resourceType,
      resourceName,
    }))
  }
  const twice = repeated(wanted.map(keyOf))
  const outcomes: (ItemOutcome | null)[] = wanted.map((resource) =>
    twice.has(keyOf(resource))
      ? invalid('The resource appears more than once in the request to alter configs')
      : refusalOf(ports, resource),
  )
  for (const [position, resource] of wanted.entries())
    outcomes[position] ??= await certificatesRefusal(ports, resource)
  const open = outcomes.flatMap((outcome, position) => (outcome === null ? [position] : []))
  for (let from = 0; from < open.length; from += ALTERATIONS_PER_COMMAND) {
    const positions = open.slice(from, from + ALTERATIONS_PER_COMMAND)
    const owner = ports.ownerOf?.(context.connection)
    const alterations = positions.map((position) => alterationOf(wanted[position]!, owner))
    const isPrepared = validateOnly || (await ports.prepareAlterations(alterations))
    const outcome = isPrepared
      ? await ports.metadata.submit({ kind: 'alter-configs', alterations, validateOnly })
      : TIMED_OUT
    for (const [index, position] of positions.entries())
      outcomes[position] =
        'refused' in outcome
          ? { errorCode: refusalCode(outcome.refused), message: null }
          : outcome.alterations[index]!
  }
  return wanted.map(({ resourceType, resourceName }, position) => ({
    errorCode: outcomes[position]!.errorCode,
    errorMessage: outcomes[position]!.message,
    resourceType,
    resourceName,
  }))
}

function keyOf({ resourceType, resourceName }: WantedResource): string {
  return `${resourceType}:${resourceName}`
}

/** Why a resource is refused without asking the metadata, or null. */
function refusalOf(ports: AdminPorts, resource: WantedResource): ItemOutcome | null {
  const { resourceType, changes, replace } = resource
  if (resourceType === CONFIG_RESOURCE.logger && !replace) return loggerRefusal(ports, resource)
  if (!RESOURCE_OF.has(resourceType))
    return invalid(`Cannot alter configs of unknown resource type ${resourceType}`)
  if (changes === null) return invalid('Unknown config operation: use SET, DELETE, APPEND or SUBTRACT')
  return changes.length > CHANGES_MAX
    ? invalid(`A request can alter at most ${CHANGES_MAX} configs per resource`)
    : null
}

/** The refusal of certificates that this broker could not use, or null. Only the one that they are for has their files. */
async function certificatesRefusal(
  { metadata, certificatesFault }: AdminPorts,
  { resourceType, resourceName, changes, replace }: WantedResource,
): Promise<ItemOutcome | null> {
  const { nodeId, dynamicConfigs } = metadata.image
  if (resourceType !== CONFIG_RESOURCE.broker || resourceName !== String(nodeId)) return null
  const configs = new Map(replace ? [] : dynamicConfigs.broker)
  const given: string[] = []
  for (const { name, operation, value } of changes ?? [])
    if (operation === 'delete') configs.delete(name)
    else if (operation === 'set' && value !== null) {
      configs.set(name, value)
      given.push(name)
    }
  const fault = await certificatesFault(configs, given)
  return fault === null ? null : invalid(fault)
}

/** The levels of loggers are set when the broker starts. */
function loggerRefusal(
  { metadata, loggers }: AdminPorts,
  { resourceName, changes }: WantedResource,
): ItemOutcome {
  if (resourceName !== String(metadata.image.nodeId))
    return invalid(
      `The request is for broker ${quoted(resourceName)}, but was sent to broker ${metadata.image.nodeId}`,
    )
  if (changes === null || changes.some(({ operation }) => operation === 'append' || operation === 'subtract'))
    return invalid('Log levels support only the SET and DELETE operations')
  const known = loggers()
  const unknown = changes.find(({ name }) => !known.has(name))
  if (unknown !== undefined)
    return { errorCode: ERROR_CODES.INVALID_CONFIG, message: `Logger ${quoted(unknown.name)} does not exist` }
  return changes.length === 0
    ? { errorCode: ERROR_CODES.NONE, message: null }
    : invalid('Log levels can only be set at broker startup')
}

function alterationOf(wanted: WantedResource, owner: string | undefined): ConfigAlteration {
  const { resourceType, resourceName: name, changes, replace } = wanted
  const alteration = { resource: RESOURCE_OF.get(resourceType)!, name, replace, changes: changes ?? [] }
  return owner === undefined ? alteration : { ...alteration, owner }
}

function invalid(message: string): ItemOutcome {
  return { errorCode: ERROR_CODES.INVALID_REQUEST, message }
}
