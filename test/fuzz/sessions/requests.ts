import type { ApiName } from '../../../src/protocol/api.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import type { AnyField, Fields } from '../../../src/protocol/schema.ts'
import { messageOf } from '../decoders.ts'
import { covers, defaultOf, type Values } from '../kafka-message-generator.ts'
import type { Random } from '../random.ts'
import { hostileBatch } from '../record-batch-generator.ts'
import { ALLOW, CLUSTER, DENY, LITERAL, PREFIXED } from './acl-model.ts'

/**
 * The prefix of every protected name and secret, used to detect leaks. A letter for the kind and a digit
 * follow it. Random bytes are unlikely to contain it.
 */
export const CANARY = 'ZqXj'

export const TOPICS = ['ZqXjt0', 'ZqXjt1', 'ZqXjt2', 'ZqXjt3', 'ZqXjt4'] as const
export const GROUPS = ['ZqXjg0', 'ZqXjg1', 'ZqXjg2'] as const
export const TRANSACTIONS = ['ZqXjx0', 'ZqXjx1', 'ZqXjx2'] as const
export const USERS = ['alice', 'bob', 'carol', 'dave'] as const
export const HOSTS = ['10.0.0.1', '10.0.0.2'] as const

const LEARNED_MAX = 12
const DEPTH_MAX = 5
/** Response fields whose values any client may reuse in later requests. */
const LEARNED = new Set([
  'memberId',
  'generationId',
  'producerId',
  'producerEpoch',
  'topicId',
  'sessionId',
  'hmac',
])

/** Member, producer and topic IDs collected from the responses to all clients. */
export class LearnedValues {
  readonly #values = new Map<string, unknown[]>()

  add(name: string, value: unknown): void {
    const values = this.#values.get(name) ?? []
    this.#values.set(name, values)
    if (values.includes(value)) return
    values.push(value)
    if (values.length > LEARNED_MAX) values.shift()
  }

  addAll(response: unknown): void {
    if (Array.isArray(response)) for (const part of response) this.addAll(part)
    else if (typeof response === 'object' && response !== null && !Buffer.isBuffer(response))
      for (const [name, value] of Object.entries(response)) {
        if (LEARNED.has(name)) this.add(name, Buffer.isBuffer(value) ? Buffer.from(value) : value)
        else this.addAll(value)
      }
  }

  pick(random: Random, name: string): unknown {
    const values = this.#values.get(name)
    return values === undefined ? undefined : random.pick(values)
  }
}

/** Generates a request that is likely to have an effect if it is authorized. */
export function plausibleRequest(
  random: Random,
  api: ApiName,
  version: number,
  learned: LearnedValues,
): Values {
  return fieldsOf(messageOf(`${api}Request`).fields, { random, api, version, learned }, '', 0)
}

interface GenerationContext {
  readonly random: Random
  readonly api: ApiName
  readonly version: number
  readonly learned: LearnedValues
}

function fieldsOf(fields: Fields, context: GenerationContext, parent: string, depth: number): Values {
  const values: Values = {}
  for (const [name, field] of Object.entries(fields))
    values[name] = covers(field.versions, context.version)
      ? fieldValue(name, field, context, parent, depth)
      : defaultOf(field)
  return values
}

function fieldValue(
  name: string,
  field: AnyField,
  context: GenerationContext,
  parent: string,
  depth: number,
): unknown {
  const { random, version, learned } = context
  if (field.nullable !== undefined && covers(field.nullable, version) && random.chance(0.2)) return null
  if (field.tag !== undefined && random.chance(0.7)) return defaultOf(field)
  switch (field.type) {
    case 'struct':
      return fieldsOf(field.fields!, context, name, depth + 1)
    case 'array': {
      const { element } = field
      const count = depth >= DEPTH_MAX ? 0 : random.pick([1, 1, 1, 2, 2, 3, 0])
      return Array.from({ length: count }, () =>
        element!.fields === undefined
          ? fieldValue(name, element!, context, parent, depth + 1)
          : fieldsOf(element!.fields, context, name, depth + 1),
      )
    }
    case 'records':
      return recordsOf(random, learned)
    case 'bytes':
      return (
        (name === 'hmac' ? (learned.pick(random, name) as Buffer) : undefined) ??
        random.bytes(random.length(60))
      )
    case 'uuid':
      return (random.chance(0.9) ? learned.pick(random, 'topicId') : undefined) ?? '\0'.repeat(16)
    case 'string':
      return textOf(name, parent, context)
    case 'bool':
      return random.chance(0.5)
    case 'float64':
      return 1e9
    default:
      return numberOf(name, context)
  }
}

function recordsOf(random: Random, learned: LearnedValues): Buffer {
  if (random.chance(0.05)) return hostileBatch(random)
  const records = [{ timestamp: 1_700_000_000_000, key: null, value: Buffer.from('attack') }]
  if (random.chance(0.5)) return encodeBatch({ records })
  return encodeBatch({
    records,
    producerId: (learned.pick(random, 'producerId') as number | undefined) ?? 0,
    producerEpoch: (learned.pick(random, 'producerEpoch') as number | undefined) ?? 0,
    baseSequence: random.below(2),
    isTransactional: random.chance(0.7),
  })
}

const TOPIC_FIELDS = new Set(['topic', 'topicName', 'topicNames', 'subscribedTopicNames', 'sourceTopics'])
const TOPIC_PARENTS = new Set([
  'topics',
  'topicData',
  'v3AndBelowTopics',
  'forgottenTopicsData',
  'topicPartitions',
])
const GROUP_FIELDS = new Set(['groupId', 'groupsNames', 'groupIds', 'groups'])
const TRANSACTION_FIELDS = new Set(['transactionalId', 'transactionalIds', 'v3AndBelowTransactionalId'])
const USER_FIELDS = new Set(['principalName', 'ownerPrincipalName', 'user', 'entityName', 'match'])
const USER_PARENTS = new Set(['users', 'deletions', 'upsertions'])
const CONFIG_NAMES = [
  'retention.ms',
  'cleanup.policy',
  'max.message.bytes',
  'log.retention.ms',
  'delayed.target',
]
const TEXTS: Readonly<Record<string, readonly string[]>> = {
  protocolType: ['consumer'],
  protocolName: ['range'],
  principalType: ['User'],
  ownerPrincipalType: ['User'],
  principal: USERS.map((user) => `User:${user}`),
  principalFilter: USERS.map((user) => `User:${user}`),
  host: ['*', ...HOSTS],
  hostFilter: ['*', ...HOSTS],
  resourceName: [...TOPICS, ...GROUPS, ...TRANSACTIONS, CLUSTER, '1', '', CANARY, '*'],
  resourceNameFilter: [...TOPICS, ...GROUPS, ...TRANSACTIONS, CLUSTER, CANARY, '*'],
  key: [...GROUPS, ...TRANSACTIONS, 'producer_byte_rate'],
  coordinatorKeys: [...GROUPS, ...TRANSACTIONS],
  entityType: ['user', 'client-id'],
  configurationKeys: CONFIG_NAMES,
  value: ['100000000', 'delete', 'compact', '1048588', ...TOPICS],
  mechanism: ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'],
}

function textOf(name: string, parent: string, { random, learned }: GenerationContext): string {
  if (TOPIC_FIELDS.has(name) || (name === 'name' && TOPIC_PARENTS.has(parent)))
    return random.chance(0.03) ? '__consumer_offsets' : random.pick(TOPICS)
  if (GROUP_FIELDS.has(name)) return random.pick(GROUPS)
  if (TRANSACTION_FIELDS.has(name)) return random.pick(TRANSACTIONS)
  if (USER_FIELDS.has(name) || (name === 'name' && USER_PARENTS.has(parent))) return random.pick(USERS)
  if (name === 'name') return parent === 'configs' ? random.pick(CONFIG_NAMES) : 'range'
  if (name === 'memberId') return (learned.pick(random, name) as string | undefined) ?? ''
  return random.pick(TEXTS[name] ?? ['', 'x', '1'])
}

const DEFAULT_NUMBERS = [0, 0, 1]
const NUMBERS: Readonly<Record<string, readonly number[]>> = {
  acks: [-1, -1, -1, 1, 0],
  replicaId: [-1, -1, -1, 0, 1],
  timeoutMs: [1_000],
  maxWaitMs: [0, 0, 100],
  minBytes: [0, 1],
  maxBytes: [1_000_000],
  partitionMaxBytes: [1_000_000],
  fetchOffset: [0, 0, 1, 2],
  sessionEpoch: [-1, -1, 0, 1],
  memberEpoch: [0, -1, 1],
  numPartitions: [1, 2, -1],
  replicationFactor: [1, -1],
  count: [2, 3, 4],
  sessionTimeoutMs: [10_000],
  rebalanceTimeoutMs: [2_000],
  transactionTimeoutMs: [30_000, 60_000],
  currentLeaderEpoch: [-1],
  leaderEpoch: [-1, 0],
  lastFetchedEpoch: [-1],
  committedLeaderEpoch: [-1],
  committedOffset: [1, 2, 3, 4, 5],
  logStartOffset: [-1],
  timestamp: [-1, -2, -3, 0],
  offset: [0, 1, -1],
  retentionTimeMs: [-1],
  resourceType: [2, 2, 3, 4, 5, 32],
  resourceTypeFilter: [1, 2, 3, 4, 5],
  patternType: [LITERAL, PREFIXED],
  resourcePatternType: [LITERAL, PREFIXED],
  patternTypeFilter: [1, 2, LITERAL, PREFIXED],
  operation: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12],
  permissionType: [1, DENY, ALLOW, ALLOW],
  keyType: [0, 1, 2],
  mechanism: [1, 2],
  iterations: [4_096, 4_097, 4_098, 4_099, 4_100],
  maxLifetimeMs: [-1, 50_000],
  renewPeriodMs: [-1, 100_000],
  expiryTimePeriodMs: [-1, 0, 200_000],
  durationFilter: [-1],
  coordinatorEpoch: [0, 100],
  replicaNodes: [1],
  replicas: [1],
  brokerIds: [1],
}
const LEARNED_NUMBERS = new Set(['generationId', 'producerId', 'producerEpoch', 'sessionId'])

function numberOf(name: string, { random, learned }: GenerationContext): number {
  const known = LEARNED_NUMBERS.has(name) && random.chance(0.8) ? learned.pick(random, name) : undefined
  if (typeof known === 'number') return known
  if (name === 'partitions' || name.startsWith('partition'))
    return NUMBERS[name] === undefined ? random.pick(DEFAULT_NUMBERS) : random.pick(NUMBERS[name])
  return random.pick(NUMBERS[name] ?? DEFAULT_NUMBERS)
}
