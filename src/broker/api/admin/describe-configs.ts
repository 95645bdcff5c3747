import { TimeSlice } from '../../../base/time-slice.ts'
import { HEALTH_CONFIG } from '../../../model/broker/health-report.ts'
import { validateTopicName } from '../../../model/formats/topic-name.ts'
import { type ApiError, apiError, ERROR_CODES, invalidRequest } from '../../../protocol/error-codes.ts'
import {
  type DescribeConfigsRequestResource,
  type DescribeConfigsResponseResult,
  defaultDescribeConfigsResponse,
} from '../../../protocol/generated/index.ts'
import { effectiveOverrides } from '../../metadata/internal-topic-configs.ts'
import { defaultReplicationFactor } from '../../metadata/planning/topic-changes.ts'
import type { Handler } from '../../net/handler.ts'
import {
  brokerConfigEntries,
  type ConfigEntry,
  clientMetricsConfigEntries,
  clusterConfigEntries,
  groupConfigEntries,
  healthEntry,
  loggerEntries,
  TopicConfigEntries,
} from './config-entries.ts'
import type { AdminPorts } from './handler-dependencies.ts'

/** Kafka's protocol codes for the types of config resource. */
export const CONFIG_RESOURCE = { topic: 2, broker: 4, logger: 8, clientMetrics: 16, group: 32 } as const

type ResourceDescription = { readonly entries: readonly ConfigEntry[] } | ApiError

interface RequestedResource {
  readonly resource: DescribeConfigsRequestResource
  /** The names of the requested configs, or null for all configs. */
  configNames: Set<string> | null
}

/**
 * The limit on configs in one DescribeConfigs response, sized for all topics of a broker. Once the limit is
 * reached, the remaining resources get POLICY_VIOLATION.
 */
export const CONFIG_ENTRIES_MAX = 400_000

const RESPONSE_TOO_LARGE: ResourceDescription = apiError(
  'POLICY_VIOLATION',
  `A response is limited to about ${CONFIG_ENTRIES_MAX} configs: request fewer resources at a time`,
)

/**
 * Handles DescribeConfigs for topics, brokers, groups, client metrics subscriptions and loggers. Each config
 * includes the source of its value (C11). Duplicate resources are merged into one result, whereas Kafka 4.3
 * repeats the result.
 */
export function describeConfigsHandler(ports: AdminPorts): Handler<'DescribeConfigs'> {
  return async (request, context) => {
    const timeSlice = new TimeSlice(ports.environment)
    const topicEntries = new TopicConfigEntries(ports.options, ports.metadata.image.dynamicConfigs)
    let remainingEntries = CONFIG_ENTRIES_MAX
    const resultOf = ({ resource, configNames }: RequestedResource): DescribeConfigsResponseResult => {
      const description: ResourceDescription =
        remainingEntries > 0 ? describeResource(ports, resource, topicEntries) : RESPONSE_TOO_LARGE
      const { resourceType, resourceName } = resource
      if ('errorCode' in description) return { ...description, resourceType, resourceName, configs: [] }
      const entries = description.entries.filter(({ name }) => configNames?.has(name) ?? true)
      remainingEntries -= entries.length
      const configs = entries.map((entry) => ({
        ...entry,
        synonyms: request.includeSynonyms ? entry.synonyms : [],
        documentation: request.includeDocumentation ? entry.documentation : null,
      }))
      return { ...apiError('NONE', ''), resourceType, resourceName, configs }
    }
    const results: DescribeConfigsResponseResult[] = []
    for (const requested of await dedupeResources(request.resources, timeSlice)) {
      const result = resultOf(requested)
      if (result.errorCode === ERROR_CODES.NONE && isHealthRequested(requested))
        result.configs.push({
          ...healthEntry(await ports.checkHealth(context.connection)),
          documentation: null,
        })
      results.push(result)
      if (timeSlice.isExpired) await timeSlice.next()
    }
    return { ...defaultDescribeConfigsResponse(), results }
  }
}

function isHealthRequested({ resource, configNames }: RequestedResource): boolean {
  const isOneBroker = resource.resourceType === CONFIG_RESOURCE.broker && resource.resourceName !== ''
  return isOneBroker && configNames?.has(HEALTH_CONFIG) === true
}

async function dedupeResources(
  resources: readonly DescribeConfigsRequestResource[],
  timeSlice: TimeSlice,
): Promise<Iterable<RequestedResource>> {
  const merged = new Map<string, RequestedResource>()
  for (const resource of resources) {
    const names = resource.configurationKeys ?? []
    const key = `${resource.resourceType}:${resource.resourceName}`
    const existing = merged.get(key)
    if (existing === undefined)
      merged.set(key, { resource, configNames: names.length === 0 ? null : new Set(names) })
    else if (names.length === 0) existing.configNames = null
    else for (const name of names) existing.configNames?.add(name)
    if (timeSlice.isExpired) await timeSlice.next()
  }
  return merged.values()
}

function describeResource(
  ports: AdminPorts,
  { resourceType, resourceName }: DescribeConfigsRequestResource,
  topicEntries: TopicConfigEntries,
): ResourceDescription {
  const { options, metadata, logLevels } = ports
  const { image } = metadata
  switch (resourceType) {
    case CONFIG_RESOURCE.topic: {
      const error = validateTopicName(resourceName)
      if (error !== null) return apiError('INVALID_TOPIC_EXCEPTION', error)
      const topic = image.topics.get(resourceName)
      return topic === undefined
        ? apiError('UNKNOWN_TOPIC_OR_PARTITION', '')
        : { entries: topicEntries.withOverrides(effectiveOverrides(topic.name, topic.configs, options)) }
    }
    case CONFIG_RESOURCE.broker:
      if (resourceName === '') return { entries: clusterConfigEntries(image.brokerConfigs('')) }
      return (
        validateBrokerId(resourceName, image.nodeId) ?? {
          entries: brokerConfigEntries(
            options,
            image.dynamicConfigs,
            defaultReplicationFactor(image, options),
          ),
        }
      )
    case CONFIG_RESOURCE.logger:
      if (resourceName === '') return invalidRequest('The broker id must not be empty')
      return validateBrokerId(resourceName, image.nodeId) ?? { entries: loggerEntries(logLevels()) }
    case CONFIG_RESOURCE.group:
      if (resourceName === '') return invalidRequest('The group id must not be empty')
      return { entries: groupConfigEntries(image.groupConfigs(resourceName), options, image.dynamicConfigs) }
    case CONFIG_RESOURCE.clientMetrics:
      if (resourceName === '') return invalidRequest('The client metrics subscription name must not be empty')
      return { entries: clientMetricsConfigEntries(image.clientMetrics.get(resourceName) ?? new Map()) }
    default:
      return invalidRequest(`Unknown resource type ${resourceType} in DescribeConfigs`)
  }
}

/** Returns an error unless `name` is this broker's ID, because a broker describes only its own configs. */
function validateBrokerId(name: string, nodeId: number): ResourceDescription | null {
  if (!/^-?\d{1,10}$/.test(name))
    return invalidRequest(`The broker id must be an integer, but is: ${name.slice(0, 100)}`)
  return Number(name) === nodeId
    ? null
    : invalidRequest(`The request is for broker ${name}, but was sent to broker ${nodeId}`)
}
