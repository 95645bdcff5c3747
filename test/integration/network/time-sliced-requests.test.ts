import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import type { ApiName, OutgoingRequestOf } from '../../../src/protocol/api.ts'
import { API_NAMES, API_TABLE } from '../../../src/protocol/api.ts'
import { defaultConsumerGroupHeartbeatRequest } from '../../../src/protocol/generated/consumer-groups.ts'
import type { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import {
  indexes,
  names,
  RESOURCE_COUNT,
  servedBy,
  startPopulatedBroker,
  YieldingClock,
} from '../../support/brokers/populated-broker.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'

type Requests = { readonly [Name in ApiName]?: OutgoingRequestOf<Name> }

const wide = { name: 'wide', topicId: ZERO_UUID }
const filter = { includeAuthorizedOperations: false }

/** Requests that cover every resource on the broker, or equally many. Destructive requests come last. */
const LARGE_REQUESTS: Requests = {
  Metadata: {
    topics: null,
    allowAutoTopicCreation: false,
    includeClusterAuthorizedOperations: false,
    includeTopicAuthorizedOperations: false,
  },
  DescribeTopicPartitions: { topics: [], responsePartitionLimit: 2000, cursor: null },
  DescribeLogDirs: { includeArchivedSizes: false, topics: null },
  ElectLeaders: { electionType: 0, topicPartitions: null, timeoutMs: 1000 },
  AlterPartitionReassignments: {
    timeoutMs: 1000,
    allowReplicationFactorChange: true,
    topics: [
      { name: 'wide', partitions: indexes().map((partitionIndex) => ({ partitionIndex, replicas: null })) },
    ],
  },
  DescribeConfigs: {
    resources: names('t').map((resourceName) => ({ resourceType: 2, resourceName, configurationKeys: null })),
    includeSynonyms: false,
    includeDocumentation: false,
  },
  AlterReplicaLogDirs: {
    dirs: names('d').map((path) => ({ path, topics: [{ name: 'wide', partitions: [0] }] })),
  },
  FindCoordinator: { key: '', keyType: 0, coordinatorKeys: names('g') },
  ListGroups: { statesFilter: [], typesFilter: [] },
  DescribeGroups: { groups: names('g'), ...filter },
  OffsetFetch: {
    groupId: '',
    topics: [],
    requireStable: false,
    groups: names('g').map((groupId) => ({ groupId, memberId: null, memberEpoch: -1, topics: null })),
  },
  ListTransactions: {
    stateFilters: [],
    producerIdFilters: [],
    durationFilter: -1,
    transactionalIdPattern: null,
  },
  DescribeTransactions: { transactionalIds: names('x') },
  DescribeProducers: { topics: [{ name: 'wide', partitionIndexes: indexes() }] },
  AddPartitionsToTxn: {
    transactions: names('x').map((transactionalId) => ({
      transactionalId,
      producerId: 1,
      producerEpoch: 0,
      verifyOnly: true,
      topics: [{ name: 'wide', partitions: [0] }],
    })),
    v3AndBelowTransactionalId: '',
    v3AndBelowProducerId: 0,
    v3AndBelowProducerEpoch: 0,
    v3AndBelowTopics: [],
  },
  ListOffsets: {
    replicaId: -1,
    isolationLevel: 0,
    timeoutMs: 1000,
    topics: [
      {
        ...wide,
        partitions: indexes().map((partitionIndex) => ({
          partitionIndex,
          currentLeaderEpoch: -1,
          timestamp: -1,
        })),
      },
    ],
  },
  DeleteRecords: {
    timeoutMs: 10_000,
    topics: [
      { name: 'wide', partitions: indexes().map((partitionIndex) => ({ partitionIndex, offset: 0 })) },
    ],
  },
  WriteTxnMarkers: {
    markers: [
      {
        producerId: 77,
        producerEpoch: 0,
        transactionResult: false,
        coordinatorEpoch: 0,
        transactionVersion: 0,
        topics: [{ name: 'wide', partitionIndexes: indexes() }],
      },
    ],
  },
  DeleteGroups: { groupsNames: names('g') },
}

/** Reasons why an API is not in `LARGE_REQUESTS`. */
const EXEMPTION_REASONS = {
  small: 'addresses a single resource',
  bounded: 'is bounded by the limit on request elements',
  parts: 'is split into commands that each wait for the disk',
  elsewhere: 'is tested next to its handler',
} as const
const EXEMPT: { readonly [Name in ApiName]?: keyof typeof EXEMPTION_REASONS } = {
  Produce: 'elsewhere',
  Fetch: 'elsewhere',
  DescribeQuorum: 'bounded',
  OffsetCommit: 'bounded',
  TxnOffsetCommit: 'bounded',
  OffsetDelete: 'bounded',
  OffsetForLeaderEpoch: 'bounded',
  DescribeShareGroupOffsets: 'bounded',
  ConsumerGroupDescribe: 'bounded',
  ShareGroupDescribe: 'bounded',
  StreamsGroupDescribe: 'bounded',
  CreateAcls: 'bounded',
  DeleteAcls: 'bounded',
  AlterClientQuotas: 'bounded',
  AlterUserScramCredentials: 'bounded',
  DescribeUserScramCredentials: 'bounded',
  ListConfigResources: 'bounded',
  DescribeClientQuotas: 'bounded',
  UpdateFeatures: 'bounded',
  CreateTopics: 'parts',
  DeleteTopics: 'parts',
  CreatePartitions: 'parts',
  AlterConfigs: 'parts',
  IncrementalAlterConfigs: 'parts',
  ...Object.fromEntries(
    API_NAMES.filter((name) =>
      /Heartbeat|^Sasl|DelegationToken$|RaftVoter$|^(Join|Sync|Leave)Group$|^(ApiVersions|InitProducerId|AddOffsetsToTxn|EndTxn|DescribeAcls|ListPartitionReassignments|DescribeCluster|UnregisterBroker|ShareFetch|ShareAcknowledge|AlterShareGroupOffsets|DeleteShareGroupOffsets)$/.test(
        name,
      ),
    ).map((name) => [name, 'small']),
  ),
}

describe('time slicing', () => {
  const clock = new YieldingClock()
  let broker: MemoryBroker
  let client: WireClient

  beforeAll(async () => {
    const crowded = await startPopulatedBroker(clock)
    broker = crowded.broker
    client = crowded.client
    clock.forcesYield = true
  })
  afterAll(() => broker.stop())

  for (const name of Object.keys(LARGE_REQUESTS) as (keyof typeof LARGE_REQUESTS)[])
    it(`yields to the event loop during a large request: ${name}`, async () => {
      const { versionMax } = API_TABLE[name]
      const version = name === 'OffsetFetch' ? 9 : versionMax
      clock.turns = 0
      await client.call(name, version, LARGE_REQUESTS[name] as OutgoingRequestOf<typeof name>)
      // Groups are described and deleted in chunks.
      expect(clock.turns).toBeGreaterThanOrEqual(RESOURCE_COUNT - 1)
    })

  it('yields before it parses a subscription pattern, because many connections can send one at once', async () => {
    clock.turns = 0
    const request = { ...defaultConsumerGroupHeartbeatRequest(), subscribedTopicRegex: 'a{0,999}' }
    await client.call('ConsumerGroupHeartbeat', 1, request)
    expect(clock.turns).toBe(1)
  })

  it('yields between sorting topic names and encoding the response', async () => {
    clock.turns = 0
    await client.call('DescribeTopicPartitions', 0, {
      topics: [wide],
      responsePartitionLimit: 1,
      cursor: null,
    })
    expect(clock.turns).toBe(2)
  })

  it('yields to the event loop while applying a changed default to all topics', async () => {
    clock.turns = 0
    const configs = [{ name: 'log.retention.ms', configOperation: 0, value: '86400000' }]
    const resources = [{ resourceType: 4, resourceName: '', configs }]
    await client.call('IncrementalAlterConfigs', 1, { validateOnly: false, resources })
    await vi.waitFor(() => expect(clock.turns).toBeGreaterThanOrEqual(RESOURCE_COUNT))
  })

  it('is tested or exempt for every supported API', () => {
    const unknown = servedBy(broker).filter((name) => !(name in LARGE_REQUESTS) && !(name in EXEMPT))
    expect(unknown).toEqual([])
  })
})
