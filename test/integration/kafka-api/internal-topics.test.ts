import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { effectiveOverrides } from '../../../src/broker/metadata/internal-topic-configs.ts'
import { BrokerOptions } from '../../../src/broker/options/broker-options.ts'
import { StateMachinePartition } from '../../../src/broker/partition/state-machine-partition.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { HEALTH_CONFIG, type HealthReport } from '../../../src/model/broker/health-report.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { DelayTopicFixture, recordsOf } from '../../support/fixtures/delay-topic-fixture.ts'
import { startServiceCluster } from '../../support/fixtures/service-erasure.ts'
import { until } from '../../support/runtime/wait.ts'

const LOCKS = '__millrace_locks'
const TOPIC = 2
const BROKER = 4
const THROTTLE = { 'leader.replication.throttled.replicas': '*' }
type Configs = Readonly<Record<string, string>>

async function alter(client: WireClient, resourceName: string, values: Configs, resourceType = TOPIC) {
  const configs = Object.entries(values).map(([name, value]) => ({ name, value, configOperation: 0 }))
  const request = { resources: [{ resourceType, resourceName, configs }], validateOnly: false }
  return (await client.call('IncrementalAlterConfigs', 1, request)).responses[0]!.errorCode
}

async function replace(client: WireClient, resourceName: string, values: Configs) {
  const configs = Object.entries(values).map(([name, value]) => ({ name, value }))
  const request = { resources: [{ resourceType: TOPIC, resourceName, configs }], validateOnly: false }
  return (await client.call('AlterConfigs', 2, request)).responses[0]!.errorCode
}

async function describeConfig(client: WireClient, resourceName: string, key: string, resourceType = TOPIC) {
  const { results } = await client.call('DescribeConfigs', 4, {
    resources: [{ resourceType, resourceName, configurationKeys: [key] }],
    includeSynonyms: false,
    includeDocumentation: false,
  })
  return results[0]!.configs[0]!.value
}

it('the size limit of __webhook_calls deletes a call only after its delivery', async () => {
  const { fixture, call, createTopic } = await startServiceCluster(1)
  const receiver = await WebhookReceiver.open()
  onTestFinished(() => receiver.close())
  await createTopic('t')
  await call('PUT', 'webhooks/shop', { url: `${receiver.url}/shop`, topics: ['t'] })
  await call('PUT', 'schedules/a', { pattern: '@manually', target: { webhook: 'shop', value: 'v' } })
  const trigger = (key: string) => call('POST', 'schedules/a/trigger', {}, { 'idempotency-key': key })
  const describeCalls = async () => JSON.stringify(await call('GET', 'topics/__webhook_calls'))
  const hasOffset = (name: string, offset: number) => async () =>
    new RegExp(`"${name}_offset":${offset}\\b`).test(await describeCalls())
  await trigger('first')
  await fixture.cluster.done(receiver.waitForRequests('/shop', 1))
  await call('POST', 'webhooks/shop/pause', {})
  // The worker applies the pause in a deferred callback, which needs the simulated clock.
  await fixture.cluster.pass(1_000)
  await trigger('second')
  await fixture.eventually(hasOffset('end', 2), true)
  expect(await fixture.alter({ 'retention.bytes': '0' }, '__webhook_calls')).toBe('NONE')
  await fixture.cluster.pass(3_000)
  expect(await hasOffset('start', 0)()).toBe(true)
  await call('POST', 'webhooks/shop/resume', {})
  await fixture.cluster.done(receiver.waitForRequests('/shop', 2))
  await fixture.eventually(hasOffset('start', 2), true)
})

describe('a service topic', () => {
  let fixture: DelayTopicFixture
  afterEach(() => {
    vi.restoreAllMocks()
    return fixture.stop()
  })

  async function lock(method: string, path: string, body: object) {
    const init = { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const response = await fixture.done(fetch(`${fixture.broker.httpUrl}/v1/locks/${path}`, init))
    return { status: response.status, ...((await response.json()) as { token?: number; detail?: string }) }
  }
  const acquire = (data = '') => lock('PUT', 'd', { ttl_ms: 600_000, data })

  it('does not collect a segment for each period of log.roll.ms', async () => {
    fixture = await DelayTopicFixture.start({ 'log.roll.ms': '1000' }, lockService.clone())
    const { token } = await acquire()
    await fixture.pass(2_000)
    expect((await lock('DELETE', `d?token=${token}`, {})).status).toBeLessThan(300)
    const { fileSystem, broker } = fixture.broker
    const logs = (await fileSystem.list(broker.dataDirectory)).filter((name) => name.startsWith(LOCKS))
    const files = await Promise.all(logs.map((name) => fileSystem.list(`${broker.dataDirectory}/${name}`)))
    const segments = files.flat().filter((name) => name.endsWith('.log'))
    expect(new Set(segments)).toEqual(new Set([`${'0'.repeat(20)}.log`]))
  })

  it('keeps its records whatever clients set on it or on the brokers', async () => {
    fixture = await DelayTopicFixture.start({ 'log.retention.check.interval.ms': '500' }, lockService.clone())
    await acquire()
    const unsafe: Configs[] = [
      { 'retention.ms': '1' },
      { 'retention.bytes': '1' },
      { 'cleanup.policy': 'compact' },
      { 'max.message.bytes': '100' },
      { durability: 'cached' },
      { 'delayed.target': 'leak' },
      { 'counter.enable': 'true' },
    ]
    for (const configs of unsafe)
      for (const change of [alter, replace])
        expect(await fixture.done(change(fixture.client, LOCKS, configs))).toBe(ERROR_CODES.POLICY_VIOLATION)
    expect(await fixture.done(replace(fixture.client, LOCKS, { 'retention.ms': '-1', ...THROTTLE }))).toBe(0)
    expect(await fixture.done(replace(fixture.client, LOCKS, {}))).toBe(0)
    const defaults = { 'log.retention.ms': '1', 'log.retention.bytes': '1', durability: 'cached' }
    expect(await fixture.done(alter(fixture.client, '', defaults, BROKER))).toBe(0)
    await fixture.pass(3_000)
    await fixture.restart()
    expect((await acquire()).status).toBe(409)
    expect(await fixture.done(describeConfig(fixture.client, LOCKS, 'durability'))).toBe('fsync')
  })

  it('cannot be blocked by a colliding name or by using up the partitions', async () => {
    fixture = await DelayTopicFixture.start({ 'max.broker.partitions': '1' }, lockService.clone())
    for (const name of [LOCKS, '__millrace.locks', '..audit', '__consumer.offsets'])
      expect(await fixture.done(createTopics(fixture.client, [name]))).not.toBe(0)
    expect(await fixture.done(createTopics(fixture.client, ['last']))).toBe(0)
    expect((await acquire()).status).toBe(200)
  })

  it('stops its service when it is truncated, until the operator accepts the loss', async () => {
    fixture = await DelayTopicFixture.start({}, lockService.clone())
    const append = vi.spyOn(StateMachinePartition.prototype, 'append')
    const { token } = await acquire()
    const log = append.mock.contexts.at(-1) as StateMachinePartition
    log.advanceStart(log.endOffset)
    await fixture.settle()
    await fixture.restart()
    expect(await acquire()).toMatchObject({ status: 503, detail: expect.stringContaining('is truncated') })
    const metrics = await fixture.done(fetch(`${fixture.broker.httpUrl}/metrics`).then((one) => one.text()))
    expect(metrics).toContain('millrace_coordinator_partitions{coordinator="locks",state="truncated"} 1')
    const problems = async () => {
      const report = await fixture.done(
        describeConfig(fixture.client, String(fixture.broker.broker.nodeId), HEALTH_CONFIG, BROKER),
      )
      return (JSON.parse(report!) as HealthReport).problems
    }
    const entry = `${LOCKS}:0:${log.endOffset}`
    expect(await problems()).toEqual([{ kind: 'service-truncated', message: expect.stringContaining(entry) }])

    const accept = async (value: string) => {
      expect(
        await fixture.done(alter(fixture.client, '', { 'service.accept.state.loss': value }, BROKER)),
      ).toBe(0)
      await fixture.settle()
    }
    await accept(`${entry}0`)
    expect((await acquire()).status).toBe(503)
    await accept(entry)
    expect(await problems()).toEqual([])
    await accept('')
    await fixture.restart()
    expect((await acquire()).token).toBeGreaterThan(token!)
  })
})

it('configs that were stored on an internal topic before they became fixed have no effect', () => {
  const stored = new Map([
    ['retention.ms', '1'],
    ['delayed.target', 'leak'],
  ])
  const effective = (topic: string) =>
    Object.fromEntries(effectiveOverrides(topic, stored, BrokerOptions.from({})))
  expect(effective(LOCKS)).toMatchObject({ 'retention.ms': '-1' })
  expect(effective('__runs')).toMatchObject({ 'retention.ms': '1' })
  expect(effective('__run_messages')).toMatchObject({
    'retention.ms': '604800000',
    'retention.bytes': '268435456',
  })
  for (const topic of ['__runs', '__webhook_attempts'])
    expect(effective(topic)).toMatchObject({ 'retention.bytes': '1073741824' })
  expect(effective('__consumer_offsets')).toEqual({ 'cleanup.policy': 'compact', 'retention.ms': '1' })
  for (const topic of [LOCKS, '__runs']) expect(effective(topic)).not.toHaveProperty(['delayed.target'])
})

it("a change of the audit log's retention needs an ACL with its name, and is audited and logged", async () => {
  const { logger, lines } = recordingLogger('warn')
  const settings = {
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config':
      'PlainLoginModule required user_admin="a" user_ops="a";',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:admin',
  }
  const broker = await MemoryBroker.start(settings, { logger })
  const admin = await broker.connect()
  const ops = await broker.connect()
  for (const [client, user] of [
    [admin, 'admin'],
    [ops, 'ops'],
  ] as const) {
    await client.call('SaslHandshake', 1, { mechanism: 'PLAIN' })
    await client.call('SaslAuthenticate', 2, { authBytes: Buffer.from(`\0${user}\0a`) })
  }
  const allowAlterConfigs = (resourceType: number, resourceName: string) => {
    const rule = {
      resourcePatternType: 3,
      principal: 'User:ops',
      host: '*',
      operation: 11,
      permissionType: 3,
    }
    return admin.call('CreateAcls', 3, { creations: [{ resourceType, resourceName, ...rule }] })
  }
  const events = async () => (await recordsOf(admin, '__audit')).map(({ value }) => JSON.parse(String(value)))
  while ((await events()).length === 0);
  const retention = { 'retention.ms': '86400000' }
  await allowAlterConfigs(TOPIC, '*')
  await allowAlterConfigs(4, 'kafka-cluster')
  expect(await alter(ops, '__audit', { ...THROTTLE, ...retention })).toBe(
    ERROR_CODES.TOPIC_AUTHORIZATION_FAILED,
  )
  expect(await replace(ops, '__audit', {})).toBe(ERROR_CODES.TOPIC_AUTHORIZATION_FAILED)
  expect(await alter(ops, '__audit', THROTTLE)).toBe(0)
  await allowAlterConfigs(TOPIC, '__audit')
  expect(await alter(ops, '__audit', retention)).toBe(0)
  await until(() => lines.some((line) => /audit log configs changed.*ops.*retention.ms=86400000/.test(line)))
  while (
    !(await events()).some(({ user, names }) => user === 'ops' && names?.[0] === 'retention.ms=86400000')
  );
  await broker.stop()
})
