import '../../support/brokers/preload-group-protocols.ts'
import assert from 'node:assert/strict'
import { onTestFinished } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import type { ApiName, IncomingResponseOf, RequestOf } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { defaultMetadataRequest } from '../../../src/protocol/generated/metadata.ts'
import { batchBytes } from '../../../src/protocol/record-batch.ts'
import { decodeRecords } from '../../../src/protocol/records.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

export const ACCEPT = 1
export const RELEASE = 2
export const REJECT = 3
const GROUP_RESOURCE = 32
export const TOPIC_RESOURCE = 2

const RETRIABLE_CODES = [
  ERROR_CODES.NOT_LEADER_OR_FOLLOWER,
  ERROR_CODES.REQUEST_TIMED_OUT,
  ERROR_CODES.COORDINATOR_LOAD_IN_PROGRESS,
  ERROR_CODES.COORDINATOR_NOT_AVAILABLE,
  ERROR_CODES.NOT_COORDINATOR,
]
const RETRIABLE = new RegExp(`"errorCode":(${RETRIABLE_CODES.join('|')})\\b`)
const IDS = { groupId: 'g', memberId: 'm' }

type Settings = Readonly<Record<string, string>>

/** One member of the share group `g`, which consumes the topic `jobs`. Requests find their broker by trial. */
export class ShareStateFixture {
  readonly cluster: MemoryCluster
  clients: WireClient[]
  topicId = ZERO_UUID
  #sessionEpoch = 0
  #clientIndex = 0

  constructor(cluster: MemoryCluster, clients = cluster.members.map(({ client }) => client)) {
    this.cluster = cluster
    this.clients = clients
  }

  /** Starts a new cluster with the topic, or one broker on an existing disk. */
  static async start(brokers: number | MemoryFileSystem = 1, overrides: Settings = {}) {
    const isNew = typeof brokers === 'number'
    const settings = {
      'offsets.topic.num.partitions': '1',
      'group.share.assignment.interval.ms': '0',
      ...(isNew && brokers > 1 ? {} : { 'peer.listener': 'none' }),
      ...overrides,
    }
    const cluster = await MemoryCluster.start(settings, isNew ? brokers : 0)
    if (!isNew) await cluster.join({}, brokers)
    const fixture = new ShareStateFixture(cluster)
    onTestFinished(() => cluster.stop())
    await fixture.prepare()
    return fixture
  }

  /** Creates the topic and the group coordinator if they are missing. */
  async prepare(): Promise<void> {
    await this.createTopic('jobs')
    const request = { ...defaultMetadataRequest(), topics: [{ name: 'jobs', topicId: ZERO_UUID }] }
    this.topicId = (await this.call('Metadata', 12, request)).topics[0]!.topicId
    await this.call('FindCoordinator', 3, { key: 'g', keyType: 0, coordinatorKeys: [] })
  }

  async #retry<Response>(send: (client: WireClient) => Promise<Response>): Promise<Response> {
    for (; ; this.#clientIndex++) {
      const response = await this.cluster.done(send(this.clients[this.#clientIndex % this.clients.length]!))
      if (!RETRIABLE.test(JSON.stringify(response))) return response
      await this.cluster.pass(50)
    }
  }

  call<Name extends ApiName>(
    name: Name,
    version: number,
    request: RequestOf<Name>,
  ): Promise<IncomingResponseOf<Name>> {
    return this.#retry((client) => client.call(name, version, request as never))
  }

  createTopic(name: string, configs: Settings = {}): Promise<number> {
    return this.#retry((client) =>
      createTopics(client, [name], configs, { replicationFactor: this.clients.length }),
    )
  }

  async configure(settings: Settings, resourceType = GROUP_RESOURCE, resourceName = 'g'): Promise<void> {
    const configs = Object.entries(settings).map(([name, value]) => ({ name, value, configOperation: 0 }))
    const resources = [{ resourceType, resourceName, configs }]
    const { responses } = await this.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false })
    assert.equal(responses[0]!.errorCode, 0, String(responses[0]!.errorMessage))
  }

  async produce(values: readonly string[], index = 0): Promise<number> {
    return (await this.#retry((client) => produce(client, 'jobs', batchOf(values), { index }))).baseOffset
  }

  heartbeat(memberEpoch: number, fields: Partial<RequestOf<'ShareGroupHeartbeat'>> = {}) {
    const subscribedTopicNames = memberEpoch === 0 ? ['jobs'] : null
    return this.call('ShareGroupHeartbeat', 1, {
      ...IDS,
      memberEpoch,
      rackId: null,
      subscribedTopicNames,
      ...fields,
    })
  }

  /** Opens a new session by default, and resolves to the acquired ranges as `first-last#count`. */
  async fetch(partitionIndex = 0, { keepsSession = false, maxWaitMs = 2000 } = {}): Promise<string[]> {
    this.#sessionEpoch = keepsSession ? this.#sessionEpoch + 1 : 0
    const { responses } = await this.call('ShareFetch', 1, {
      ...{
        ...IDS,
        shareSessionEpoch: this.#sessionEpoch,
        shareAcquireMode: 0,
        isRenewAck: false,
        forgottenTopicsData: [],
      },
      ...{ maxWaitMs, minBytes: 1, maxBytes: 1_000_000, maxRecords: 100, batchSize: 100 },
      topics: [{ topicId: this.topicId, partitions: [{ partitionIndex, acknowledgementBatches: [] }] }],
    })
    const { errorCode, acquiredRecords } = responses[0]!.partitions[0]!
    if (errorCode !== 0) return [`error ${errorCode}`]
    return acquiredRecords.map((range) => `${range.firstOffset}-${range.lastOffset}#${range.deliveryCount}`)
  }

  /** Acknowledges consecutive offsets of the last fetch. */
  async acknowledge(firstOffset: number, ...acknowledgeTypes: number[]): Promise<void> {
    const acknowledgementBatches = [
      { firstOffset, lastOffset: firstOffset + acknowledgeTypes.length - 1, acknowledgeTypes },
    ]
    const { responses } = await this.call('ShareAcknowledge', 1, {
      ...{ ...IDS, shareSessionEpoch: ++this.#sessionEpoch, isRenewAck: false },
      topics: [{ topicId: this.topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }],
    })
    assert.equal(responses[0]?.partitions[0]?.errorCode, 0)
  }

  /** Resolves to the start offset and the lag of each partition that has state. */
  async offsets(): Promise<number[][]> {
    const { groups } = await this.call('DescribeShareGroupOffsets', 1, {
      groups: [{ groupId: 'g', topics: null }],
    })
    return groups[0]!.topics.flatMap(({ partitions }) =>
      partitions.map(({ startOffset, lag }) => [startOffset, lag]),
    )
  }

  async reset(startOffset: number, partitionIndex = 0): Promise<number> {
    const topics = [{ topicName: 'jobs', partitions: [{ partitionIndex, startOffset }] }]
    const { errorCode, responses } = await this.call('AlterShareGroupOffsets', 0, { groupId: 'g', topics })
    return errorCode || responses[0]!.partitions[0]!.errorCode
  }

  /** Waits until `dlq.jobs` has at least `count` records. Returns their values and headers. */
  async deadLetters(count: number): Promise<Record<string, string | undefined>[]> {
    for (; ; await this.cluster.pass(200)) {
      const { records } = await this.#retry((client) => fetchOne(client, 'dlq.jobs', { fetchOffset: 0 }))
      const letters = []
      for (let rest = records; rest?.length; rest = rest.subarray(batchBytes(rest, 0)))
        for (const { value, headers } of decodeRecords(rest, 0)) {
          const fields = headers.map((header) => [
            header.key.replace('__dlq.errors.', ''),
            String(header.value),
          ])
          letters.push({ value: value?.toString(), ...Object.fromEntries(fields) })
        }
      if (letters.length >= count) return letters
    }
  }

  untilLogged(text: string): Promise<void> {
    return this.cluster.until(() =>
      this.cluster.members.some(({ lines }) => lines.some((line) => line.includes(text))),
    )
  }

  /** Stops the only broker and returns its disk. */
  async stop(): Promise<MemoryFileSystem> {
    await this.cluster.stop()
    return this.cluster.members[0]!.broker.fileSystem
  }

  /** Cuts the power of the only broker, and starts another on what its disk has kept. */
  crash(): Promise<ShareStateFixture> {
    const { broker } = this.cluster.members.pop()!
    const disk = broker.fileSystem.crash()
    // This closes the sockets, but never completes without a disk.
    void broker.stop()
    return ShareStateFixture.start(disk)
  }
}
