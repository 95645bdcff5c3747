import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import type { ListConfigResourcesResponseConfigResource } from '../../../protocol/generated/index.ts'
import type { Handler } from '../../net/handler.ts'
import { CONFIG_RESOURCE } from './describe-configs.ts'
import type { AdminPorts } from './handler-dependencies.ts'

const ALL_RESOURCE_TYPES_SINCE = 1

/**
 * Handles ListConfigResources: lists the resources that have configs.
 *
 * Versions:
 * - 1: lists all resource types, or the requested ones. Version 0 lists only client metrics subscriptions
 *   (KIP-1142).
 */
export function listConfigResourcesHandler(ports: AdminPorts): Handler<'ListConfigResources'> {
  return ({ resourceTypes }, { apiVersion }) => {
    const requestedTypes = new Set(resourceTypes)
    const knownTypes: Set<number> = new Set(Object.values(CONFIG_RESOURCE))
    if ([...requestedTypes].some((type) => !knownTypes.has(type)))
      return { throttleTimeMs: 0, errorCode: ERROR_CODES.UNSUPPORTED_VERSION, configResources: [] }
    const isRequested = (type: number): boolean =>
      apiVersion >= ALL_RESOURCE_TYPES_SINCE
        ? requestedTypes.size === 0 || requestedTypes.has(type)
        : type === CONFIG_RESOURCE.clientMetrics
    const configResources = listResources(ports).filter(({ resourceType }) => isRequested(resourceType))
    return { throttleTimeMs: 0, errorCode: ERROR_CODES.NONE, configResources }
  }
}

function listResources({ metadata }: AdminPorts): ListConfigResourcesResponseConfigResource[] {
  const { topics, configuredGroups, clientMetrics, brokers } = metadata.image
  const resourcesOfType = (resourceType: number, names: Iterable<string | number>) =>
    [...names].map((name) => ({ resourceName: String(name), resourceType }))
  return [
    ...resourcesOfType(CONFIG_RESOURCE.group, configuredGroups.keys()),
    ...resourcesOfType(CONFIG_RESOURCE.clientMetrics, clientMetrics.keys()),
    ...resourcesOfType(CONFIG_RESOURCE.logger, brokers.keys()),
    ...resourcesOfType(CONFIG_RESOURCE.broker, brokers.keys()),
    ...resourcesOfType(CONFIG_RESOURCE.topic, topics.keys()),
  ]
}
