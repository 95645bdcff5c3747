import { describe, expect, it } from 'vitest'
import { AdminFixture } from '../../../../test/support/fixtures/admin-fixture.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { REQUESTED_PARTITIONS_MAX, REQUESTED_RESOURCES_MAX } from './request-limits.ts'

const { UNKNOWN_TOPIC_OR_PARTITION, ELECTION_NOT_NEEDED, INVALID_UPDATE_VERSION } = ERROR_CODES

describe('ListConfigResources', () => {
  it('lists config resources by type', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    await fixture.call('IncrementalAlterConfigs', 1, {
      resources: [
        {
          resourceType: 32,
          resourceName: 'g',
          configs: [{ name: 'share.isolation.level', configOperation: 0, value: 'read_committed' }],
        },
      ],
      validateOnly: false,
    })
    const list = async (...resourceTypes: number[]) => {
      const response = await fixture.call('ListConfigResources', 1, { resourceTypes })
      expect(response.errorCode).toBe(0)
      return response.configResources.map(
        ({ resourceName, resourceType }) => `${resourceType} ${resourceName}`,
      )
    }
    expect((await list()).sort()).toEqual(['2 a', '32 g', '4 1', '8 1'])
    expect(await list(2)).toEqual(['2 a'])
    expect((await list(4, 32)).sort()).toEqual(['32 g', '4 1'])
    expect(await list(16)).toEqual([])
  })

  it('rejects unknown types, and lists only client metrics at version 0', async () => {
    const fixture = await AdminFixture.start()
    for (const resourceTypes of [[99], [2, 1]])
      expect(await fixture.call('ListConfigResources', 1, { resourceTypes })).toMatchObject({
        errorCode: ERROR_CODES.UNSUPPORTED_VERSION,
        configResources: [],
      })
    const { errorCode, configResources } = await fixture.call('ListConfigResources', 0, { resourceTypes: [] })
    expect([errorCode, configResources]).toEqual([0, []])
  })
})

describe('DescribeLogDirs', () => {
  it('C13: returns the size of each local partition once and omits unknown partitions', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a', 2)
    fixture.logDirectory.sizes.set('a-0', 10).set('a-1', 20)
    const partition = (partitionIndex: number, partitionSize: number) => ({
      partitionIndex,
      partitionSize,
      offsetLag: 0,
      isFutureKey: false,
      archivedSize: -1,
    })
    for (let version = 1; version <= 5; version++) {
      const { errorCode, results } = await fixture.call('DescribeLogDirs', version, {
        includeArchivedSizes: false,
        topics: [
          { topic: 'a', partitions: [0, 0, 7] },
          { topic: 'a', partitions: [1] },
          { topic: 'nope', partitions: [0] },
        ],
      })
      const hasSpace = version >= 4
      expect(errorCode).toBe(0)
      expect(results).toEqual([
        {
          errorCode: 0,
          logDir: '/data',
          topics: [{ name: 'a', partitions: [partition(0, 10), partition(1, 20)] }],
          totalBytes: hasSpace ? 1000 : -1,
          usableBytes: hasSpace ? 600 : -1,
          isCordoned: false,
        },
      ])
    }
  })

  it('C13: returns all partitions for a null topic list, and reports a failed directory', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a', 2)
    fixture.logDirectory.sizes.set('a-0', 10).set('a-1', 20)
    const { results } = await fixture.call('DescribeLogDirs', 4, {
      includeArchivedSizes: false,
      topics: null,
    })
    expect(results[0]!.topics.map(({ name, partitions }) => [name, partitions.length])).toEqual([['a', 2]])
    expect(
      (await fixture.call('DescribeLogDirs', 4, { includeArchivedSizes: false, topics: [] })).results[0]!
        .topics,
    ).toEqual([])
    fixture.logDirectory.isBroken = true
    expect(
      (await fixture.call('DescribeLogDirs', 4, { includeArchivedSizes: false, topics: [] })).results[0],
    ).toMatchObject({
      errorCode: ERROR_CODES.KAFKA_STORAGE_ERROR,
      totalBytes: -1,
    })
  })
})

describe('ElectLeaders', () => {
  const elect = (
    fixture: AdminFixture,
    version: number,
    electionType: number,
    topics: [string, number[]][] | null,
  ) =>
    fixture.call('ElectLeaders', version, {
      electionType,
      topicPartitions: topics?.map(([topic, partitions]) => ({ topic, partitions })) ?? null,
      timeoutMs: 1000,
    })

  it('C14: returns a result for every requested partition', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a', 2)
    for (const version of [0, 1, 2])
      for (const type of version === 0 ? [0] : [0, 1]) {
        const response = await elect(fixture, version, type, [
          ['a', [0, 1, 7]],
          ['nope', [0]],
        ])
        expect(response.errorCode).toBe(0)
        expect(
          response.replicaElectionResults.map(({ topic, partitionResult }) => [
            topic,
            partitionResult.map(({ partitionId, errorCode }) => [partitionId, errorCode]),
          ]),
        ).toEqual([
          [
            'a',
            [
              [0, ELECTION_NOT_NEEDED],
              [1, ELECTION_NOT_NEEDED],
              [7, UNKNOWN_TOPIC_OR_PARTITION],
            ],
          ],
          ['nope', [[0, UNKNOWN_TOPIC_OR_PARTITION]]],
        ])
      }
  })

  it('reports only leaderless partitions for a null topic list', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    const codes = async (type: number) =>
      (await elect(fixture, 2, type, null)).replicaElectionResults.map(({ topic, partitionResult }) => [
        topic,
        ...partitionResult.map(({ errorCode }) => errorCode),
      ])
    expect(await codes(0)).toEqual([['a']])
    fixture.partitions.isBroken = true
    expect(await codes(0)).toEqual([['a', ERROR_CODES.PREFERRED_LEADER_NOT_AVAILABLE]])
    expect(await codes(1)).toEqual([['a', ERROR_CODES.ELIGIBLE_LEADERS_NOT_AVAILABLE]])
  })

  it('rejects an unknown election type', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    const response = await elect(fixture, 2, 2, [['a', [0]]])
    expect(response.errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
    expect(response.replicaElectionResults[0]!.partitionResult[0]!.errorCode).toBe(
      ERROR_CODES.INVALID_REQUEST,
    )
  })
})

describe('an admin request with too many entries', () => {
  const many = Array.from({ length: REQUESTED_PARTITIONS_MAX }, () => 0)

  it('is rejected with a top-level error and no per-entry results', async () => {
    const fixture = await AdminFixture.start()
    const election = await fixture.call('ElectLeaders', 2, {
      electionType: 0,
      topicPartitions: [{ topic: 'a', partitions: many }],
      timeoutMs: 1000,
    })
    expect(election).toMatchObject({ errorCode: ERROR_CODES.POLICY_VIOLATION, replicaElectionResults: [] })
    const reassignment = await fixture.call('AlterPartitionReassignments', 1, {
      timeoutMs: 1000,
      allowReplicationFactorChange: true,
      topics: [{ name: 'a', partitions: many.map((partitionIndex) => ({ partitionIndex, replicas: null })) }],
    })
    expect(reassignment).toMatchObject({ errorCode: ERROR_CODES.POLICY_VIOLATION, responses: [] })
    const quorum = await fixture.call('DescribeQuorum', 2, {
      topics: [{ topicName: 'a', partitions: many.map((partitionIndex) => ({ partitionIndex })) }],
    })
    expect(quorum).toMatchObject({ errorCode: ERROR_CODES.POLICY_VIOLATION, topics: [] })
    const features = await fixture.call('UpdateFeatures', 1, {
      timeoutMs: 1000,
      featureUpdates: many.slice(0, REQUESTED_RESOURCES_MAX + 1).map(() => ({
        feature: 'a',
        maxVersionLevel: 1,
        upgradeType: 1,
        allowDowngrade: false,
      })),
      validateOnly: true,
    })
    expect(features).toMatchObject({ errorCode: ERROR_CODES.POLICY_VIOLATION, results: [] })
  })
})

describe('partition reassignments', () => {
  it('C14: accept only the current assignment on a single broker', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a', 2)
    const cases: [name: string, index: number, replicas: number[] | null, errorCode: number][] = [
      ['a', 0, [1], 0],
      ['a', 1, null, ERROR_CODES.NO_REASSIGNMENT_IN_PROGRESS],
      ['a', 0, [2], ERROR_CODES.INVALID_REPLICA_ASSIGNMENT],
      ['a', 0, [1, 2], ERROR_CODES.INVALID_REPLICA_ASSIGNMENT],
      ['a', 0, [1, 1], ERROR_CODES.INVALID_REPLICA_ASSIGNMENT],
      ['a', 0, [-1], ERROR_CODES.INVALID_REPLICA_ASSIGNMENT],
      ['a', 0, [], ERROR_CODES.INVALID_REPLICA_ASSIGNMENT],
      ['a', 9, [1], UNKNOWN_TOPIC_OR_PARTITION],
      ['a', 8, null, UNKNOWN_TOPIC_OR_PARTITION],
      ['nope', 0, [1], UNKNOWN_TOPIC_OR_PARTITION],
    ]
    for (const version of [0, 1]) {
      const response = await fixture.call('AlterPartitionReassignments', version, {
        timeoutMs: 1000,
        allowReplicationFactorChange: true,
        topics: cases.map(([name, partitionIndex, replicas]) => ({
          name,
          partitions: [{ partitionIndex, replicas }],
        })),
      })
      expect(response.errorCode).toBe(0)
      expect(
        response.responses.map(({ name, partitions: [partition] }) => [name, partition!.errorCode]),
      ).toEqual(cases.map(([name, , , errorCode]) => [name, errorCode]))
    }
  })

  it('are never in progress on a single broker', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    for (const topics of [null, [], [{ name: 'a', partitionIndexes: [0] }]])
      expect(await fixture.call('ListPartitionReassignments', 0, { timeoutMs: 1000, topics })).toMatchObject({
        errorCode: 0,
        topics: [],
      })
  })
})

describe('DescribeQuorum', () => {
  const describeQuorum = (fixture: AdminFixture, version: number, ...partitions: [string, number][]) =>
    fixture.call('DescribeQuorum', version, {
      topics: partitions.map(([topicName, partitionIndex]) => ({
        topicName,
        partitions: [{ partitionIndex }],
      })),
    })

  it('returns the voters and offsets of the metadata log', async () => {
    const fixture = await AdminFixture.start()
    fixture.environment.advance(7000)
    const nowMs = fixture.environment.wallMs()
    for (const version of [0, 1, 2]) {
      const { errorCode, topics, nodes } = await describeQuorum(fixture, version, ['__cluster_metadata', 0])
      expect(errorCode).toBe(0)
      const [partition] = topics[0]!.partitions
      expect(partition).toMatchObject({ errorCode: 0, leaderId: 1, leaderEpoch: 3, highWatermark: 40 })
      expect(partition!.observers).toEqual([])
      expect(partition!.currentVoters).toMatchObject([
        { replicaId: 1, logEndOffset: 41, lastCaughtUpTimestamp: version === 0 ? -1 : nowMs },
      ])
      expect(nodes).toEqual(
        version < 2 ? [] : [{ nodeId: 1, listeners: [{ name: 'PLAINTEXT', host: '127.0.0.1', port: 9092 }] }],
      )
    }
  })

  it('rejects requests that include any other partition', async () => {
    const fixture = await AdminFixture.start()
    for (const requested of [
      [['__cluster_metadata', 1]],
      [['a', 0]],
      [
        ['__cluster_metadata', 0],
        ['a', 0],
      ],
    ] as [string, number][][]) {
      const { errorCode, topics, nodes } = await describeQuorum(fixture, 2, ...requested)
      expect([errorCode, nodes]).toEqual([0, []])
      expect(topics.map(({ partitions }) => partitions[0]!.errorCode)).toEqual(
        requested.map(() => UNKNOWN_TOPIC_OR_PARTITION),
      )
    }
    expect((await describeQuorum(fixture, 2)).topics).toEqual([])
  })
})

describe('UpdateFeatures', () => {
  const update = async (fixture: AdminFixture, version: number, ...updates: [string, number, number][]) =>
    fixture.call('UpdateFeatures', version, {
      timeoutMs: 1000,
      featureUpdates: updates.map(([feature, maxVersionLevel, upgradeType]) => ({
        feature,
        maxVersionLevel,
        upgradeType: version === 0 ? 1 : upgradeType,
        allowDowngrade: version === 0 && upgradeType !== 1,
      })),
      validateOnly: version > 0,
    })

  async function startFixture(): Promise<AdminFixture> {
    const fixture = await AdminFixture.start()
    fixture.served = ['AddPartitionsToTxn', 'EndTxn', 'Produce', 'TxnOffsetCommit']
    return fixture
  }

  it('truncates an unknown feature name, so that the error message fits in a protocol string', async () => {
    const response = await update(await startFixture(), 1, ['x'.repeat(32_767), 1, 1])
    expect(response.errorCode).toBe(ERROR_CODES.INVALID_UPDATE_VERSION)
    expect(response.errorMessage!.length).toBeLessThan(1000)
  })

  it('succeeds if the feature is already at the requested level', async () => {
    const fixture = await startFixture()
    for (const version of [0, 1, 2]) {
      const response = await update(fixture, version, ['transaction.version', 2, 1])
      expect(response.errorCode).toBe(0)
      expect(response.results.map(({ feature, errorCode }) => [feature, errorCode])).toEqual(
        version < 2 ? [['transaction.version', 0]] : [],
      )
      expect((await update(fixture, version)).errorCode).toBe(0)
      expect((await update(fixture, version, ['metadata.version', 25, 1])).errorCode).toBe(0)
    }
  })

  it.each(['eligible.leader.replicas.version', 'kraft.version'])(
    'can disable %s, but not enable it',
    async (feature) => {
      const fixture = await startFixture()
      expect(await update(fixture, 1, [feature, 0, 2])).toMatchObject({
        errorCode: 0,
        results: [{ feature, errorCode: 0 }],
      })
      expect((await update(fixture, 1, [feature, 1, 1])).errorCode).toBe(INVALID_UPDATE_VERSION)
    },
  )

  it('rejects the entire request if any update is invalid', async () => {
    const fixture = await startFixture()
    const rejected: [string, number, number][] = [
      ['transaction.version', 9, 1],
      ['transaction.version', 1, 1],
      ['transaction.version', 1, 2],
      ['transaction.version', 0, 3],
      ['transaction.version', -1, 1],
      ['metadata.version', 30, 1],
      ['metadata.version', 21, 2],
      ['bogus', 1, 1],
      ['', 1, 1],
    ]
    for (const version of [0, 1, 2])
      for (const invalidUpdate of rejected) {
        const response = await update(fixture, version, ['transaction.version', 2, 1], invalidUpdate)
        expect([response.errorCode, response.results]).toEqual([INVALID_UPDATE_VERSION, []])
      }
    for (const kind of [0, 4])
      expect((await update(fixture, 1, ['transaction.version', 2, kind])).errorCode).toBe(
        INVALID_UPDATE_VERSION,
      )
  })
})
