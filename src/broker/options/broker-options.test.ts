import { describe, expect, it } from 'vitest'
import { type OptionDefinition, OptionsError, optionSupport, parseOption } from '../../base/options.ts'
import { brokerOptions } from './broker-option-table.ts'
import { BrokerOptions } from './broker-options.ts'
import { clientMetricsOptions } from './client-metrics-options.ts'
import { groupOptions } from './group-options.ts'
import { parseProperties, parsePropertyEntries } from './properties.ts'
import { topicConfigOf } from './topic-config.ts'
import { topicOptions } from './topic-options.ts'

function errorsOf(settings: Record<string, string>): readonly string[] {
  try {
    BrokerOptions.from(settings)
    return []
  } catch (error) {
    if (error instanceof OptionsError) return error.errors
    throw error
  }
}

it('the allowed host names are those of all listeners, and the configured ones', () => {
  const { hostNames } = BrokerOptions.from({
    listeners: 'PLAINTEXT://*:9092',
    'advertised.listeners': 'PLAINTEXT://millrace:9092',
    'http.listener': 'web:9644',
    'peer.listener': ':9192',
    'peer.advertised.listener': 'peer:9192',
    'http.allowed.hosts': '*.svc',
  })
  expect(hostNames).toEqual(['millrace', 'web', 'peer', '*.svc'])
})

it('rejects draining.brokers as a static option', () => {
  expect(errorsOf({ 'draining.brokers': '3' })).toEqual([
    expect.stringMatching(/^draining.brokers: .*cluster-wide config/),
  ])
})

describe('broker defaults for topic configs', () => {
  it('are rejected if the value is invalid for a topic', () => {
    for (const [name, text] of [
      ['log.roll.ms', '0'],
      ['log.roll.jitter.ms', '-3'],
      ['log.flush.interval.ms', '-1'],
      ['log.retention.ms', '0'],
      ['log.retention.minutes', '-7'],
      ['log.retention.hours', '0'],
    ] as const)
      expect(() => BrokerOptions.from({ [name]: text }), name).toThrow(name)
    for (const name of ['log.retention.ms', 'log.retention.minutes', 'log.retention.hours'])
      expect(topicConfigOf(new Map(), BrokerOptions.from({ [name]: '-1' })).retentionMs).toBe(-1)
  })
})

describe('option definitions', () => {
  it('have valid defaults', () => {
    for (const table of [brokerOptions, topicOptions, groupOptions, clientMetricsOptions])
      for (const [name, definition] of Object.entries<OptionDefinition>(table))
        if (definition.default !== null)
          expect(parseOption(name, definition, definition.default), name).toHaveProperty('value')
  })

  it('document every option and explain why ignored options have no effect', () => {
    for (const table of [brokerOptions, topicOptions, groupOptions, clientMetricsOptions])
      for (const [name, definition] of Object.entries<OptionDefinition>(table)) {
        expect(definition.doc, name).toMatch(/^[A-Za-z].*[.*]$/)
        if (optionSupport(definition) === 'accepted') expect(definition.ignoredReason, name).not.toBe('')
      }
  })

  it('H5: have the defaults that Kafka clients expect', () => {
    const defaults = BrokerOptions.from({})
    expect(defaults.get('num.partitions')).toBe(1)
    expect(defaults.get('min.insync.replicas')).toBe(1)
    expect(defaults.get('auto.create.topics.enable')).toBe(true)
    expect(defaults.get('socket.request.max.bytes')).toBe(104857600)
    expect(defaults.get('fetch.max.bytes')).toBe(57671680)
    expect(defaults.get('group.initial.rebalance.delay.ms')).toBe(3000)
    expect(defaults.get('group.min.session.timeout.ms')).toBe(6000)
    expect(defaults.get('offsets.retention.minutes')).toBe(10080)
    expect(defaults.get('max.incremental.fetch.session.cache.slots')).toBe(1000)
    expect(defaults.get('connections.max.idle.ms')).toBe(600000)
    const topic = topicConfigOf(new Map(), defaults)
    expect(topic).toMatchObject({
      segmentBytesMax: 1073741824,
      retentionMs: 604800000,
      retentionBytes: -1,
      messageBytesMax: 1048588,
      messageTimestampAfterMaxMs: 3600000,
      minInsyncReplicas: 1,
      deleteRetentionMs: 86400000,
      isCompacted: false,
      hasDeletePolicy: true,
      durability: 'fsync',
    })
    expect(topicOptions['segment.bytes'].min).toBe(1048576)
  })
})

describe('BrokerOptions', () => {
  it('reports all errors and suggests similar names for an unknown option', () => {
    const errors = errorsOf({
      'num.partitons': '3',
      'log.retention.ms': 'x',
      'socket.request.max.bytes': '0',
    })
    expect(errors).toHaveLength(3)
    expect(errors[0]).toContain('did you mean num.partitions')
    expect(errors.join()).toContain('Invalid value x for configuration log.retention.ms')
    expect(errors.join()).toContain('socket.request.max.bytes: Value must be at least 1')
  })

  it('accepts Kafka listener configs and ignores controller listeners', () => {
    const options = BrokerOptions.from({
      'process.roles': 'broker,controller',
      'node.id': '7',
      listeners: 'PLAINTEXT://localhost:9092,CONTROLLER://:9093',
      'advertised.listeners': 'PLAINTEXT://kafka.example:19092,CONTROLLER://kafka.example:9093',
      'controller.listener.names': 'CONTROLLER',
      'listener.security.protocol.map': 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL',
    })
    expect(options.nodeId).toBe(7)
    expect(options.listeners).toEqual([{ name: 'PLAINTEXT', host: 'localhost', port: 9092 }])
    expect(options.advertisedAddress('PLAINTEXT', { localHost: '10.0.0.1', localPort: 9092 })).toEqual({
      host: 'kafka.example',
      port: 19092,
    })
  })

  it('advertises the bound host, or the local socket address for a wildcard listener', () => {
    const localAddress = { localHost: '10.1.2.3', localPort: 40000 }
    const bound = BrokerOptions.from({ listeners: 'PLAINTEXT://localhost:0' })
    expect(bound.advertisedAddress('PLAINTEXT', localAddress)).toEqual({ host: 'localhost', port: 40000 })
    for (const listeners of ['PLAINTEXT://:9092', 'PLAINTEXT://0.0.0.0:9092', 'PLAINTEXT://[::]:9092'])
      expect(BrokerOptions.from({ listeners }).advertisedAddress('PLAINTEXT', localAddress)).toEqual({
        host: '10.1.2.3',
        port: 40000,
      })
    const ipv6 = BrokerOptions.from({ listeners: 'PLAINTEXT://[::1]:9092' })
    expect(ipv6.advertisedAddress('PLAINTEXT', localAddress)).toEqual({ host: '::1', port: 40000 })
  })

  it('rejects invalid listeners and custom authorizers', () => {
    expect(errorsOf({ listeners: 'OTHER://:9093' })).toHaveLength(1)
    expect(errorsOf({ listeners: 'PLAINTEXT://:99999' })).not.toEqual([])
    expect(errorsOf({ listeners: 'PLAINTEXT://:1,PLAINTEXT://:2' })).toHaveLength(1)
    expect(errorsOf({ 'advertised.listeners': 'PLAINTEXT://0.0.0.0:9092' })).toHaveLength(1)
    expect(errorsOf({ 'advertised.listeners': 'EXTERNAL://h:9092' })).toHaveLength(1)
    expect(errorsOf({ 'authorizer.class.name': 'org.example.Authorizer' })).toHaveLength(1)
  })

  it('accepts broker.id as an alias of node.id and rejects conflicting values', () => {
    expect(BrokerOptions.from({}).nodeId).toBe(1)
    expect(BrokerOptions.from({ 'broker.id': '4' }).nodeId).toBe(4)
    expect(BrokerOptions.from({ 'node.id': '5' }).configuredText('broker.id')).toBe('5')
    expect(BrokerOptions.from({ 'broker.id': '-1' }).configuredText('broker.id')).toBe('1')
    expect(BrokerOptions.from({}).configuredText('broker.id')).toBe('1')
    expect(BrokerOptions.from({ 'broker.id': '4' }).configuredText('node.id')).toBe('4')
    expect(BrokerOptions.from({}).configuredText('node.id')).toBeNull()
    expect(errorsOf({ 'node.id': '5', 'broker.id': '4' })).toHaveLength(1)
  })

  it('supports only one data directory', () => {
    expect(BrokerOptions.from({ 'log.dirs': '/a' }).dataDirectory).toBe('/a')
    expect(BrokerOptions.from({ 'log.dir': '/b' }).dataDirectory).toBe('/b')
    expect(errorsOf({ 'log.dirs': '/a,/b' })).toHaveLength(1)
  })

  it('limits request memory by default, unlike Kafka', () => {
    expect(BrokerOptions.from({}).requestMemoryBytes).toBe(268435456)
    const bounds = { 'queued.max.request.bytes': '2000', 'socket.request.max.bytes': '1000' }
    expect(BrokerOptions.from(bounds).requestMemoryBytes).toBe(2000)
    expect(BrokerOptions.from({ ...bounds, 'socket.request.max.bytes': '3000' }).requestMemoryBytes).toBe(
      3000,
    )
  })
})

describe('topic configs', () => {
  it('resolve in order: topic override, dynamic broker config, static config, default', () => {
    const options = BrokerOptions.from({ 'log.segment.bytes': '2000000', 'log.retention.hours': '2' })
    expect(topicConfigOf(new Map(), options)).toMatchObject({
      segmentBytesMax: 2000000,
      retentionMs: 7200000,
    })
    const dynamic = {
      broker: new Map([['log.segment.bytes', '3000000']]),
      cluster: new Map([
        ['log.segment.bytes', '4000000'],
        ['log.retention.ms', '5'],
      ]),
    }
    expect(topicConfigOf(new Map(), options, dynamic)).toMatchObject({
      segmentBytesMax: 3000000,
      retentionMs: 5,
    })
    const overrides = new Map([
      ['segment.bytes', '5000000'],
      ['cleanup.policy', ''],
    ])
    expect(topicConfigOf(overrides, options, dynamic)).toMatchObject({
      segmentBytesMax: 5000000,
      isCompacted: false,
      hasDeletePolicy: false,
    })
  })

  it('prefer retention minutes to hours and preserve -1 as unlimited', () => {
    const minutes = BrokerOptions.from({ 'log.retention.minutes': '3', 'log.retention.hours': '1' })
    expect(topicConfigOf(new Map(), minutes).retentionMs).toBe(180000)
    const unlimited = BrokerOptions.from({ 'log.retention.hours': '-1' })
    expect(topicConfigOf(new Map(), unlimited).retentionMs).toBe(-1)
  })
})

describe('properties parser', () => {
  it('follows the syntax of java.util.Properties', () => {
    const text = [
      '# comment',
      '  ! comment',
      '',
      'a=1',
      'b : two words ',
      'c three',
      'd=x,\\',
      '   y',
      'e\\ f=\\u00fc\\t|\\\\',
      'g=',
      'h',
      'a=2\r',
      'last=ends\\\\',
    ].join('\n')
    expect([...parseProperties(text)]).toEqual([
      ['a', '2'],
      ['b', 'two words'],
      ['c', 'three'],
      ['d', 'x,y'],
      ['e f', 'ü\t|\\'],
      ['g', ''],
      ['h', ''],
      ['last', 'ends\\'],
    ])
  })

  it('records the line on which each property starts', () => {
    expect(parsePropertyEntries('# one\n\na=1,\\\n  2\nb=3').map(({ name, line }) => [name, line])).toEqual([
      ['a', 3],
      ['b', 5],
    ])
  })

  it('rejects an invalid escape and an oversized file', () => {
    expect(() => parseProperties('a=1\nb=\\u12')).toThrow('line 2: ')
    expect(() => parseProperties('#'.repeat(1024 * 1024 + 1))).toThrow(OptionsError)
  })
})

it('rejects an election timeout that a few late heartbeats would exceed', () => {
  expect(errorsOf({ 'raft.heartbeat.interval.ms': '200' })).toEqual([])
  expect(errorsOf({ 'raft.heartbeat.interval.ms': '201' })).toEqual([
    expect.stringContaining('raft.election.timeout.ms (1000) must be at least five times'),
  ])
})
