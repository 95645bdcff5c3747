import {
  createPermissionCheck,
  createVisibilityCheck,
  permissionDeniedMessage,
} from '../../../model/security/permissions.ts'
import { findMissingServicePermission } from '../../../model/security/service-permissions.ts'
import type { RequestOf } from '../../../protocol/api.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import {
  defaultAlterConfigsResponse,
  defaultCreateTopicsResponse,
  defaultCreateTopicsResponseTopic,
} from '../../../protocol/generated/index.ts'
import { truncateForMessage } from '../../api/truncate-for-message.ts'
import type { RequestContext } from '../../net/handler.ts'
import { DEAD_LETTER_NAME_CONFIG } from '../../options/dead-letter-options.ts'
import { enabledSourceOptions } from '../../options/service-topic-configs.ts'
import { mapResponse, type RequestCheck, type RequestCheckDependencies } from './request-check.ts'

const TOPIC_RESOURCE = 2
const GROUP_RESOURCE = 32

type Configs = readonly { readonly name: string; readonly value: string | null }[]
type AlterApi = 'AlterConfigs' | 'IncrementalAlterConfigs'

interface Denial {
  readonly errorCode: number
  readonly errorMessage: string
}

/**
 * Checks that a client that enables a built-in service on a topic has the permissions that the service
 * will use on its behalf (ADR 45). Returns the error, or null if the configs are allowed.
 */
function checkServiceConfigs(
  { authorizer, topics }: RequestCheckDependencies,
  { connection }: RequestContext,
  topic: string,
  configs: Configs,
): Denial | null {
  const values = new Map(configs.map(({ name, value }) => [name, value?.trim() ?? '']))
  // If several configs are denied, the error names the last one in the list of services.
  for (const option of enabledSourceOptions(values).toReversed()) {
    const missing = findMissingServicePermission(
      option.permissions(topic, values.get(option.name)),
      (name) => topics.idOf(name) !== null,
      createPermissionCheck(authorizer, connection),
      createVisibilityCheck(authorizer, connection),
    )
    if (missing === null) continue
    const errorMessage = `Cannot set ${option.name}: ${permissionDeniedMessage(connection, missing)}`
    return { errorCode: ERROR_CODES.TOPIC_AUTHORIZATION_FAILED, errorMessage }
  }
  return null
}

/**
 * Checks that a client may write to the dead-letter topic that it sets for a share group. The group's source
 * topics are not known yet, so the broker checks those when it writes a dead letter.
 */
function checkDeadLetterTopic(
  { authorizer }: RequestCheckDependencies,
  { connection }: RequestContext,
  configs: Configs,
): Denial | null {
  const name = configs.find((config) => config.name === DEAD_LETTER_NAME_CONFIG)?.value?.trim()
  if (!name || authorizer.allows(connection, 'write', 'topic', name)) return null
  const reason = permissionDeniedMessage(connection, {
    operation: 'write',
    type: 'topic',
    name: truncateForMessage(name),
  })
  return {
    errorCode: ERROR_CODES.TOPIC_AUTHORIZATION_FAILED,
    errorMessage: `Cannot set ${DEAD_LETTER_NAME_CONFIG}: ${reason}`,
  }
}

/** Splits the items of a request into the allowed items and the error results for the denied items. */
function splitDenied<Item, DeniedResult>(
  items: readonly Item[],
  denialOf: (item: Item) => DeniedResult | null,
): { readonly allowed: Item[]; readonly denials: DeniedResult[] } {
  const allowed: Item[] = []
  const denials: DeniedResult[] = []
  for (const item of items) {
    const denial = denialOf(item)
    if (denial === null) allowed.push(item)
    else denials.push(denial)
  }
  return { allowed, denials }
}

/**
 * Authorizes the topic configs in a CreateTopics request that enable a built-in service, such as
 * `delayed.target`.
 */
export const checkServiceConfigsOnCreate: RequestCheck<'CreateTopics'> =
  (dependencies) => (request, context, handler) => {
    const { allowed, denials } = splitDenied(request.topics, ({ name, configs }) => {
      const denial = checkServiceConfigs(dependencies, context, name, configs)
      return denial && { ...defaultCreateTopicsResponseTopic(), ...denial, name, configs: [] }
    })
    if (denials.length === 0) return handler(request, context)
    const allowedResponse =
      allowed.length === 0 ? defaultCreateTopicsResponse() : handler({ ...request, topics: allowed }, context)
    return mapResponse<'CreateTopics'>(allowedResponse, (response) => ({
      ...response,
      topics: [...response.topics, ...denials],
    }))
  }

/**
 * Returns the AlterConfigs or IncrementalAlterConfigs check for topic configs that enable a built-in service,
 * such as `delayed.target`, and for the dead-letter topic of a group.
 */
export function checkServiceConfigsOnAlter<Api extends AlterApi>(): RequestCheck<Api> {
  // The two APIs differ only in a field that this check does not read.
  const check: RequestCheck<'AlterConfigs'> = (dependencies) => (request, context, handler) => {
    const denialOf = ({
      resourceType,
      resourceName,
      configs,
    }: RequestOf<'AlterConfigs'>['resources'][number]) => {
      if (resourceType !== TOPIC_RESOURCE && resourceType !== GROUP_RESOURCE) return null
      const denial =
        resourceType === TOPIC_RESOURCE
          ? checkServiceConfigs(dependencies, context, resourceName, configs)
          : checkDeadLetterTopic(dependencies, context, configs)
      return denial && { ...denial, resourceType, resourceName }
    }
    const { allowed, denials } = splitDenied(request.resources, denialOf)
    if (denials.length === 0) return handler(request, context)
    const allowedResponse =
      allowed.length === 0
        ? defaultAlterConfigsResponse()
        : handler({ ...request, resources: allowed }, context)
    return mapResponse<'AlterConfigs'>(allowedResponse, (response) => ({
      ...response,
      responses: [...response.responses, ...denials],
    }))
  }
  return check as unknown as RequestCheck<Api>
}
