import { ZERO_UUID } from '../../../base/uuid.ts'
import { ERROR_CODES, standardError } from '../../../protocol/error-codes.ts'
import {
  type CreateTopicsResponseTopic,
  defaultCreateTopicsResponseTopic,
} from '../../../protocol/generated/index.ts'
import {
  checkDescribeCluster,
  checkDescribeTopicPartitions,
  checkMetadataRequest,
} from './metadata-checks.ts'
import {
  chainChecks,
  hasPermission,
  mapResponse,
  type RequestCheck,
  type RequestCheckDependencies,
  type RequestChecks,
  type RequiredPermission,
  requireForEach,
  resolveTopicName,
  TOPIC,
  unlessClusterPermission,
} from './request-check.ts'
import { checkServiceConfigsOnCreate } from './service-config-checks.ts'

/**
 * Removes a topic's configs from the CreateTopics response if the client may create the topic but has no
 * DescribeConfigs permission.
 */
const redactCreatedConfigs: RequestCheck<'CreateTopics'> = (dependencies) => (request, context, handler) =>
  mapResponse<'CreateTopics'>(handler(request, context), (response) => {
    const redact = (topic: CreateTopicsResponseTopic): CreateTopicsResponseTopic => {
      if (topic.errorCode !== ERROR_CODES.NONE) return topic
      if (hasPermission(dependencies, context, TOPIC['describe-configs'], topic.name)) return topic
      const topicConfigErrorCode = ERROR_CODES.TOPIC_AUTHORIZATION_FAILED
      return { ...topic, topicConfigErrorCode, numPartitions: -1, replicationFactor: -1, configs: [] }
    }
    return { ...response, topics: response.topics.map(redact) }
  })

/** The authorization checks for the APIs that describe, create and delete topics. */
export const TOPIC_CHECKS = {
  Metadata: checkMetadataRequest,
  DescribeTopicPartitions: checkDescribeTopicPartitions,
  DescribeCluster: checkDescribeCluster,
  CreateTopics: chainChecks(
    redactCreatedConfigs,
    unlessClusterPermission(
      'create',
      requireForEach(['topics', 'topics'], TOPIC.create, resolveTopicName, deniedCreation),
    ),
    checkServiceConfigsOnCreate,
  ),
  DeleteTopics: unlessClusterPermission(
    'delete',
    chainChecks(checkDeleteTopics(TOPIC.describe), checkDeleteTopics(TOPIC.delete)),
  ),
  CreatePartitions: requireForEach(
    ['topics', 'results'],
    TOPIC.alter,
    resolveTopicName,
    ({ name }, errorCode) => ({ name, ...standardError(errorCode) }),
  ),
} satisfies RequestChecks

/**
 * Returns a DeleteTopics check for topics identified by name or, since version 6, by ID. The name behind an
 * ID is revealed only to a client that may describe the topic.
 */
function checkDeleteTopics(permission: RequiredPermission): RequestCheck<'DeleteTopics'> {
  const canDescribe = permission === TOPIC.delete
  /**
   * Returns the topic name to authorize, or null to skip the check. A client that may describe a topic may
   * also learn that it does not exist.
   */
  const nameToAuthorize = (name: string | null, { topics }: RequestCheckDependencies): string | null =>
    name === null || (canDescribe && topics.idOf(name) === null) ? null : name
  return chainChecks(
    requireForEach(['topicNames', 'responses'], permission, nameToAuthorize, (name, errorCode) => ({
      name,
      topicId: ZERO_UUID,
      ...standardError(errorCode),
    })),
    requireForEach(
      ['topics', 'responses'],
      permission,
      ({ name, topicId }, dependencies) =>
        nameToAuthorize(name ?? dependencies.topics.nameOf(topicId), dependencies),
      ({ name, topicId }, errorCode, { topics }) => ({
        name: canDescribe ? (name ?? topics.nameOf(topicId)) : name,
        topicId,
        ...standardError(errorCode),
      }),
    ),
  )
}

function deniedCreation({ name }: { readonly name: string }, errorCode: number): CreateTopicsResponseTopic {
  return { ...defaultCreateTopicsResponseTopic(), ...standardError(errorCode), name, configs: [] }
}
