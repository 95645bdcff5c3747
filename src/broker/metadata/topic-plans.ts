import { assert } from '../../base/assert.ts'
import { uuidFromString } from '../../base/uuid.ts'
import type { Now } from '../../machine/machine.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { isFault, orderedAssignment, replicasFault, spreadReplicas, unheardFault } from './assignment.ts'
import { dutiesOf, isToBeEmpty, placeableBrokers } from './broker-duty.ts'
import { heardBrokers } from './broker-image.ts'
import { isOwnerConfig, ownerChanges } from './config-owners.ts'
import { topicConfigsFault } from './config-rules.ts'
import { isInternalTopic, isReservedTopic } from './internal-topics.ts'
import {
  type Assignment,
  BROKER_DEFAULT,
  type PartitionsAddition,
  type Refused,
  type TopicCreation,
  type TopicReference,
} from './metadata-command.ts'
import type { MetadataEvent } from './metadata-event.ts'
import type { MetadataImage, MetadataState, TopicImage } from './metadata-image.ts'
import { firstReplicaIds } from './replica-plans.ts'
import { topicNameFault } from './topic-name.ts'

/** Times that an id is drawn again before chance itself is taken for broken. */
const ID_DRAWS_MAX = 10

type TopicCreated = MetadataEvent & { readonly kind: 'topic-created' }

const refused = (errorCode: number, message: string | null): Refused => ({ errorCode, message })

/** The event that creates a topic, or why it is not created. `spare`: partitions that may still be made. */
export function planTopic(
  creation: TopicCreation,
  state: MetadataState,
  options: BrokerOptions,
  internal: boolean,
  spare: number,
  now: Now,
): TopicCreated | Refused {
  const { name } = creation
  const fault = topicNameFault(name)
  if (fault !== null) return refused(ERROR_CODES.INVALID_TOPIC_EXCEPTION, fault)
  if (state.topics.has(name))
    return refused(ERROR_CODES.TOPIC_ALREADY_EXISTS, `Topic '${name}' already exists`)
  if (!internal && isReservedTopic(name))
    return refused(
      ERROR_CODES.INVALID_REQUEST,
      `Topic ${name} is internal and can only be created by the broker`,
    )
  // Periods and underscores collide, so a topic such as `__millrace.locks` would block the creation of an internal one.
  const reserved = name.replaceAll('.', '_')
  const colliding = internal ? null : isReservedTopic(reserved) ? reserved : state.collidingTopic(name)
  if (colliding !== null)
    return refused(
      ERROR_CODES.INVALID_TOPIC_EXCEPTION,
      `Topic '${name}' collides with the ${isReservedTopic(colliding) ? 'internal' : 'existing'} topic ${colliding}`,
    )
  const assignment = plannedAssignment(creation, state, options, spare, now)
  if ('errorCode' in assignment) return assignment
  const configs = new Map<string, string>()
  for (const [option, value] of creation.configs) {
    if (value === null) return refused(ERROR_CODES.INVALID_CONFIG, `Topic config ${option} must have a value`)
    if (isOwnerConfig(option)) return refused(ERROR_CODES.INVALID_CONFIG, `Only brokers can set ${option}`)
    configs.set(option, value.trim())
  }
  for (const [option, value] of ownerChanges(configs, creation.owner)) configs.set(option, value)
  const wrong = topicConfigsFault(configs, options, state.dynamicConfigs)
  if (wrong !== null) return refused(ERROR_CODES.INVALID_CONFIG, wrong)
  return {
    kind: 'topic-created',
    name,
    id: freshTopicId(state, now),
    internal: isInternalTopic(name),
    replicaIds: firstReplicaIds(assignment.value, state),
    configs: [...configs],
    hasDefaultReplication:
      creation.assignment === null && (internal || creation.replicationFactor === BROKER_DEFAULT),
  }
}

function plannedAssignment(
  creation: TopicCreation,
  state: MetadataState,
  options: BrokerOptions,
  spare: number,
  now: Now,
): { readonly value: Assignment } | Refused {
  if (creation.assignment !== null) {
    if (creation.partitionCount !== BROKER_DEFAULT)
      return refused(
        ERROR_CODES.INVALID_REQUEST,
        'With a manual replica assignment the number of partitions must be -1',
      )
    if (creation.replicationFactor !== BROKER_DEFAULT)
      return refused(
        ERROR_CODES.INVALID_REQUEST,
        'With a manual replica assignment the replication factor must be -1',
      )
    if (creation.assignment.length > spare) return tooManyPartitions(options)
    const ordered = orderedAssignment(creation.assignment, new Set(state.brokers.keys()))
    if (isFault(ordered)) return ordered
    return unheardFault(ordered, state.brokers) ?? { value: ordered }
  }
  const count =
    creation.partitionCount === BROKER_DEFAULT ? options.get('num.partitions') : creation.partitionCount
  if (count < 1)
    return refused(
      ERROR_CODES.INVALID_PARTITIONS,
      'The number of partitions must be positive, or -1 for the default',
    )
  const factor =
    creation.replicationFactor === BROKER_DEFAULT
      ? defaultReplicationFactor(state, options)
      : creation.replicationFactor
  if (factor < 1)
    return refused(
      ERROR_CODES.INVALID_REPLICATION_FACTOR,
      'The replication factor must be positive, or -1 for the default',
    )
  if (count > spare) return tooManyPartitions(options)
  const spread = spreadReplicas(count, factor, placeableBrokers(state), now.random())
  return isFault(spread) ? spread : { value: spread }
}

/** The replication factor of a topic that is created without one: `default.replication.factor`, capped at the number of brokers. */
export function defaultReplicationFactor(
  state: Pick<MetadataImage, 'brokerConfigs' | 'brokers'>,
  options: BrokerOptions,
): number {
  const duties = dutiesOf(state)
  const stay = heardBrokers(state.brokers).filter(({ id }) => !isToBeEmpty(duties, id))
  const brokerCount = Math.max(1, stay.length)
  return Math.min(options.get('default.replication.factor'), brokerCount)
}

function tooManyPartitions(options: BrokerOptions): Refused {
  return refused(
    ERROR_CODES.POLICY_VIOLATION,
    `The number of partitions would exceed max.broker.partitions (${options.get('max.broker.partitions')})`,
  )
}

function freshTopicId(state: MetadataState, now: Now): TopicCreated['id'] {
  for (let draw = 0; draw < ID_DRAWS_MAX; draw++) {
    const id = uuidFromString(now.uniqueId())
    assert(id !== null, 'a generated topic id must be 16 bytes long')
    if (!state.topicsById.has(id)) return id
  }
  throw new Error(`failed to generate an unused topic id after ${ID_DRAWS_MAX} attempts`)
}

/** The topic that a reference means and that clients may delete, or why not. */
export function planDeletion(reference: TopicReference, state: MetadataState): TopicImage | Refused {
  const topic = 'id' in reference ? state.topicsById.get(reference.id) : state.topics.get(reference.name)
  if (topic === undefined)
    return 'id' in reference
      ? refused(ERROR_CODES.UNKNOWN_TOPIC_ID, 'No topic has this id')
      : refused(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, 'The topic does not exist')
  if (topic.internal)
    return refused(ERROR_CODES.INVALID_REQUEST, `Topic ${topic.name} is internal and cannot be deleted`)
  return topic
}

/** The event that gives a topic more partitions, or why it does not get them. */
export function planPartitions(
  addition: PartitionsAddition,
  state: MetadataState,
  options: BrokerOptions,
  spare: number,
  now: Now,
): (MetadataEvent & { kind: 'partitions-added' }) | Refused {
  const topic = state.topics.get(addition.name)
  if (topic === undefined) return refused(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, null)
  if (topic.internal)
    return refused(ERROR_CODES.INVALID_REQUEST, `Cannot add partitions to internal topic ${topic.name}`)
  const from = topic.partitions.length
  if (addition.count === from)
    return refused(ERROR_CODES.INVALID_PARTITIONS, `The topic already has ${from} partition(s)`)
  if (addition.count < from)
    return refused(
      ERROR_CODES.INVALID_PARTITIONS,
      `Topic ${topic.name} has ${from} partition(s) and cannot be reduced to ${addition.count}`,
    )
  const missing = addition.count - from
  if (missing > spare) return tooManyPartitions(options)
  const added = (assignment: Assignment) => ({
    kind: 'partitions-added' as const,
    id: topic.id,
    from,
    replicaIds: firstReplicaIds(assignment, state),
  })
  const present = topic.partitions[0]!.replicas.length
  if (addition.assignment === null) {
    const factor = topic.hasDefaultReplication ? defaultReplicationFactor(state, options) : present
    const spread = spreadReplicas(missing, factor, placeableBrokers(state), now.random())
    return isFault(spread) ? spread : added(spread)
  }
  if (addition.assignment.length !== missing)
    return refused(
      ERROR_CODES.INVALID_REPLICA_ASSIGNMENT,
      `The request adds ${missing} partition(s), but has ${addition.assignment.length} replica assignment(s)`,
    )
  const brokers = new Set(state.brokers.keys())
  for (const replicas of addition.assignment) {
    const fault = replicasFault(replicas, present, brokers)
    if (fault !== null) return fault
  }
  return unheardFault(addition.assignment, state.brokers) ?? added(addition.assignment)
}
