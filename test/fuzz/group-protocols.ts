import { inspect } from 'node:util'
import { silentLogger } from '../../src/base/logger.ts'
import type { Uuid } from '../../src/base/uuid.ts'
import { API_TABLE, type ApiName, encodeRequest } from '../../src/protocol/api.ts'
import * as embedded from '../../src/protocol/generated/consumer-protocol.ts'
import { defaultMetadataRequest } from '../../src/protocol/generated/metadata.ts'
import type { Fields } from '../../src/protocol/schema.ts'
import { encodeVersioned } from '../../src/protocol/version-prefix.ts'
import { UnwritableError } from '../../src/protocol/writer.ts'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { batchOf, produce } from '../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../support/clients/wire-client.ts'
import { streamsJoin, topicInfo, topologyOf } from '../support/fixtures/streams-topology.ts'
import { nextTurn } from '../support/runtime/wait.ts'
import { messageOf } from './decoders.ts'
import { type Dictionary, defaultOf, randomFields, type Values } from './kafka-message-generator.ts'
import type { Random } from './random.ts'
import { hostileBatch } from './record-batch-generator.ts'
import { type FuzzInputs, type FuzzTarget, invariant } from './target.ts'

const TOPIC = 'jobs'
const LONGEST_TEXT = 'x'.repeat(32_767)
const TEXTS = [TOPIC, 'link', 'state', '__consumer_offsets', 'a', 'b', '0', '', '.*', 'range', LONGEST_TEXT]
const REQUESTS_PER_ITERATION = 60
const RESTART_ITERATIONS = 100
/** The number of event loop iterations after which the fuzzer abandons a waiting request. */
const TURNS_MAX = 300
const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'max.broker.partitions': '100',
  'group.consumer.assignment.interval.ms': '0',
  'group.share.assignment.interval.ms': '0',
  'group.streams.assignment.interval.ms': '0',
  'group.streams.initial.rebalance.delay.ms': '0',
}

/** The latest value of each field in a member's responses. */
type Member = Values & { memberId: string; shareSessionEpoch: number }

/** Returns the fields of a valid request that differ from the member's values and the defaults. */
type Template = (member: Member, random: Random) => Values
type Templates = { readonly [Name in ApiName]?: Template }

const epochOf = (member: Member, random: Random) =>
  random.chance(0.7) ? (member['memberEpoch'] ?? 0) : random.pick([0, 0, -1, -1, -2])

const describe: Template = ({ groupId }) => ({ groupIds: [groupId] })

const CONSUMER: Templates = {
  ConsumerGroupHeartbeat(member, random) {
    const memberEpoch = epochOf(member, random)
    return {
      memberEpoch,
      subscribedTopicRegex: random.pick([null, '', 'j.*']),
      ...(memberEpoch === 0 && { topicPartitions: [] }),
    }
  },
  JoinGroup({ memberId, instanceId }, random) {
    const subscription = {
      ...embedded.defaultConsumerProtocolSubscription(),
      topics: [TOPIC],
      ownedPartitions: [{ topic: TOPIC, partitions: [random.below(3)] }],
    }
    const metadata = Buffer.from(encodeVersioned(embedded.writeConsumerProtocolSubscription, 1, subscription))
    return {
      memberId: random.pick([memberId, '']),
      groupInstanceId: instanceId,
      protocols: random.pick([['range'], ['range', 'a'], ['a']]).map((name) => ({ name, metadata })),
    }
  },
  SyncGroup({ memberId }) {
    const value = { assignedPartitions: [{ topic: TOPIC, partitions: [0, 1] }], userData: null }
    const assignment = Buffer.from(encodeVersioned(embedded.writeConsumerProtocolAssignment, 1, value))
    return { assignments: [{ memberId, assignment }] }
  },
  Heartbeat: () => ({}),
  LeaveGroup: ({ memberId }) => ({ members: [{ memberId }] }),
  ConsumerGroupDescribe: describe,
}

const shareRequest: Template = ({ topicId, firstOffset = 0, lastOffset = 0, shareSessionEpoch }, random) => {
  const type = random.below(5)
  const batch = { firstOffset, lastOffset: random.pick([firstOffset, lastOffset]), acknowledgeTypes: [type] }
  const partitions = [{ acknowledgementBatches: shareSessionEpoch === 0 ? [] : [batch] }]
  return {
    isRenewAck: type === 4,
    maxBytes: 100_000,
    maxRecords: 5,
    shareAcquireMode: random.below(2),
    topics: [{ topicId, partitions }],
  }
}

const SHARE: Templates = {
  ShareGroupHeartbeat: (member, random) => ({ memberEpoch: epochOf(member, random) }),
  ShareFetch: shareRequest,
  ShareAcknowledge: shareRequest,
  ShareGroupDescribe: describe,
  DescribeShareGroupOffsets: ({ groupId }) => ({ groups: [{ groupId, topics: null }] }),
  AlterShareGroupOffsets: () => ({ topics: [{ topicName: TOPIC, partitions: [{ startOffset: 0 }] }] }),
  DeleteShareGroupOffsets: () => ({ topics: [{ topicName: TOPIC }] }),
}

const STREAMS: Templates = {
  StreamsGroupHeartbeat(member, random) {
    const memberEpoch = epochOf(member, random)
    if (memberEpoch !== 0) return { memberEpoch, instanceId: null }
    const topology = topologyOf(
      { sourceTopics: [TOPIC], repartitionSinkTopics: ['link'] },
      { repartitionSourceTopics: [topicInfo('link')], stateChangelogTopics: [topicInfo('state')] },
    )
    return {
      ...streamsJoin(member['groupId'] as string, member.memberId, topology),
      userEndpoint: { host: 'host', port: 1 },
    }
  },
  StreamsGroupDescribe: describe,
}

const ANY_TYPE: Templates = {
  ...CONSUMER,
  ...SHARE,
  ...STREAMS,
  DeleteGroups: ({ groupId }) => ({ groupsNames: [groupId] }),
  DescribeGroups: ({ groupId }) => ({ groups: [groupId] }),
  OffsetCommit: ({ topicId, memberEpoch = -1 }) => ({
    generationIdOrMemberEpoch: memberEpoch,
    topics: [{ topicId, partitions: [{}] }],
  }),
}

/**
 * Acts as the members of consumer, share and streams groups. Each request is valid apart from a few random
 * fields, so it gets past the validation, epochs and sessions that stop a wholly random request. The broker must
 * not log an error, which it does if a handler or a state machine throws, or if a log cannot be replayed.
 */
export class GroupProtocolsTarget implements FuzzTarget {
  readonly name = 'groups'
  readonly weight = 1
  readonly #errors: string[] = []
  #broker: MemoryBroker | null = null
  #topicId = '' as Uuid
  #iterations = 0

  async run(random: Random, inputs: FuzzInputs): Promise<string> {
    if (++this.#iterations % RESTART_ITERATIONS === 0) {
      await this.#broker?.restart()
      await this.close()
    }
    this.#broker ??= await this.#start()
    const dictionary = { texts: TEXTS, ids: [this.#topicId], records: hostileBatch }
    const [type, templates] = random.pick(Object.entries({ CONSUMER, SHARE, STREAMS }))
    const members = ['a', 'b'].map((id) => this.#createMember(id, random))
    let client = await this.#broker.connect()
    for (let step = 0; step < REQUESTS_PER_ITERATION; step++) {
      const member = random.pick(members)
      const [key, template] = random.pick(Object.entries(random.chance(0.9) ? templates : ANY_TYPE))
      const name = key as ApiName
      const valid = { ...member, ...template(member, random) }
      const request = mutate(random, messageOf(`${name}Request`).fields, valid, name, dictionary)
      const frame = tryEncode(name, request)
      if (frame === null) continue
      inputs.set(`${step} ${name}`, frame)
      const response = await callBriefly(client, name, request)
      if (response === null) client = await this.#broker.connect()
      else if (template !== describe) learn(member, response)
      if (template === shareRequest)
        member.shareSessionEpoch = response?.['errorCode'] === 0 ? member.shareSessionEpoch + 1 : 0
    }
    client.close()
    const [error] = this.#errors.splice(0)
    invariant(error === undefined, `the broker logged an error: ${error}`)
    const hasWork = members.some(
      (member) => member['firstOffset'] ?? member['subtopologyId'] ?? member['leader'],
    )
    return `${type} ${hasWork ? 'active' : 'idle'}`
  }

  async close(): Promise<void> {
    await this.#broker?.stop()
    this.#broker = null
  }

  #createMember(memberId: string, random: Random): Member {
    return {
      groupId: `group-${this.#iterations}`,
      memberId,
      instanceId: random.pick([null, 'a', memberId]),
      topicId: this.#topicId,
      subscribedTopicNames: [TOPIC],
      protocolType: 'consumer',
      sessionTimeoutMs: 10_000,
      rebalanceTimeoutMs: 10_000,
      shareSessionEpoch: 0,
    }
  }

  async #start(): Promise<MemoryBroker> {
    const error = (message: string, fields?: object) => this.#errors.push(inspect([message, fields]))
    const logger = { ...silentLogger, error }
    const broker = await MemoryBroker.start(SETTINGS, { logger })
    const client = await broker.connect()
    await broker.createTopic(client, TOPIC, {}, 2)
    for (let count = 0; count < 10; count++) await produce(client, TOPIC, batchOf(['a', 'b', 'c']))
    const { topics } = await client.call('Metadata', 12, { ...defaultMetadataRequest(), topics: null })
    this.#topicId = topics.find(({ name }) => name === TOPIC)!.topicId
    await client.call('FindCoordinator', 3, { key: 'group', keyType: 0, coordinatorKeys: [] })
    return broker
  }
}

/** Completes `valid` with defaults, and replaces a few fields at any depth with random values. */
function mutate(random: Random, fields: Fields, valid: Values, api: ApiName, dictionary: Dictionary): Values {
  const values: Values = {}
  for (const [name, field] of Object.entries(fields)) {
    const value = name in valid ? valid[name] : defaultOf(field)
    const innerFields = field.fields ?? field.element?.fields
    const mutateInner = (inner: unknown) => mutate(random, innerFields!, inner as Values, api, dictionary)
    if (random.chance(0.04))
      Object.assign(values, randomFields(random, { [name]: field }, API_TABLE[api].versionMax, dictionary, 1))
    else if (innerFields === undefined || value === null) values[name] = value
    else values[name] = Array.isArray(value) ? value.map(mutateInner) : mutateInner(value)
  }
  return values
}

function tryEncode(name: ApiName, request: Values): Buffer | null {
  const api = API_TABLE[name]
  try {
    return Buffer.concat(encodeRequest(api, api.versionMax, 0, 'fuzz', request as never).pieces as Buffer[])
  } catch (error) {
    if (error instanceof UnwritableError) return null
    throw error
  }
}

/** Resolves to the response, or to null if the request still waits or its connection was closed. */
async function callBriefly(client: WireClient, name: ApiName, request: Values): Promise<Values | null> {
  const responses: (Values | null)[] = []
  client.call(name, API_TABLE[name].versionMax, request as never).then(
    (response) => responses.push({ ...response }),
    () => responses.push(null),
  )
  for (let turns = 0; turns < TURNS_MAX && responses.length === 0; turns++) await nextTurn()
  return responses[0] ?? null
}

function learn(member: Member, response: object): void {
  for (const [name, value] of Object.entries(response)) {
    if (value === null || value === '' || Buffer.isBuffer(value)) continue
    if (name !== 'groupId' && name !== 'topicId') member[name] = value
    if (typeof value === 'object') learn(member, value)
  }
}
