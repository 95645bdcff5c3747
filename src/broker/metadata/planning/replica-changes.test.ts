import { describe, expect, it } from 'vitest'
import {
  directoryOf,
  MetadataCluster,
  replicaOn,
} from '../../../../test/support/fixtures/metadata-state-machine-fixture.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { OFFSETS_TOPIC } from '../internal-topics.ts'
import { reassignmentOf, retainedReplicas } from '../partition-image.ts'

const THREE_BROKERS = [null, null, null]

describe('a new partition', () => {
  it('has replica IDs that include the directory IDs of their brokers', () => {
    const cluster = MetadataCluster.of(THREE_BROKERS)
    cluster.create('a')
    const { replicas, ...rest } = cluster.partition('a')
    const replicaIds = replicas.map((node) => replicaOn(node))
    expect([...replicas].sort()).toEqual([1, 2, 3])
    expect(rest).toMatchObject({ replicaIds, voters: replicaIds, hasInitialReplicas: true })
  })

  it('has a leader immediately if it has one replica, and otherwise after the first report', () => {
    const cluster = MetadataCluster.of(THREE_BROKERS)
    cluster.create('alone', { replicationFactor: 1 })
    cluster.create('a')
    expect(cluster.partition('alone').leader).toBe(cluster.partition('alone').replicas[0])
    expect(cluster.partition('a').leader).toBe(-1)
    cluster.report('a', 2)
    expect(cluster.partition('a')).toMatchObject({ leader: 2, leaderEpoch: 1, minor: 0 })
  })

  it('is assigned to a fenced broker only if there are too few others', () => {
    const cluster = MetadataCluster.of(THREE_BROKERS)
    cluster.fence(2)
    expect([...cluster.create('a').partitions[0]!.replicas].sort()).toEqual([1, 3])
    expect(cluster.create('b', { replicationFactor: 3 }).partitions[0]!.replicas.at(-1)).toBe(2)
  })
})

describe('a learner', () => {
  const voter = replicaOn(1)
  const learner = replicaOn(2, 1)
  /** Creates a cluster in which a partition is being reassigned from broker 1 to broker 2. */
  function reassigningCluster(): MetadataCluster {
    const cluster = MetadataCluster.of(THREE_BROKERS)
    cluster.create('a', { partitionCount: -1, assignment: [{ index: 0, replicas: [1] }] })
    cluster.report('a', 1)
    cluster.move('a', [2])
    return cluster
  }

  it('is retained and blocks unregistering its broker until the leader releases it', () => {
    const cluster = reassigningCluster()
    cluster.report('a', 1, { voters: [voter], learners: [learner] })
    cluster.move('a', [1])
    cluster.report('a', 1, { voters: [voter], isr: [] })
    expect(retainedReplicas(cluster.partition('a'))).toContain(learner)
    cluster.fence(2)
    expect(cluster.submit({ kind: 'unregister-broker', brokerId: 2 }).message).toContain('has replicas of 1')
    cluster.report('a', 1, { voters: [voter], learners: [] })
    expect(retainedReplicas(cluster.partition('a'))).toEqual([voter])
  })

  it('is not removed by a late report from before the leader knew about it', () => {
    const cluster = reassigningCluster()
    const { generation } = cluster.state.lastIssued
    cluster.report('a', 1, { voters: [voter], learners: [learner] })
    cluster.report('a', 1, { voters: [voter], learners: [] }, generation)
    cluster.move('a', [1])
    cluster.report('a', 1, { voters: [voter], learners: [] }, generation)
    expect(cluster.partition('a').learners).toEqual([learner])
  })

  it('is listed as a removing replica after its reassignment is cancelled', () => {
    const cluster = reassigningCluster()
    cluster.report('a', 1, { voters: [voter], learners: [learner] })
    cluster.move('a', [1])
    expect(reassignmentOf(cluster.partition('a'))).toEqual({ adding: [], removing: [2] })
  })

  it('keeps its replica ID if it is assigned again', () => {
    const cluster = reassigningCluster()
    cluster.report('a', 1, { voters: [voter], learners: [learner] })
    cluster.move('a', [1])
    cluster.move('a', [2])
    expect(cluster.partition('a').replicaIds).toEqual([learner])
  })

  it('is not retained if its reassignment was cancelled before the leader reported it', () => {
    const cluster = reassigningCluster()
    cluster.move('a', [1])
    cluster.report('a', 1, { voters: [voter], learners: [learner] })
    expect(retainedReplicas(cluster.partition('a'))).toEqual([voter])
  })
})

describe('a partition report', () => {
  it('is applied unless it is stale', () => {
    const cluster = MetadataCluster.of(THREE_BROKERS)
    cluster.create('a')
    cluster.report('a', 2, { leaderEpoch: 4, minor: 2 })
    cluster.report('a', 1, { leaderEpoch: 3, minor: 9 })
    cluster.report('a', 2, { leaderEpoch: 4, minor: 1, isr: [2] })
    expect(cluster.partition('a')).toMatchObject({ leader: 2, leaderEpoch: 4, minor: 2 })
    cluster.report('a', 2, { leaderEpoch: 4, minor: 2, isr: [2, 3] })
    expect(cluster.partition('a').isr).toEqual([2, 3])
    cluster.report('a', 3, { leaderEpoch: 5, minor: 0 })
    expect(cluster.partition('a')).toMatchObject({ leader: 3, leaderEpoch: 5, minor: 0 })
  })

  it('writes one event for many partitions, and none if nothing changed', () => {
    const cluster = MetadataCluster.of(THREE_BROKERS)
    const topicA = cluster.create('a', { partitionCount: 2 })
    const topicB = cluster.create('b')
    const before = cluster.events.length
    const fields = { leaderEpoch: 1, minor: 0, voters: topicA.partitions[0]!.replicaIds, isr: [1] }
    const command = {
      kind: 'report-partitions' as const,
      brokerId: 1,
      brokerEpoch: cluster.state.brokers.get(1)!.epoch,
      partitions: [
        { topicId: topicA.id, partition: 1, ...fields },
        { topicId: topicB.id, partition: 0, ...fields },
        { topicId: topicA.id, partition: 0, ...fields },
        { topicId: topicA.id, partition: 2, ...fields },
        { topicId: directoryOf('deleted'), partition: 0, ...fields },
      ],
    }
    expect(cluster.submit(command).errorCode).toBe(ERROR_CODES.NONE)
    expect(cluster.submit(command).errorCode).toBe(ERROR_CODES.NONE)
    expect(cluster.events).toHaveLength(before + 1)
    const all = [cluster.partition('a'), cluster.partition('a', 1), cluster.partition('b')]
    expect(all.map(({ leader }) => leader)).toEqual([1, 1, 1])
  })

  it('is rejected if it has the wrong broker epoch or invalid fields', () => {
    const cluster = MetadataCluster.of(THREE_BROKERS)
    const { id } = cluster.create('a')
    const report = (brokerEpoch: number, rest: object) =>
      cluster.submit({
        kind: 'report-partitions',
        brokerId: 1,
        brokerEpoch,
        partitions: [
          { topicId: id, partition: 0, leaderEpoch: 1, minor: 0, voters: [replicaOn(1)], isr: [1], ...rest },
        ],
      }).errorCode
    const { epoch } = cluster.state.brokers.get(1)!
    expect(report(epoch + 1, {})).toBe(ERROR_CODES.STALE_BROKER_EPOCH)
    for (const invalid of [{ voters: ['nobody'] }, { voters: [] }, { minor: 0.5 }, { isr: [-1] }])
      expect(report(epoch, invalid)).toBe(ERROR_CODES.INVALID_REQUEST)
    expect(cluster.partition('a').leader).toBe(-1)
  })
})

describe('partition reassignment', () => {
  const createCluster = () => {
    const cluster = MetadataCluster.of([null, null, null, null])
    cluster.create('a', { partitionCount: -1, assignment: [{ index: 0, replicas: [1, 2, 3] }] })
    cluster.report('a', 1)
    return cluster
  }

  it('keeps the IDs of remaining replicas and creates IDs for added ones', () => {
    const cluster = createCluster()
    expect(cluster.move('a', [4, 1, 2]).errorCode).toBe(ERROR_CODES.NONE)
    expect(cluster.partition('a')).toMatchObject({
      replicas: [4, 1, 2],
      replicaIds: [replicaOn(4, 1), replicaOn(1), replicaOn(2)],
      hasInitialReplicas: false,
      voters: [replicaOn(1), replicaOn(2), replicaOn(3)],
    })
    expect(reassignmentOf(cluster.partition('a'))).toEqual({ adding: [4], removing: [3] })
  })

  it('reuses the ID of a re-added replica only if it is still a voter', () => {
    const cluster = createCluster()
    cluster.move('a', [1, 2, 4])
    cluster.move('a', [1, 2, 3])
    expect(cluster.partition('a').replicaIds).toEqual([replicaOn(1), replicaOn(2), replicaOn(3)])
    expect(reassignmentOf(cluster.partition('a'))).toBeNull()
    cluster.move('a', [1, 2])
    cluster.report('a', 1, { minor: 2 })
    cluster.move('a', [1, 2, 3, 4])
    const { generation } = cluster.state.lastIssued
    expect(cluster.partition('a').replicaIds.slice(2)).toEqual([
      replicaOn(3, generation),
      replicaOn(4, generation),
    ])
    expect(generation).toBeGreaterThan(1)
  })

  it('changes only the preferred leader if the replicas are reordered', () => {
    const cluster = createCluster()
    cluster.move('a', [3, 1, 2])
    expect(cluster.partition('a')).toMatchObject({ replicas: [3, 1, 2], hasInitialReplicas: true, leader: 1 })
    expect(reassignmentOf(cluster.partition('a'))).toBeNull()
    const before = cluster.events.length
    cluster.move('a', [3, 1, 2])
    expect(cluster.events).toHaveLength(before)
  })

  it('rejects an invalid assignment, and a partition that has never had a leader', () => {
    const cluster = createCluster()
    cluster.create('b', { replicationFactor: 1 })
    const { NONE, ...codes } = ERROR_CODES
    expect(cluster.move('b', [1, 2]).errorCode).toBe(codes.LEADER_NOT_AVAILABLE)
    expect(cluster.move('nope', [1]).errorCode).toBe(codes.UNKNOWN_TOPIC_ID)
    expect(cluster.move('a', [1], 1).errorCode).toBe(codes.UNKNOWN_TOPIC_OR_PARTITION)
    for (const invalid of [[], [1, 1], [1, 9]])
      expect(cluster.move('a', invalid).errorCode).toBe(codes.INVALID_REPLICA_ASSIGNMENT)
    expect(cluster.partition('a').replicas).toEqual([1, 2, 3])
  })
})

describe('automatic replica management', () => {
  const reconcile = (cluster: MetadataCluster) => cluster.submit({ kind: 'reconcile-replicas' })
  const replicasOf = (cluster: MetadataCluster, name: string) =>
    cluster.state.topics.get(name)!.partitions.map(({ replicas }) => replicas)

  it('moves replicas of internal topics to a rack that joins late, and leaves user topics alone', () => {
    const cluster = MetadataCluster.of(['a', 'a', 'b'])
    for (const name of [OFFSETS_TOPIC, 'user']) {
      cluster.create(name)
      cluster.report(name, cluster.partition(name, 0).replicas[0]!)
    }
    expect(reconcile(cluster).changedCount).toBe(0)
    cluster.register(4, { rack: 'c' })
    expect(reconcile(cluster).changedCount).toBe(1)
    const racks = replicasOf(cluster, OFFSETS_TOPIC)[0]!.map((id) => cluster.state.brokers.get(id)!.rack)
    expect(racks.sort()).toEqual(['a', 'b', 'c'])
    expect(reconcile(cluster).changedCount).toBe(0)
  })

  it('raises the replication factor as brokers join, unless it was set explicitly', () => {
    const cluster = MetadataCluster.of([null])
    cluster.create('default', { partitionCount: 6 })
    cluster.create(OFFSETS_TOPIC, { replicationFactor: 1 })
    cluster.create('explicit', { replicationFactor: 1 })
    cluster.create('unled')
    for (const index of [0, 1, 2, 3, 4, 5]) cluster.report('default', 1, { index })
    cluster.report(OFFSETS_TOPIC, 1)
    cluster.report('explicit', 1)
    expect(reconcile(cluster)).toMatchObject({ changedCount: 0, hasMore: false })
    cluster.register(2)
    expect(reconcile(cluster)).toMatchObject({ changedCount: 7, hasMore: false })
    cluster.register(3)
    cluster.register(4)
    expect(reconcile(cluster)).toMatchObject({ changedCount: 7, hasMore: false })
    for (const replicas of [...replicasOf(cluster, 'default'), ...replicasOf(cluster, OFFSETS_TOPIC)])
      expect(new Set(replicas).size).toBe(3)
    expect([replicasOf(cluster, 'explicit'), replicasOf(cluster, 'unled')]).toEqual([[[1]], [[1]]])
    const before = cluster.events.length
    expect(reconcile(cluster)).toMatchObject({ changedCount: 0, hasMore: false })
    expect(cluster.events).toHaveLength(before)
  })

  it('spreads replicas and preferred leaders over brokers and racks', () => {
    const cluster = MetadataCluster.of(['a'])
    cluster.create('t', { partitionCount: 40 })
    for (let index = 0; index < 40; index++) cluster.report('t', 1, { index })
    for (const [id, rack] of [
      [2, 'a'],
      [3, 'b'],
      [4, 'b'],
      [5, 'b'],
    ] as const)
      cluster.register(id, { rack })
    reconcile(cluster)
    const all = replicasOf(cluster, 't')
    const count = (nodes: readonly number[], id: number) => nodes.filter((node) => node === id).length
    const leaders = all.map((replicas) => replicas[0]!)
    const counts = [1, 2, 3, 4, 5].map((id) => count(leaders, id))
    expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(2)
    for (const replicas of all) expect(new Set(replicas.map((id) => (id < 3 ? 'a' : 'b'))).size).toBe(2)
  })

  it('changes a bounded number of partitions per command', () => {
    const cluster = MetadataCluster.of([null])
    const { id, partitions } = cluster.create('t', { partitionCount: 700 })
    cluster.submit({
      kind: 'report-partitions',
      brokerId: 1,
      brokerEpoch: cluster.state.brokers.get(1)!.epoch,
      partitions: partitions.map(({ index, voters, isr }) => ({
        topicId: id,
        partition: index,
        leaderEpoch: 1,
        minor: 0,
        voters,
        isr,
      })),
    })
    cluster.register(2)
    expect(reconcile(cluster)).toMatchObject({ changedCount: 500, hasMore: true })
    expect(reconcile(cluster)).toMatchObject({ changedCount: 200, hasMore: false })
  })

  it('keeps a replication factor that was set by a reassignment', () => {
    const cluster = MetadataCluster.of(THREE_BROKERS)
    for (const name of ['fewer', 'others']) {
      cluster.create(name)
      cluster.report(name, 1)
    }
    cluster.move('fewer', [1, 2])
    cluster.move('others', [3, 2, 1])
    expect(reconcile(cluster).changedCount).toBe(0)
    cluster.move('fewer', [1])
    cluster.fence(3)
    expect(reconcile(cluster).changedCount).toBe(0)
    expect(['fewer', 'others'].map((name) => cluster.state.topics.get(name)!.hasDefaultReplication)).toEqual([
      false,
      true,
    ])
  })

  it('replaces the replicas of a broker that returns with a new directory', () => {
    const cluster = MetadataCluster.of(THREE_BROKERS)
    cluster.create('a', { partitionCount: -1, assignment: [{ index: 0, replicas: [1, 2, 3] }] })
    cluster.report('a', 1)
    cluster.fence(2)
    expect(reconcile(cluster).changedCount).toBe(0)
    cluster.approveReplacement(2)
    cluster.register(2, { directoryId: directoryOf('new disk') })
    expect(reconcile(cluster).changedCount).toBe(1)
    const replicaIds = [replicaOn(1), replicaOn(2, 1, 'new disk'), replicaOn(3)]
    expect(cluster.partition('a')).toMatchObject({
      replicas: [1, 2, 3],
      replicaIds,
      hasInitialReplicas: false,
    })
    expect(reconcile(cluster).changedCount).toBe(0)
  })

  it('replaces the replica of an imported topic after its disk is lost', () => {
    const cluster = MetadataCluster.of(THREE_BROKERS)
    cluster.submit({
      kind: 'adopt-topics',
      brokerId: 1,
      topics: [{ name: 'old', id: directoryOf('old'), partitionCount: 1 }],
    })
    cluster.report('old', 1)
    reconcile(cluster)
    expect(cluster.partition('old').replicaIds).toContain(replicaOn(1))
    cluster.fence(1)
    cluster.approveReplacement(1)
    cluster.register(1, { directoryId: directoryOf('new disk') })
    reconcile(cluster)
    expect(cluster.partition('old').replicaIds).toContain(replicaOn(1, 2, 'new disk'))
    expect(cluster.partition('old').replicaIds).not.toContain(replicaOn(1))
  })
})
