import { describe, expect, it } from 'vitest'
import { replayFromCheckpoint } from '../../../test/support/checkers/checkpoint-equivalence.ts'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { MemoryMachineLog } from '../../../test/support/fakes/memory-state-machine-log.ts'
import {
  CLUSTER_ID,
  create,
  startMetadataNode,
  topic,
} from '../../../test/support/fixtures/metadata-fixture.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { type Uuid, uuidFromString, ZERO_UUID } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { decodeRecords } from '../../protocol/records.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { OFFSETS_TOPIC } from './internal-topics.ts'
import { metadataEventCodec } from './metadata-codec.ts'
import type { ConfigAlteration } from './metadata-command.ts'
import type { MetadataEvent } from './metadata-event.ts'
import { configsLengthOf, type MetadataImage } from './metadata-image.ts'
import { CONFIGURED_GROUPS_MAX, MetadataMachine } from './metadata-machine.ts'
import type { MetadataNode } from './metadata-node.ts'
import { CONFIGS_TOTAL_LENGTH_MAX } from './planning/config-validation.ts'

async function alter(
  node: MetadataNode,
  alteration: Partial<ConfigAlteration>,
  ...changes: ConfigAlteration['changes']
) {
  const outcome = await node.submit({
    kind: 'alter-configs',
    alterations: [{ resource: 'topic', name: 'a', replace: false, ...alteration, changes }],
    validateOnly: false,
  })
  if ('rejected' in outcome) throw new Error(outcome.rejected)
  return outcome.alterations[0]!
}

const drop = (name: string) => ({ name, operation: 'delete' as const, value: null })
const set = (name: string, value: string | null) => ({ name, operation: 'set' as const, value })

function contents(image: MetadataImage) {
  return {
    topics: [...image.topics.values()].map((one) => ({ ...one, configs: [...one.configs] })),
    byId: [...image.topicsById.keys()],
    partitions: image.partitionCount,
    cluster: [...image.brokerConfigs('')],
    group: [...image.groupConfigs('g')],
  }
}

describe('metadata image', () => {
  it('includes a topic only after its creation is committed, and notifies subscribers before the response', async () => {
    const log = new MemoryMachineLog()
    const node = await startMetadataNode(log)
    const order: string[] = []
    node.subscribe((change) => order.push(change.kind))
    log.isAutoCommitting = false
    const creating = create(node, topic('a')).then(() => order.push('answered'))
    await Promise.resolve()
    expect(node.image.topics.has('a')).toBe(false)
    log.commitTo()
    await creating
    expect(node.image.topics.has('a')).toBe(true)
    expect(order).toEqual(['topic-created', 'answered'])
  })

  it('is the same after a restart', async () => {
    const log = new MemoryMachineLog()
    const node = await startMetadataNode(log)
    await create(
      node,
      topic('a', { partitionCount: 3, configs: [['retention.ms', ' 5 ']] }),
      topic('b'),
      topic('c'),
    )
    await node.submit({ kind: 'delete-topics', topics: [{ name: 'b' }] })
    await node.submit({
      kind: 'create-partitions',
      topics: [{ name: 'c', count: 4, assignment: null }],
      validateOnly: false,
    })
    await alter(node, { name: 'a' }, set('segment.ms', '1000'))
    await alter(node, { resource: 'broker', name: '' }, set('log.retention.ms', '7'))
    await alter(node, { resource: 'group', name: 'g' }, set('consumer.session.timeout.ms', '50000'))
    const restarted = await startMetadataNode(new MemoryMachineLog({ batches: log.batches }), {}, 2)
    expect(contents(restarted.image)).toEqual(contents(node.image))
    expect(restarted.topicConfig(restarted.image.topics.get('a')!)).toMatchObject({
      retentionMs: 5,
      segmentMs: 1000,
    })
    expect(restarted.topicConfig(restarted.image.topics.get('c')!)).toMatchObject({ retentionMs: 7 })
  })

  it('stays unchanged if the log rejects writes', async () => {
    const log = new MemoryMachineLog()
    const node = await startMetadataNode(log)
    log.setRejection('unavailable')
    expect(await node.createTopics([topic('a')], false)).toEqual({ rejected: 'unavailable' })
    expect(await node.allocateProducerIds()).toEqual({ rejected: 'unavailable' })
    expect(node.image.topics.size).toBe(0)
  })
})

describe('brokers', () => {
  it('get a higher epoch and a new incarnation ID at every start', async () => {
    const log = new MemoryMachineLog()
    const first = await startMetadataNode(log, {}, 1)
    const second = await startMetadataNode(new MemoryMachineLog({ batches: log.batches }), {}, 2)
    expect(second.brokerEpoch).toBeGreaterThan(first.brokerEpoch)
    expect(second.image.brokers.get(1)!.incarnation).not.toBe(first.image.brokers.get(1)!.incarnation)
  })

  it('can start after losing meta.properties and their directory ID', async () => {
    const log = new MemoryMachineLog()
    const first = await startMetadataNode(log)
    const directoryId = 'another-id-of-it' as Uuid
    const second = await startMetadataNode(log, {}, 2, new ManualEnvironment({ seed: 2 }), directoryId)
    expect(second.brokerEpoch).toBeGreaterThan(first.brokerEpoch)
    expect(second.image.brokers.get(1)).toMatchObject({ directoryId, isFenced: false })
  })
})

describe('producer ids', () => {
  it('are allocated in blocks of 1000 that are never reused, even after a restart', async () => {
    const log = new MemoryMachineLog()
    const node = await startMetadataNode(log)
    const { first } = (await node.allocateProducerIds()) as { first: number }
    expect(await node.allocateProducerIds()).toEqual({ first: first + 1000, count: 1000 })
    const restarted = await startMetadataNode(new MemoryMachineLog({ batches: log.batches }))
    const next = (await restarted.allocateProducerIds()) as { first: number }
    expect(next.first).toBeGreaterThanOrEqual(first + 2000)
  })

  it('are allocated in distinct blocks for concurrent requests', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    const blocks = await Promise.all(Array.from({ length: 20 }, () => node.allocateProducerIds()))
    expect(new Set(blocks.map((block) => ('first' in block ? block.first : -1))).size).toBe(20)
  })
})

describe('topics', () => {
  it('C7: get a new ID when they are re-created', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    const [first] = await create(node, topic('a'))
    await node.submit({ kind: 'delete-topics', topics: [{ id: first!.topic!.id }] })
    const [second] = await create(node, topic('a'))
    expect(second!.topic!.id).not.toBe(first!.topic!.id)
    expect(node.image.topicsById.has(first!.topic!.id)).toBe(false)
  })

  it('cannot collide with a topic that the same command creates', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    const outcomes = await create(node, topic('a.b.c', { partitionCount: 0 }), topic('a.b_c'), topic('a_b_c'))
    expect(outcomes.map(({ errorCode }) => errorCode)).toEqual([
      ERROR_CODES.INVALID_PARTITIONS,
      ERROR_CODES.NONE,
      ERROR_CODES.INVALID_TOPIC_EXCEPTION,
    ])
  })

  it('can use a colliding name after the other topic is deleted', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    await create(node, topic('a.b'))
    expect((await create(node, topic('a_b')))[0]!.errorCode).toBe(ERROR_CODES.INVALID_TOPIC_EXCEPTION)
    await node.submit({ kind: 'delete-topics', topics: [{ name: 'a.b' }] })
    expect((await create(node, topic('a_b')))[0]!.errorCode).toBe(ERROR_CODES.NONE)
  })

  it('are rejected beyond max.broker.partitions, counted over the whole command', async () => {
    const node = await startMetadataNode(new MemoryMachineLog(), { 'max.broker.partitions': '5' })
    const outcomes = await create(
      node,
      topic('a', { partitionCount: 3 }),
      topic('b', { partitionCount: 3 }),
      topic('c'),
    )
    expect(outcomes.map(({ errorCode }) => errorCode)).toEqual([
      ERROR_CODES.NONE,
      ERROR_CODES.POLICY_VIOLATION,
      ERROR_CODES.NONE,
    ])
  })

  it('use an explicit replica assignment', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    const assignment = [
      { index: 1, replicas: [1] },
      { index: 0, replicas: [1] },
    ]
    const [result] = await create(node, topic('a', { partitionCount: -1, replicationFactor: -1, assignment }))
    expect(result!.topic!.partitions).toMatchObject([
      { index: 0, replicas: [1], isr: [1], leader: 1, leaderEpoch: 0 },
      { index: 1, replicas: [1], isr: [1], leader: 1, leaderEpoch: 0 },
    ])
  })

  it('can be created in bulk, split into commands of bounded size', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    const outcomes = await create(node, ...Array.from({ length: 1200 }, (_, index) => topic(`t${index}`)))
    expect(outcomes.every(({ errorCode }) => errorCode === ERROR_CODES.NONE)).toBe(true)
    expect(node.image.topics.size).toBe(1200)
  })
})

describe('internal topics', () => {
  it('are created once, with their predefined partition count and configs', async () => {
    const node = await startMetadataNode(new MemoryMachineLog(), { 'offsets.topic.num.partitions': '3' })
    const [one, other] = await Promise.all([
      node.ensureInternalTopic(OFFSETS_TOPIC),
      node.ensureInternalTopic(OFFSETS_TOPIC),
    ])
    expect(one!.id).toBe(other!.id)
    expect(one).toMatchObject({ internal: true, name: OFFSETS_TOPIC })
    expect(one!.partitions.map(({ replicas }) => replicas)).toEqual([[1], [1], [1]])
    expect(node.topicConfig(one!)).toMatchObject({
      isCompacted: true,
      hasDeletePolicy: false,
      segmentBytesMax: 104857600,
    })
    expect(await node.ensureInternalTopic('ordinary')).toBeNull()
  })
})

describe('adoption of topics found on disk', () => {
  const id = uuidFromString('WDaQ5WweSme_JX9wox9y8g')!
  const other = uuidFromString('oH176UQURRyAzQosf6Vl1g')!

  it('keeps the topic ID and is idempotent', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    expect(await node.adoptTopics([{ name: 'a', id, partitionCount: 2 }])).toEqual(['adopted'])
    expect(await node.adoptTopics([{ name: 'a', id, partitionCount: 2 }])).toEqual(['known'])
    expect(node.image.topicsById.get(id)!.partitions).toHaveLength(2)
  })

  it('reports a conflict if the name or the ID is already in use', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    const found = [
      { name: 'a', id, partitionCount: 1 },
      { name: 'a', id: other, partitionCount: 1 },
      { name: 'b', id, partitionCount: 1 },
    ]
    expect(await node.adoptTopics(found)).toEqual(['adopted', 'conflict', 'conflict'])
    expect(await node.adoptTopics(found)).toEqual(['known', 'conflict', 'conflict'])
  })
})

describe('configs', () => {
  it('C12: support set, delete (even if absent), append and subtract', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    await create(node, topic('a'))
    const configs = () => Object.fromEntries(node.image.topics.get('a')!.configs)
    await alter(node, {}, set('retention.ms', '5'), {
      name: 'cleanup.policy',
      operation: 'append',
      value: 'compact',
    })
    expect(configs()).toEqual({ 'retention.ms': '5', 'cleanup.policy': 'delete,compact' })
    await alter(node, {}, { name: 'cleanup.policy', operation: 'subtract', value: 'delete' })
    expect(configs()['cleanup.policy']).toBe('compact')
    const revisions: string[] = []
    node.subscribe((change) => revisions.push(change.kind))
    const absent = await alter(node, {}, { name: 'segment.ms', operation: 'delete', value: null })
    expect(absent.errorCode).toBe(ERROR_CODES.NONE)
    expect(revisions).toEqual([])
    await alter(node, { replace: true }, set('segment.ms', '9'))
    expect(configs()).toEqual({ 'segment.ms': '9' })
  })

  it('C12: are rejected if unknown, invalid, read-only, or appended to without being a list', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    await create(node, topic('a'))
    const codes = [
      await alter(node, {}, set('nonsense', '1')),
      await alter(node, {}, set('retention.ms', 'x')),
      await alter(node, {}, { name: 'retention.ms', operation: 'append', value: '1' }),
      await alter(node, {}, set('min.compaction.lag.ms', '9'), set('max.compaction.lag.ms', '8')),
    ]
    expect(codes.map(({ errorCode }) => errorCode)).toEqual(codes.map(() => ERROR_CODES.INVALID_CONFIG))
    const valueless = await alter(node, {}, set('retention.ms', null))
    expect(valueless.errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
    const fixed = await alter(node, { resource: 'broker', name: '1' }, set('num.partitions', '3'))
    expect(fixed.errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
    const twice = await alter(node, {}, set('retention.ms', '1'), set('retention.ms', '2'))
    expect(twice.errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
    const unknown = await alter(node, { name: 'nope' }, set('retention.ms', '1'))
    expect(unknown.errorCode).toBe(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
    const broker = await alter(node, { resource: 'broker', name: '9' }, set('log.retention.ms', '1'))
    expect(broker.errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
    expect(node.image.topics.get('a')!.configs.size).toBe(0)
  })

  it('are limited in size per resource and in the number of configured groups', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    const value = 'x'.repeat(60_000)
    const names = ['a', 'b', 'c', 'd'].map((listener) => `listener.name.${listener}.ssl.keystore.location`)
    const changes = names.map((name) => set(name, value))
    const fits = await alter(node, { resource: 'broker', name: '1' }, ...changes)
    expect(fits.errorCode).toBe(ERROR_CODES.NONE)
    const above = await alter(
      node,
      { resource: 'broker', name: '1' },
      set('listener.name.a.ssl.keystore.type', value),
    )
    expect(above.errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
    const groups = Array.from({ length: CONFIGURED_GROUPS_MAX }, (_, at) => ({
      resource: 'group' as const,
      name: `g${at}`,
      replace: false,
      changes: [set('share.isolation.level', 'read_committed')],
    }))
    await node.submit({ kind: 'alter-configs', alterations: groups, validateOnly: false })
    const one = await alter(node, { resource: 'group', name: 'more' }, set('share.isolation.level', 'x'))
    expect(one.errorCode).toBe(ERROR_CODES.POLICY_VIOLATION)
    const known = await alter(
      node,
      { resource: 'group', name: 'g5' },
      set('share.isolation.level', 'read_uncommitted'),
    )
    expect(known.errorCode).toBe(ERROR_CODES.NONE)
  })
})

describe('cluster-wide config size limit', () => {
  const longValue = Array.from({ length: 4_500 }, (_, index) => `${index}:1000000`).join(',')
  const longConfig = set('leader.replication.throttled.replicas', longValue)
  const topicWithLongConfig = (name: string) => topic(name, { configs: [[longConfig.name, longValue]] })
  const fullCount = Math.floor(CONFIGS_TOTAL_LENGTH_MAX / (longConfig.name.length + longValue.length))

  async function fullNode() {
    const node = await startMetadataNode(new MemoryMachineLog())
    for (let count = 0; count < fullCount; count++)
      await create(node, topicWithLongConfig(`t${count}`), topic(`u${count}`))
    return node
  }

  it('excludes a rejected alteration from the delayed.target cycle check', async () => {
    const node = await fullNode()
    await create(node, topic('a', { configs: [['delayed.target', 'b']] }), topic('b'))
    const alterations = [
      { name: 'a', changes: [set('delayed.target', 'c'), longConfig] },
      { name: 'b', changes: [set('delayed.target', 'a')] },
    ].map((change) => ({ resource: 'topic' as const, replace: false, ...change }))
    const outcome = await node.submit({ kind: 'alter-configs', alterations, validateOnly: false })
    expect(outcome).toMatchObject({
      alterations: [
        { errorCode: ERROR_CODES.POLICY_VIOLATION },
        { errorCode: ERROR_CODES.INVALID_CONFIG, message: expect.stringContaining('b -> a -> b') },
      ],
    })
  })

  it('rejects additional configs until others are deleted', async () => {
    const node = await fullNode()
    expect(node.image.configsLength).toBeLessThanOrEqual(CONFIGS_TOTAL_LENGTH_MAX)
    const [rejected] = await create(node, topicWithLongConfig('one-more'))
    expect(rejected!.errorCode).toBe(ERROR_CODES.POLICY_VIOLATION)
    expect((await alter(node, { name: 'u0' }, longConfig)).errorCode).toBe(ERROR_CODES.POLICY_VIOLATION)
    expect((await alter(node, { name: 't0' }, longConfig)).errorCode).toBe(ERROR_CODES.NONE)
    expect((await alter(node, { name: 't0' }, drop(longConfig.name))).errorCode).toBe(ERROR_CODES.NONE)
    expect((await alter(node, { name: 'u0' }, longConfig)).errorCode).toBe(ERROR_CODES.NONE)
  })

  it('keeps room for sessions and ACLs when topic configs have reached it', async () => {
    const node = await fullNode()
    for (const name of ['session:a', 'acl:a'])
      expect((await alter(node, { resource: 'access', name }, longConfig)).errorCode).toBe(ERROR_CODES.NONE)
    expect((await create(node, topic('no-configs')))[0]!.errorCode).toBe(ERROR_CODES.NONE)
  })

  it('counts the name of a group only while the group has configs', async () => {
    const node = await startMetadataNode(new MemoryMachineLog())
    const group = { resource: 'group', name: 'g'.repeat(1_000) } as const
    const initialLength = node.image.configsLength
    await alter(node, group, set('share.isolation.level', 'read_committed'))
    expect(node.image.configsLength - initialLength).toBe(
      1_000 + 'share.isolation.level'.length + 'read_committed'.length,
    )
    await alter(node, group, drop('share.isolation.level'))
    expect(node.image.configsLength).toBe(initialLength)
  })
})

it('checkpoints keep the metadata log proportional to the current state', async () => {
  const log = new MemoryMachineLog()
  const node = await startMetadataNode(log)
  await create(node, topic('kept', { partitionCount: 3 }))
  const byteLength = (batches: readonly Buffer[]) => batches.reduce((sum, batch) => sum + batch.length, 0)
  for (let round = 0; round < 3_000; round++) await node.allocateProducerIds()
  expect(byteLength(log.batches)).toBeGreaterThan(200_000)
  expect(byteLength(log.liveBatches())).toBeLessThan(60_000)
  const restarted = await startMetadataNode(log)
  expect(contents(restarted.image)).toEqual(contents(node.image))
})

describe('for any sequence of metadata commands', () => {
  const names = fc.constantFrom('a', 'a.b', 'a_b', 'c', 'bad name', '__consumer_offsets')
  const step = fc.oneof(
    fc.record({ do: fc.constant('create' as const), name: names, count: fc.integer({ min: -1, max: 4 }) }),
    fc.record({ do: fc.constant('delete' as const), name: names }),
    fc.record({ do: fc.constant('grow' as const), name: names, count: fc.integer({ min: 0, max: 8 }) }),
    fc.record({ do: fc.constant('configure' as const), name: names, ms: fc.integer({ min: -2, max: 9 }) }),
    fc.record({ do: fc.constant('ids' as const) }),
  )

  type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never

  async function runStep(node: MetadataNode, action: Step): Promise<unknown> {
    switch (action.do) {
      case 'create':
        return create(node, topic(action.name, { partitionCount: action.count }))
      case 'delete':
        return node.submit({
          kind: 'delete-topics',
          topics: [{ name: action.name }, { id: ZERO_UUID as Uuid }],
        })
      case 'grow': {
        const topics = [{ name: action.name, count: action.count, assignment: null }]
        return node.submit({ kind: 'create-partitions', topics, validateOnly: false })
      }
      case 'configure':
        return alter(node, { name: action.name }, set('retention.ms', String(action.ms)))
      case 'ids':
        return node.allocateProducerIds()
    }
  }

  it('the image is consistent and a replay reproduces it', async () => {
    await fc.assert(
      fc.asyncProperty(fc.array(step, { maxLength: 30 }), async (steps) => {
        const log = new MemoryMachineLog()
        const node = await startMetadataNode(log)
        const initialLength = node.image.configsLength
        await Promise.all(steps.map((one) => runStep(node, one)))
        const { topics, topicsById, partitionCount } = node.image
        expect(new Set(topicsById.values())).toEqual(new Set(topics.values()))
        const partitions = [...topics.values()].flatMap((one) => one.partitions)
        expect(partitions).toHaveLength(partitionCount)
        expect(topics.has('a.b') && topics.has('a_b')).toBe(false)
        const lengths = [...topics.values()].map(({ configs }) => configsLengthOf(configs))
        expect(node.image.configsLength).toBe(lengths.reduce((sum, length) => sum + length, initialLength))
        const restarted = await startMetadataNode(new MemoryMachineLog({ batches: log.batches }))
        expect(contents(restarted.image)).toEqual(contents(node.image))
      }),
      { numRuns: 100 },
    )
  })

  it('a replay from a checkpoint at any position gives the same state', async () => {
    const percent = fc.nat({ max: 100 })
    await fc.assert(
      fc.asyncProperty(
        fc.array(step, { maxLength: 40 }),
        percent,
        fc.nat({ max: 4 }),
        async (steps, at, slice) => {
          const log = new MemoryMachineLog()
          const node = await startMetadataNode(log)
          for (const one of steps) await runStep(node, one)
          const events = log.batches
            .flatMap((batch) => decodeRecords(batch))
            .map(({ key, value }) => metadataEventCodec.decode(key, value)!)
          const createMachine = () => new MetadataMachine(CLUSTER_ID, BrokerOptions.from({}))
          const start = Math.floor((events.length * at) / 100)
          const { original, replayed } = replayFromCheckpoint<MetadataEvent, MetadataMachine>(
            createMachine,
            events,
            start,
            slice,
          )
          expect(contents(replayed.state)).toEqual(contents(original.state))
          expect(replayed.state.nextProducerId).toBe(original.state.nextProducerId)
          expect(replayed.state.lastIssued).toEqual(original.state.lastIssued)
          expect([...replayed.deletedTopics].sort()).toEqual([...original.deletedTopics].sort())
        },
      ),
      { numRuns: 200 },
    )
  })
})
