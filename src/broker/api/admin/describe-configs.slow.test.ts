import { describe, expect, it } from 'vitest'
import { AdminFixture } from '../../../../test/support/fixtures/admin-fixture.ts'
import { ERROR_CODES } from '../../../protocol/error-codes.ts'
import { groupOptions } from '../../options/group-options.ts'
import { CONFIG_ENTRIES_MAX, CONFIG_RESOURCE } from './describe-configs.ts'

interface DescribeOptions {
  readonly keys?: readonly string[]
  readonly synonyms?: boolean
  readonly documentation?: boolean
  readonly version?: number
}

async function describeOne(fixture: AdminFixture, type: number, name: string, options: DescribeOptions = {}) {
  const { results } = await fixture.call('DescribeConfigs', options.version ?? 4, {
    resources: [
      {
        resourceType: type,
        resourceName: name,
        configurationKeys: options.keys === undefined ? null : [...options.keys],
      },
    ],
    includeSynonyms: options.synonyms ?? false,
    includeDocumentation: options.documentation ?? false,
  })
  return results[0]!
}

async function entryOf(fixture: AdminFixture, type: number, name: string, option: string) {
  const { configs } = await describeOne(fixture, type, name, { keys: [option], synonyms: true })
  expect(configs.map((config) => config.name)).toEqual([option])
  return configs[0]!
}

const { topic, broker, logger, group } = CONFIG_RESOURCE

describe('DescribeConfigs for topics', () => {
  it('C11: returns every config with its value and source', async () => {
    const fixture = await AdminFixture.start({ 'log.segment.bytes': '2000000', 'log.retention.hours': '2' })
    await fixture.create('a', 1, { 'retention.ms': '100', 'cleanup.policy': 'compact,delete' })
    await fixture.metadata.submit({
      kind: 'alter-configs',
      alterations: [
        {
          resource: 'broker',
          name: '',
          replace: false,
          changes: [{ name: 'log.index.interval.bytes', operation: 'set', value: '8192' }],
        },
      ],
      validateOnly: false,
    })
    const { errorCode, errorMessage, configs } = await describeOne(fixture, topic, 'a')
    expect([errorCode, errorMessage]).toEqual([0, ''])
    expect(configs.length).toBeGreaterThan(30)
    expect(configs.every(({ synonyms }) => synonyms.length === 0)).toBe(true)
    const sources = Object.fromEntries(configs.map(({ name, configSource }) => [name, configSource]))
    expect(sources).toMatchObject({
      'retention.ms': 1,
      'cleanup.policy': 1,
      'index.interval.bytes': 3,
      'segment.bytes': 4,
      'segment.ms': 5,
      durability: 5,
    })
    expect(await entryOf(fixture, topic, 'a', 'retention.ms')).toMatchObject({
      value: '100',
      readOnly: false,
      isSensitive: false,
      configType: 5,
    })
  })

  it('C11: returns synonyms on request, in order of precedence', async () => {
    const fixture = await AdminFixture.start({ 'log.cleanup.policy': 'compact', 'log.roll.hours': '3' })
    await fixture.create('a', 1, { 'cleanup.policy': 'delete' })
    expect((await entryOf(fixture, topic, 'a', 'cleanup.policy')).synonyms).toEqual([
      { name: 'cleanup.policy', value: 'delete', source: 1 },
      { name: 'log.cleanup.policy', value: 'compact', source: 4 },
      { name: 'log.cleanup.policy', value: 'delete', source: 5 },
    ])
    expect(await entryOf(fixture, topic, 'a', 'segment.ms')).toMatchObject({
      value: '10800000',
      configSource: 4,
      synonyms: [{ name: 'log.roll.hours', value: '3', source: 4 }],
    })
    expect(await entryOf(fixture, topic, 'a', 'flush.ms')).toMatchObject({
      value: '9223372036854775807',
      configSource: 5,
      synonyms: [],
    })
    expect((await entryOf(fixture, topic, 'a', 'remote.storage.enable')).synonyms).toEqual([])
  })

  it('C11: returns broker.id as well as node.id, and the configured advertised.listeners', async () => {
    const synonym = (name: string, value: string, source: number) => ({ name, value, source })
    for (const settings of [{}, { 'node.id': '1' }, { 'broker.id': '-1' }])
      expect(await entryOf(await AdminFixture.start(settings), broker, '1', 'broker.id')).toMatchObject({
        value: '1',
        readOnly: true,
        configSource: 4,
        synonyms: [synonym('broker.id', '1', 4), synonym('broker.id', '-1', 5)],
      })
    const fixture = await AdminFixture.start({
      'node.id': '7',
      'advertised.listeners': 'PLAINTEXT://b.example:9092',
    })
    expect(await entryOf(fixture, broker, '7', 'broker.id')).toMatchObject({ value: '7', configSource: 4 })
    expect(await entryOf(fixture, broker, '7', 'node.id')).toMatchObject({
      value: '7',
      configSource: 4,
      synonyms: [synonym('node.id', '7', 4), synonym('node.id', '1', 5)],
    })
    expect(await entryOf(fixture, broker, '7', 'advertised.listeners')).toMatchObject({
      value: 'PLAINTEXT://b.example:9092',
      configSource: 4,
      readOnly: true,
      configType: 7,
    })
    const unconfigured = await AdminFixture.start()
    expect(await entryOf(unconfigured, broker, '1', 'advertised.listeners')).toMatchObject({ value: null })
  })

  it('returns types from version 3, and documentation on request', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    for (let version = 1; version <= 4; version++) {
      const { configs } = await describeOne(fixture, topic, 'a', {
        version,
        keys: ['min.cleanable.dirty.ratio'],
      })
      expect(configs[0]!.configType).toBe(version >= 3 ? 6 : 0)
      expect(configs[0]!.documentation).toBe(version >= 3 ? null : '')
    }
    const { configs } = await describeOne(fixture, topic, 'a', { documentation: true })
    expect(configs.every(({ documentation }) => documentation !== null && documentation !== '')).toBe(true)
  })

  it('returns only the requested keys, or all keys for an empty list', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    const filtered = await describeOne(fixture, topic, 'a', {
      keys: ['retention.ms', 'nonsense', 'retention.ms'],
    })
    expect(filtered.configs.map(({ name }) => name)).toEqual(['retention.ms'])
    expect((await describeOne(fixture, topic, 'a', { keys: [] })).configs.length).toBeGreaterThan(30)
  })

  it('rejects an unknown topic and an invalid topic name', async () => {
    const fixture = await AdminFixture.start()
    expect(await describeOne(fixture, topic, 'nope')).toMatchObject({
      errorCode: ERROR_CODES.UNKNOWN_TOPIC_OR_PARTITION,
      errorMessage: '',
      configs: [],
    })
    expect((await describeOne(fixture, topic, '')).errorCode).toBe(ERROR_CODES.INVALID_TOPIC_EXCEPTION)
  })
})

describe('DescribeConfigs for brokers', () => {
  it('C11: returns the configs that clients expect, with source and read-only flag', async () => {
    const fixture = await AdminFixture.start({ 'num.partitions': '4' })
    const { configs } = await describeOne(fixture, broker, '1')
    expect(configs.length).toBeGreaterThanOrEqual(340)
    expect(await entryOf(fixture, broker, '1', 'num.partitions')).toMatchObject({
      value: '4',
      readOnly: true,
      configSource: 4,
      configType: 3,
      synonyms: [
        { name: 'num.partitions', value: '4', source: 4 },
        { name: 'num.partitions', value: '1', source: 5 },
      ],
    })
    for (const name of ['default.replication.factor', 'auto.create.topics.enable'])
      expect((await entryOf(fixture, broker, '1', name)).value).not.toBeNull()
    expect(await entryOf(fixture, broker, '1', 'message.max.bytes')).toMatchObject({ readOnly: false })
    expect(await entryOf(fixture, broker, '1', 'log.retention.ms')).toMatchObject({
      value: null,
      configSource: 5,
      synonyms: [],
    })
  })

  it('describes a default replication factor that CreateTopics accepts, unless one is set', async () => {
    const name = 'default.replication.factor'
    expect(await entryOf(await AdminFixture.start(), broker, '1', name)).toMatchObject({
      value: '1',
      synonyms: [{ value: '1' }],
    })
    expect((await entryOf(await AdminFixture.start({ [name]: '3' }), broker, '1', name)).value).toBe('3')
  })

  it('describes a replication throttle only while it is set', async () => {
    const fixture = await AdminFixture.start()
    const name = 'leader.replication.throttled.rate'
    const describedAfter = async (operation: 'set' | 'delete', value: string | null) => {
      const changes = [{ name, operation, value }]
      const alterations = [{ resource: 'broker' as const, name: '1', replace: false, changes }]
      await fixture.metadata.submit({ kind: 'alter-configs', alterations, validateOnly: false })
      return (await describeOne(fixture, broker, '1', { keys: [name] })).configs.map((config) => config.value)
    }
    expect(await describedAfter('set', '1000')).toEqual(['1000'])
    expect(await describedAfter('delete', null)).toEqual([])
  })

  it.each([
    ['log.cleanup.policy', 'delete, compact', 'delete,compact'],
    ['log.preallocate', ' TRUE', 'true'],
    ['log.retention.ms', '+9223372036854775807', '9223372036854775807'],
    ['num.partitions', '007', '7'],
    ['log.cleaner.min.cleanable.ratio', '.50', '0.5'],
    ['log.cleaner.min.cleanable.ratio', '1', '1.0'],
    ['log.cleaner.min.cleanable.ratio', '0.0001', '1.0E-4'],
  ])('describes %s=%s in canonical form', async (name, text, value) => {
    const described = await entryOf(await AdminFixture.start({ [name]: text }), broker, '1', name)
    expect([described.value, described.synonyms[0]!.value]).toEqual([value, value])
  })

  it('C11: never returns the value of a password', async () => {
    const fixture = await AdminFixture.start({ 'ssl.keystore.password': 'hunter2' })
    expect(await entryOf(fixture, broker, '1', 'ssl.keystore.password')).toMatchObject({
      value: null,
      isSensitive: true,
      configType: 9,
      synonyms: [{ name: 'ssl.keystore.password', value: null, source: 4 }],
    })
  })

  it('C11: distinguishes per-broker from cluster-wide dynamic values', async () => {
    const fixture = await AdminFixture.start()
    expect((await describeOne(fixture, broker, '')).configs).toEqual([])
    for (const [name, value] of [
      ['', '111'],
      ['1', '222'],
    ] as const)
      await fixture.metadata.submit({
        kind: 'alter-configs',
        alterations: [
          {
            resource: 'broker',
            name,
            replace: false,
            changes: [{ name: 'message.max.bytes', operation: 'set', value }],
          },
        ],
        validateOnly: false,
      })
    expect(await entryOf(fixture, broker, '1', 'message.max.bytes')).toMatchObject({
      value: '222',
      configSource: 2,
      synonyms: [{ source: 2 }, { source: 3, value: '111' }, { source: 5, value: '1048588' }],
    })
    expect(await entryOf(fixture, broker, '', 'message.max.bytes')).toMatchObject({
      value: '111',
      configSource: 3,
    })
  })

  it('rejects the id of another broker', async () => {
    const fixture = await AdminFixture.start()
    for (const type of [broker, logger])
      for (const name of ['2', 'x', '-1'])
        expect((await describeOne(fixture, type, name)).errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
    expect((await describeOne(fixture, logger, '')).errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
  })
})

describe('DescribeConfigs for other resources', () => {
  it('returns group overrides and falls back to broker defaults', async () => {
    const fixture = await AdminFixture.start()
    const name = 'consumer.session.timeout.ms'
    expect(await entryOf(fixture, group, 'g', name)).toMatchObject({
      value: '45000',
      configSource: 5,
      synonyms: [{ name: `group.${name}`, value: '45000', source: 5 }],
    })
    expect((await entryOf(fixture, group, 'g', 'share.auto.offset.reset')).synonyms).toEqual([
      { name: 'share.auto.offset.reset', value: 'latest', source: 5 },
    ])
    await fixture.metadata.submit({
      kind: 'alter-configs',
      alterations: [
        {
          resource: 'group',
          name: 'g',
          replace: false,
          changes: [{ name, operation: 'set', value: '50000' }],
        },
      ],
      validateOnly: false,
    })
    expect(await entryOf(fixture, group, 'g', name)).toMatchObject({
      value: '50000',
      configSource: 8,
      synonyms: [
        { name, value: '50000', source: 8 },
        { name: `group.${name}`, source: 5 },
      ],
    })
    expect((await describeOne(fixture, group, '')).errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
  })

  it('returns logger levels', async () => {
    const fixture = await AdminFixture.start()
    expect((await describeOne(fixture, logger, '1', { synonyms: true })).configs).toMatchObject([
      { name: 'root', value: 'INFO', configSource: 6, synonyms: [] },
    ])
  })

  it('limits the response size and rejects the remaining resources', async () => {
    const fixture = await AdminFixture.start()
    const count = Math.ceil(CONFIG_ENTRIES_MAX / Object.keys(groupOptions).length) + 2
    const resources = Array.from({ length: count }, (_, index) => ({
      resourceType: CONFIG_RESOURCE.group,
      resourceName: `g${index}`,
      configurationKeys: null,
    }))
    const { results } = await fixture.call('DescribeConfigs', 4, {
      resources,
      includeSynonyms: false,
      includeDocumentation: false,
    })
    expect(results).toHaveLength(count)
    expect(results.reduce((sum, { configs }) => sum + configs.length, 0)).toBeLessThan(
      CONFIG_ENTRIES_MAX + 1000,
    )
    expect(results[0]!.errorCode).toBe(0)
    expect(results[count - 1]!.errorCode).toBe(ERROR_CODES.POLICY_VIOLATION)
  })

  it('merges duplicate resources and rejects unsupported resource types', async () => {
    const fixture = await AdminFixture.start()
    await fixture.create('a')
    const { results } = await fixture.call('DescribeConfigs', 4, {
      resources: ([0, 2, 3, 2] as const).map((resourceType, index) => ({
        resourceType,
        resourceName: 'a',
        configurationKeys: [index === 3 ? 'cleanup.policy' : 'retention.ms'],
      })),
      includeSynonyms: false,
      includeDocumentation: false,
    })
    expect(results.map(({ errorCode, configs }) => [errorCode, configs.length])).toEqual([
      [ERROR_CODES.INVALID_REQUEST, 0],
      [0, 2],
      [ERROR_CODES.INVALID_REQUEST, 0],
    ])
  })
})
