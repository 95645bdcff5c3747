import { Packr } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/property.ts'
import { FIRST_GENERATION, nodeOfReplica, replicaIdOf } from '../../base/replica-id.ts'
import { type Uuid, uuidFromBytes, uuidFromString } from '../../base/uuid.ts'
import { type MetadataEvent, metadataEventCodec } from './metadata-event.ts'
import { BATCH_BYTES_MAX } from './metadata-node.ts'
import { changedPartition, createdPartition, reportedPartition } from './partition-image.ts'
import { MetadataRecordError } from './record-fields.ts'

const id = fc
  .uint8Array({ minLength: 16, maxLength: 16 })
  .map((bytes): Uuid => uuidFromBytes(Buffer.from(bytes), 0))
const whole = fc.nat({ max: Number.MAX_SAFE_INTEGER })
const node = fc.nat({ max: 2 ** 31 - 1 })
const replicaId = fc.oneof(
  node.map((broker) => replicaIdOf(broker, null, FIRST_GENERATION)),
  fc
    .tuple(node, id, whole)
    .map(([broker, directory, generation]) => replicaIdOf(broker, directory, generation)),
)
const replicas = fc.array(replicaId, { minLength: 1, maxLength: 3 })
const replicaIds = fc.array(replicas, { maxLength: 9 })
const topicFacts = {
  name: fc.string(),
  id,
  internal: fc.boolean(),
  configs: fc.array(fc.tuple(fc.string(), fc.string())),
  hasDefaultReplication: fc.boolean(),
}
const report = fc.record({
  index: fc.nat(),
  leaderEpoch: fc.nat(),
  minor: fc.nat(),
  voters: replicas,
  learners: fc.oneof(fc.constant([]), replicas),
  isr: fc.array(node),
})
/** Partitions as they were created, or as reports and changes have left them. */
const partitions = fc
  .array(fc.tuple(replicas, fc.option(report), fc.option(replicas), node), { maxLength: 9 })
  .map((all) =>
    all.map(([created, reported, changed, leader], index) => {
      const partition = createdPartition(index, created)
      if (reported === null) return partition
      const led = reportedPartition(partition, leader, reported, reported.voters)
      return changed === null ? led : changedPartition(led, changed)
    }),
  )
const listOf = <Change>(change: fc.Arbitrary<Change>) =>
  fc.array(fc.record({ id, partitions: fc.array(change, { maxLength: 5 }) }), { maxLength: 5 })

const events: fc.Arbitrary<MetadataEvent> = fc.oneof(
  fc.record({ kind: fc.constant('topic-created' as const), ...topicFacts, replicaIds }),
  fc.record({ kind: fc.constant('topic-known' as const), ...topicFacts, partitions }),
  fc.record({
    kind: fc.constant('replicas-changed' as const),
    generation: whole,
    isFactorChosen: fc.boolean(),
    topics: listOf(fc.record({ index: fc.nat(), replicaIds: replicas })),
  }),
  fc.record({ kind: fc.constant('partitions-reported' as const), leader: node, topics: listOf(report) }),
  fc.record({ kind: fc.constant('fencing-changed' as const), brokerId: node, isFenced: fc.boolean() }),
  fc.record({ kind: fc.constant('broker-unregistered' as const), brokerId: node }),
  fc.record({
    kind: fc.constant('numbers-known' as const),
    brokerId: whole,
    brokerEpoch: fc.integer({ min: -1 }),
    generation: whole,
  }),
  fc.record({ kind: fc.constant('topic-deleted' as const), id, name: fc.option(fc.string()) }),
  fc.record({ kind: fc.constant('deletion-known' as const), id, name: fc.string() }),
  fc.record({
    kind: fc.constant('configs-known' as const),
    resource: fc.constantFrom(
      'broker' as const,
      'group' as const,
      'client-metrics' as const,
      'client-quota' as const,
    ),
    name: fc.string(),
    configs: fc.array(fc.tuple(fc.string(), fc.string())),
  }),
  fc.record({ kind: fc.constant('partitions-added' as const), id, from: whole, replicaIds }),
  fc.record({
    kind: fc.constant('configs-changed' as const),
    resource: fc.constantFrom('topic' as const, 'broker' as const, 'group' as const),
    name: fc.string(),
    changes: fc.array(fc.tuple(fc.string(), fc.option(fc.string()))),
  }),
  fc.record({ kind: fc.constant('producer-ids-allocated' as const), brokerId: whole, end: whole }),
  fc.record({
    kind: fc.constant('broker-registered' as const),
    broker: fc.record({
      id: node,
      incarnation: id,
      epoch: whole,
      rack: fc.option(fc.string()),
      endpoints: fc.array(
        fc.record({ listener: fc.string(), host: fc.string(), port: fc.nat({ max: 65535 }) }),
      ),
      directoryId: fc.option(id),
      firstDirectoryId: fc.option(id),
      peerAddress: fc.option(fc.record({ host: fc.string(), port: fc.nat({ max: 65535 }) })),
      isFenced: fc.boolean(),
      features: fc.array(fc.tuple(fc.string(), whole, whole)),
      isDiskLow: fc.constantFrom(true, undefined),
    }),
  }),
  fc.record({
    kind: fc.constant('features-finalised' as const),
    epoch: whole,
    levels: fc.constantFrom([], [['millrace.version', 1] as const]),
  }),
)

const packr = new Packr({ useRecords: false })

describe('metadata records', () => {
  it('hold every event as it was', () => {
    fc.assert(
      fc.property(events, (event) => {
        const { key, value } = metadataEventCodec.encode(event)
        expect(metadataEventCodec.decode(key, value)).toEqual(event)
      }),
    )
  })

  it('begin with their version', () => {
    const { value } = metadataEventCodec.encode({ kind: 'producer-ids-allocated', brokerId: 1, end: 1000 })
    expect(packr.unpack(value!)).toEqual([1, 'producer-ids-allocated', 1, 1000])
  })

  it('of before there were clusters have brokers with one directory, and replicas that are named for them', () => {
    const printed = 'WDaQ5WweSme_JX9wox9y8g'
    const topicId = uuidFromString(printed)
    const decoded = (...fields: unknown[]) => metadataEventCodec.decode(null, packr.pack([1, ...fields]))
    const assignment = [[1], [2, 1]]
    const replicaIds = [['1'], ['2', '1']]
    const facts = { name: 'a', id: topicId, internal: false, configs: [['retention.ms', '5']] }
    const topicFields = ['a', printed, false, assignment, facts.configs]
    expect(decoded('topic-created', ...topicFields)).toEqual({
      kind: 'topic-created',
      ...facts,
      replicaIds,
      hasDefaultReplication: true,
    })
    expect(decoded('topic-known', ...topicFields)).toEqual({
      kind: 'topic-known',
      ...facts,
      partitions: replicaIds.map((ids, index) => createdPartition(index, ids)),
      hasDefaultReplication: true,
    })
    expect(decoded('partitions-added', printed, 1, assignment)).toMatchObject({ from: 1, replicaIds })
    expect(decoded('broker-registered', 1, printed, 4, null, [['PLAINTEXT', 'h', 9092]])).toEqual({
      kind: 'broker-registered',
      broker: {
        id: 1,
        incarnation: topicId,
        epoch: 4,
        rack: null,
        endpoints: [{ listener: 'PLAINTEXT', host: 'h', port: 9092 }],
        directoryId: null,
        firstDirectoryId: null,
        peerAddress: null,
        isFenced: false,
        features: [],
      },
    })
  })

  it('of 10,000 partitions fit in a batch, also where each has a topic of its own', () => {
    const directory = uuidFromString('WDaQ5WweSme_JX9wox9y8g')
    const voters = [2_000_000_001, 2_000_000_002, 2_000_000_003].map((one) =>
      replicaIdOf(one, directory, 999_999),
    )
    const learners = [2_000_000_004, 2_000_000_005, 2_000_000_006].map((one) =>
      replicaIdOf(one, directory, 999_999),
    )
    const isr = voters.map(nodeOfReplica)
    const all = Array.from({ length: 10_000 }, (_, index) => index)
    const reportAt = (index: number) => ({ index, leaderEpoch: 70_000, minor: 70_000, voters, learners, isr })
    const topics = all.map((index) => ({
      id: uuidFromBytes(Buffer.from(String(index).padStart(16)), 0),
      partitions: [reportAt(0)],
    }))
    const reported = all.map((index) =>
      reportedPartition(createdPartition(index, [...voters].reverse()), isr[0]!, reportAt(index), voters),
    )
    const topic = { name: 'a', id: topics[0]!.id, internal: false, configs: [], hasDefaultReplication: true }
    const largest: MetadataEvent[] = [
      { kind: 'partitions-reported', leader: 1, topics },
      { kind: 'topic-known', ...topic, partitions: reported },
      { kind: 'topic-created', ...topic, replicaIds: all.map(() => voters) },
    ]
    for (const event of largest)
      expect(metadataEventCodec.encode(event).value!.length).toBeLessThan(BATCH_BYTES_MAX)
  })

  it('are not skipped when a newer release wrote them', () => {
    for (const record of [[2, 'topic-deleted'], [1, 'topic-renamed', 'a'], []])
      expect(() => metadataEventCodec.decode(null, packr.pack(record))).toThrow(MetadataRecordError)
  })

  it('are read or refused by name, whatever their bytes are', () => {
    fc.assert(
      fc.property(events, fc.nat(), fc.integer({ min: 1, max: 255 }), (event, place, flip) => {
        const value = Buffer.from(metadataEventCodec.encode(event).value!)
        value[place % value.length]! ^= flip
        try {
          metadataEventCodec.decode(null, value)
        } catch (error) {
          expect(error).toBeInstanceOf(MetadataRecordError)
        }
      }),
    )
    expect(() => metadataEventCodec.decode(null, null)).toThrow(MetadataRecordError)
  })
})
