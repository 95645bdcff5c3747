import {
  createPermissionCheck,
  createVisibilityCheck,
  permissionDeniedMessage,
} from '../../../model/security/permissions.ts'
import { findMissingServicePermission } from '../../../model/security/service-permissions.ts'
import { type ApiError, apiError } from '../../../protocol/error-codes.ts'
import { defaultCreateTopicsResponseTopic } from '../../../protocol/generated/index.ts'
import { CONFIG_RESOURCE } from '../../api/admin/describe-configs.ts'
import { truncateForMessage } from '../../api/truncate-for-message.ts'
import type { RequestContext } from '../../net/handler.ts'
import { DEAD_LETTER_NAME_CONFIG } from '../../options/dead-letter-options.ts'
import { enabledSourceOptions } from '../../options/service-topic-configs.ts'
import { checkEach, type RequestCheck, type RequestCheckDependencies } from './request-check.ts'

type Configs = readonly { readonly name: string; readonly value: string | null }[]
type AlterApi = 'AlterConfigs' | 'IncrementalAlterConfigs'

/**
 * Checks that a client that enables a built-in service on a topic has the permissions that the service
 * will use on its behalf (ADR 45). Returns the error, or null if the configs are allowed.
 */
function checkServiceConfigs(
  { authorizer, topics }: RequestCheckDependencies,
  { connection }: RequestContext,
  topic: string,
  configs: Configs,
): ApiError | null {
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
    return apiError('TOPIC_AUTHORIZATION_FAILED', errorMessage)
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
): ApiError | null {
  const name = configs.find((config) => config.name === DEAD_LETTER_NAME_CONFIG)?.value?.trim()
  if (!name || authorizer.allows(connection, 'write', 'topic', name)) return null
  const reason = permissionDeniedMessage(connection, {
    operation: 'write',
    type: 'topic',
    name: truncateForMessage(name),
  })
  return apiError('TOPIC_AUTHORIZATION_FAILED', `Cannot set ${DEAD_LETTER_NAME_CONFIG}: ${reason}`)
}

/**
 * Authorizes the topic configs in a CreateTopics request that enable a built-in service, such as
 * `delayed.target`.
 */
export const checkServiceConfigsOnCreate: RequestCheck<'CreateTopics'> = checkEach(
  ['topics', 'topics'],
  ({ name, configs }, dependencies, context) => {
    const denial = checkServiceConfigs(dependencies, context, name, configs)
    return denial && { ...defaultCreateTopicsResponseTopic(), ...denial, name, configs: [] }
  },
)

/**
 * Returns the AlterConfigs or IncrementalAlterConfigs check for topic configs that enable a built-in service,
 * such as `delayed.target`, and for the dead-letter topic of a group.
 */
export function checkServiceConfigsOnAlter<Api extends AlterApi>(): RequestCheck<Api> {
  // The two APIs differ only in a field that this check does not read.
  const check: RequestCheck<'AlterConfigs'> = checkEach(
    ['resources', 'responses'],
    ({ resourceType, resourceName, configs }, dependencies, context) => {
      if (resourceType !== CONFIG_RESOURCE.topic && resourceType !== CONFIG_RESOURCE.group) return null
      const denial =
        resourceType === CONFIG_RESOURCE.topic
          ? checkServiceConfigs(dependencies, context, resourceName, configs)
          : checkDeadLetterTopic(dependencies, context, configs)
      return denial && { ...denial, resourceType, resourceName }
    },
  )
  return check as unknown as RequestCheck<Api>
}
