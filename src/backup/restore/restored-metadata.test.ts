import { expect, it } from 'vitest'
import { uuidFromRandom } from '../../base/uuid.ts'
import type { MetadataEvent } from '../../broker/metadata/metadata-event.ts'
import { MetadataState } from '../../broker/metadata/metadata-image.ts'
import { replicaIdOf } from '../../raft/model/replica-id.ts'
import { applyMetadataBatch, encodeRestoredMetadata } from './restored-metadata.ts'

const OLD = uuidFromRandom(Buffer.alloc(16, 1))
const REPLICA = replicaIdOf(1, OLD, 0)

function restoreMetadata(events: readonly MetadataEvent[]): MetadataState {
  const before = new MetadataState('old', 1)
  for (const event of events) before.apply(event)
  const after = new MetadataState('new', 1)
  for (const batch of encodeRestoredMetadata(before, REPLICA, 0)) applyMetadataBatch(after, batch, 0)
  return after
}

it('drops broker metadata, and resets topics to default replication unless a factor of 1 was explicit', () => {
  const broker = {
    id: 2,
    incarnation: OLD,
    epoch: 7,
    rack: null,
    endpoints: [],
    peerAddress: null,
    isFenced: false,
    features: [],
    directoryId: OLD,
  }
  const topic = (
    name: string,
    id: number,
    replicas: number,
    hasDefaultReplication: boolean,
  ): MetadataEvent => ({
    kind: 'topic-created',
    name,
    id: uuidFromRandom(Buffer.alloc(16, id)),
    internal: false,
    replicaIds: [[1, 2, 3].slice(0, replicas).map((node) => replicaIdOf(node, OLD, 0))],
    configs: [['retention.ms', '5']],
    hasDefaultReplication,
  })
  const configs = (resource: 'broker' | 'access' | 'group', name: string): MetadataEvent => ({
    kind: 'configs-changed',
    resource,
    name,
    changes: [['a', 'b']],
  })
  const state = restoreMetadata([
    { kind: 'broker-registered', broker },
    topic('chosen-two', 2, 2, false),
    topic('chosen-one', 3, 1, false),
    topic('default', 4, 3, true),
    ...[configs('broker', ''), configs('broker', '2'), configs('group', 'readers')],
    ...[
      configs('access', 'user:alice'),
      configs('access', 'cluster-key:key'),
      configs('access', 'session:a'),
    ],
    { kind: 'producer-ids-allocated', brokerId: 2, end: 3000 },
  ])
  expect(state.brokers.size).toBe(0)
  const factors = [...state.topics.values()].map((one) => [one.name, one.hasDefaultReplication])
  expect(Object.fromEntries(factors)).toEqual({ 'chosen-two': true, 'chosen-one': false, default: true })
  expect(state.topics.get('default')).toMatchObject({
    partitions: [{ replicaIds: [REPLICA], leader: 1 }],
    configs: new Map([['retention.ms', '5']]),
  })
  expect([...state.configs.broker.keys()]).toEqual([''])
  expect([...state.access.keys(), ...state.configuredGroups.keys()]).toEqual(['user:alice', 'readers'])
  expect(state.nextProducerId).toBe(3000)
  expect(state.lastIssued.brokerId).toBe(2)
})
