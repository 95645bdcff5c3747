import { ZERO_UUID } from '../../../src/base/uuid.ts'
import type { ApiName, OutgoingRequestOf } from '../../../src/protocol/api.ts'
import {
  defaultAddPartitionsToTxnRequest,
  defaultAddRaftVoterRequest,
  defaultConsumerGroupHeartbeatRequest,
  defaultCreateTopicsRequestTopic,
  defaultFetchRequest,
  defaultFetchRequestTopicPartition,
  defaultJoinGroupRequest,
  defaultLeaveGroupRequest,
  defaultOffsetFetchRequest,
  defaultShareAcknowledgeRequest,
  defaultShareFetchRequest,
  defaultShareGroupHeartbeatRequest,
  defaultStreamsGroupHeartbeatRequest,
  defaultTxnOffsetCommitRequest,
} from '../../../src/protocol/generated/index.ts'
import { batchOf } from '../../support/clients/kafka-request-helpers.ts'
import {
  JOINS,
  joinedGroups,
  SHARE_GROUPS,
  SUBSCRIBED_TOPICS,
  shareOffsetReset,
} from './group-protocol-requests.ts'
import { EXISTING_TOPICS, GROUPS, TOPICS, type TopicIds, TRANSACTIONAL_IDS } from './resources.ts'

/** Requests by label. The labels are keys in the captured Kafka responses. */
type LabeledRequests<A extends ApiName> = Readonly<Record<string, OutgoingRequestOf<A>>>

const ANY = 1
const LOGGER = 8
const TIMEOUT_MS = 10_000
const PLAIN = batchOf(['v'])
const TRANSACTIONAL = batchOf(['v'], {
  producerId: 1,
  producerEpoch: 0,
  baseSequence: 0,
  isTransactional: true,
})

/** Builds one request per name. */
function byName<Request>(
  names: readonly string[],
  build: (name: string) => Request,
): Record<string, Request> {
  return Object.fromEntries(names.map((name) => [name, build(name)]))
}

const offset = { partitionIndex: 0, committedOffset: 1, committedLeaderEpoch: -1, committedMetadata: '' }
const firstPartitionOf = (name: string) => ({ name, partitions: [{ partitionIndex: 0 }] })
const ACL_FILTER = {
  resourceTypeFilter: ANY,
  resourceNameFilter: null,
  patternTypeFilter: ANY,
  principalFilter: 'User:nobody',
  hostFilter: null,
  operation: ANY,
  permissionType: ANY,
}
const CONFIG_RESOURCES = [
  ...TOPICS.map((resourceName) => ({ resourceType: 2, resourceName })),
  ...GROUPS.map((resourceName) => ({ resourceType: 32, resourceName })),
  { resourceType: 4, resourceName: '1' },
  { resourceType: LOGGER, resourceName: '1' },
  { resourceType: 16, resourceName: 'metrics' },
]

/** The APIs after which the test resources must be restored. */
export const MUTATING_APIS: ReadonlySet<ApiName> = new Set([
  'Metadata',
  'DeleteTopics',
  'DeleteGroups',
  'OffsetDelete',
])

/**
 * Builds the requests of each API for a version. They change as little state as possible if they are allowed.
 */
export const SURVEY_REQUESTS: {
  readonly [A in ApiName]?: (version: number, ids: TopicIds) => LabeledRequests<A>
} = {
  Produce: (_, ids) => {
    const build = (names: readonly string[], records: Buffer, transactionalId: string | null = null) => ({
      transactionalId,
      acks: -1,
      timeoutMs: TIMEOUT_MS,
      topicData: names.map((name) => ({
        name,
        topicId: ids.of(name),
        partitionData: [{ index: 0, records }],
      })),
    })
    return {
      topics: build(TOPICS, PLAIN),
      'none.id beside a plain batch': build(['write.there'], PLAIN, 'none.id'),
      'a transaction of nobody': build(['write.there'], TRANSACTIONAL),
      ...byName(TRANSACTIONAL_IDS, (id) => build(['write.there', 'none.there'], TRANSACTIONAL, id)),
    }
  },
  Fetch: (version, ids) => {
    const request = {
      ...defaultFetchRequest(),
      topics: TOPICS.map((topic) => ({
        topic,
        topicId: ids.of(topic),
        partitions: [{ ...defaultFetchRequestTopicPartition(), partitionMaxBytes: 1000 }],
      })),
    }
    const follower = version < 15 ? { replicaId: 9 } : { replicaState: { replicaId: 9, replicaEpoch: -1 } }
    return { topics: request, 'topics as a follower': { ...request, ...follower } }
  },
  ListOffsets: () => ({
    topics: {
      replicaId: -1,
      isolationLevel: 0,
      timeoutMs: TIMEOUT_MS,
      topics: TOPICS.map((name) => ({
        name,
        partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -1 }],
      })),
    },
  }),
  OffsetForLeaderEpoch: () => ({
    topics: {
      replicaId: -1,
      topics: TOPICS.map((topic) => ({
        topic,
        partitions: [{ partition: 0, currentLeaderEpoch: -1, leaderEpoch: 0 }],
      })),
    },
  }),
  InitProducerId: () => {
    const build = (transactionalId: string | null) => ({
      transactionalId,
      transactionTimeoutMs: TIMEOUT_MS,
      producerId: -1,
      producerEpoch: -1,
    })
    return { 'no id': build(null), ...byName(TRANSACTIONAL_IDS, build) }
  },
  DeleteRecords: () => ({
    topics: {
      timeoutMs: TIMEOUT_MS,
      topics: TOPICS.map((name) => ({ name, partitions: [{ partitionIndex: 0, offset: 0 }] })),
    },
  }),
  Metadata: (version, ids) => {
    const flags = {
      includeClusterAuthorizedOperations: version >= 8 && version <= 10,
      includeTopicAuthorizedOperations: version >= 8,
    }
    const topics = TOPICS.map((name) => ({ name, topicId: ZERO_UUID }))
    const byId = TOPICS.map((name) => ({ name: null, topicId: ids.of(name) }))
    return {
      'topics, to be created': { ...flags, topics, allowAutoTopicCreation: true },
      ...(version >= 4 && { topics: { ...flags, topics, allowAutoTopicCreation: false } }),
      ...(version >= 12 && { ids: { ...flags, topics: byId, allowAutoTopicCreation: false } }),
      all: { ...flags, topics: version === 0 ? [] : null, allowAutoTopicCreation: true },
    }
  },
  DescribeCluster: () => ({
    cluster: {
      includeClusterAuthorizedOperations: true,
      endpointType: 1,
      includeFencedBrokers: false,
      includeHostIds: false,
    },
  }),
  DescribeTopicPartitions: () => {
    const build = (names: readonly string[], cursor: string | null = null) => ({
      topics: names.map((name) => ({ name })),
      responsePartitionLimit: 3,
      cursor: cursor === null ? null : { topicName: cursor, partitionIndex: 0 },
    })
    return {
      topics: { ...build(TOPICS), responsePartitionLimit: 100 },
      'all, a page': build([]),
      'all, from a hidden one': build([], 'none.there'),
    }
  },
  CreateTopics: () => ({
    topics: {
      timeoutMs: TIMEOUT_MS,
      validateOnly: true,
      topics: TOPICS.map((name) => ({
        ...defaultCreateTopicsRequestTopic(),
        name,
        numPartitions: 1,
        replicationFactor: 1,
      })),
    },
  }),
  DeleteTopics: (version, ids) => {
    const timeoutMs = TIMEOUT_MS
    if (version < 6) return { topics: { timeoutMs, topics: [], topicNames: TOPICS } }
    return {
      topics: { timeoutMs, topicNames: [], topics: TOPICS.map((name) => ({ name, topicId: ZERO_UUID })) },
      ids: {
        timeoutMs,
        topicNames: [],
        topics: TOPICS.map((name) => ({ name: null, topicId: ids.of(name) })),
      },
    }
  },
  CreatePartitions: () => ({
    topics: {
      timeoutMs: TIMEOUT_MS,
      validateOnly: true,
      topics: TOPICS.map((name) => ({ name, count: 2, assignments: null })),
    },
  }),
  DescribeConfigs: () => ({
    resources: {
      resources: CONFIG_RESOURCES.map((resource) => ({ ...resource, configurationKeys: null })),
      includeSynonyms: false,
      includeDocumentation: false,
    },
  }),
  AlterConfigs: () => ({
    resources: {
      // AlterConfigs rejects loggers regardless of ACLs.
      resources: CONFIG_RESOURCES.filter(({ resourceType }) => resourceType !== LOGGER).map((resource) => ({
        ...resource,
        configs: [],
      })),
      validateOnly: true,
    },
  }),
  IncrementalAlterConfigs: () => ({
    resources: {
      resources: CONFIG_RESOURCES.map((resource) => ({ ...resource, configs: [] })),
      validateOnly: true,
    },
  }),
  ListConfigResources: () => ({ all: { resourceTypes: [] } }),
  DescribeLogDirs: () => ({ nothing: { includeArchivedSizes: false, topics: [] } }),
  AlterReplicaLogDirs: () => ({
    topic: { dirs: [{ path: '/nowhere', topics: [{ name: 'none.there', partitions: [0] }] }] },
  }),
  ElectLeaders: () => ({
    topic: {
      electionType: 0,
      timeoutMs: TIMEOUT_MS,
      topicPartitions: [{ topic: 'none.there', partitions: [0] }],
    },
  }),
  AlterPartitionReassignments: () => ({
    topic: {
      timeoutMs: TIMEOUT_MS,
      allowReplicationFactorChange: true,
      topics: [{ name: 'none.gone', partitions: [{ partitionIndex: 0, replicas: null }] }],
    },
  }),
  ListPartitionReassignments: () => ({ all: { timeoutMs: TIMEOUT_MS, topics: null } }),
  DescribeQuorum: () => ({
    quorum: { topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }] },
  }),
  UpdateFeatures: (version) => ({
    nothing: { timeoutMs: TIMEOUT_MS, featureUpdates: [], validateOnly: version >= 1 },
  }),
  UnregisterBroker: () => ({ 'a broker': { brokerId: 999 } }),
  AddRaftVoter: () => ({ 'a voter': { ...defaultAddRaftVoterRequest(), clusterId: 'another', voterId: 9 } }),
  RemoveRaftVoter: () => ({ 'a voter': { clusterId: 'another', voterId: 9, voterDirectoryId: ZERO_UUID } }),
  DescribeClientQuotas: () => ({ all: { components: [], strict: false } }),
  AlterClientQuotas: () => ({
    user: { validateOnly: true, entries: [{ entity: [{ entityType: 'user', entityName: 'u' }], ops: [] }] },
  }),
  DescribeAcls: () => ({ nobody: ACL_FILTER }),
  CreateAcls: () => ({
    'a rule that is none': {
      creations: [
        {
          resourceType: 2,
          resourceName: 't',
          resourcePatternType: 3,
          principal: 'nobody',
          host: '*',
          operation: 3,
          permissionType: 3,
        },
      ],
    },
  }),
  DeleteAcls: () => ({ nobody: { filters: [ACL_FILTER] } }),
  DescribeUserScramCredentials: () => ({ nobody: { users: [{ name: 'nobody' }] } }),
  AlterUserScramCredentials: () => ({
    nobody: { deletions: [{ name: 'nobody', mechanism: 1 }], upsertions: [] },
  }),
  FindCoordinator: (version) => {
    if (version >= 4)
      return {
        groups: { key: '', keyType: 0, coordinatorKeys: GROUPS },
        ids: { key: '', keyType: 1, coordinatorKeys: TRANSACTIONAL_IDS },
      }
    const build = (keyType: number) => (key: string) => ({ key, keyType, coordinatorKeys: [] })
    return { ...byName(GROUPS, build(0)), ...(version >= 1 && byName(TRANSACTIONAL_IDS, build(1))) }
  },
  JoinGroup: () =>
    byName(GROUPS, (groupId) => ({ ...defaultJoinGroupRequest(), groupId, protocolType: 'consumer' })),
  SyncGroup: () =>
    byName(GROUPS, (groupId) => ({
      groupId,
      generationId: 1,
      memberId: 'm',
      groupInstanceId: null,
      protocolType: 'consumer',
      protocolName: 'range',
      assignments: [],
    })),
  Heartbeat: () =>
    byName(GROUPS, (groupId) => ({ groupId, generationId: 1, memberId: 'm', groupInstanceId: null })),
  LeaveGroup: (version) =>
    byName(GROUPS, (groupId) => ({
      ...defaultLeaveGroupRequest(),
      groupId,
      ...(version < 3
        ? { memberId: 'm' }
        : { members: [{ memberId: 'm', groupInstanceId: null, reason: null }] }),
    })),
  OffsetCommit: (_, ids) =>
    byName(GROUPS, (groupId) => ({
      groupId,
      generationIdOrMemberEpoch: -1,
      memberId: '',
      groupInstanceId: null,
      retentionTimeMs: -1,
      topics: TOPICS.map((name) => ({ name, topicId: ids.of(name), partitions: [offset] })),
    })),
  OffsetFetch: (version, ids) => {
    const topics = TOPICS.map((name) => ({ name, topicId: ids.of(name), partitionIndexes: [0] }))
    const request = defaultOffsetFetchRequest()
    if (version < 8)
      return {
        ...byName(GROUPS, (groupId) => ({ ...request, groupId, topics })),
        ...(version >= 2 && { 'all topics': { ...request, groupId: 'describe.group', topics: null } }),
      }
    const group = { memberId: null, memberEpoch: -1 }
    return {
      groups: { ...request, groups: GROUPS.map((groupId) => ({ ...group, groupId, topics })) },
      'all topics': { ...request, groups: GROUPS.map((groupId) => ({ ...group, groupId, topics: null })) },
    }
  },
  OffsetDelete: () => byName(GROUPS, (groupId) => ({ groupId, topics: TOPICS.map(firstPartitionOf) })),
  ListGroups: () => ({ all: { statesFilter: [], typesFilter: [] } }),
  DescribeGroups: (version) => ({ groups: { groups: GROUPS, includeAuthorizedOperations: version >= 3 } }),
  DeleteGroups: () => ({ groups: { groupsNames: GROUPS } }),
  ConsumerGroupHeartbeat: () => ({
    ...byName(GROUPS, (groupId) => ({
      ...defaultConsumerGroupHeartbeatRequest(),
      groupId,
      memberId: 'm',
      memberEpoch: 5,
    })),
    ...byName(SUBSCRIBED_TOPICS, (topic) => ({ ...JOINS.Consumer('read.group', topic), memberEpoch: 5 })),
  }),
  ShareGroupHeartbeat: () => ({
    ...byName(GROUPS, (groupId) => ({
      ...defaultShareGroupHeartbeatRequest(),
      groupId,
      memberId: 'm',
      memberEpoch: 5,
    })),
    ...byName(SUBSCRIBED_TOPICS, (topic) => ({ ...JOINS.Share('read.group', topic), memberEpoch: 5 })),
  }),
  StreamsGroupHeartbeat: () => ({
    ...byName(GROUPS, (groupId) => ({
      ...defaultStreamsGroupHeartbeatRequest(),
      groupId,
      memberId: 'm',
      memberEpoch: 5,
    })),
    ...byName(SUBSCRIBED_TOPICS, (topic) => ({ ...JOINS.Streams('read.group', topic), memberEpoch: 5 })),
  }),
  ShareFetch: (_, ids) => ({
    ...byName(GROUPS, (groupId) => ({
      ...defaultShareFetchRequest(),
      groupId,
      memberId: 'm',
      shareSessionEpoch: 5,
    })),
    topics: {
      ...defaultShareFetchRequest(),
      groupId: 'read.share',
      memberId: 'm',
      maxRecords: 1,
      topics: SUBSCRIBED_TOPICS.map((name) => ({
        topicId: ids.of(name),
        partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }],
      })),
    },
  }),
  ShareAcknowledge: () =>
    byName(GROUPS, (groupId) => ({
      ...defaultShareAcknowledgeRequest(),
      groupId,
      memberId: 'm',
      shareSessionEpoch: 5,
    })),
  ConsumerGroupDescribe: () => ({
    groups: { groupIds: GROUPS, includeAuthorizedOperations: false },
    joined: { groupIds: joinedGroups('Consumer'), includeAuthorizedOperations: true },
  }),
  ShareGroupDescribe: () => ({
    groups: { groupIds: GROUPS, includeAuthorizedOperations: false },
    joined: { groupIds: joinedGroups('Share'), includeAuthorizedOperations: true },
  }),
  StreamsGroupDescribe: () => ({
    groups: { groupIds: GROUPS, includeAuthorizedOperations: false },
    joined: { groupIds: joinedGroups('Streams'), includeAuthorizedOperations: true },
  }),
  DescribeShareGroupOffsets: () => ({
    groups: { groups: GROUPS.map((groupId) => ({ groupId, topics: null })) },
    'all topics': { groups: SHARE_GROUPS.map((groupId) => ({ groupId, topics: null })) },
    topics: {
      groups: [
        { groupId: 'read.share', topics: TOPICS.map((topicName) => ({ topicName, partitions: [0] })) },
      ],
    },
  }),
  AlterShareGroupOffsets: () => ({
    ...byName(GROUPS, (groupId) => ({ groupId, topics: [] })),
    // Omits hidden topics that exist, because Kafka reveals their IDs.
    topics: shareOffsetReset('read.share', ['read.there', 'write.there', 'describe.there', 'none.gone']),
  }),
  DeleteShareGroupOffsets: () => ({
    ...byName(GROUPS, (groupId) => ({ groupId, topics: [] })),
    topics: shareOffsetReset('delete.share', TOPICS),
  }),
  AddPartitionsToTxn: (version) => {
    const build = (transactionalId: string, names: readonly string[]) => {
      const transaction = { transactionalId, producerId: 1, producerEpoch: 0 }
      const topics = names.map((name) => ({ name, partitions: [0] }))
      const request = defaultAddPartitionsToTxnRequest()
      if (version >= 4) return { ...request, transactions: [{ ...transaction, verifyOnly: true, topics }] }
      return {
        ...request,
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: 1,
        v3AndBelowTopics: topics,
      }
    }
    return {
      ...byName(TRANSACTIONAL_IDS, (id) => build(id, ['write.there'])),
      'write.id with topics': build('write.id', EXISTING_TOPICS),
    }
  },
  AddOffsetsToTxn: () => {
    const build = (transactionalId: string, groupId: string) => ({
      transactionalId,
      producerId: 1,
      producerEpoch: 0,
      groupId,
    })
    return {
      ...byName(TRANSACTIONAL_IDS, (id) => build(id, 'read.group')),
      ...byName(GROUPS, (groupId) => build('write.id', groupId)),
    }
  },
  EndTxn: () =>
    byName(TRANSACTIONAL_IDS, (transactionalId) => ({
      transactionalId,
      producerId: 1,
      producerEpoch: 0,
      committed: false,
    })),
  TxnOffsetCommit: () => {
    const build = (transactionalId: string, groupId: string, names: readonly string[]) => ({
      ...defaultTxnOffsetCommitRequest(),
      transactionalId,
      groupId,
      producerId: 1,
      topics: names.map((name) => ({ name, partitions: [offset] })),
    })
    return {
      ...byName(TRANSACTIONAL_IDS, (id) => build(id, 'read.group', ['read.there'])),
      ...byName(GROUPS, (groupId) => build('write.id', groupId, TOPICS)),
    }
  },
  WriteTxnMarkers: () => ({
    marker: {
      markers: [
        {
          producerId: 1,
          producerEpoch: 0,
          transactionResult: false,
          topics: [{ name: 'none.gone', partitionIndexes: [0] }],
          coordinatorEpoch: 0,
          transactionVersion: 0,
        },
      ],
    },
    nothing: { markers: [] },
  }),
  DescribeProducers: () => ({ topics: { topics: TOPICS.map((name) => ({ name, partitionIndexes: [0] })) } }),
  DescribeTransactions: () => ({ ids: { transactionalIds: TRANSACTIONAL_IDS } }),
  ListTransactions: () => ({
    all: { stateFilters: [], producerIdFilters: [], durationFilter: -1, transactionalIdPattern: null },
  }),
}
