import { ZERO_UUID } from '../../../../src/base/uuid.ts'
import type { RequestFields } from '../../../../src/kafka-client/connection/connection.ts'
import { toCommitTopics } from '../../../../src/kafka-client/consume/committed-offsets.ts'
import type { ApiName } from '../../../../src/protocol/api.ts'
import {
  defaultCreateTopicsRequestTopic,
  defaultFetchRequestTopicPartition,
} from '../../../../src/protocol/generated/index.ts'
import { batchOf } from '../../../support/clients/kafka-request-helpers.ts'
import { NAMES } from './resource-fixtures.ts'

/** A Kafka request. Omitted fields have their defaults. */
export type KafkaRequest = {
  [Api in ApiName]: readonly [api: Api, version: number, fields: RequestFields<Api>]
}[ApiName]

const [NAME] = NAMES
const MANAGED = `${NAME}.managed`
const TOPIC = 2
const BROKER = 4
const GROUP = 32
const QUEUE = `${NAME}.queue`
const timeoutMs = 10_000
const DRY_RUN = { validateOnly: true, timeoutMs }

function fetch(topic: string): KafkaRequest {
  return [
    'Fetch',
    12,
    { topics: [{ topic, topicId: ZERO_UUID, partitions: [defaultFetchRequestTopicPartition()] }] },
  ]
}

function describeConfigs(resourceType: number, resourceName: string): KafkaRequest {
  return ['DescribeConfigs', 4, { resources: [{ resourceType, resourceName, configurationKeys: null }] }]
}

function alterConfigs(resourceType: number, resourceName: string): KafkaRequest {
  return [
    'IncrementalAlterConfigs',
    1,
    { ...DRY_RUN, resources: [{ resourceType, resourceName, configs: [] }] },
  ]
}

function commit(groupId: string): KafkaRequest {
  return ['OffsetCommit', 8, { groupId, topics: toCommitTopics([{ topic: NAME, partition: 0, offset: 0 }]) }]
}

function initProducer(transactionalId: string): KafkaRequest {
  return ['InitProducerId', 2, { transactionalId, transactionTimeoutMs: timeoutMs }]
}

const ALL_TOPICS: KafkaRequest = ['Metadata', 9, { topics: null }]
const LOG_DIRS: KafkaRequest = ['DescribeLogDirs', 4, { topics: [] }]
const LIST_MOVES: KafkaRequest = ['ListPartitionReassignments', 0, { topics: null }]
const MOVE: KafkaRequest = [
  'AlterPartitionReassignments',
  0,
  { topics: [{ name: NAME, partitions: [{ partitionIndex: 0, replicas: null }] }] },
]
const ELECT: KafkaRequest = ['ElectLeaders', 2, { topicPartitions: [{ topic: NAME, partitions: [0] }] }]
const ALTER_QUOTAS: KafkaRequest = [
  'AlterClientQuotas',
  1,
  { ...DRY_RUN, entries: [{ entity: [{ entityType: 'user', entityName: 'bystander' }], ops: [] }] },
]
const DESCRIBE_USERS: KafkaRequest = ['DescribeUserScramCredentials', 0, { users: [{ name: 'bystander' }] }]
const ALTER_USERS: KafkaRequest = [
  'AlterUserScramCredentials',
  0,
  { deletions: [{ name: 'absent', mechanism: 1 }] },
]
const ABORT_MARKER = {
  producerId: 1,
  producerEpoch: 0,
  transactionResult: false,
  topics: [{ name: 'absent', partitionIndexes: [0] }],
  coordinatorEpoch: 0,
  transactionVersion: 0,
}

/**
 * The requests that a Kafka client sends to do what a row of `EXPECTATIONS` does, by the row's `request`. Append
 * the JSON body to distinguish rows. A route whose data Kafka does not offer has the closest request.
 */
export const KAFKA_EQUIVALENTS: Readonly<Record<string, readonly KafkaRequest[]>> = {
  'GET /v1/topics': [ALL_TOPICS],
  'GET /v1/topics/$.managed': [
    ['Metadata', 9, { topics: [{ name: MANAGED, topicId: ZERO_UUID }], allowAutoTopicCreation: false }],
  ],
  'POST /v1/topics': [
    [
      'CreateTopics',
      7,
      { ...DRY_RUN, topics: [{ ...defaultCreateTopicsRequestTopic(), name: `${NAME}.new` }] },
    ],
  ],
  'DELETE /v1/topics/$.managed': [['DeleteTopics', 5, { topicNames: [MANAGED], timeoutMs }]],
  'POST /v1/topics/$.managed/partitions': [
    ['CreatePartitions', 3, { ...DRY_RUN, topics: [{ name: MANAGED, count: 2, assignments: null }] }],
  ],
  'POST /v1/topics/$.managed/delete-records': [
    ['DeleteRecords', 2, { topics: [{ name: MANAGED, partitions: [{ partitionIndex: 0, offset: 0 }] }] }],
  ],
  'GET /v1/configs/topic/$.managed': [describeConfigs(TOPIC, MANAGED)],
  'POST /v1/configs/topic/$.managed': [alterConfigs(TOPIC, MANAGED)],
  'GET /v1/configs/broker/all': [describeConfigs(BROKER, '')],
  'POST /v1/configs/broker/all': [alterConfigs(BROKER, '')],
  'GET /v1/configs/group/$': [describeConfigs(GROUP, NAME)],
  'POST /v1/configs/group/$': [alterConfigs(GROUP, NAME)],

  'GET /v1/groups': [['ListGroups', 4, {}]],
  'GET /v1/groups/$': [['DescribeGroups', 5, { groups: [NAME] }]],
  'POST /v1/groups/$/reset-offsets': [commit(NAME)],
  'POST /v1/groups/$/delete-offsets': [
    ['OffsetDelete', 0, { groupId: NAME, topics: [{ name: NAME, partitions: [{ partitionIndex: 0 }] }] }],
  ],
  'DELETE /v1/groups/$': [['DeleteGroups', 2, { groupsNames: [NAME] }]],
  'GET /v1/groups/$.queue': [
    ['ShareGroupDescribe', 1, { groupIds: [QUEUE] }],
    ['DescribeShareGroupOffsets', 1, { groups: [{ groupId: QUEUE, topics: null }] }],
  ],
  'POST /v1/groups/$.queue/reset-offsets': [
    [
      'AlterShareGroupOffsets',
      0,
      { groupId: QUEUE, topics: [{ topicName: NAME, partitions: [{ partitionIndex: 0, startOffset: 0 }] }] },
    ],
  ],
  'POST /v1/groups/$.queue/delete-offsets': [
    ['DeleteShareGroupOffsets', 0, { groupId: QUEUE, topics: [{ topicName: NAME }] }],
  ],
  'DELETE /v1/groups/$.queue': [['DeleteGroups', 2, { groupsNames: [QUEUE] }]],

  'GET /v1/topics/$/records/search': [fetch(NAME)],
  'GET /v1/topics/$/partitions/0/records/0': [fetch(NAME)],
  'GET /v1/delayed': [fetch(NAME)],
  'GET /v1/dead-letters': [fetch(`${NAME}.in.dlq`)],
  'GET /v1/dead-letters/$': [fetch(NAME)],
  'GET /v1/dead-letters/$/records': [fetch(NAME)],
  'POST /v1/dead-letters/$/redrive': [
    fetch(NAME),
    initProducer(`${NAME}.redrive`),
    [
      'Produce',
      9,
      {
        acks: 1,
        timeoutMs,
        topicData: [
          { name: `${NAME}.out`, topicId: ZERO_UUID, partitionData: [{ index: 0, records: batchOf(['v']) }] },
        ],
      },
    ],
    commit(`${NAME}.redrive`),
  ],

  'GET /v1/cluster/rates': [LOG_DIRS],
  'GET /v1/cluster/usage': [LOG_DIRS],
  'GET /v1/cluster/clients': [LOG_DIRS],
  'GET /v1/cluster/health': [LOG_DIRS, LIST_MOVES],
  'GET /v1/cluster/brokers': [['DescribeCluster', 0, {}], LOG_DIRS],
  'GET /v1/cluster/brokers/1/drain': [LOG_DIRS],
  'PUT /v1/cluster/brokers/1/state {"state":"draining"}': [alterConfigs(BROKER, '1')],
  'PUT /v1/cluster/brokers/1/state {"state":"active"}': [alterConfigs(BROKER, '1'), ELECT],
  'DELETE /v1/cluster/brokers/1': [['UnregisterBroker', 0, { brokerId: 1 }]],
  'GET /v1/cluster/partitions': [ALL_TOPICS, LIST_MOVES],
  'GET /v1/cluster/reassignments': [LIST_MOVES],
  'POST /v1/cluster/reassignments': [MOVE],
  'POST /v1/cluster/reassignments/cancel': [LIST_MOVES, MOVE],
  'POST /v1/cluster/elections': [ELECT],
  'POST /v1/cluster/rebalance': [describeConfigs(BROKER, '1'), LOG_DIRS, MOVE],
  'GET /v1/cluster/throttle': [describeConfigs(BROKER, '')],
  'PUT /v1/cluster/throttle': [alterConfigs(BROKER, '')],
  'GET /v1/cluster/features': [['ApiVersions', 0, {}]],
  'POST /v1/cluster/features/upgrade': [['UpdateFeatures', 1, DRY_RUN]],
  'GET /v1/quotas': [['DescribeClientQuotas', 1, {}]],
  'POST /v1/quotas': [ALTER_QUOTAS],
  'DELETE /v1/quotas?user=bystander': [ALTER_QUOTAS],

  'GET /v1/transactions': [['ListTransactions', 0, {}]],
  'GET /v1/transactions/$': [['DescribeTransactions', 0, { transactionalIds: [NAME] }]],
  'POST /v1/transactions/$/abort': [initProducer(NAME)],
  'POST /v1/hanging-transactions/abort': [
    ['DescribeProducers', 0, { topics: [{ name: NAME, partitionIndexes: [0] }] }],
    ['WriteTxnMarkers', 1, { markers: [ABORT_MARKER] }],
  ],

  'GET /v1/users': [DESCRIBE_USERS],
  'GET /v1/users/account-$': [DESCRIBE_USERS],
  'POST /v1/users': [DESCRIBE_USERS, ALTER_USERS],
  'PUT /v1/users/account-$/password': [DESCRIBE_USERS, ALTER_USERS],
  'DELETE /v1/users/account-$': [DESCRIBE_USERS, ALTER_USERS],
  'GET /v1/audit-events?limit=1': [fetch('__audit')],
}
