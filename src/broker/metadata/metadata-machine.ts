import { assert } from '../../base/assert.ts'
import type { Uuid } from '../../base/uuid.ts'
import { SOURCE_OPTIONS } from '../../extensions/service-topics-and-configs.ts'
import { BROKER_LIST_OPTIONS, REPLACING_OPTION } from '../../model/broker/broker-state.ts'
import { LINKS_MAX } from '../../model/broker/link.ts'
import { collisionKey, validateTopicName } from '../../model/formats/topic-name.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { FIRST_GENERATION, replicaIdOf } from '../../raft/model/replica-id.ts'
import { idFloorForTerm } from '../../raft/model/unsafe-recovery-term-gap.ts'
import { isProtectedTopic } from '../../security/protected-topics.ts'
import {
  type Decision,
  type DecisionContext,
  EMPTY_DECISION,
  type StateMachine,
} from '../../state-machine/state-machine.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { drainedConfigOf, sourceValueOf, undrainedRemovalsOf } from '../options/service-topic-configs.ts'
import { requiresFence } from '../options/topic-config.ts'
import { planFeatureUpgrade, validateEventLevels } from './feature-upgrade.ts'
import { fixedConfigError } from './internal-topic-configs.ts'
import { isInternalTopic, isReservedTopic } from './internal-topics.ts'
import {
  type CommandOf,
  type ConfigAlteration,
  type ItemOutcome,
  type ItemRejection,
  type MetadataCommand,
  type MetadataOutcome,
  reject,
  type SingleItemCommandKind,
  type TopicOutcome,
} from './metadata-command.ts'
import type { MetadataEvent } from './metadata-event.ts'
import {
  applyConfigChanges,
  configsLengthOf,
  createTopicImage,
  type MetadataImage,
  MetadataState,
} from './metadata-image.ts'
import {
  planRebalanceCancellation,
  planRebalanceStart,
  planRebalanceStep,
} from './planning/automatic-rebalance.ts'
import { planFencing, planRegistration, planUnregistration } from './planning/broker-registration.ts'
import { planRemovalFromLists } from './planning/broker-states.ts'
import {
  CONFIGS_TOTAL_LENGTH_MAX,
  planConfigChanges,
  reservedLengthFor,
  validateResourceConfigs,
} from './planning/config-validation.ts'
import { arePreconditionsMet, planOrphanedCredentialRemovals } from './planning/credential-preconditions.ts'
import {
  planMirrorReset,
  planPartitionReports,
  planReassignment,
  planReplicaChanges,
  reconcilingMoves,
} from './planning/replica-changes.ts'
import { planPartitionsAddition, planTopicCreation, planTopicDeletion } from './planning/topic-changes.ts'
import { retentionHoldEvent } from './retention-hold.ts'
import { TopicDeletions } from './topic-deletions.ts'
import { isAllowedWhileFenced, isFullyFenced, rejectTopicChange, WRITE_FENCED } from './write-fence.ts'

/**
 * The number of producer ids allocated to a broker at a time. Ids left in a block after a crash are never
 * used.
 */
const PRODUCER_ID_BLOCK_SIZE = 1000

/**
 * The maximum number of groups with config overrides. Group configs are stored whether or not the group
 * exists.
 */
export const CONFIGURED_GROUPS_MAX = 10_000

import { planErasedMirrors } from './erased-mirrors.ts'

/** The maximum number of client metrics subscriptions. */
export const CLIENT_METRICS_MAX = 1_000

/** The maximum total number of entries in the user, ACL and token tables. */
const ACCESS_ENTRIES_MAX = 200_000

/** The maximum number of client quota entities. */
export const QUOTA_ENTITIES_MAX = 10_000

const BROKER_ID_PATTERN = /^(0|[1-9]\d{0,9})$/
const SUCCESS: ItemOutcome = { errorCode: ERROR_CODES.NONE, message: null }

type MetadataDecision = Decision<MetadataCommand, MetadataEvent, MetadataOutcome>

/**
 * A validated config alteration: its event, the change in total config characters, and the resulting configs.
 */
interface PlannedAlteration {
  readonly event: MetadataEvent
  readonly lengthDelta: number
  readonly configs: ReadonlyMap<string, string>
}

/** The outcome of a metadata command and the events to append for it. */
interface CommandResult {
  readonly outcome: MetadataOutcome
  readonly events: readonly MetadataEvent[]
}

/**
 * The controller's state machine, which manages topics, configs, producer ids and brokers. Its state includes
 * uncommitted events, so readers use the committed image of `MetadataNode` instead.
 *
 * Each item of a command is validated against the state before the command. Only the partition and config
 * size limits, duplicates and delay topic loops are checked across items.
 */
export class MetadataMachine implements StateMachine<MetadataCommand, MetadataEvent, MetadataOutcome> {
  readonly state: MetadataState
  /**
   * The size thresholds for checkpointing the controller's state to the metadata log. They are low, because
   * the metadata is small.
   */
  readonly checkpointSizes = { intervalBytesMin: 16 * 1024, sliceBytesMin: 4096 }
  readonly #options: BrokerOptions
  readonly #producerIdMin: number
  #producerIdGap: number
  readonly #ignoresCase: boolean
  readonly #deletions = new TopicDeletions()

  /**
   * Creates the controller's metadata state machine.
   * @param term The controller's Raft term.
   * @param producerIdGap The number of producer IDs to skip before the first block.
   * @param ignoresCase Whether topic names that differ only in case collide.
   */
  constructor(clusterId: string, options: BrokerOptions, term = 0, producerIdGap = 0, ignoresCase = false) {
    this.#ignoresCase = ignoresCase
    this.#producerIdGap = producerIdGap
    this.#producerIdMin = idFloorForTerm(term)
    this.state = new MetadataState(clusterId, options.nodeId)
    this.#options = options
  }

  decide(command: MetadataCommand, requestId: number, context: DecisionContext): MetadataDecision {
    const { outcome, events } = this.#enforceFeatureLevels(this.#execute(command, context))
    return { events, replies: [{ requestId, reply: outcome }], timers: [] }
  }

  apply(event: MetadataEvent): void {
    this.#deletions.apply(event)
    this.state.apply(event)
  }

  *checkpoint(): Generator<MetadataEvent, void, undefined> {
    yield* this.state.checkpointFeatures()
    for (const [id, name] of [...this.deletedTopics]) yield { kind: 'deletion-checkpoint', id, name }
    yield* this.state.checkpoint()
  }

  /** The names of deleted topics by id, retained across restarts because their files may still be on disk. */
  get deletedTopics(): ReadonlyMap<Uuid, string> {
    return this.#deletions.names
  }

  resume(): MetadataDecision {
    return EMPTY_DECISION
  }

  /**
   * Returns `result`, or a rejection if its events need a feature level that is not finalized, so that some
   * broker might not decode them.
   */
  #enforceFeatureLevels(result: CommandResult): CommandResult {
    const message = validateEventLevels(this.state.levels, result.events)
    if (message === null) return result
    assert(
      'errorCode' in result.outcome,
      `the outcome of a rejected metadata command must have an error code: ${message}`,
    )
    const errorCode = ERROR_CODES.UNSUPPORTED_VERSION
    return { outcome: { ...result.outcome, errorCode, message }, events: [] }
  }

  #execute(command: MetadataCommand, context: DecisionContext): CommandResult {
    const outcome = isFullyFenced(this.state) ? rejectTopicChange(command) : null
    if (outcome !== null) return { outcome, events: [] }
    switch (command.kind) {
      case 'create-topics':
        return this.#createTopics(command, context)
      case 'delete-topics':
        return this.#deleteTopics(command)
      case 'create-partitions':
        return this.#createPartitions(command, context)
      case 'alter-configs':
        return this.#alterConfigs(command)
      case 'allocate-producer-ids':
        return this.#allocateProducerIds(command)
      case 'register-broker':
        return this.#register(command)
      case 'fence-broker':
        return singleItemResult(command.kind, planFencing(command, true, this.state))
      case 'unfence-broker':
        return this.#unfence(command)
      case 'unregister-broker':
        return this.#unregister(command)
      case 'mark-drained':
        return singleItemResult(command.kind, planDrainedMark(command, this.state))
      case 'finalize-features':
        return singleItemResult(command.kind, planFeatureUpgrade(command, this.state))
      case 'report-partitions':
        return singleItemResult(command.kind, planPartitionReports(command, this.state))
      case 'change-replicas':
        return this.#reassign(command)
      case 'reset-mirror':
        return singleItemResult(command.kind, planMirrorReset(command, this.state))
      case 'reconcile-replicas':
        return this.#reconcileReplicas(command, context)
      case 'adopt-topics':
        return this.#adoptTopics(command)
    }
  }

  #reassign(command: CommandOf<'change-replicas'>): CommandResult {
    const result = singleItemResult(command.kind, planReassignment(command, this.state))
    return withConsequences(result, planRebalanceCancellation(command, this.state))
  }

  #reconcileReplicas({ kind }: CommandOf<'reconcile-replicas'>, context: DecisionContext): CommandResult {
    const repair = planReplicaChanges(
      reconcilingMoves(this.state, this.#options, context.random()),
      this.state,
    )
    const rebalance = repair.event === null ? planRebalanceStep(this.state, this.#options) : null
    const { event, ...outcome } = rebalance ?? repair
    return { outcome: { kind, ...outcome }, events: event === null ? [] : [event] }
  }

  #register(command: CommandOf<'register-broker'>): CommandResult {
    const { kind } = command
    const plan = planRegistration(command, this.state)
    if ('errorCode' in plan) return { outcome: { kind, ...plan, brokerId: -1, epoch: -1 }, events: [] }
    const { broker } = plan
    const events = [...plan.events, ...planRebalanceStart(broker.id, this.state, this.#options)]
    const outcome = { kind, ...SUCCESS, brokerId: broker.id, epoch: broker.epoch }
    return this.#removeFromLists({ outcome, events }, broker.id, [REPLACING_OPTION])
  }

  #unregister({ kind, brokerId }: CommandOf<'unregister-broker'>): CommandResult {
    const result = singleItemResult(kind, planUnregistration(brokerId, this.state))
    return this.#removeFromLists(result, brokerId, BROKER_LIST_OPTIONS)
  }

  #unfence(command: CommandOf<'unfence-broker'>): CommandResult {
    const result = singleItemResult(command.kind, planFencing(command, false, this.state))
    return this.#removeFromLists(result, command.brokerId, [REPLACING_OPTION])
  }

  /** Extends a command that changed a broker, so that it also removes the broker from cluster-wide lists. */
  #removeFromLists(result: CommandResult, brokerId: number, lists: readonly string[]): CommandResult {
    return withConsequences(result, planRemovalFromLists(brokerId, lists, this.state))
  }

  get #remainingPartitions(): number {
    return this.#options.get('max.broker.partitions') - this.state.partitionCount
  }

  get #remainingConfigsLength(): number {
    return CONFIGS_TOTAL_LENGTH_MAX - this.state.configsLength
  }

  #createTopics(command: CommandOf<'create-topics'>, context: DecisionContext): CommandResult {
    const events: MetadataEvent[] = []
    const names = new Set<string>()
    const createdByCollisionKey = new Map<string, string>()
    const validateSources = sourceOptionValidator(this.state)
    let remainingPartitions = this.#remainingPartitions
    let remainingLength = Math.max(0, this.#remainingConfigsLength)
    const topics = command.topics.map((creation): TopicOutcome => {
      // Clients must not be able to keep a service or the audit log from starting by using up the partitions.
      const isExempt = command.internal && isProtectedTopic(creation.name)
      const partitionsMax = isExempt ? Number.POSITIVE_INFINITY : remainingPartitions
      const event = names.has(creation.name)
        ? duplicateTopicError('name')
        : planTopicCreation(
            creation,
            this.state,
            this.#options,
            command.internal,
            partitionsMax,
            context,
            this.#ignoresCase,
          )
      names.add(creation.name)
      if ('errorCode' in event) return { ...event, topic: null }
      const colliding = createdByCollisionKey.get(collisionKey(event.name, this.#ignoresCase))
      if (colliding !== undefined) {
        const message = `Topic '${event.name}' collides with the topic ${colliding} in the same request`
        return { ...reject('INVALID_TOPIC_EXCEPTION', message), topic: null }
      }
      const topic = createTopicImage(event)
      const configsLength = configsLengthOf(topic.configs)
      if (configsLength > remainingLength && !isExempt) return { ...TOO_MANY_CONFIGS, topic: null }
      const sourceError = validateSources(topic.name, topic.configs)
      if (sourceError !== null) return { ...reject('INVALID_CONFIG', sourceError), topic: null }
      createdByCollisionKey.set(collisionKey(event.name, this.#ignoresCase), event.name)
      remainingLength -= configsLength
      remainingPartitions -= event.replicaIds.length
      events.push(event)
      return { ...SUCCESS, topic }
    })
    return { outcome: { kind: 'create-topics', topics }, events: command.validateOnly ? [] : events }
  }

  #deleteTopics(command: CommandOf<'delete-topics'>): CommandResult {
    const events: MetadataEvent[] = []
    const deletedIds = new Set<string>()
    const topics = command.topics.map((reference): TopicOutcome => {
      const topic = planTopicDeletion(reference, this.state)
      if ('errorCode' in topic) return { ...topic, topic: null }
      if (deletedIds.has(topic.id)) return { ...duplicateTopicError('name or id'), topic: null }
      deletedIds.add(topic.id)
      events.push({ kind: 'topic-deleted', id: topic.id, name: topic.name })
      return { ...SUCCESS, topic }
    })
    return { outcome: { kind: 'delete-topics', topics }, events }
  }

  #createPartitions(command: CommandOf<'create-partitions'>, context: DecisionContext): CommandResult {
    const events: MetadataEvent[] = []
    const names = new Set<string>()
    let remainingPartitions = this.#remainingPartitions
    const topics = command.topics.map((addition): TopicOutcome => {
      const event = names.has(addition.name)
        ? duplicateTopicError('name')
        : planPartitionsAddition(addition, this.state, this.#options, remainingPartitions, context)
      names.add(addition.name)
      if ('errorCode' in event) return { ...event, topic: null }
      remainingPartitions -= event.replicaIds.length
      events.push(event)
      return { ...SUCCESS, topic: this.state.topics.get(addition.name)! }
    })
    return { outcome: { kind: 'create-partitions', topics }, events: command.validateOnly ? [] : events }
  }

  #alterConfigs(command: CommandOf<'alter-configs'>): CommandResult {
    const events: MetadataEvent[] = []
    const seenResources = new Set<string>()
    const validateSources = sourceOptionValidator(this.state)
    let remainingLength = this.#remainingConfigsLength
    const alterations = command.alterations.map((alteration): ItemOutcome => {
      const key = `${alteration.resource}:${alteration.name}`
      if (seenResources.has(key))
        return reject(
          'INVALID_REQUEST',
          'The resource appears more than once in the request to alter configs',
        )
      seenResources.add(key)
      if (isFullyFenced(this.state) && !isAllowedWhileFenced(alteration)) return WRITE_FENCED
      if (!arePreconditionsMet(alteration, this.state.access)) return CREDENTIAL_CHANGED
      const planned = this.#planAlteration(alteration)
      if (planned === null) return SUCCESS
      if ('errorCode' in planned) return planned
      const { event, lengthDelta, configs } = planned
      if (lengthDelta > 0 && lengthDelta > remainingLength + reservedLengthFor(alteration))
        return TOO_MANY_CONFIGS
      const sourceError = alteration.resource === 'topic' ? validateSources(alteration.name, configs) : null
      if (sourceError !== null) return reject('INVALID_CONFIG', sourceError)
      remainingLength -= Math.max(0, lengthDelta)
      events.push(event)
      return SUCCESS
    })
    for (const removal of planOrphanedCredentialRemovals(events, this.state.access)) events.push(removal)
    for (const mark of planErasedMirrors(events, this.state)) events.push(mark)
    return { outcome: { kind: 'alter-configs', alterations }, events: command.validateOnly ? [] : events }
  }

  /** Validates one config alteration. Returns its plan, a rejection, or null if nothing changes. */
  #planAlteration(alteration: ConfigAlteration): PlannedAlteration | ItemRejection | null {
    const { resource, name } = alteration
    const current = this.#configsOf(alteration)
    if ('errorCode' in current) return current
    const plan = planConfigChanges(alteration, current)
    if ('errorCode' in plan) return plan
    const fixedError = resource === 'topic' ? fixedConfigError(name, plan.changes, this.#options) : null
    if (fixedError !== null) return reject('POLICY_VIOLATION', fixedError)
    const result = applyConfigChanges(current, plan.changes)
    const rejection = validateResourceConfigs(alteration, result, this.state, this.#options)
    if (rejection !== null) return rejection
    if (plan.changes.length === 0) return null
    const event: MetadataEvent = { kind: 'configs-changed', resource, name, changes: plan.changes }
    const nameLength = current.size === 0 && resource !== 'topic' ? name.length : 0
    const lengthDelta = nameLength + configsLengthOf(result) - configsLengthOf(current)
    return { event, lengthDelta, configs: result }
  }

  #configsOf({ resource, name }: ConfigAlteration): ReadonlyMap<string, string> | ItemRejection {
    switch (resource) {
      case 'group':
        return lookUpConfigs(this.state.configuredGroups, name, 'group', CONFIGURED_GROUPS_MAX)
      case 'client-metrics':
        return lookUpConfigs(this.state.clientMetrics, name, 'subscription', CLIENT_METRICS_MAX)
      case 'client-quota':
        return lookUpConfigs(this.state.clientQuotas, name, 'client', QUOTA_ENTITIES_MAX)
      case 'access':
        return lookUpConfigs(this.state.access, name, 'user or resource', ACCESS_ENTRIES_MAX)
      case 'cluster':
        return this.state.configsOf(resource, name)
      case 'link':
        return lookUpConfigs(this.state.links, name, 'link', LINKS_MAX)
      case 'broker':
        return name === '' || (BROKER_ID_PATTERN.test(name) && this.state.brokers.has(Number(name)))
          ? this.state.brokerConfigs(name)
          : reject('INVALID_REQUEST', `Broker ${name} is not registered`)
      case 'topic': {
        if (name === '') return reject('INVALID_REQUEST', 'The topic name must not be empty')
        const topic = this.state.topics.get(name)
        if (topic !== undefined) return topic.configs
        const error = validateTopicName(name)
        return error === null
          ? reject('UNKNOWN_TOPIC_OR_PARTITION', `Topic ${name} does not exist`)
          : reject('INVALID_TOPIC_EXCEPTION', error)
      }
    }
  }

  #allocateProducerIds(command: CommandOf<'allocate-producer-ids'>): CommandResult {
    const first = Math.max(this.state.nextProducerId, this.#producerIdMin) + this.#producerIdGap
    this.#producerIdGap = 0
    const end = first + PRODUCER_ID_BLOCK_SIZE
    assert(Number.isSafeInteger(end), 'producer ids are exhausted')
    return {
      outcome: { kind: 'allocate-producer-ids', block: { first, count: PRODUCER_ID_BLOCK_SIZE } },
      events: [{ kind: 'producer-ids-allocated', brokerId: command.brokerId, end }],
    }
  }

  #adoptTopics(command: CommandOf<'adopt-topics'>): CommandResult {
    const events: MetadataEvent[] = []
    const names = new Set<string>()
    const ids = new Set<string>()
    const broker = this.state.brokers.get(command.brokerId)
    const topics = command.topics.map((discovered): 'known' | 'adopted' | 'conflict' => {
      const existing = this.state.topics.get(discovered.name)
      if (existing?.id === discovered.id) return 'known'
      if (existing !== undefined || this.state.topicsById.has(discovered.id)) return 'conflict'
      if (broker === undefined || names.has(discovered.name) || ids.has(discovered.id)) return 'conflict'
      const replicaId = replicaIdOf(broker.id, broker.directoryId, FIRST_GENERATION)
      names.add(discovered.name)
      ids.add(discovered.id)
      events.push({
        kind: 'topic-created',
        name: discovered.name,
        id: discovered.id,
        internal: isInternalTopic(discovered.name),
        replicaIds: Array.from({ length: discovered.partitionCount }, () => [replicaId]),
        configs: [],
        hasDefaultReplication: true,
      })
      return 'adopted'
    })
    // The topics arrive without their configs. The hold comes first, because a crash can keep a prefix of the events.
    if (events.length > 0) events.unshift(retentionHoldEvent('an import'))
    return { outcome: { kind: 'adopt-topics', topics }, events }
  }
}

const CREDENTIAL_CHANGED: ItemRejection = reject(
  'INVALID_REQUEST',
  'The user was deleted, its password was changed or its session ended during the request',
)

/** The rejection for exceeding the cluster-wide config size limit. */
const TOO_MANY_CONFIGS: ItemRejection = reject(
  'POLICY_VIOLATION',
  `The cluster has reached its limit of ${CONFIGS_TOTAL_LENGTH_MAX} characters for all configs combined`,
)

/**
 * Returns the configs of a resource that exists only through its configs. Rejects an empty name, or a new
 * resource if `countMax` already exist.
 */
function lookUpConfigs(
  configsByName: ReadonlyMap<string, ReadonlyMap<string, string>>,
  name: string,
  label: string,
  countMax: number,
): ReadonlyMap<string, string> | ItemRejection {
  if (name === '') return reject('INVALID_REQUEST', `The ${label} name must not be empty`)
  const configs = configsByName.get(name)
  if (configs === undefined && configsByName.size >= countMax)
    return reject(
      'POLICY_VIOLATION',
      `The cluster has reached its limit of ${countMax} ${label} entries with configs`,
    )
  return configs ?? new Map()
}

/** Appends `events` to the result of a command, unless the command changed nothing. */
function withConsequences(result: CommandResult, events: readonly MetadataEvent[]): CommandResult {
  return result.events.length === 0 ? result : { ...result, events: [...result.events, ...events] }
}

/** Builds the result of a single-item command from an event, a rejection, or null for no change. */
function singleItemResult<Kind extends SingleItemCommandKind>(
  kind: Kind,
  planned: MetadataEvent | ItemRejection | null,
): CommandResult {
  const isRejected = planned !== null && 'errorCode' in planned
  const { errorCode, message } = isRejected ? planned : SUCCESS
  return { outcome: { kind, errorCode, message }, events: planned === null || isRejected ? [] : [planned] }
}

/** Returns null for a command that is repeated, or that a later removal of the config has made obsolete. */
function planDrainedMark(
  { topicId, removal }: CommandOf<'mark-drained'>,
  image: MetadataImage,
): MetadataEvent | null {
  const topic = image.topicsById.get(topicId)
  if (topic === undefined) return null
  const latest = undrainedRemovalsOf(topic.configs).find(({ name }) => name === removal.name)
  if (latest?.sequence !== removal.sequence) return null
  const change = [drainedConfigOf(removal.name), String(removal.sequence)] as const
  return { kind: 'configs-changed', resource: 'topic', name: topic.name, changes: [change] }
}

function duplicateTopicError(label: string): ItemRejection {
  return reject('INVALID_REQUEST', `The topic ${label} appears more than once in the request`)
}

/**
 * Returns a function that applies the services' rules to the configs of each topic in one metadata command,
 * and returns an error message or null. It must be a topic's last check, because later topics of the command
 * see the configs that it has accepted.
 */
function sourceOptionValidator(image: MetadataImage) {
  const accepted = new Map<string, ReadonlyMap<string, string>>()
  const stored = (topic: string) => image.topics.get(topic)?.configs ?? new Map<string, string>()
  return (name: string, configs: ReadonlyMap<string, string>): string | null => {
    for (const option of SOURCE_OPTIONS) {
      const value = sourceValueOf(option, configs)
      if (value === undefined || option.validate === undefined) continue
      const error = option.validate(name, value, {
        currentValue: (topic) => sourceValueOf(option, accepted.get(topic) ?? stored(topic)),
        validateName: validateTopicName,
        isReserved: isReservedTopic,
        requiresFence: (topic) => requiresFence(stored(topic)),
      })
      if (error !== null) return error
    }
    accepted.set(name, configs)
    return null
  }
}
