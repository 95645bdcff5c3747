import { describe, expect, it } from 'vitest'
import { AdminFixture } from '../../../../test/support/fixtures/admin-fixture.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { CONFIG_RESOURCE } from './describe-configs.ts'
import { CONFIG_CHANGES_PER_RESOURCE_MAX, REQUESTED_RESOURCES_MAX } from './request-limits.ts'

const { topic, broker, logger, group } = CONFIG_RESOURCE
const SET = 0
const DELETE = 1
const APPEND = 2
const SUBTRACT = 3

type Change = readonly [name: string, operation: number, value: string | null]

function alteration(resourceType: number, resourceName: string, ...changes: readonly Change[]) {
  const configs = changes.map(([name, configOperation, value]) => ({ name, configOperation, value }))
  return { resourceType, resourceName, configs }
}

async function alterIncrementally(
  fixture: AdminFixture,
  resources: readonly ReturnType<typeof alteration>[],
  { version = 1, validateOnly = false } = {},
): Promise<number[]> {
  const { responses } = await fixture.call('IncrementalAlterConfigs', version, {
    resources: [...resources],
    validateOnly,
  })
  expect(responses.map(({ resourceType, resourceName }) => [resourceType, resourceName])).toEqual(
    resources.map(({ resourceType, resourceName }) => [resourceType, resourceName]),
  )
  return responses.map(({ errorCode }) => errorCode)
}

async function replace(
  fixture: AdminFixture,
  resourceType: number,
  resourceName: string,
  configs: readonly (readonly [name: string, value: string | null])[],
  { version = 2, validateOnly = false } = {},
): Promise<number> {
  const { responses } = await fixture.call('AlterConfigs', version, {
    resources: [{ resourceType, resourceName, configs: configs.map(([name, value]) => ({ name, value })) }],
    validateOnly,
  })
  return responses[0]!.errorCode
}

function topicConfigs(fixture: AdminFixture): Record<string, string> {
  return Object.fromEntries(fixture.metadata.image.topics.get('a')!.configs)
}

describe('IncrementalAlterConfigs', () => {
  it('C12: applies SET, DELETE, APPEND and SUBTRACT to topic configs at every version', async () => {
    for (const version of [0, 1]) {
      const fixture = await AdminFixture.start()
      await fixture.create('a', 1, { 'segment.ms': '5' })
      const step = (...changes: Change[]) =>
        alterIncrementally(fixture, [alteration(topic, 'a', ...changes)], { version })
      expect(await step(['retention.ms', SET, ' 1000 '], ['cleanup.policy', APPEND, 'compact'])).toEqual([0])
      expect(topicConfigs(fixture)).toEqual({
        'segment.ms': '5',
        'retention.ms': '1000',
        'cleanup.policy': 'delete,compact',
      })
      expect(await step(['cleanup.policy', SUBTRACT, 'delete'], ['segment.ms', DELETE, null])).toEqual([0])
      expect(topicConfigs(fixture)).toEqual({ 'retention.ms': '1000', 'cleanup.policy': 'compact' })
    }
  })

  it('C12: ignores the deletion of an unset or unknown config', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    const before = fixture.changes.length
    expect(
      await alterIncrementally(fixture, [
        alteration(topic, 'a', ['retention.ms', DELETE, null], ['nonsense', DELETE, '']),
        alteration(broker, '1', ['num.partitions', DELETE, null]),
        alteration(group, 'g', ['nonsense', DELETE, null]),
      ]),
    ).toEqual([0, 0, 0])
    expect(fixture.changes).toHaveLength(before)
  })

  it('changes nothing with validateOnly', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    const good = alteration(topic, 'a', ['retention.ms', SET, '1'])
    const bad = alteration(broker, '1', ['message.max.bytes', SET, 'x'])
    expect(await alterIncrementally(fixture, [good, bad], { validateOnly: true })).toEqual([
      0,
      ERROR_CODES.INVALID_REQUEST,
    ])
    expect(topicConfigs(fixture)).toEqual({})
  })

  it('C12: rejects invalid topic config changes with specific errors and applies none', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    const cases: [ReturnType<typeof alteration>, number][] = [
      [alteration(topic, 'a', ['nonsense', SET, '1']), ERROR_CODES.INVALID_CONFIG],
      [
        alteration(topic, 'a', ['retention.ms', SET, '1'], ['nonsense', SET, '1']),
        ERROR_CODES.INVALID_CONFIG,
      ],
      [alteration(topic, 'a', ['retention.ms', SET, 'x']), ERROR_CODES.INVALID_CONFIG],
      [alteration(topic, 'a', ['segment.bytes', SET, '1']), ERROR_CODES.INVALID_CONFIG],
      [alteration(topic, 'a', ['retention.ms', APPEND, '1']), ERROR_CODES.INVALID_CONFIG],
      [alteration(topic, 'a', ['retention.ms', SUBTRACT, '1']), ERROR_CODES.INVALID_CONFIG],
      [alteration(topic, 'a', ['cleanup.policy', APPEND, 'burn']), ERROR_CODES.INVALID_CONFIG],
      [alteration(topic, 'a', ['remote.storage.enable', SET, 'true']), ERROR_CODES.INVALID_CONFIG],
      [
        alteration(topic, 'a', ['min.compaction.lag.ms', SET, '9'], ['max.compaction.lag.ms', SET, '8']),
        ERROR_CODES.INVALID_CONFIG,
      ],
      [alteration(topic, 'a', ['retention.ms', SET, null]), ERROR_CODES.INVALID_REQUEST],
      [alteration(topic, 'a', ['cleanup.policy', APPEND, null]), ERROR_CODES.INVALID_REQUEST],
      [
        alteration(topic, 'a', ['retention.ms', SET, '1'], ['retention.ms', DELETE, '1']),
        ERROR_CODES.INVALID_REQUEST,
      ],
      [alteration(topic, 'a', ['retention.ms', 7, '1']), ERROR_CODES.INVALID_REQUEST],
      [alteration(topic, 'nope', ['retention.ms', SET, '1']), ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION],
      [alteration(topic, 'a b', ['retention.ms', SET, '1']), ERROR_CODES.INVALID_TOPIC_EXCEPTION],
      [alteration(topic, '', ['retention.ms', SET, '1']), ERROR_CODES.INVALID_REQUEST],
      [alteration(0, 'a', ['retention.ms', SET, '1']), ERROR_CODES.INVALID_REQUEST],
      [alteration(64, 'a', ['metrics', SET, '*']), ERROR_CODES.INVALID_REQUEST],
    ]
    for (const [resource, code] of cases)
      expect(await alterIncrementally(fixture, [resource])).toEqual([code])
    expect(topicConfigs(fixture)).toEqual({})
  })

  it('returns a result per resource and rejects duplicate resources', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    expect(
      await alterIncrementally(fixture, [
        alteration(group, 'g', ['consumer.session.timeout.ms', SET, '46000']),
        alteration(topic, 'nope', ['retention.ms', SET, '1']),
        alteration(topic, 'a', ['retention.ms', SET, '1']),
        alteration(topic, 'a', ['retention.bytes', SET, '1']),
      ]),
    ).toEqual([
      0,
      ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
      ERROR_CODES.INVALID_REQUEST,
      ERROR_CODES.INVALID_REQUEST,
    ])
    expect(topicConfigs(fixture)).toEqual({})
    expect([...fixture.metadata.image.groupConfigs('g')]).toEqual([['consumer.session.timeout.ms', '46000']])
    expect(await alterIncrementally(fixture, [])).toEqual([])
    expect(await alterIncrementally(fixture, [alteration(topic, 'a')])).toEqual([0])
  })

  it('accepts many resources in one request', async () => {
    const fixture = await AdminFixture.start()
    const many = Array.from({ length: 1200 }, (_, index) =>
      alteration(group, `g${index}`, ['share.isolation.level', SET, 'read_committed']),
    )
    expect(new Set(await alterIncrementally(fixture, many))).toEqual(new Set([0]))
    expect(fixture.metadata.image.configuredGroups.size).toBe(1200)
  })

  it('limits resources per request and changes per resource', async () => {
    const fixture = await AdminFixture.start()
    const many = Array.from({ length: REQUESTED_RESOURCES_MAX + 1 }, (_, index) =>
      alteration(group, `g${index}`),
    )
    expect(new Set(await alterIncrementally(fixture, many))).toEqual(new Set([ERROR_CODES.POLICY_VIOLATION]))
    const changes = Array.from(
      { length: CONFIG_CHANGES_PER_RESOURCE_MAX + 1 },
      (_, index): Change => [`n${index}`, DELETE, null],
    )
    expect(await alterIncrementally(fixture, [alteration(group, 'g', ...changes)])).toEqual([
      ERROR_CODES.INVALID_REQUEST,
    ])
    expect(await alterIncrementally(fixture, [alteration(group, 'g', ...changes.slice(1))])).toEqual([0])
  })

  it('returns NOT_CONTROLLER if the broker does not lead the metadata log', async () => {
    const fixture = await AdminFixture.start()
    fixture.log.setRejection('not-leader')
    expect(
      await alterIncrementally(fixture, [
        alteration(group, 'g', ['share.isolation.level', SET, 'read_committed']),
      ]),
    ).toEqual([ERROR_CODES.NOT_CONTROLLER])
  })
})

describe('IncrementalAlterConfigs for brokers', () => {
  it('alters per-broker and cluster-wide configs', async () => {
    const fixture = await AdminFixture.start()
    expect(
      await alterIncrementally(fixture, [
        alteration(broker, '', ['message.max.bytes', SET, '5000']),
        alteration(
          broker,
          '1',
          ['message.max.bytes', SET, '6000'],
          ['log.cleanup.policy', APPEND, 'compact'],
        ),
      ]),
    ).toEqual([0, 0])
    await fixture.create('a')
    const config = fixture.metadata.topicConfig(fixture.metadata.image.topics.get('a')!)
    expect(config.messageBytesMax).toBe(6000)
    expect([config.hasDeletePolicy, config.isCompacted]).toEqual([true, true])
  })

  it('rejects read-only configs, secrets, Java classes, and invalid or conflicting values', async () => {
    const fixture = await AdminFixture.start()
    const rejected: [string, string, string][] = [
      ['1', 'num.partitions', '3'],
      ['', 'num.partitions', '3'],
      ['1', 'node.id', '1'],
      ['1', 'listeners', 'PLAINTEXT://:1'],
      ['1', 'ssl.keystore.password', 'x'],
      ['1', 'ssl.keystore.location', 'x'],
      ['', 'listener.name.ssl.ssl.keystore.location', 'x'],
      ['1', 'listener.name.ssl.ssl.client.auth', 'required'],
      ['', 'ssl.protocol', 'TLSv1.3'],
      ['1', 'metric.reporters', 'a.B'],
      ['1', 'log.cleaner.threads', 'x'],
      ['1', 'log.cleaner.threads', '-2'],
      ['1', 'log.retention.ms', '0'],
      ['1', 'log.roll.ms', '0'],
      ['', 'log.roll.jitter.ms', '-1'],
      ['1', 'max.connections.per.ip.overrides', 'zzz'],
      ['', 'log.cleaner.min.compaction.lag.ms', '9223372036854775807'],
      ['2', 'log.cleaner.threads', '2'],
      ['01', 'log.cleaner.threads', '2'],
      ['x', 'log.cleaner.threads', '2'],
    ]
    await alterIncrementally(fixture, [
      alteration(broker, '', ['log.cleaner.max.compaction.lag.ms', SET, '1000']),
    ])
    for (const [name, option, value] of rejected) {
      const codes = await alterIncrementally(fixture, [alteration(broker, name, [option, SET, value])])
      expect([option, ...codes]).toEqual([option, ERROR_CODES.INVALID_REQUEST])
    }
    expect(await alterIncrementally(fixture, [alteration(broker, '1', ['bogus', SET, '1'])])).toEqual([
      ERROR_CODES.INVALID_CONFIG,
    ])
  })

  it.each(['ssl.keystore.type', 'ssl.truststore.type'])(
    'accepts %s only for one listener',
    async (option) => {
      const fixture = await AdminFixture.start()
      const set = (name: string) => alterIncrementally(fixture, [alteration(broker, '1', [name, SET, 'PEM'])])
      expect(await set(`listener.name.ssl.${option}`)).toEqual([ERROR_CODES.NONE])
      expect(await set(option)).toEqual([ERROR_CODES.INVALID_REQUEST])
    },
  )

  it('rejects changes to loggers', async () => {
    const fixture = await AdminFixture.start()
    const alterLogger = async (name: string, ...change: Change) =>
      (await alterIncrementally(fixture, [alteration(logger, name, change)]))[0]
    expect(await alterLogger('1', 'kafka.server', SET, 'WARN')).toBe(ERROR_CODES.INVALID_CONFIG)
    expect(await alterLogger('1', 'root', SET, 'WARN')).toBe(ERROR_CODES.INVALID_REQUEST)
    expect(await alterLogger('1', 'root', APPEND, 'WARN')).toBe(ERROR_CODES.INVALID_REQUEST)
    expect(await alterLogger('2', 'root', SET, 'WARN')).toBe(ERROR_CODES.INVALID_REQUEST)
    expect(await alterLogger('', 'root', SET, 'WARN')).toBe(ERROR_CODES.INVALID_REQUEST)
  })
})

describe('IncrementalAlterConfigs for groups', () => {
  it('enforces the broker-level bounds', async () => {
    const fixture = await AdminFixture.start({ 'group.share.max.delivery.count.limit': '7' })
    const code = async (name: string, value: string) =>
      (await alterIncrementally(fixture, [alteration(group, 'g', [name, SET, value])]))[0]
    expect(await code('consumer.session.timeout.ms', '1')).toBe(ERROR_CODES.INVALID_CONFIG)
    expect(await code('consumer.heartbeat.interval.ms', '15001')).toBe(ERROR_CODES.INVALID_CONFIG)
    expect(await code('share.delivery.count.limit', '7')).toBe(0)
    expect(await code('share.delivery.count.limit', '8')).toBe(ERROR_CODES.INVALID_CONFIG)
    expect(await code('streams.num.standby.replicas', '3')).toBe(ERROR_CODES.INVALID_CONFIG)
    expect(await code('bogus', '3')).toBe(ERROR_CODES.INVALID_CONFIG)
    expect(
      await alterIncrementally(fixture, [alteration(group, '', ['share.isolation.level', SET, 'x'])]),
    ).toEqual([ERROR_CODES.INVALID_REQUEST])
  })
})

describe('AlterConfigs', () => {
  it('C12: replaces all overrides of a topic at every version', async () => {
    for (const version of [0, 1, 2]) {
      const fixture = await AdminFixture.start()
      await fixture.create('a', 1, { 'retention.ms': '1', 'segment.ms': '5' })
      expect(await replace(fixture, topic, 'a', [['retention.bytes', '7']], { version })).toBe(0)
      expect(topicConfigs(fixture)).toEqual({ 'retention.bytes': '7' })
      expect(await replace(fixture, topic, 'a', [], { version, validateOnly: true })).toBe(0)
      expect(topicConfigs(fixture)).toEqual({ 'retention.bytes': '7' })
      expect(await replace(fixture, topic, 'a', [], { version })).toBe(0)
      expect(topicConfigs(fixture)).toEqual({})
    }
  })

  it('replaces broker and group configs', async () => {
    const fixture = await AdminFixture.start()
    const { image } = fixture.metadata
    await replace(fixture, broker, '1', [['message.max.bytes', '5000']])
    await replace(fixture, broker, '1', [['log.segment.bytes', '2000000']])
    expect([...image.brokerConfigs('1')]).toEqual([['log.segment.bytes', '2000000']])
    await replace(fixture, group, 'g', [['share.isolation.level', 'read_committed']])
    await replace(fixture, group, 'g', [])
    expect(image.configuredGroups.has('g')).toBe(false)
  })

  it('rejects invalid configs, unknown resources and loggers', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    expect(await replace(fixture, topic, 'a', [['bogus', '1']])).toBe(ERROR_CODES.INVALID_CONFIG)
    expect(await replace(fixture, topic, 'a', [['retention.ms', null]])).toBe(ERROR_CODES.INVALID_REQUEST)
    expect(
      await replace(fixture, topic, 'a', [
        ['retention.ms', '1'],
        ['retention.ms', '2'],
      ]),
    ).toBe(ERROR_CODES.INVALID_REQUEST)
    expect(await replace(fixture, topic, 'nope', [])).toBe(ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION)
    expect(await replace(fixture, broker, '1', [['num.partitions', '1']])).toBe(ERROR_CODES.INVALID_REQUEST)
    expect(await replace(fixture, logger, '1', [['root', 'INFO']])).toBe(ERROR_CODES.INVALID_REQUEST)
    expect(await replace(fixture, 3, '1', [])).toBe(ERROR_CODES.INVALID_REQUEST)
  })
})
