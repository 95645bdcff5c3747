import { describe, expect, it } from 'vitest'
import { throughCodecs } from '../../../test/support/clients/call-handler-via-codecs.ts'
import { AdminFixture } from '../../../test/support/fixtures/admin-fixture.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import { ZERO_UUID } from '../../base/uuid.ts'
import {
  API_TABLE,
  type ApiName,
  type IncomingResponseOf,
  type OutgoingRequestOf,
} from '../../protocol/api.ts'
import { ERROR_CODES, type ErrorName, errorName, isRetriable } from '../../protocol/error-codes.ts'
import { encodeBatch } from '../../protocol/records.ts'
import type { Rejection } from '../../state-machine/state-machine.ts'
import type { ProducerStateManager } from '../../storage/producers/producer-state-manager.ts'
import { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import { GROUP_CONFIG_DEFAULTS } from '../coordinator/groups/group-config.ts'
import { TransactionCoordinator } from '../coordinator/transaction-coordinator.ts'
import { TRANSACTION_CONFIG_DEFAULTS } from '../coordinator/transactions/transaction-config.ts'
import { MetadataState } from '../metadata/metadata-image.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { ProducerIdAllocator } from '../metadata/producer-id-allocator.ts'
import { ReadBarrier } from '../metadata/read-barrier.ts'
import type { Handler } from '../net/handler.ts'
import { BatchWorkerPool } from '../partition/batch-worker-pool.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { RecentRejections } from '../partition/recent-produce-rejections.ts'
import { TransactionAdmissions } from '../partition/transaction-verification-guards.ts'
import { TransactionMarkerWriter } from '../startup/transaction-marker-writer.ts'
import { controllerResult } from './admin/controller-outcome.ts'
import { initProducerIdHandler } from './data/init-producer-id.ts'
import { produceHandler } from './data/produce/produce.ts'
import { groupHandlers } from './groups/handlers.ts'
import { transactionHandlers } from './transactions/handlers.ts'

/**
 * Transient rejections from a coordinator or the controller. Every API must map them to retriable errors,
 * because a non-retriable error stops a producer or consumer permanently.
 */
const REJECTIONS: readonly Rejection[] = ['loading', 'not-leader', 'unavailable', 'overloaded']
type Codes = readonly [
  loading: ErrorName,
  notLeader: ErrorName,
  unavailable: ErrorName,
  overloaded: ErrorName,
]
const COORDINATOR_CODES: Codes = [
  'COORDINATOR_LOAD_IN_PROGRESS',
  'NOT_COORDINATOR',
  'COORDINATOR_NOT_AVAILABLE',
  'COORDINATOR_NOT_AVAILABLE',
]
const CONTROLLER_CODES: Codes = ['NOT_CONTROLLER', 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT', 'REQUEST_TIMED_OUT']
const always = (name: ErrorName): Codes => [name, name, name, name]

const BATCH_BYTES_MAX = 1_000_000
const topic = { ensure: () => Promise.resolve(true), partitionCount: () => 1 }
const environment = new ManualEnvironment()
const common = { topic, environment, logger: silentLogger, batchBytesMax: BATCH_BYTES_MAX }

/** Creates handlers backed by coordinators that reject every request. */
function rejectingHandlers(rejected: Rejection) {
  const reject = () => Promise.resolve({ rejected })
  const groups = new GroupCoordinator({
    ...common,
    topics: { idOf: () => ZERO_UUID, passBarrier: async () => true },
    config: GROUP_CONFIG_DEFAULTS,
  })
  const barrier = new ReadBarrier(new MetadataState('cluster', 1), environment, null)
  const rejectEach = (ids: readonly string[]) => Promise.resolve(new Map(ids.map((id) => [id, { rejected }])))
  Object.assign(groups, {
    submit: reject,
    listGroups: reject,
    describeGroups: rejectEach,
    deleteGroups: rejectEach,
  })
  Object.assign(groups.host, { endTransaction: reject })
  const metadata = { allocateProducerIds: reject } as unknown as MetadataNode
  const partition = {
    topic: 't',
    index: 0,
    admissions: new TransactionAdmissions(),
    producers: {
      isInTransaction: () => false,
      needsTagCheck: () => false,
    } as unknown as ProducerStateManager,
    config: { codec: null },
    replica: { checkLeader: () => 0, watchLeadership: () => () => true },
    appendRejection: () => null,
    recentRejections: new RecentRejections(common.environment),
    checkMarker: () => 0,
  } as unknown as Partition
  const registry = {
    get: () => partition,
    topicName: () => 't',
    isInternal: () => false,
  } as unknown as PartitionRegistry
  const transactions = new TransactionCoordinator({
    ...common,
    targets: new TransactionMarkerWriter(registry, groups, null, barrier),
    topics: { idOf: () => ZERO_UUID, hasId: () => true, passBarrier: async () => true },
    config: TRANSACTION_CONFIG_DEFAULTS,
    isVerificationEnabled: () => true,
    nextProducerId: () => Promise.resolve(null),
  })
  Object.assign(transactions, { submit: reject, list: reject })
  const topics = { idOf: () => ZERO_UUID, nameOf: () => 't', partitionCountOf: () => 1 }
  const locator = { ensureTopic: () => Promise.resolve(true), partitionOf: () => 0, leaderOf: () => null }
  return {
    ...groupHandlers({
      environment,
      coordinator: groups,
      topics,
      shareState: { open: () => Promise.reject(new Error('share groups need a complete broker')) },
      createTopics: () => ({ throttleTimeMs: 0, topics: [] }),
      groupLocator: locator,
      transactionLocator: locator,
    }),
    ...transactionHandlers({
      environment,
      transactions,
      groups,
      targets: new TransactionMarkerWriter(registry, groups, null, barrier),
      topics,
      partitions: registry,
    }),
    InitProducerId: initProducerIdHandler(new ProducerIdAllocator(metadata), transactions),
    Produce: produceHandler(registry, transactions, new BatchWorkerPool(), environment),
  }
}

/** A test case for one API version. `codes` holds the expected error for each entry of `REJECTIONS`. */
interface Row {
  readonly title: string
  readonly codes: Codes
  sendRequest(rejected: Rejection): Promise<number>
}

function row<Name extends keyof ReturnType<typeof rejectingHandlers> & ApiName>(
  name: Name,
  version: number,
  codes: Codes,
  fields: Partial<OutgoingRequestOf<Name>>,
  codeOf: (response: IncomingResponseOf<Name>) => number,
): Row {
  return {
    title: `${name} ${version}`,
    codes,
    sendRequest: async (rejected) => {
      const handler = rejectingHandlers(rejected)[name] as unknown as Handler<Name>
      const request = { ...API_TABLE[name].defaultRequest(), ...fields } as OutgoingRequestOf<Name>
      const connection = { clientHost: '10.0.0.1' }
      return codeOf(await throughCodecs(handler, name, version, request, connection))
    },
  }
}

const group = { groupId: 'g' }
const producer = { producerId: 1, producerEpoch: 0 }
const transaction = { transactionalId: 'x', ...producer }
const t0 = [{ name: 't', partitions: [0] }]
const commits = [
  {
    name: 't',
    topicId: ZERO_UUID,
    partitions: [{ partitionIndex: 0, committedOffset: 1, committedLeaderEpoch: -1, committedMetadata: '' }],
  },
]
const batch = encodeBatch({
  records: [{ timestamp: 1, key: null, value: Buffer.from('v') }],
  baseSequence: 0,
  isTransactional: true,
  ...producer,
})
const first = <T>(items: readonly T[]): T => items[0]!

const GROUP_ROWS: readonly Row[] = [
  row('JoinGroup', 9, COORDINATOR_CODES, group, (a) => a.errorCode),
  row('SyncGroup', 3, COORDINATOR_CODES, group, (a) => a.errorCode),
  // Heartbeat succeeds while the group is loading, because the member's generation may still be valid.
  row('Heartbeat', 4, ['NONE', ...COORDINATOR_CODES.slice(1)] as unknown as Codes, group, (a) => a.errorCode),
  row('LeaveGroup', 5, COORDINATOR_CODES, group, (a) => a.errorCode),
  row(
    'OffsetCommit',
    9,
    COORDINATOR_CODES,
    { ...group, topics: commits },
    (a) => first(first(a.topics).partitions).errorCode,
  ),
  row('OffsetFetch', 7, COORDINATOR_CODES, group, (a) => a.errorCode),
  row('OffsetDelete', 0, COORDINATOR_CODES, { ...group, topics: [] }, (a) => a.errorCode),
  row('DescribeGroups', 6, COORDINATOR_CODES, { groups: ['g'] }, (a) => first(a.groups).errorCode),
  row('DeleteGroups', 2, COORDINATOR_CODES, { groupsNames: ['g'] }, (a) => first(a.results).errorCode),
  row('ListGroups', 5, COORDINATOR_CODES, {}, (a) => a.errorCode),
  // Any broker serves this API. Here the coordinator partition has no known leader.
  row(
    'FindCoordinator',
    6,
    always('COORDINATOR_NOT_AVAILABLE'),
    { coordinatorKeys: ['g'] },
    (a) => first(a.coordinators).errorCode,
  ),
]

const TRANSACTION_ROWS: readonly Row[] = [
  row(
    'InitProducerId',
    5,
    COORDINATOR_CODES,
    { transactionalId: 'x', transactionTimeoutMs: 1000, producerId: -1, producerEpoch: -1 },
    (a) => a.errorCode,
  ),
  // Without a transactional id, the controller allocates the producer id. Clients retry on this code.
  row(
    'InitProducerId',
    4,
    always('COORDINATOR_LOAD_IN_PROGRESS'),
    { transactionalId: null, transactionTimeoutMs: 1000, producerId: -1, producerEpoch: -1 },
    (a) => a.errorCode,
  ),
  ...[0, 3].map((version) =>
    row(
      'AddPartitionsToTxn',
      version,
      COORDINATOR_CODES,
      {
        v3AndBelowTransactionalId: 'x',
        v3AndBelowProducerId: 1,
        v3AndBelowProducerEpoch: 0,
        v3AndBelowTopics: t0,
      },
      (a) => first(first(a.resultsByTopicV3AndBelow).resultsByPartition).partitionErrorCode,
    ),
  ),
  // G9: brokers send the batched form of the request.
  ...[true, false].map((verifyOnly) =>
    row(
      'AddPartitionsToTxn',
      5,
      COORDINATOR_CODES,
      { transactions: [{ ...transaction, verifyOnly, topics: t0 }] },
      (a) => first(first(first(a.resultsByTransaction).topicResults).resultsByPartition).partitionErrorCode,
    ),
  ),
  row('AddOffsetsToTxn', 4, COORDINATOR_CODES, { ...transaction, ...group }, (a) => a.errorCode),
  ...[0, 5].map((version) =>
    row('EndTxn', version, COORDINATOR_CODES, { ...transaction, committed: true }, (a) => a.errorCode),
  ),
  ...[3, 5].map((version) =>
    row(
      'TxnOffsetCommit',
      version,
      COORDINATOR_CODES,
      { ...transaction, ...group, topics: commits.map(({ name, partitions }) => ({ name, partitions })) },
      (a) => first(first(a.topics).partitions).errorCode,
    ),
  ),
  row(
    'WriteTxnMarkers',
    2,
    always('COORDINATOR_NOT_AVAILABLE'),
    {
      markers: [
        {
          ...producer,
          transactionResult: true,
          coordinatorEpoch: 0,
          transactionVersion: 0,
          topics: [{ name: '__consumer_offsets', partitionIndexes: [0] }],
        },
      ],
    },
    (a) => first(first(first(a.markers).topics).partitions).errorCode,
  ),
  row(
    'DescribeTransactions',
    0,
    COORDINATOR_CODES,
    { transactionalIds: ['x'] },
    (a) => first(a.transactionStates).errorCode,
  ),
  row('ListTransactions', 2, COORDINATOR_CODES, {}, (a) => a.errorCode),
  // Producers do not handle coordinator errors in a Produce response, but they retry on this code.
  ...[9, 11, 12].map((version) =>
    row(
      'Produce',
      version,
      always('NOT_ENOUGH_REPLICAS'),
      {
        transactionalId: 'x',
        acks: -1,
        timeoutMs: 1000,
        topicData: [{ name: 't', topicId: ZERO_UUID, partitionData: [{ index: 0, records: batch }] }],
      },
      (a) => first(first(a.responses).partitionResponses).errorCode,
    ),
  ),
]

async function expectRow({ title, codes, sendRequest }: Row): Promise<void> {
  for (const [index, rejected] of REJECTIONS.entries()) {
    const code = await sendRequest(rejected)
    expect([title, rejected, errorName(code)]).toEqual([title, rejected, codes[index]])
    expect(code === ERROR_CODES.NONE || isRetriable(code), `${title}: ${rejected}`).toBe(true)
  }
}

describe('transient failures', () => {
  for (const testCase of [...GROUP_ROWS, ...TRANSACTION_ROWS])
    it(`${testCase.title} returns no fatal error while the coordinator is unavailable`, () =>
      expectRow(testCase))

  it('admin APIs return retriable errors while the controller is unavailable', async () => {
    const cases: [string, (fixture: AdminFixture) => Promise<number>][] = [
      [
        'CreateTopics',
        async (fixture) => {
          const requested = {
            name: 'b',
            numPartitions: 1,
            replicationFactor: 1,
            assignments: [],
            configs: [],
          }
          const request = { topics: [requested], timeoutMs: 1000, validateOnly: false }
          return first((await fixture.call('CreateTopics', 7, request)).topics).errorCode
        },
      ],
      [
        'DeleteTopics',
        async (fixture) => {
          const request = { topics: [], topicNames: ['a'], timeoutMs: 1000 }
          return first((await fixture.call('DeleteTopics', 5, request)).responses).errorCode
        },
      ],
      [
        'CreatePartitions',
        async (fixture) => {
          const topics = [{ name: 'a', count: 2, assignments: null }]
          const request = { topics, timeoutMs: 1000, validateOnly: false }
          return first((await fixture.call('CreatePartitions', 3, request)).results).errorCode
        },
      ],
      [
        'AlterConfigs',
        async (fixture) => {
          const resources = [{ resourceType: 2, resourceName: 'a', configs: [] }]
          return first((await fixture.call('AlterConfigs', 2, { resources, validateOnly: false })).responses)
            .errorCode
        },
      ],
      [
        'IncrementalAlterConfigs',
        async (fixture) => {
          const resources = [{ resourceType: 2, resourceName: 'a', configs: [] }]
          const response = await fixture.call('IncrementalAlterConfigs', 1, {
            resources,
            validateOnly: false,
          })
          return first(response.responses).errorCode
        },
      ],
    ]
    for (const [index, rejected] of REJECTIONS.entries())
      for (const [title, sendRequest] of cases) {
        const fixture = await AdminFixture.start()
        await fixture.create('a')
        Object.assign(fixture.metadata, { submit: () => Promise.resolve({ rejected }) })
        const code = await sendRequest(fixture)
        expect([title, rejected, errorName(code)]).toEqual([title, rejected, CONTROLLER_CODES[index]])
        expect(isRetriable(code)).toBe(true)
        expect(controllerResult({ rejected: rejected }).errorCode).toBe(code)
      }
  })
})
