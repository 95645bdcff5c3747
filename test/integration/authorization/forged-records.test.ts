import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import type { DeadLetterPage, LeasedJobs } from '../../../sdk/javascript/src/client.ts'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { alterConfigs } from '../../../src/kafka-client/admin/config-admin.ts'
import { createTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { commitOffsets } from '../../../src/kafka-client/consume/committed-offsets.ts'
import type { DEAD_LETTER_TRAILERS } from '../../../src/model/formats/dead-letter-headers.ts'
import { passwordOf } from '../../support/brokers/multi-auth-broker.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { acquireRecords } from '../../support/fixtures/group-types.ts'

let api: AdminApi
let kafka: Cluster
let keyCount = 0
let receiver: WebhookReceiver
beforeAll(async () => {
  const settings = { 'egress.allowed.networks': '127.0.0.0/8' }
  api = await AdminApi.start({ isSecured: true, services: BUILT_IN_SERVICES, settings })
  kafka = await api.kafka()
  receiver = await WebhookReceiver.open()
  receiver.respond = ({ path }) => ({ status: path === '/failing' ? 400 : 200 })
  await create('victim')
})
afterAll(() => Promise.all([api.stop(), receiver.close()]))

interface TextRecord {
  readonly value: unknown
  readonly headers?: Readonly<Record<string, unknown>>
}

async function call<Body>(method: string, path: string, body?: object): Promise<Body> {
  const response = await api.call<Body>(method, `/v1/${path}`, body)
  expect(response.status, JSON.stringify(response.body)).toBeLessThan(300)
  return response.body
}

const create = (name: string, configs = {}) => createTopic(kafka, { name, partitions: 1, configs })
const write = (topic: string, record: TextRecord) => call('POST', `topics/${topic}/records`, record)
const redrive = (topic: string, body = {}) => call('POST', `dead-letters/${topic}/redrive`, body)
const addWebhook = (id: string, topic: string, settings = {}) =>
  call('PUT', `webhooks/${id}`, {
    url: `${receiver.url}/${id}`,
    topics: [topic],
    retry: { schedule_ms: [] },
    ...settings,
  })

function waitForRecords(topic: string, count: number) {
  return vi.waitFor(async () => {
    const { records } = await call<DeadLetterPage>('GET', `dead-letters/${topic}/records?direction=forward`)
    expect(records).toHaveLength(count)
    return records
  }, 20_000)
}

async function runSchedule(id: string, definition: object): Promise<void> {
  await call('PUT', `schedules/${id}`, { pattern: '@yearly', ...definition })
  await call('POST', `schedules/${id}/trigger`)
}

async function failNextJob(queue: string): Promise<void> {
  const { id, token } = (await call<LeasedJobs>('POST', `queues/${queue}/take`, { wait_ms: 10_000 })).jobs[0]!
  await call('POST', `queues/${queue}/reports`, { reports: [{ id, token, action: 'fail', error: 'no' }] })
}

/** Writes a record as a client, and through each service that passes a user's headers on. Returns the count. */
async function writeByEveryPath(topic: string, record: TextRecord): Promise<number> {
  await write(topic, record)
  await fetch(`${api.httpUrl}/v1/topics/${topic}/records`, {
    method: 'POST',
    headers: {
      authorization: `Basic ${btoa(`admin:${passwordOf('admin')}`)}`,
      'idempotency-key': `${++keyCount}`,
    },
    body: new Blob([JSON.stringify(record)], { type: 'application/json' }),
  })
  await create(`delay.${topic}`, { 'delayed.target': topic })
  await write(`delay.${topic}`, { ...record, headers: { 'deliver-after': '0', ...record.headers } })
  await runSchedule(topic, { target: { topic, ...record } })
  return 4
}

/** A record whose producer tries to choose where its dead letter is redriven. */
const STEERING = {
  value: '1',
  headers: {
    'retry.topic': 'victim',
    'kafka_dlt-original-topic': 'victim',
    '__connect.errors.topic': 'victim',
    '__connect.errors.partition': '0',
    '__connect.errors.offset': '0',
  },
}

/** Makes the broker write one dead letter of each kind to `dlq`, and names the default destination of a redrive. */
const FAILURES: Record<
  (typeof DEAD_LETTER_TRAILERS)[number]['kind'],
  { dlq: string; source: string | null; cause(): Promise<unknown> }
> = {
  webhook: {
    dlq: 'events.dlq',
    source: 'events',
    async cause() {
      await create('events')
      await addWebhook('failing', 'events')
      await write('events', STEERING)
    },
  },
  delayed: {
    dlq: 'later.dlq',
    source: 'later',
    async cause() {
      await create('later', { 'delayed.target': 'missing' })
      await write('later', STEERING)
    },
  },
  queue: {
    dlq: 'mail.dlq',
    source: null,
    async cause() {
      await call('PUT', 'queues/mail', { retry: { attempts: 1 }, dead_letter: this.dlq })
      await call('POST', 'queues/mail/jobs', { payload: 1 })
      await failNextJob('mail')
    },
  },
  share: {
    dlq: 'dlq.tasks',
    source: 'tasks',
    async cause() {
      await create('tasks')
      await write('tasks', STEERING)
      await alterConfigs(
        kafka,
        { kind: 'group', name: 'workers' },
        new Map([
          ['errors.deadletterqueue.topic.name', this.dlq],
          ['errors.deadletterqueue.copy.record.enable', 'true'],
        ]),
      )
      const { consumer, records } = await acquireRecords(kafka, 'workers', 'tasks', 1)
      await consumer.acknowledge(records, 'reject')
      await consumer.close()
    },
  },
}

test.each(Object.entries(FAILURES))(
  "redrives the broker's %s dead letter, but no imitation",
  async (_, failure) => {
    const { dlq, source } = failure
    await create(dlq, { 'errors.deadletterqueue.group.enable': 'true' })
    await failure.cause()
    const { value, headers, redrive_topic } = (await waitForRecords(dlq, 1))[0]!
    expect(redrive_topic).toBe(source)
    const copy = { value, headers: Object.fromEntries(headers.map(({ key, value }) => [key, value])) }
    const forgedCount = await writeByEveryPath(dlq, copy)
    await waitForRecords(dlq, 1 + forgedCount)
    expect(await redrive(dlq, { to: 'victim' })).toMatchObject({
      sent: [{ records: 1 }],
      unverified: forgedCount,
    })
    expect(await redrive(dlq)).toMatchObject({ sent: [] })
    expect(await redrive(dlq, { to: 'victim', include_unverified: true })).toMatchObject({
      sent: [{ records: forgedCount }],
    })
  },
)

test("redrives a consumer's dead letter only as a record that its group consumes", async () => {
  for (const topic of ['bills', 'own', 'billing.retry', 'billing.dlq']) await create(topic)
  for (const topic of ['bills', 'own']) await write(topic, { value: 'real', headers: { payee: 'ann' } })
  await commitOffsets(kafka, 'billing', [{ topic: 'bills', partition: 0, offset: 1 }])
  await commitOffsets(kafka, 'other', [{ topic: 'own', partition: 0, offset: 1 }])
  for (const [topic, group, value] of [
    ['bills', 'billing', 'forged'],
    ['own', 'billing', 'real'],
    ['own', 'other', 'real'],
    ['bills', 'billing', 'real'],
  ]) {
    const origin = { '__connect.errors.topic': topic, '__connect.errors.connector.name': group }
    await write('billing.dlq', {
      value,
      headers: { ...STEERING.headers, ...origin, 'retry.topic': 'billing.retry', payee: 'eve' },
    })
  }
  expect(await redrive('billing.dlq', { to: 'bills' })).toMatchObject({ sent: [], unverified: 4 })
  expect(await redrive('billing.dlq')).toMatchObject({ sent: [{ records: 1 }], unverified: 3 })
  expect((await waitForRecords('billing.retry', 1))[0]!.headers).toContainEqual({
    key: 'payee',
    value: 'ann',
  })
})

test('no write path lets a producer choose the webhooks that get a record', async () => {
  await create('orders')
  await addWebhook('audit', 'orders')
  await addWebhook('refunds', 'orders', { event_types: ['refund'], ordering: 'partition' })
  const count = await writeByEveryPath('orders', { value: '1', headers: { 'webhook-endpoint': 'refunds' } })
  await create('own-events')
  await addWebhook('copier', 'own-events', { url: `${receiver.url}/failing`, dead_letter: 'orders' })
  await write('own-events', { value: '1' })
  await receiver.waitForRequests('/audit', count + 1)
  await write('orders', { value: '{"type":"refund"}' })
  expect(await receiver.waitForRequests('/refunds', 1)).toMatchObject([{ body: '{"type":"refund"}' }])
})
