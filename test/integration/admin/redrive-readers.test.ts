import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest'
import type { RedriveResult } from '../../../sdk/javascript/src/client.ts'
import type {
  AttemptPage,
  Webhook,
  WebhookAttemptDetail,
} from '../../../sdk/javascript/src/generated/paths.ts'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { webhooks } from '../../../src/extensions/webhooks/service.ts'
import { alterConfigs } from '../../../src/kafka-client/admin/config-admin.ts'
import { createTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { commitOffsets } from '../../../src/kafka-client/consume/committed-offsets.ts'
import { PRIVATE_APIS } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { WebhookReceiver } from '../../support/fakes/webhook-receiver.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { acquireRecords } from '../../support/fixtures/group-types.ts'

const WAIT = { timeout: 30_000, interval: 20 }
const VALUES = ['1', '2', '3', '4']
const FAILED = { status: 'failed' }

let api: AdminApi
let kafka: Cluster
let receiver: WebhookReceiver
/** The paths for which the receiver fails, with their status. */
const failing = new Map<string, number>()
/** The bodies that the receiver has accepted, by path. */
const accepted = new Map<string, string[]>()

beforeAll(async () => {
  const settings = { 'egress.allowed.networks': '127.0.0.0/8' }
  api = await AdminApi.start({
    brokerCount: 3,
    isSecured: true,
    settings,
    services: [webhooks, counterService],
  })
  kafka = await api.kafka()
  receiver = await WebhookReceiver.open()
  receiver.respond = ({ path, body }) => {
    if (!failing.has(path)) accepted.set(path, [...(accepted.get(path) ?? []), body])
    return { status: failing.get(path) ?? 204 }
  }
}, 120_000)
afterAll(() => Promise.all([api.stop(), receiver.close()]))

async function call<Body = Record<string, unknown>>(
  method: string,
  path: string,
  body?: object,
): Promise<Body> {
  const response = await api.call<Body>(method, `/v1/${path}`, body)
  expect(response.status, JSON.stringify(response.body)).toBeLessThan(300)
  return response.body
}

const write = (topic: string, values: readonly string[], headers = {}) =>
  call(
    'POST',
    `topics/${topic}/records`,
    values.map((value) => ({ key: 'k', value, headers })),
  )
const redrive = (topic: string, body = {}) =>
  call<RedriveResult>('POST', `dead-letters/${topic}/redrive`, body)
const replay = async (id: string, body: object) =>
  (await call('POST', `webhooks/${id}/replay`, body))['offsets']
const countsOf = async (topic: string) => (await api.call('GET', `/v1/dead-letters/${topic}`)).body
const deleteRecords = (topic: string, offset: number) =>
  call('POST', `topics/${topic}/delete-records`, { before: 'offset', offset })

function attemptsOf(id: string, state: string, count: number) {
  return vi.waitFor(async () => {
    const { attempts } = await call<AttemptPage>('GET', `webhooks/${id}/attempts?state=${state}`)
    expect(attempts).toHaveLength(count)
    return attempts
  }, WAIT)
}

/** Creates a topic and a webhook that are both named `id`, and has the webhook dead-letter `VALUES`. */
async function failWebhook(id: string, settings = {}, configs = {}, headers = {}) {
  await createTopic(kafka, { name: id, partitions: 1, configs })
  const definition = { url: `${receiver.url}/${id}`, topics: [id], retry: { schedule_ms: [] }, ...settings }
  await call('PUT', `webhooks/${id}`, definition)
  failing.set(`/${id}`, 400)
  await write(id, VALUES, headers)
  const dead = await attemptsOf(id, 'dead', VALUES.length)
  await expect.poll(() => countsOf(`${id}.dlq`), WAIT).toMatchObject({ pending: VALUES.length })
  failing.delete(`/${id}`)
  return dead
}

/** Waits until a webhook has nothing left to send, and expects that it has delivered exactly `values`. */
async function expectDelivered(id: string, values = VALUES): Promise<void> {
  await vi.waitFor(async () => {
    expect(accepted.get(`/${id}`)?.length).toBeGreaterThanOrEqual(values.length)
    expect((await call<Webhook>('GET', `webhooks/${id}`)).state).toMatchObject({ waiting: 0, in_flight: 0 })
  }, WAIT)
  expect(accepted.get(`/${id}`)!.toSorted()).toEqual(values)
}

describe("a webhook's dead letters", () => {
  test('reach only that webhook, in order, without a write to the counted topic, after the records were deleted', async () => {
    const dead = await failWebhook('calls', { ordering: 'key' }, { 'counter.enable': 'true' })
    await deleteRecords('calls', VALUES.length)
    expect((await redrive('calls.dlq')).sent).toEqual([
      { topic: 'calls', reader: 'webhook calls', records: 4 },
    ])
    await expectDelivered('calls')
    expect(accepted.get('/calls')).toEqual(VALUES)
    expect(await countsOf('calls')).toMatchObject({ records: 0 })
    const delivered = await attemptsOf('calls', 'delivered', 4)
    expect(delivered).toMatchObject(
      dead.map(({ message, offset }) => ({ message, offset, dead_letter: { topic: 'calls.dlq', offset } })),
    )
    const { request } = await call<WebhookAttemptDetail>('GET', `webhooks/calls/attempts/${delivered[0]!.id}`)
    expect(request).toMatchObject({ body: '4' })
  })

  test.each([
    ['failures', FAILED],
    ['range', { since: '2020-01-01T00:00:00Z' }],
  ])('are not pending after a replay of the %s, however often that was requested', async (id, body) => {
    await failWebhook(id)
    await call('POST', `webhooks/${id}/pause`)
    expect(await replay(id, body)).toBe(4)
    await replay(id, body)
    expect(await countsOf(`${id}.dlq`)).toMatchObject({ pending: 0 })
    expect((await redrive(`${id}.dlq`)).sent).toEqual([])
    await call('POST', `webhooks/${id}/resume`)
    await expectDelivered(id)
  })

  test('are not replayed after a redrive, and a resend joins the waiting delivery', async () => {
    const [dead] = await failWebhook('reverse')
    await call('POST', 'webhooks/reverse/pause')
    await redrive('reverse.dlq')
    expect(await replay('reverse', FAILED)).toBe(0)
    expect(await replay('reverse', { messages: [dead!.message] })).toBe(1)
    await call('POST', 'webhooks/reverse/resume')
    await expectDelivered('reverse')
  })

  test('arrive once if they are replayed again while the receiver is still down', async () => {
    await failWebhook('down')
    await call('PUT', 'webhooks/down', {
      url: `${receiver.url}/down`,
      topics: ['down'],
      retry: { schedule_ms: [3_600_000] },
    })
    failing.set('/down', 400)
    await replay('down', FAILED)
    await attemptsOf('down', 'failed', 4)
    await replay('down', FAILED)
    await attemptsOf('down', 'failed', 8)
    failing.delete('/down')
    await replay('down', FAILED)
    await expectDelivered('down')
  })

  test.each(['none', 'key'])(
    'arrive once if they are replayed again while the circuit is open, with ordering %s',
    async (ordering) => {
      const id = `open-${ordering}`
      await failWebhook(id)
      const breaker = { min_requests: 1, open_ms: 3_600_000 }
      await call('PUT', `webhooks/${id}`, {
        url: `${receiver.url}/${id}`,
        topics: [id],
        retry: { schedule_ms: [3_600_000] },
        concurrency: 1,
        ordering,
        breaker,
      })
      failing.set(`/${id}`, 503)
      await replay(id, FAILED)
      await attemptsOf(id, 'breaker', 1)
      failing.delete(`/${id}`)
      await replay(id, FAILED)
      await expectDelivered(id)
    },
  )

  test('become one new dead letter each if they fail again', async () => {
    await failWebhook('again')
    failing.set('/again', 400)
    await redrive('again.dlq')
    await attemptsOf('again', 'dead', 8)
    await expect.poll(() => countsOf('again.dlq'), WAIT).toMatchObject({ records: 8, pending: 4 })
    failing.delete('/again')
    expect(await replay('again', FAILED)).toBe(4)
    await expectDelivered('again')
    expect(await countsOf('again.dlq')).toMatchObject({ pending: 0 })
  })

  test('arrive once if redrives and a replay run at the same time, or a redrive loses its progress', async () => {
    await failWebhook('race')
    const start = () => api.call('POST', '/v1/dead-letters/race.dlq/redrive', {})
    await Promise.all([start(), start(), replay('race', FAILED)])
    await expectDelivered('race')
    await commitOffsets(kafka, 'race.dlq.redrive', [{ topic: 'race.dlq', partition: 0, offset: 0 }])
    await redrive('race.dlq')
    await expectDelivered('race')
  })

  test('stay pending if the reason that selects them is empty', async () => {
    await failWebhook('blank')
    expect((await api.call('POST', '/v1/dead-letters/blank.dlq/redrive', { reason: '' })).status).toBe(400)
    expect(await countsOf('blank.dlq')).toMatchObject({ pending: 4 })
  })

  test('stay pending if the webhook was deleted', async () => {
    await failWebhook('deleted')
    await call('DELETE', 'webhooks/deleted')
    expect(await redrive('deleted.dlq')).toMatchObject({
      sent: [],
      unread: [{ reason: 'webhook deleted does not exist', count: 4 }],
    })
    expect(await countsOf('deleted.dlq')).toMatchObject({ pending: 4 })
  })

  test('stay pending if they belong to a tenant whose records the webhook does not get', async () => {
    await failWebhook('scoped', { all_tenants: true }, {}, { tenant: 'acme' })
    await call('PATCH', 'webhooks/scoped', { all_tenants: false })
    expect((await redrive('scoped.dlq')).sent).toEqual([])
    await deleteRecords('scoped', VALUES.length)
    expect(await replay('scoped', FAILED)).toBe(0)
    expect(await countsOf('scoped.dlq')).toMatchObject({ pending: VALUES.length })
    await call('PATCH', 'webhooks/scoped', { all_tenants: true })
    await redrive('scoped.dlq')
    await expectDelivered('scoped')
  })

  test('cannot be resent once they and their records are deleted', async () => {
    const [dead] = await failWebhook('gone')
    for (const topic of ['gone', 'gone.dlq']) await deleteRecords(topic, VALUES.length)
    expect(await replay('gone', { messages: [dead!.message] })).toBe(0)
  })

  test('that arrive after a dry run are not among its selected offsets', async () => {
    await failWebhook('late')
    const { selected: ranges } = await redrive('late.dlq', { dry_run: true })
    failing.set('/late', 400)
    await write('late', ['5'])
    await expect.poll(() => countsOf('late.dlq'), WAIT).toMatchObject({ pending: 5 })
    failing.delete('/late')
    await redrive('late.dlq', { ranges })
    await expectDelivered('late')
    expect(await countsOf('late.dlq')).toMatchObject({ pending: 1 })
  })

  test('are redelivered only for a client with the permissions of a redrive, and only if a broker wrote them', async () => {
    await failWebhook('guarded')
    const origin = { '__connect.errors.topic': 'guarded', 'webhook-endpoint': 'guarded' }
    await write('guarded.dlq', ['"forged"'], origin)
    const connection = await (await api.kafka('alice')).anyConnection()
    connection.setVersions(new Map(PRIVATE_APIS.map(({ apiKey }) => [apiKey, { min: 0, max: 0 }])))
    const letters = [0, 4].map((offset) => ({ offset, sourceOffset: 0 }))
    const request = () =>
      connection.request('RedriveDeadLetters', {
        name: 'guarded',
        topic: 'guarded',
        deadLetterTopic: 'guarded.dlq',
        letters,
      })
    for (const [operation, type, name, error] of [
      ['write', 'transactional-id', 'guarded.dlq.redrive', 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'],
      ['read', 'topic', 'guarded.dlq', 'TOPIC_AUTHORIZATION_FAILED'],
      ['write', 'topic', 'guarded', 'TOPIC_AUTHORIZATION_FAILED'],
    ] as const) {
      await expect.poll(request, WAIT).toMatchObject({ errorCode: ERROR_CODES[error] })
      await call('POST', 'access/rules', { rules: [{ principal: 'User:alice', operation, type, name }] })
    }
    await expect.poll(request, WAIT).toMatchObject({ errorCode: 0, skipped: [4] })
    await attemptsOf('guarded', 'delivered', 1)
  })
})

describe("a share group's dead letter", () => {
  /** Has the group `name` reject the first of `VALUES`, accept the next two and keep the last one locked. */
  async function failShareGroup(name: string, configs = {}) {
    await createTopic(kafka, { name, partitions: 1, configs })
    await createTopic(kafka, {
      name: `dlq.${name}`,
      partitions: 1,
      configs: { 'errors.deadletterqueue.group.enable': 'true' },
    })
    const settings = {
      'errors.deadletterqueue.topic.name': `dlq.${name}`,
      'errors.deadletterqueue.copy.record.enable': 'true',
    }
    await alterConfigs(kafka, { kind: 'group', name }, new Map(Object.entries(settings)))
    await write(name, VALUES)
    const { consumer, records } = await acquireRecords(kafka, name, name, VALUES.length)
    await consumer.acknowledge(records.slice(0, 1), 'reject')
    await consumer.acknowledge(records.slice(1, 3), 'accept')
    await expect.poll(() => countsOf(`dlq.${name}`), WAIT).toMatchObject({ pending: 1 })
    const next = () => vi.waitUntil(async () => (await consumer.poll(50, 10)).filter(Boolean).at(0), WAIT)
    return { consumer, locked: records.slice(3), next }
  }

  test('is delivered again at its offset, once, while other records stay finished or locked', async () => {
    const { consumer, locked, next } = await failShareGroup('tasks', { 'counter.enable': 'true' })
    expect((await redrive('dlq.tasks')).sent).toEqual([
      { topic: 'tasks', reader: 'share group tasks', records: 1 },
    ])
    expect(await call('GET', 'groups/tasks')).toMatchObject({ lag: 2 })
    const again = await next()
    expect(again).toMatchObject({ offset: 0, deliveryCount: 1 })
    await consumer.acknowledge([again, ...locked], 'accept')
    await commitOffsets(kafka, 'dlq.tasks.redrive', [{ topic: 'dlq.tasks', partition: 0, offset: 0 }])
    await redrive('dlq.tasks')
    await write('tasks', ['5'])
    expect(await next()).toMatchObject({ offset: 4 })
    await consumer.close()
  })

  test('is appended after its record was deleted, if no other reader would get it', async () => {
    const { consumer, next } = await failShareGroup('alone')
    await deleteRecords('alone', 1)
    expect((await redrive('dlq.alone')).sent).toEqual([{ topic: 'alone', records: 1 }])
    expect(await next()).toMatchObject({ offset: 4, value: Buffer.from('1') })
    await consumer.close()
  })
})

test('a dead letter returns to a source topic with other readers only if the caller names that topic', async () => {
  for (const name of ['shared', 'shared.dlq'])
    await createTopic(kafka, { name, partitions: 1, configs: { 'counter.enable': `${name === 'shared'}` } })
  await call('PUT', 'webhooks/shared', { url: receiver.url, topics: ['shared'] })
  for (const group of ['connect-sink', 'audit'])
    await commitOffsets(kafka, group, [{ topic: 'shared', partition: 0, offset: 0 }])
  await write('shared.dlq', ['1'], {
    '__connect.errors.topic': 'shared',
    '__connect.errors.connector.name': 'sink',
  })
  const { sent, unread } = await redrive('shared.dlq', { include_unverified: true })
  expect(sent).toEqual([])
  expect(unread[0]!.reason).toContain('(the webhooks service, the counters service, group audit)')
  expect((await redrive('shared.dlq', { include_unverified: true, to: 'shared' })).sent).toEqual([
    { topic: 'shared', records: 1 },
  ])
})
