import { Packr } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { FORMAT_VERSION } from '../../base/format-version.ts'
import { type Uuid, uuidFromBytes, uuidFromString } from '../../base/uuid.ts'
import { nodeOfReplica, replicaIdOf } from '../../raft/model/replica-id.ts'
import { metadataEventCodec } from './metadata-codec.ts'
import type { MetadataEvent } from './metadata-event.ts'
import { METADATA_BATCH_BYTES_MAX } from './metadata-node.ts'
import { MetadataRecordError } from './metadata-record-error.ts'
import { applyPartitionReport, applyReassignment, createPartitionImage } from './partition-image.ts'

const id = fc
  .uint8Array({ minLength: 16, maxLength: 16 })
  .map((bytes): Uuid => uuidFromBytes(Buffer.from(bytes), 0))
const safeNat = fc.nat({ max: Number.MAX_SAFE_INTEGER })
const node = fc.nat({ max: 2 ** 31 - 1 })
const replicaId = fc.tuple(node, id, safeNat).map((parts) => replicaIdOf(...parts))
const replicas = fc.array(replicaId, { minLength: 1, maxLength: 3 })
const replicaIds = fc.array(replicas, { maxLength: 9 })
const topicArbitraries = {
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
/** Partitions in their initial state, or after a leader report and an optional reassignment. */
const partitions = fc
  .array(fc.tuple(replicas, fc.option(report), fc.option(replicas), node), { maxLength: 9 })
  .map((all) =>
    all.map(([created, reported, changed, leader], index) => {
      const partition = createPartitionImage(index, created)
      if (reported === null) return partition
      const led = applyPartitionReport(partition, leader, reported, reported.voters)
      return changed === null ? led : applyReassignment(led, changed)
    }),
  )
const listOf = <Change>(change: fc.Arbitrary<Change>) =>
  fc.array(fc.record({ id, partitions: fc.array(change, { maxLength: 5 }) }), { maxLength: 5 })

const events: fc.Arbitrary<MetadataEvent> = fc.oneof(
  fc.record({ kind: fc.constant('topic-created' as const), ...topicArbitraries, replicaIds }),
  fc.record({ kind: fc.constant('topic-checkpoint' as const), ...topicArbitraries, partitions }),
  fc.record({
    kind: fc.constant('replicas-changed' as const),
    generation: safeNat,
    isFactorExplicit: fc.boolean(),
    topics: listOf(fc.record({ index: fc.nat(), replicaIds: replicas })),
  }),
  fc.record({ kind: fc.constant('partitions-reported' as const), leader: node, topics: listOf(report) }),
  fc.record({ kind: fc.constant('fencing-changed' as const), brokerId: node, isFenced: fc.boolean() }),
  fc.record({ kind: fc.constant('broker-unregistered' as const), brokerId: node }),
  fc.record({
    kind: fc.constant('ids-checkpoint' as const),
    brokerId: safeNat,
    brokerEpoch: fc.integer({ min: -1 }),
    generation: safeNat,
    restoredTerm: safeNat,
  }),
  fc.record({ kind: fc.constant('topic-deleted' as const), id, name: fc.string() }),
  fc.record({ kind: fc.constant('deletion-checkpoint' as const), id, name: fc.string() }),
  fc.record({
    kind: fc.constant('configs-checkpoint' as const),
    resource: fc.constantFrom(
      'broker' as const,
      'group' as const,
      'client-metrics' as const,
      'client-quota' as const,
    ),
    name: fc.string(),
    configs: fc.array(fc.tuple(fc.string(), fc.string())),
  }),
  fc.record({ kind: fc.constant('partitions-added' as const), id, from: safeNat, atMs: safeNat, replicaIds }),
  fc.record({
    kind: fc.constant('configs-changed' as const),
    resource: fc.constantFrom('topic' as const, 'broker' as const, 'group' as const),
    name: fc.string(),
    changes: fc.array(fc.tuple(fc.string(), fc.option(fc.string()))),
  }),
  fc.record({ kind: fc.constant('producer-ids-allocated' as const), brokerId: safeNat, end: safeNat }),
  fc.record({
    kind: fc.constant('broker-registered' as const),
    broker: fc.record({
      id: node,
      incarnation: id,
      epoch: safeNat,
      rack: fc.option(fc.string()),
      endpoints: fc.array(
        fc.record({ listener: fc.string(), host: fc.string(), port: fc.nat({ max: 65535 }) }),
      ),
      directoryId: id,
      peerAddress: fc.option(fc.record({ host: fc.string(), port: fc.nat({ max: 65535 }) })),
      isFenced: fc.boolean(),
      features: fc.array(fc.tuple(fc.string(), safeNat, safeNat)),
      isDiskLow: fc.constantFrom(true, undefined),
    }),
  }),
  fc.record({
    kind: fc.constant('features-finalized' as const),
    epoch: safeNat,
    levels: fc.constantFrom([], [['millrace.version', 1] as const]),
  }),
)

const packr = new Packr({ useRecords: false })

describe('metadata event codec', () => {
  it('round-trips every event', () => {
    fc.assert(
      fc.property(events, (event) => {
        const { key, value } = metadataEventCodec.encode(event)
        expect(metadataEventCodec.decode(key, value)).toEqual(event)
      }),
    )
  })

  it('writes the version as the first field', () => {
    const { value } = metadataEventCodec.encode({ kind: 'producer-ids-allocated', brokerId: 1, end: 1000 })
    expect(packr.unpack(value!)).toEqual([
      FORMAT_VERSION,
      { kind: 'producer-ids-allocated', brokerId: 1, end: 1000 },
      [],
    ])
  })

  it('fits 10,000 partitions in one batch, even with one topic per partition', () => {
    const directory = uuidFromString('WDaQ5WweSme_JX9wox9y8g')!
    const voters = [2_000_000_001, 2_000_000_002, 2_000_000_003].map((brokerId) =>
      replicaIdOf(brokerId, directory, 999_999),
    )
    const learners = [2_000_000_004, 2_000_000_005, 2_000_000_006].map((brokerId) =>
      replicaIdOf(brokerId, directory, 999_999),
    )
    const isr = voters.map(nodeOfReplica)
    const all = Array.from({ length: 10_000 }, (_, index) => index)
    const reportAt = (index: number) => ({ index, leaderEpoch: 70_000, minor: 70_000, voters, learners, isr })
    const topics = all.map((index) => ({
      id: uuidFromBytes(Buffer.from(String(index).padStart(16)), 0),
      partitions: [reportAt(0)],
    }))
    const reported = all.map((index) =>
      applyPartitionReport(
        createPartitionImage(index, [...voters].reverse()),
        isr[0]!,
        reportAt(index),
        voters,
      ),
    )
    const topic = { name: 'a', id: topics[0]!.id, internal: false, configs: [], hasDefaultReplication: true }
    const largest: MetadataEvent[] = [
      { kind: 'partitions-reported', leader: 1, topics },
      { kind: 'topic-checkpoint', ...topic, partitions: reported },
      { kind: 'topic-created', ...topic, replicaIds: all.map(() => voters) },
    ]
    for (const event of largest)
      expect(metadataEventCodec.encode(event).value!.length).toBeLessThan(METADATA_BATCH_BYTES_MAX)
  })

  const added = { kind: 'partitions-added', id: 'x'.repeat(16), from: 1, atMs: 0, replicaIds: [[0]] }
  it.each([
    ['record of format version 3', [3, 'producer-ids-allocated', 1, 1000]],
    [`record of format version ${FORMAT_VERSION + 1}`, [FORMAT_VERSION + 1, added, []]],
    ['record of type topic-renamed', [FORMAT_VERSION, { kind: 'topic-renamed' }, []]],
    ['invalid format version', []],
    ['invalid topic-deleted event', [FORMAT_VERSION, { kind: 'topic-deleted', name: 'a' }, []]],
    ['invalid partitions-added event', [FORMAT_VERSION, added, ['1']]],
    ['invalid replica index', [FORMAT_VERSION, added, []]],
  ])('throws instead of skipping a record: %s', (message, record) => {
    const decode = () => metadataEventCodec.decode(null, packr.pack(record))
    expect(decode).toThrow(MetadataRecordError)
    expect(decode).toThrow(message)
  })

  it('throws only MetadataRecordError on corrupt bytes', () => {
    fc.assert(
      fc.property(events, fc.nat(), fc.integer({ min: 1, max: 255 }), (event, position, flip) => {
        const value = Buffer.from(metadataEventCodec.encode(event).value!)
        value[position % value.length]! ^= flip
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
