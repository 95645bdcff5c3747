import { assert } from '../../base/assert.ts'
import { FIRST_GENERATION, replicaIdOf } from '../../base/replica-id.ts'
import { leastNumberIn } from '../../base/skipped-terms.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { Decision, Machine, Now } from '../../machine/machine.ts'
import { NO_DECISION } from '../../machine/machine.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { isProtectedTopic } from '../../protocol/protected-topics.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { endOfDuties } from './broker-duty.ts'
import { planFencing, planRegistration, planUnregistration } from './broker-plans.ts'
import { CONFIGS_TOTAL_LENGTH_MAX, configsRefusal, plannedChanges } from './config-rules.ts'
import { arePreconditionsMet, orphanRemovals } from './credential-rules.ts'
import { eventFault } from './event-levels.ts'
import { fixedConfigError } from './internal-configs.ts'
import { isInternalTopic } from './internal-topics.ts'
import { planLevels } from './level-plans.ts'
import type {
  CommandOf,
  ConfigAlteration,
  FoundTopic,
  ItemCommand,
  ItemOutcome,
  MetadataCommand,
  MetadataOutcome,
  MetadataReply,
  Refused,
  TopicOutcome,
} from './metadata-command.ts'
import type { MetadataEvent } from './metadata-event.ts'
import { changedConfigs, createdTopic, lengthOf, MetadataState } from './metadata-image.ts'
import { planRaise, planReplicas, planReports } from './replica-plans.ts'
import { TopicDeletions } from './topic-deletions.ts'
import { topicNameFault } from './topic-name.ts'
import { planDeletion, planPartitions, planTopic } from './topic-plans.ts'
import { WaitingRooms } from './waiting-rooms.ts'

/** Producer ids come in blocks of this many; what is left of a block after a crash is never used. */
const PRODUCER_ID_BLOCK = 1000

/** The most groups that may have configs of their own: they are kept whether or not the group exists. */
export const CONFIGURED_GROUPS_MAX = 10_000

/** The most subscriptions to the metrics of clients. */
export const CLIENT_METRICS_MAX = 1_000

/** The most entries of the tables of users, rules and tokens. */
const ACCESS_ENTRIES_MAX = 200_000

/** The most entities of clients that may have quotas. */
export const QUOTA_ENTITIES_MAX = 10_000

const BROKER_NUMBER = /^(0|[1-9]\d{0,9})$/

type MetadataDecision = Decision<MetadataCommand, MetadataEvent, MetadataReply>

/** The event of an alteration; how many more characters of configs there are then, and the configs themselves. */
interface PlannedAlteration {
  readonly event: MetadataEvent
  readonly growth: number
  readonly configs: ReadonlyMap<string, string>
}

/** The outcome of a command and the events that it takes. */
interface Verdict {
  readonly outcome: MetadataOutcome
  readonly events: readonly MetadataEvent[]
}

/**
 * Kafka's controller as a state machine: decides what becomes of topics, configs, producer ids and brokers. Its state is
 * ahead of what is committed: those who read follow the replies (MetadataNode). Items of one command are judged on the
 * state before it, as they would be if they had come alone, and only the number of partitions is counted across them.
 */
export class MetadataMachine implements Machine<MetadataCommand, MetadataEvent, MetadataReply> {
  readonly state: MetadataState
  /** Metadata are small. */
  readonly checkpointSizes = { behindBytesMin: 16 * 1024, sliceBytesMin: 4096 }
  readonly #options: BrokerOptions
  readonly #leastProducerId: number
  readonly #deletions = new TopicDeletions()

  /** `term`: that of the leader whose machine it is. */
  constructor(clusterId: string, options: BrokerOptions, term = 0) {
    this.#leastProducerId = leastNumberIn(term)
    this.state = new MetadataState(clusterId, options.nodeId)
    this.#options = options
  }

  decide(command: MetadataCommand, ticket: number, now: Now): MetadataDecision {
    const { outcome, events } = this.#readable(this.#judge(command, now))
    const reply: MetadataReply = { outcome }
    return { events, replies: [{ ticket, reply }], timers: [] }
  }

  apply(event: MetadataEvent): void {
    this.#deletions.apply(event, this.state)
    this.state.apply(event)
  }

  *checkpoint(): Generator<MetadataEvent, void, undefined> {
    yield* this.state.finalised()
    for (const [id, name] of [...this.deleted]) yield { kind: 'deletion-known', id, name }
    yield* this.state.checkpoint()
  }

  /** The names of topics that were deleted, in this run and those before: of those of which something may still be on the disk. */
  get deleted(): ReadonlyMap<Uuid, string> {
    return this.#deletions.names
  }

  resume(): MetadataDecision {
    return NO_DECISION
  }

  /** The same, or its refusal where there are brokers that could not read what came of it. */
  #readable(verdict: Verdict): Verdict {
    const message = eventFault(this.state.levels, verdict.events)
    if (message === null) return verdict
    assert(
      'errorCode' in verdict.outcome,
      `the outcome of a rejected metadata command must have an error code: ${message}`,
    )
    const errorCode = ERROR_CODES.UNSUPPORTED_VERSION
    return { outcome: { ...verdict.outcome, errorCode, message }, events: [] }
  }

  #judge(command: MetadataCommand, now: Now): Verdict {
    switch (command.kind) {
      case 'create-topics':
        return this.#createTopics(command, now)
      case 'delete-topics':
        return this.#deleteTopics(command)
      case 'create-partitions':
        return this.#createPartitions(command, now)
      case 'alter-configs':
        return this.#alterConfigs(command)
      case 'allocate-producer-ids':
        return this.#allocateProducerIds(command)
      case 'register-broker':
        return planRegistration(command, this.state)
      case 'fence-broker':
      case 'unfence-broker':
        return verdict(command.kind, planFencing(command, command.kind === 'fence-broker', this.state))
      case 'unregister-broker':
        return this.#unregister(command)
      case 'finalise-features':
        return verdict(command.kind, planLevels(command, this.state))
      case 'report-partitions':
        return verdict(command.kind, planReports(command, this.state))
      case 'change-replicas':
        return verdict(command.kind, planReplicas(command, this.state))
      case 'raise-replication': {
        const { event, ...outcome } = planRaise(this.state, this.#options, now.random())
        return { outcome: { kind: command.kind, ...outcome }, events: event === null ? [] : [event] }
      }
      case 'adopt-topics':
        return this.#adoptTopics(command)
    }
  }

  #unregister({ kind, brokerId }: CommandOf<'unregister-broker'>): Verdict {
    const { outcome, events } = verdict(kind, planUnregistration(brokerId, this.state))
    const end = events.length === 0 ? null : endOfDuties(brokerId, this.state)
    return { outcome, events: end === null ? events : [...events, end] }
  }

  get #sparePartitions(): number {
    return this.#options.get('max.broker.partitions') - this.state.partitionCount
  }

  get #spareConfigsLength(): number {
    return Math.max(0, CONFIGS_TOTAL_LENGTH_MAX - this.state.configsLength)
  }

  #createTopics(command: CommandOf<'create-topics'>, now: Now): Verdict {
    const events: MetadataEvent[] = []
    const names = new Set<string>()
    const rooms = new WaitingRooms(this.state)
    let spare = this.#sparePartitions
    let spareLength = this.#spareConfigsLength
    const topics = command.topics.map((creation): TopicOutcome => {
      // Clients must not be able to keep a service or the audit log from starting by using up the partitions.
      const isExempt = command.internal && isProtectedTopic(creation.name)
      const partitionsMax = isExempt ? Number.POSITIVE_INFINITY : spare
      const event = names.has(creation.name)
        ? duplicate('name')
        : planTopic(creation, this.state, this.#options, command.internal, partitionsMax, now)
      names.add(creation.name)
      if ('errorCode' in event) return { ...event, topic: null }
      const topic = createdTopic(event)
      const configsLength = lengthOf(topic.configs)
      if (configsLength > spareLength && !isExempt) return { ...TOO_MANY_CONFIGS, topic: null }
      const roomFault = rooms.fault(topic.name, topic.configs)
      if (roomFault !== null) return { ...invalidConfig(roomFault), topic: null }
      spareLength -= configsLength
      spare -= event.replicaIds.length
      events.push(event)
      return { errorCode: ERROR_CODES.NONE, message: null, topic }
    })
    return { outcome: { kind: 'create-topics', topics }, events: command.validateOnly ? [] : events }
  }

  #deleteTopics(command: CommandOf<'delete-topics'>): Verdict {
    const events: MetadataEvent[] = []
    const gone = new Set<string>()
    const topics = command.topics.map((reference): TopicOutcome => {
      const topic = planDeletion(reference, this.state)
      if ('errorCode' in topic) return { ...topic, topic: null }
      if (gone.has(topic.id)) return { ...duplicate('name or id'), topic: null }
      gone.add(topic.id)
      events.push({ kind: 'topic-deleted', id: topic.id, name: topic.name })
      return { errorCode: ERROR_CODES.NONE, message: null, topic }
    })
    return { outcome: { kind: 'delete-topics', topics }, events }
  }

  #createPartitions(command: CommandOf<'create-partitions'>, now: Now): Verdict {
    const events: MetadataEvent[] = []
    const names = new Set<string>()
    let spare = this.#sparePartitions
    const topics = command.topics.map((addition): TopicOutcome => {
      const event = names.has(addition.name)
        ? duplicate('name')
        : planPartitions(addition, this.state, this.#options, spare, now)
      names.add(addition.name)
      if ('errorCode' in event) return { ...event, topic: null }
      spare -= event.replicaIds.length
      events.push(event)
      return { errorCode: ERROR_CODES.NONE, message: null, topic: this.state.topics.get(addition.name)! }
    })
    return { outcome: { kind: 'create-partitions', topics }, events: command.validateOnly ? [] : events }
  }

  #alterConfigs(command: CommandOf<'alter-configs'>): Verdict {
    const events: MetadataEvent[] = []
    const named = new Set<string>()
    const rooms = new WaitingRooms(this.state)
    let spareLength = this.#spareConfigsLength
    const alterations = command.alterations.map((alteration): ItemOutcome => {
      const key = `${alteration.resource}:${alteration.name}`
      if (named.has(key))
        return {
          errorCode: ERROR_CODES.INVALID_REQUEST,
          message: 'The resource appears more than once in the request to alter configs',
        }
      named.add(key)
      if (!arePreconditionsMet(alteration, this.state.access)) return CREDENTIAL_CHANGED
      const planned = this.#planAlteration(alteration)
      if (planned === null) return { errorCode: ERROR_CODES.NONE, message: null }
      if ('errorCode' in planned) return planned
      const { event, growth, configs } = planned
      if (growth > 0 && growth > spareLength) return TOO_MANY_CONFIGS
      const roomFault = alteration.resource === 'topic' ? rooms.fault(alteration.name, configs) : null
      if (roomFault !== null) return invalidConfig(roomFault)
      spareLength -= Math.max(0, growth)
      events.push(event)
      return { errorCode: ERROR_CODES.NONE, message: null }
    })
    for (const removal of orphanRemovals(events, this.state.access)) events.push(removal)
    return { outcome: { kind: 'alter-configs', alterations }, events: command.validateOnly ? [] : events }
  }

  /** The event of an alteration, and how many more characters of configs there are then; null when nothing changes. */
  #planAlteration(alteration: ConfigAlteration): PlannedAlteration | Refused | null {
    const { resource, name } = alteration
    const present = this.#configsOf(alteration)
    if ('errorCode' in present) return present
    const plan = plannedChanges(alteration, present.configs)
    if ('errorCode' in plan) return plan
    const fixed = resource === 'topic' ? fixedConfigError(name, plan.changes, this.#options) : null
    if (fixed !== null) return { errorCode: ERROR_CODES.POLICY_VIOLATION, message: fixed }
    const result = changedConfigs(present.configs, plan.changes)
    const refusal = configsRefusal(alteration, result, this.state, this.#options)
    if (refusal !== null) return refusal
    if (plan.changes.length === 0) return null
    const event: MetadataEvent = { kind: 'configs-changed', resource, name, changes: plan.changes }
    const nameLength = present.configs.size === 0 && resource !== 'topic' ? name.length : 0
    return { event, growth: nameLength + lengthOf(result) - lengthOf(present.configs), configs: result }
  }

  #configsOf(alteration: ConfigAlteration): { readonly configs: ReadonlyMap<string, string> } | Refused {
    const { resource, name } = alteration
    const refused = (errorCode: number, message: string): Refused => ({ errorCode, message })
    switch (resource) {
      case 'group':
        return configsAt(this.state.configuredGroups, name, 'group', CONFIGURED_GROUPS_MAX)
      case 'client-metrics':
        return configsAt(this.state.clientMetrics, name, 'subscription', CLIENT_METRICS_MAX)
      case 'client-quota':
        return configsAt(this.state.clientQuotas, name, 'client', QUOTA_ENTITIES_MAX)
      case 'access':
        return configsAt(this.state.access, name, 'user or resource', ACCESS_ENTRIES_MAX)
      case 'broker':
        return name === '' || (BROKER_NUMBER.test(name) && this.state.brokers.has(Number(name)))
          ? { configs: this.state.brokerConfigs(name) }
          : refused(ERROR_CODES.INVALID_REQUEST, `Broker ${name} is not registered`)
      case 'topic': {
        if (name === '') return refused(ERROR_CODES.INVALID_REQUEST, 'The topic name must not be empty')
        const topic = this.state.topics.get(name)
        if (topic !== undefined) return { configs: topic.configs }
        const fault = topicNameFault(name)
        return fault === null
          ? refused(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION, `Topic ${name} does not exist`)
          : refused(ERROR_CODES.INVALID_TOPIC_EXCEPTION, fault)
      }
    }
  }

  #allocateProducerIds(command: CommandOf<'allocate-producer-ids'>): Verdict {
    const first = Math.max(this.state.nextProducerId, this.#leastProducerId)
    const end = first + PRODUCER_ID_BLOCK
    assert(Number.isSafeInteger(end), 'producer ids are exhausted')
    return {
      outcome: { kind: 'allocate-producer-ids', block: { first, count: PRODUCER_ID_BLOCK } },
      events: [{ kind: 'producer-ids-allocated', brokerId: command.brokerId, end }],
    }
  }

  #adoptTopics(command: CommandOf<'adopt-topics'>): Verdict {
    const events: MetadataEvent[] = []
    const names = new Set<string>()
    const ids = new Set<string>()
    // The log says nothing of its own name, as those of before clusters.
    const adopted = replicaIdOf(command.brokerId, null, FIRST_GENERATION)
    const topics = command.topics.map((found): 'known' | 'adopted' | 'conflict' => {
      const standing = this.#standingOf(found)
      if (standing !== 'new') return standing
      if (names.has(found.name) || ids.has(found.id)) return 'conflict'
      names.add(found.name)
      ids.add(found.id)
      events.push({
        kind: 'topic-created',
        name: found.name,
        id: found.id,
        internal: isInternalTopic(found.name),
        replicaIds: Array.from({ length: found.partitionCount }, () => [adopted]),
        configs: [],
        hasDefaultReplication: true,
      })
      return 'adopted'
    })
    return { outcome: { kind: 'adopt-topics', topics }, events }
  }

  #standingOf(found: FoundTopic): 'known' | 'conflict' | 'new' {
    const named = this.state.topics.get(found.name)
    const identified = this.state.topicsById.get(found.id)
    if (named === undefined && identified === undefined) return 'new'
    return named?.id === found.id ? 'known' : 'conflict'
  }
}

function invalidConfig(message: string): Refused {
  return { errorCode: ERROR_CODES.INVALID_CONFIG, message }
}

const CREDENTIAL_CHANGED: Refused = {
  errorCode: ERROR_CODES.INVALID_REQUEST,
  message: 'The user was deleted or its password was changed while the request was in progress',
}

/** The refusal of more configs than all resources may have. */
const TOO_MANY_CONFIGS: Refused = {
  errorCode: ERROR_CODES.POLICY_VIOLATION,
  message: `The cluster has reached its limit of ${CONFIGS_TOTAL_LENGTH_MAX} characters for all configs combined`,
}

/** The configs of a resource that is there for their sake only, or why it can't have any: there are `countMax` already. */
function configsAt(
  all: ReadonlyMap<string, ReadonlyMap<string, string>>,
  name: string,
  what: string,
  countMax: number,
): { readonly configs: ReadonlyMap<string, string> } | Refused {
  if (name === '')
    return { errorCode: ERROR_CODES.INVALID_REQUEST, message: `The ${what} name must not be empty` }
  const configs = all.get(name)
  if (configs === undefined && all.size >= countMax)
    return {
      errorCode: ERROR_CODES.POLICY_VIOLATION,
      message: `The cluster has reached its limit of ${countMax} ${what} entries with configs`,
    }
  return { configs: configs ?? new Map() }
}

/** The verdict on a command that is about one thing: it is refused, takes an event, or changes nothing. */
function verdict<Kind extends ItemCommand>(kind: Kind, planned: MetadataEvent | Refused | null): Verdict {
  const isRefused = planned !== null && 'errorCode' in planned
  const { errorCode, message } = isRefused ? planned : { errorCode: ERROR_CODES.NONE, message: null }
  return { outcome: { kind, errorCode, message }, events: planned === null || isRefused ? [] : [planned] }
}

function duplicate(what: string): Refused {
  return {
    errorCode: ERROR_CODES.INVALID_REQUEST,
    message: `The topic ${what} appears more than once in the request`,
  }
}
