import { describe, expect, it } from 'vitest'
import { MemoryMachineLog } from '../../../../test/support/fakes/memory-state-machine-log.ts'
import { AdminFixture, createTopicsRequest } from '../../../../test/support/fixtures/admin-fixture.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { uuidFromString, ZERO_UUID } from '../../../base/uuid.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'

const UNKNOWN_ID = uuidFromString('AAAAAAAAAAAAAAAAAAAAEQ')!

async function codes(
  fixture: AdminFixture,
  ...topics: Parameters<typeof createTopicsRequest>[0]
): Promise<number[]> {
  const { topics: results } = await fixture.call('CreateTopics', 7, createTopicsRequest(topics))
  return topics.map(({ name }) => results.find((result) => result.name === name)!.errorCode)
}

describe('CreateTopics', () => {
  it('succeeds at every version, and returns the topic settings from version 5 (C10)', async () => {
    const fixture = await AdminFixture.start()
    for (let version = 2; version <= 7; version++) {
      const { topics } = await fixture.call(
        'CreateTopics',
        version,
        createTopicsRequest([{ name: `v${version}` }]),
      )
      expect(topics).toHaveLength(1)
      const [topic] = topics
      expect(topic).toMatchObject({ name: `v${version}`, errorCode: 0, errorMessage: null })
      expect(topic!.numPartitions).toBe(version >= 5 ? 1 : -1)
      expect(topic!.replicationFactor).toBe(version >= 5 ? 1 : -1)
      expect(topic!.topicId === ZERO_UUID).toBe(version < 7)
      if (version >= 5) expect(topic!.configs!.length).toBeGreaterThan(30)
    }
  })

  it('C10: uses broker defaults for -1 and reports the source of each config', async () => {
    const fixture = await AdminFixture.start({ 'num.partitions': '4' })
    const requested = {
      name: 'a',
      numPartitions: -1,
      replicationFactor: -1,
      configs: [{ name: 'retention.ms', value: '5' }],
    }
    const { topics } = await fixture.call('CreateTopics', 7, createTopicsRequest([requested]))
    expect(topics[0]).toMatchObject({ numPartitions: 4, replicationFactor: 1 })
    const configOf = (name: string) => topics[0]!.configs!.find((config) => config.name === name)
    expect(configOf('retention.ms')).toMatchObject({ value: '5', configSource: 1, readOnly: false })
    expect(configOf('segment.bytes')).toMatchObject({ value: '1073741824', configSource: 5 })
    expect(fixture.metadata.image.topics.get('a')!.id).toBe(topics[0]!.topicId)
  })

  it('C10: rejects topics that appear twice in a request', async () => {
    const fixture = await AdminFixture.start()
    const request = createTopicsRequest([{ name: 'a' }, { name: 'b' }, { name: 'a' }])
    const { topics } = await fixture.call('CreateTopics', 7, request)
    expect(topics.map(({ name, errorCode }) => [name, errorCode]).sort()).toEqual([
      ['a', ERROR_CODES.INVALID_REQUEST],
      ['b', ERROR_CODES.NONE],
    ])
    expect([...fixture.metadata.image.topics.keys()]).toEqual(['b'])
  })

  it('C10: returns results without creating topics with validate_only', async () => {
    const fixture = await AdminFixture.start()
    const request = createTopicsRequest([{ name: 'a', numPartitions: 3 }, { name: 'bad name' }], {
      validateOnly: true,
    })
    const { topics } = await fixture.call('CreateTopics', 7, request)
    expect(topics.map(({ errorCode }) => errorCode)).toEqual([0, ERROR_CODES.INVALID_TOPIC_EXCEPTION])
    expect(topics[0]).toMatchObject({ numPartitions: 3 })
    expect(fixture.changes.filter(({ kind }) => kind === 'topic-created')).toEqual([])
    expect(fixture.partitions.awaitedTopics).toEqual([])
  })

  it('rejects each invalid topic with a specific error code', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('there')
    await fixture.create('dot.ted')
    const none = { numPartitions: -1, replicationFactor: -1 }
    const assigned = (...brokers: number[][]) => ({
      ...none,
      assignments: brokers.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds })),
    })
    const config = (name: string, value: string | null) => ({ configs: [{ name, value }] })
    expect(
      await codes(
        fixture,
        { name: 'there' },
        { name: '..' },
        { name: 'dot_ted' },
        { name: 'x'.repeat(250) },
        { name: 'p0', numPartitions: 0 },
        { name: 'p-2', numPartitions: -2 },
        { name: 'r0', replicationFactor: 0 },
        { name: 'r2', replicationFactor: 2 },
        { name: 'both', ...assigned([1]), numPartitions: 1 },
        { name: 'stranger', ...assigned([9]) },
        { name: 'repeated', ...assigned([1, 1]) },
        { name: 'empty', ...assigned([]) },
        { name: 'gap', ...none, assignments: [{ partitionIndex: 1, brokerIds: [1] }] },
        { name: 'twice', ...none, assignments: Array(2).fill({ partitionIndex: 0, brokerIds: [1] }) },
        { name: 'unknown-config', ...config('nonsense', '1') },
        { name: 'wrong-config', ...config('retention.ms', 'abc') },
        { name: 'null-config', ...config('retention.ms', null) },
        { name: 'tiered', ...config('remote.storage.enable', 'true') },
        { name: '__consumer_offsets' },
        { name: '__cluster_metadata' },
        { name: 'fine', ...assigned([1], [1]) },
      ),
    ).toEqual([
      ERROR_CODES.TOPIC_ALREADY_EXISTS,
      ERROR_CODES.INVALID_TOPIC_EXCEPTION,
      ERROR_CODES.INVALID_TOPIC_EXCEPTION,
      ERROR_CODES.INVALID_TOPIC_EXCEPTION,
      ERROR_CODES.INVALID_PARTITIONS,
      ERROR_CODES.INVALID_PARTITIONS,
      ERROR_CODES.INVALID_REPLICATION_FACTOR,
      ERROR_CODES.INVALID_REPLICATION_FACTOR,
      ERROR_CODES.INVALID_REQUEST,
      ERROR_CODES.INVALID_REPLICA_ASSIGNMENT,
      ERROR_CODES.INVALID_REPLICA_ASSIGNMENT,
      ERROR_CODES.INVALID_REPLICA_ASSIGNMENT,
      ERROR_CODES.INVALID_REPLICA_ASSIGNMENT,
      ERROR_CODES.INVALID_REPLICA_ASSIGNMENT,
      ERROR_CODES.INVALID_CONFIG,
      ERROR_CODES.INVALID_CONFIG,
      ERROR_CODES.INVALID_CONFIG,
      ERROR_CODES.INVALID_CONFIG,
      ERROR_CODES.INVALID_REQUEST,
      ERROR_CODES.INVALID_REQUEST,
      ERROR_CODES.NONE,
    ])
  })

  it('returns empty configs on error, because the Java client cannot read null', async () => {
    const fixture = await AdminFixture.start()
    const { topics } = await fixture.call('CreateTopics', 7, createTopicsRequest([{ name: '' }]))
    expect(topics[0]).toMatchObject({ configs: [], numPartitions: -1, topicId: ZERO_UUID })
  })

  it('limits the partitions created per request', async () => {
    const fixture = await AdminFixture.start({ 'max.broker.partitions': '100000' })
    expect(await codes(fixture, { name: 'a', numPartitions: 10_001 })).toEqual([ERROR_CODES.POLICY_VIOLATION])
    expect(await codes(fixture, { name: 'a', numPartitions: 10_000 })).toEqual([ERROR_CODES.POLICY_VIOLATION])
    expect(await codes(fixture, { name: 'a', numPartitions: 9_999 })).toEqual([ERROR_CODES.NONE])
  })

  it('responds once the creation is committed and the partitions have leaders', async () => {
    const fixture = await AdminFixture.start()
    fixture.partitions.hold()
    fixture.log.isAutoCommitting = false
    let hasResponded = false
    const pending = fixture.call('CreateTopics', 7, createTopicsRequest([{ name: 'a' }])).then((response) => {
      hasResponded = true
      return response
    })
    await promisesSettled()
    expect(fixture.partitions.awaitedTopics).toEqual([])
    fixture.log.commitTo()
    await promisesSettled()
    expect(fixture.partitions.awaitedTopics).toHaveLength(1)
    expect(hasResponded).toBe(false)
    fixture.partitions.release()
    expect((await pending).topics[0]!.errorCode).toBe(ERROR_CODES.NONE)
  })

  it('times out if the partitions do not start, and creates nothing with a timeout of 0', async () => {
    const fixture = await AdminFixture.start()
    fixture.partitions.hold()
    const pending = fixture.call('CreateTopics', 7, createTopicsRequest([{ name: 'a' }], { timeoutMs: 500 }))
    await promisesSettled()
    fixture.environment.advance(500)
    expect((await pending).topics[0]!.errorCode).toBe(ERROR_CODES.REQUEST_TIMED_OUT)
    const { topics } = await fixture.call(
      'CreateTopics',
      7,
      createTopicsRequest([{ name: 'b' }], { timeoutMs: 0 }),
    )
    expect(topics[0]).toMatchObject({ errorCode: ERROR_CODES.REQUEST_TIMED_OUT })
    expect(fixture.metadata.image.topics.has('b')).toBe(false)
  })

  it('times out if the creation is not committed', async () => {
    const fixture = await AdminFixture.start()
    fixture.log.isAutoCommitting = false
    const pending = fixture.call('CreateTopics', 7, createTopicsRequest([{ name: 'a' }], { timeoutMs: 500 }))
    await promisesSettled()
    fixture.environment.advance(500)
    expect((await pending).topics[0]!.errorCode).toBe(ERROR_CODES.REQUEST_TIMED_OUT)
    fixture.log.commitTo()
    await promisesSettled()
    expect(fixture.metadata.image.topics.has('a')).toBe(true)
  })

  it('returns an error if partitions fail to open or the metadata log is unavailable', async () => {
    const fixture = await AdminFixture.start()
    fixture.partitions.isBroken = true
    expect(await codes(fixture, { name: 'a' })).toEqual([ERROR_CODES.KAFKA_STORAGE_ERROR])
    fixture.log.setRejection('unavailable')
    expect(await codes(fixture, { name: 'b' })).toEqual([ERROR_CODES.REQUEST_TIMED_OUT])
  })
})

describe('DeleteTopics', () => {
  const byName = (...names: string[]) => ({ topics: [], topicNames: names, timeoutMs: 1000 })
  const byReference = (...topics: { name: string | null; topicId: typeof UNKNOWN_ID }[]) => ({
    topics,
    topicNames: [],
    timeoutMs: 1000,
  })

  it('deletes by name at every version and by id from 6', async () => {
    const fixture = await AdminFixture.start()
    for (let version = 1; version <= 5; version++) {
      await fixture.create(`t${version}`)
      const { responses } = await fixture.call('DeleteTopics', version, byName(`t${version}`))
      expect(responses).toMatchObject([{ name: `t${version}`, errorCode: 0 }])
    }
    const id = await fixture.create('a')
    const { responses } = await fixture.call('DeleteTopics', 6, byReference({ name: null, topicId: id }))
    expect(responses).toEqual([{ name: 'a', topicId: id, errorCode: 0, errorMessage: null }])
    expect(fixture.metadata.image.topics.size).toBe(0)
  })

  it('C15: notifies subscribers before responding, then reports the topic as unknown', async () => {
    const fixture = await AdminFixture.start()
    const id = await fixture.create('a')
    const order: string[] = []
    fixture.metadata.subscribe((change) => order.push(change.kind))
    await fixture.call('DeleteTopics', 5, byName('a')).then(() => order.push('answered'))
    expect(order).toEqual(['topic-deleted', 'answered'])
    const { responses } = await fixture.call('DeleteTopics', 5, byName('a'))
    expect(responses[0]!.errorCode).toBe(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
    const second = await fixture.call('DeleteTopics', 6, byReference({ name: null, topicId: id }))
    expect(second.responses[0]).toMatchObject({ name: null, errorCode: ERROR_CODES.UNKNOWN_TOPIC_ID })
  })

  it('rejects empty, ambiguous and duplicate topic references', async () => {
    const fixture = await AdminFixture.start()
    const id = await fixture.create('a')
    const expectInvalid = async (...topics: Parameters<typeof byReference>) => {
      const { responses } = await fixture.call('DeleteTopics', 6, byReference(...topics))
      expect(responses.map(({ errorCode }) => errorCode)).toEqual([ERROR_CODES.INVALID_REQUEST])
    }
    await expectInvalid({ name: 'a', topicId: id })
    await expectInvalid({ name: null, topicId: ZERO_UUID })
    await expectInvalid({ name: 'a', topicId: ZERO_UUID }, { name: 'a', topicId: ZERO_UUID })
    await expectInvalid({ name: null, topicId: id }, { name: null, topicId: id })
    await expectInvalid({ name: 'a', topicId: ZERO_UUID }, { name: null, topicId: id })
    expect(fixture.metadata.image.topics.has('a')).toBe(true)
  })

  it('handles 200,000 topics in one request', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    const names = Array.from({ length: 200_000 }, (_, index) => `t${index}`)
    const { responses } = await fixture.call('DeleteTopics', 5, { ...byName(), topicNames: ['a', ...names] })
    expect(responses).toHaveLength(200_001)
    expect(fixture.metadata.image.topics.size).toBe(0)
  })

  it('respects delete.topic.enable and the timeout, and rejects internal topics', async () => {
    const disabled = await AdminFixture.start({ 'delete.topic.enable': 'false' })
    await disabled.create('a')
    expect((await disabled.call('DeleteTopics', 2, byName('a'))).responses[0]!.errorCode).toBe(
      ERROR_CODES.INVALID_REQUEST,
    )
    expect((await disabled.call('DeleteTopics', 3, byName('a'))).responses[0]!.errorCode).toBe(
      ERROR_CODES.TOPIC_DELETION_DISABLED,
    )
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    await fixture.metadata.ensureInternalTopic('__consumer_offsets')
    const late = await fixture.call('DeleteTopics', 5, { ...byName('a'), timeoutMs: 0 })
    expect(late.responses[0]!.errorCode).toBe(ERROR_CODES.REQUEST_TIMED_OUT)
    const internal = await fixture.call('DeleteTopics', 5, byName('__consumer_offsets'))
    expect(internal.responses[0]!.errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
    expect(fixture.metadata.image.topics.size).toBe(2)
  })
})

describe('CreatePartitions', () => {
  const createPartitions = async (
    fixture: AdminFixture,
    topics: readonly { name: string; count: number; assignments?: { brokerIds: number[] }[] }[],
    rest: { timeoutMs?: number; validateOnly?: boolean; version?: number } = {},
  ) => {
    const { version = 3, ...options } = rest
    const { results } = await fixture.call('CreatePartitions', version, {
      topics: topics.map((topic) => ({ assignments: null, ...topic })),
      timeoutMs: 1000,
      validateOnly: false,
      ...options,
    })
    return results.map(({ name, errorCode }) => [name, errorCode])
  }

  it('adds partitions at every version and waits for their leaders', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    for (let version = 0; version <= 3; version++)
      expect(await createPartitions(fixture, [{ name: 'a', count: version + 2 }], { version })).toEqual([
        ['a', 0],
      ])
    expect(fixture.metadata.image.topics.get('a')!.partitions.map(({ index }) => index)).toEqual([
      0, 1, 2, 3, 4,
    ])
    expect(fixture.changes.filter(({ kind }) => kind === 'partitions-added')).toHaveLength(4)
    expect(fixture.partitions.awaitedTopics).toHaveLength(5)
  })

  it('C14: returns a result for every requested topic', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a', 3)
    await fixture.create('b')
    const results = await createPartitions(fixture, [
      { name: 'a', count: 3 },
      { name: 'b', count: 2 },
      { name: 'c', count: 2 },
      { name: 'd', count: 2 },
      { name: 'd', count: 3 },
    ])
    expect(results.sort()).toEqual([
      ['a', ERROR_CODES.INVALID_PARTITIONS],
      ['b', ERROR_CODES.NONE],
      ['c', ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION],
      ['d', ERROR_CODES.INVALID_REQUEST],
    ])
    expect(await createPartitions(fixture, [{ name: 'a', count: 9 }], { timeoutMs: 0 })).toEqual([
      ['a', ERROR_CODES.REQUEST_TIMED_OUT],
    ])
    fixture.log.setRejection('unavailable')
    expect(await createPartitions(fixture, [{ name: 'a', count: 9 }])).toEqual([
      ['a', ERROR_CODES.REQUEST_TIMED_OUT],
    ])
  })

  it('requires one valid assignment per new partition', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    const to3 = (...assignments: number[][]) =>
      createPartitions(
        fixture,
        [{ name: 'a', count: 3, assignments: assignments.map((brokerIds) => ({ brokerIds })) }],
        {
          validateOnly: true,
        },
      )
    expect(await to3([1])).toEqual([['a', ERROR_CODES.INVALID_REPLICA_ASSIGNMENT]])
    expect(await to3([1], [2])).toEqual([['a', ERROR_CODES.INVALID_REPLICA_ASSIGNMENT]])
    expect(await to3([1], [])).toEqual([['a', ERROR_CODES.INVALID_REPLICA_ASSIGNMENT]])
    expect(await to3([1], [1])).toEqual([['a', ERROR_CODES.NONE]])
    expect(fixture.metadata.image.topics.get('a')!.partitions).toHaveLength(1)
  })

  it('rejects a lower count, a count above the broker limit, and internal topics', async () => {
    const fixture = await AdminFixture.start({ 'max.broker.partitions': '60' })
    await fixture.create('a', 2)
    await fixture.metadata.ensureInternalTopic('__consumer_offsets')
    expect(await createPartitions(fixture, [{ name: 'a', count: 1 }])).toEqual([
      ['a', ERROR_CODES.INVALID_PARTITIONS],
    ])
    expect(await createPartitions(fixture, [{ name: 'a', count: -1 }])).toEqual([
      ['a', ERROR_CODES.INVALID_PARTITIONS],
    ])
    expect(await createPartitions(fixture, [{ name: 'a', count: 11 }])).toEqual([
      ['a', ERROR_CODES.POLICY_VIOLATION],
    ])
    expect(await createPartitions(fixture, [{ name: 'a', count: 20_000 }])).toEqual([
      ['a', ERROR_CODES.POLICY_VIOLATION],
    ])
    expect(await createPartitions(fixture, [{ name: '__consumer_offsets', count: 51 }])).toEqual([
      ['__consumer_offsets', ERROR_CODES.INVALID_REQUEST],
    ])
  })
})

describe('a restart', () => {
  it('preserves acknowledged topics and their ids', async () => {
    const fixture = await AdminFixture.start()
    const id = await fixture.create('a', 2, { 'retention.ms': '5' })
    const second = await AdminFixture.start({}, new MemoryMachineLog({ batches: fixture.log.batches }))
    expect(second.metadata.image.topicsById.get(id)).toMatchObject({ name: 'a' })
    expect(second.metadata.image.topics.get('a')!.partitions).toHaveLength(2)
  })
})
