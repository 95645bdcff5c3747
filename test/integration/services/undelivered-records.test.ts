import { afterAll, beforeAll, expect, it } from 'vitest'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { webhooks } from '../../../src/extensions/webhooks/service.ts'
import { HEALTH_CONFIG, type HealthReport } from '../../../src/model/broker/health-report.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { offsetAt } from '../../support/clients/kafka-request-helpers.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'

/** Stands for the default retention of a week. */
const RETENTION_MS = 2_000

let cluster: MemoryCluster
let receiver: WebhookReceiver

beforeAll(async () => {
  const settings = {
    'http.listener': '127.0.0.1:0',
    'egress.allowed.networks': '127.0.0.0/8',
    'log.retention.ms': String(RETENTION_MS),
    'log.retention.check.interval.ms': '500',
    'offsets.topic.num.partitions': '3',
    'dead.letter.bytes.max': '10000',
  }
  cluster = await MemoryCluster.start(settings, 3, [webhooks, delayedService, jobService])
  receiver = await WebhookReceiver.open()
})

afterAll(async () => {
  await cluster.stop()
  await receiver.close()
})

async function request(method: string, path: string, body?: object) {
  const init = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
  const response = await cluster.done(
    fetch(`${cluster.members[0]!.broker.httpUrl}/v1${path}`, { method, ...init }),
  )
  const text = await cluster.done(response.text())
  expect(response.ok, text).toBe(true)
  return JSON.parse(text)
}

/** Returns the start and end offset of a topic's only partition. */
async function offsetsOf(topic: string): Promise<number[]> {
  const { client } = await cluster.leaderOf(topic)
  const listed = await cluster.done(Promise.all([offsetAt(client, topic, -2), offsetAt(client, topic, -1)]))
  return listed.map(({ offset }) => offset)
}

async function untilStart(topic: string, offset: number): Promise<void> {
  while ((await offsetsOf(topic))[0]! < offset) await cluster.pass(500)
}

async function warningsOf({ broker, client }: Member) {
  const resource = {
    resourceType: 4,
    resourceName: String(broker.broker.nodeId),
    configurationKeys: [HEALTH_CONFIG],
  }
  const query = { resources: [resource], includeSynonyms: false, includeDocumentation: false }
  const { results } = await cluster.done(client.call('DescribeConfigs', 4, query))
  return (JSON.parse(results[0]!.configs[0]!.value!) as HealthReport).brokerWarnings
}

/** A manual clock runs deferred callbacks at once, so the worker sees a change only at its next poll, within 500 ms. */
async function pause(id: string): Promise<void> {
  await request('POST', `/webhooks/${id}/pause`)
  await cluster.pass(1_000)
}

async function pausedWebhook(topic: string, settings: object = {}): Promise<void> {
  await cluster.createTopic(topic)
  await request('PUT', `/webhooks/${topic}`, { url: receiver.url, topics: [topic], ...settings })
  await pause(topic)
}

it('undelivered records outlast retention as dead letters, while their source topics are emptied', async () => {
  await cluster.createTopic('existing-failures')
  await pausedWebhook('sales')
  await pausedWebhook('bills', { dead_letter: 'new-failures' })
  await pausedWebhook('mails', { dead_letter: 'existing-failures' })
  await cluster.createTopic('reminders', { 'delayed.target': 'missing' })
  await cluster.createTopic('shared', { 'errors.deadletterqueue.group.enable': 'true' })
  await cluster.createTopic('limited.dlq', { 'retention.ms': '1000' })
  await cluster.createTopic('sized.dlq', { 'retention.bytes': '1000000' })
  const emptied = ['sales', 'bills', 'mails', 'reminders', 'limited.dlq']
  for (const topic of [...emptied, 'shared', 'sized.dlq']) await cluster.produce(topic, 'one')
  for (const topic of emptied) await untilStart(topic, 1)
  await cluster.pass(3 * RETENTION_MS)
  for (const topic of [
    'sales.dlq',
    'new-failures',
    'existing-failures',
    'reminders.dlq',
    'shared',
    'sized.dlq',
  ])
    expect(await offsetsOf(topic), topic).toEqual([0, 1])
  expect((await request('GET', '/webhooks/sales')).state.missed).toBeUndefined()
})

it("a queue's dead letters outlast retention in a topic of any name", async () => {
  const name = 'failed-mails'
  await cluster.createTopic(name)
  await request('PUT', `/queues/${name}`, { dead_letter: name, retry: { attempts: 1 } })
  await request('POST', `/queues/${name}/jobs`, { payload: 1 })
  const [{ id, token }] = (await request('POST', `/queues/${name}/take`, {})).jobs
  await request('POST', `/queues/${name}/reports`, { reports: [{ id, token, action: 'fail', error: 'no' }] })
  await cluster.pass(5 * RETENTION_MS)
  expect(await offsetsOf(name)).toEqual([0, 1])
})

it('handled dead letters expire', async () => {
  const topics = ['a.dlq', 'b.dlq', 'c.dlq']
  for (const topic of topics) {
    await cluster.createTopic(topic)
    await cluster.produce(topic, 'one')
    await request('POST', `/groups/${topic}.redrive/reset-offsets`, { topics: [{ topic }], to: 'latest' })
  }
  for (const topic of topics) await untilStart(topic, 1)
  await cluster.produce('a.dlq', 'two')
  await cluster.pass(2 * RETENTION_MS)
  expect(await offsetsOf('a.dlq')).toEqual([1, 2])
})

it('a webhook shows what it has missed at the limit of its dead letters', async () => {
  await pausedWebhook('large')
  for (let count = 0; count < 5; count++) await cluster.produce('large', 'x'.repeat(6_000))
  await untilStart('large', 5)
  // The committed dead letters can still be on their way to their topic.
  await cluster.pass(1_000)
  expect(await offsetsOf('large.dlq')).toEqual([0, 2])
  expect((await request('GET', '/webhooks/large')).state.missed).toEqual({
    count: 3,
    first_at: expect.any(String),
    last_at: expect.any(String),
    unread: 0,
  })
  const kinds: string[] = []
  for (const member of cluster.members) kinds.push(...(await warningsOf(member)).map(({ kind }) => kind))
  expect(kinds).toEqual(expect.arrayContaining(['webhook-dead-letters-full', 'dead-letters-large']))
})

it("a webhook's replay frees its limit although another webhook's older dead letter is pending", async () => {
  const isFull = async () => {
    const messages: string[] = []
    for (const member of cluster.members)
      messages.push(...(await warningsOf(member)).map(({ message }) => message))
    return messages.some((message) => message.includes('recovered'))
  }
  await cluster.createTopic('events')
  for (const id of ['dead', 'recovered']) {
    await request('PUT', `/webhooks/${id}`, { url: receiver.url, topics: ['events'] })
    await pause(id)
    await cluster.produce('events', id === 'dead' ? 'small' : 'x'.repeat(11_000))
    await untilStart('events', id === 'dead' ? 1 : 2)
  }
  await cluster.pass(20_000)
  expect(await isFull()).toBe(true)
  expect(await request('POST', '/webhooks/recovered/replay', { status: 'failed' })).toMatchObject({
    offsets: 1,
  })
  await cluster.pass(11_000)
  expect(await isFull()).toBe(false)
  expect(await request('GET', '/dead-letters/events.dlq')).toMatchObject({ pending: 2 })
})
