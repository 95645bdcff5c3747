import { assert } from '../../../base/assert.ts'
import { uuidFromString } from '../../../base/uuid.ts'
import { countHosts } from '../../../model/broker/host.ts'
import { collisionKey, validateTopicName } from '../../../model/formats/topic-name.ts'
import type { DecisionContext } from '../../../state-machine/state-machine.ts'
import type { BrokerOptions } from '../../options/broker-options.ts'
import { mirrorConfigsOf, mirrorOf, mirrorReadOnlyMessage } from '../../options/mirror-configs.ts'
import { isHiddenTopicConfig, ownerChanges } from '../../options/service-topic-configs.ts'
import { unfencedBrokers } from '../broker-image.ts'
import { isInternalTopic, isReservedTopic } from '../internal-topics.ts'
import { reservingLinkOf } from '../link-selection.ts'
import {
  BROKER_DEFAULT,
  type BrokerAssignment,
  type ItemRejection,
  type PartitionsAddition,
  reject,
  type TopicCreation,
  type TopicReference,
} from '../metadata-command.ts'
import type { MetadataEvent } from '../metadata-event.ts'
import type { MetadataImage, MetadataState, TopicImage } from '../metadata-image.ts'
import { brokerStatesOf, isBeingDrained, placeableBrokers } from './broker-states.ts'
import { validateTieringChange, validateTopicConfigs } from './config-validation.ts'
import {
  assignReplicas,
  parseManualAssignment,
  validateAssignmentOnline,
  validateReplicas,
} from './replica-assignment.ts'
import { initialReplicaIds } from './replica-changes.ts'

/** The number of attempts to generate an unused topic id before the random source is considered broken. */
const ID_ATTEMPTS_MAX = 10

type TopicCreated = MetadataEvent & { readonly kind: 'topic-created' }

/**
 * Returns the event that creates a topic, or a rejection. `remainingPartitions` is how many more partitions
 * may be created.
 */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function planTopicCreation(
  creation: TopicCreation,
  state: MetadataState,
  options: BrokerOptions,
  internal: boolean,
  remainingPartitions: number,
  context: DecisionContext,
  ignoresCase: boolean,
): TopicCreated | ItemRejection {
  const { name } = creation
  const error = validateTopicName(name)
  if (error !== null) return reject('INVALID_TOPIC_EXCEPTION', error)
  if (state.topics.has(name)) return reject('TOPIC_ALREADY_EXISTS', `Topic '${name}' already exists`)
  if (!internal && isReservedTopic(name))
    return reject('INVALID_REQUEST', `Topic ${name} is internal and can only be created by the broker`)
  const link = creation.isAutomatic ? reservingLinkOf(state, name) : null
  if (link !== null)
    return reject(
      'POLICY_VIOLATION',
      `Topic ${name} is not created automatically, because link ${link} selects its name`,
    )
  // Periods and underscores collide, so a topic such as `__millrace.locks` would block the creation of an
  // internal one.
  const normalized = collisionKey(name, ignoresCase)
  const colliding = internal
    ? null
    : isReservedTopic(normalized)
      ? normalized
      : state.collidingTopic(name, ignoresCase)
  if (colliding !== null) {
    const cause =
      collisionKey(colliding) === collisionKey(name) ? '' : ', because the file system is case-insensitive'
    return reject(
      'INVALID_TOPIC_EXCEPTION',
      `Topic '${name}' collides with the ${isReservedTopic(colliding) ? 'internal' : 'existing'} topic ${colliding}${cause}`,
    )
  }
  const assignment = planAssignment(creation, state, options, remainingPartitions, context)
  if ('errorCode' in assignment) return assignment
  const configs = new Map<string, string>()
  for (const [option, value] of creation.configs) {
    if (value === null) return reject('INVALID_CONFIG', `Topic config ${option} must have a value`)
    if (isHiddenTopicConfig(option)) return reject('INVALID_CONFIG', `Only brokers can set ${option}`)
    configs.set(option, value.trim())
  }
  for (const [option, value] of ownerChanges(configs, creation.owner)) configs.set(option, value)
  if (creation.mirror)
    for (const [option, value] of mirrorConfigsOf(creation.mirror)) configs.set(option, value)
  const configError =
    validateTopicConfigs(configs, options, state.dynamicConfigs) ??
    validateTieringChange(new Map(), configs, options)
  if (configError !== null) return reject('INVALID_CONFIG', configError)
  return {
    kind: 'topic-created',
    name,
    id: generateTopicId(state, context),
    internal: isInternalTopic(name),
    replicaIds: initialReplicaIds(assignment, state),
    configs: [...configs],
    hasDefaultReplication:
      creation.assignment === null && (internal || creation.replicationFactor === BROKER_DEFAULT),
  }
}

function planAssignment(
  creation: TopicCreation,
  state: MetadataState,
  options: BrokerOptions,
  remainingPartitions: number,
  context: DecisionContext,
): BrokerAssignment | ItemRejection {
  if (creation.assignment !== null) {
    if (creation.partitionCount !== BROKER_DEFAULT)
      return reject('INVALID_REQUEST', 'With a manual replica assignment the number of partitions must be -1')
    if (creation.replicationFactor !== BROKER_DEFAULT)
      return reject('INVALID_REQUEST', 'With a manual replica assignment the replication factor must be -1')
    if (creation.assignment.length > remainingPartitions) return tooManyPartitions(options)
    const ordered = parseManualAssignment(creation.assignment, new Set(state.brokers.keys()))
    if ('errorCode' in ordered) return ordered
    return validateAssignmentOnline(ordered, state.brokers) ?? ordered
  }
  const count =
    creation.partitionCount === BROKER_DEFAULT ? options.get('num.partitions') : creation.partitionCount
  if (count < 1)
    return reject('INVALID_PARTITIONS', 'The number of partitions must be positive, or -1 for the default')
  const factor =
    creation.replicationFactor === BROKER_DEFAULT
      ? defaultReplicationFactor(state, options)
      : creation.replicationFactor
  if (factor < 1)
    return reject(
      'INVALID_REPLICATION_FACTOR',
      'The replication factor must be positive, or -1 for the default',
    )
  if (count > remainingPartitions) return tooManyPartitions(options)
  return assignReplicas(count, factor, placeableBrokers(state), context.random())
}

/**
 * Returns the replication factor of a topic that is created without one: `default.replication.factor`, capped
 * at the number of hosts.
 */
export function defaultReplicationFactor(
  state: Pick<MetadataImage, 'brokerConfigs' | 'brokers'>,
  options: BrokerOptions,
): number {
  const brokerStates = brokerStatesOf(state)
  const activeBrokers = unfencedBrokers(state.brokers).filter(({ id }) => !isBeingDrained(brokerStates, id))
  return Math.min(options.get('default.replication.factor'), Math.max(1, countHosts(activeBrokers)))
}

function tooManyPartitions(options: BrokerOptions): ItemRejection {
  return reject(
    'POLICY_VIOLATION',
    `The number of partitions would exceed max.broker.partitions (${options.get('max.broker.partitions')})`,
  )
}

function generateTopicId(state: MetadataState, context: DecisionContext): TopicCreated['id'] {
  for (let attempt = 0; attempt < ID_ATTEMPTS_MAX; attempt++) {
    const id = uuidFromString(context.uniqueId())
    assert(id !== null, 'a generated topic id must be 16 bytes long')
    if (!state.topicsById.has(id)) return id
  }
  throw new Error(`failed to generate an unused topic id after ${ID_ATTEMPTS_MAX} attempts`)
}

/** Returns the topic to delete, or a rejection if it does not exist or is internal. */
export function planTopicDeletion(
  reference: TopicReference,
  state: MetadataState,
): TopicImage | ItemRejection {
  const topic = 'id' in reference ? state.topicsById.get(reference.id) : state.topics.get(reference.name)
  if (topic === undefined)
    return 'id' in reference
      ? reject('UNKNOWN_TOPIC_ID', 'No topic has this id')
      : reject('UNKNOWN_TOPIC_OR_PARTITION', 'The topic does not exist')
  if (topic.internal)
    return reject('INVALID_REQUEST', `Topic ${topic.name} is internal and cannot be deleted`)
  return topic
}

/** Returns the event that adds partitions to a topic, or a rejection. */
export function planPartitionsAddition(
  addition: PartitionsAddition,
  state: MetadataState,
  options: BrokerOptions,
  remainingPartitions: number,
  context: DecisionContext,
): (MetadataEvent & { kind: 'partitions-added' }) | ItemRejection {
  const topic = state.topics.get(addition.name)
  if (topic === undefined) return reject('UNKNOWN_TOPIC_OR_PARTITION', null)
  if (topic.internal)
    return reject('INVALID_REQUEST', `Cannot add partitions to internal topic ${topic.name}`)
  const mirror = mirrorOf(topic.configs)
  if (mirror?.link !== addition.link)
    return reject('POLICY_VIOLATION', mirror ? mirrorReadOnlyMessage(mirror) : 'The topic is not a mirror')
  const from = topic.partitions.length
  if (addition.count === from)
    return reject('INVALID_PARTITIONS', `The topic already has ${from} partition(s)`)
  if (addition.count < from)
    return reject(
      'INVALID_PARTITIONS',
      `Topic ${topic.name} has ${from} partition(s) and cannot be reduced to ${addition.count}`,
    )
  const addedCount = addition.count - from
  if (addedCount > remainingPartitions) return tooManyPartitions(options)
  const eventFor = (assignment: BrokerAssignment) => ({
    kind: 'partitions-added' as const,
    id: topic.id,
    from,
    atMs: Math.floor(context.wallMs),
    replicaIds: initialReplicaIds(assignment, state),
  })
  const currentFactor = topic.partitions[0]!.replicas.length
  if (addition.assignment === null) {
    const factor = topic.hasDefaultReplication ? defaultReplicationFactor(state, options) : currentFactor
    const placed = assignReplicas(addedCount, factor, placeableBrokers(state), context.random())
    return 'errorCode' in placed ? placed : eventFor(placed)
  }
  if (addition.assignment.length !== addedCount)
    return reject(
      'INVALID_REPLICA_ASSIGNMENT',
      `The request adds ${addedCount} partition(s), but has ${addition.assignment.length} replica assignment(s)`,
    )
  const brokers = new Set(state.brokers.keys())
  for (const replicas of addition.assignment) {
    const error = validateReplicas(replicas, currentFactor, brokers)
    if (error !== null) return error
  }
  return validateAssignmentOnline(addition.assignment, state.brokers) ?? eventFor(addition.assignment)
}
