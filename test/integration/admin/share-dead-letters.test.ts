import { afterAll, beforeAll, expect, test } from 'vitest'
import type { DeadLetterPage } from '../../../sdk/javascript/src/client.ts'
import { uuidToString } from '../../../src/base/uuid.ts'
import { createTopic, deleteTopic, findTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import type { Cluster } from '../../../src/kafka-client/cluster.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'

let api: AdminApi
let kafka: Cluster
beforeAll(async () => {
  api = await AdminApi.start({ isSecured: true })
  kafka = await api.kafka()
})
afterAll(() => api.stop())

const JOB = { key: 'id', value: 'payload', headers: [{ key: 'trace', value: '7' }] }
const REDRIVEN = { key: 'redrive-count', value: '1' }
const produce = (topic: string, body: object) => api.call('POST', `/v1/topics/${topic}/records`, body)
const redrive = async (topic: string, body = {}) =>
  (await api.call('POST', `/v1/dead-letters/dlq.${topic}/redrive`, { include_unverified: true, ...body }))
    .body
const newest = async (topic: string, user?: string) =>
  (await api.call<DeadLetterPage>('GET', `/v1/dead-letters/${topic}/records`, undefined, user)).body
    .records[0]

/** Creates a topic with two jobs, and a dead letter for the first one as any writer could forge it. */
async function createLetter(topic: string, copy = {}, extraHeaders: object[] = []): Promise<void> {
  for (const name of [topic, `dlq.${topic}`]) await createTopic(kafka, { name, partitions: 1 })
  await produce(topic, [JOB, { value: 'next' }])
  const fields = {
    topic,
    partition: '0',
    offset: '0',
    'topic.id': uuidToString((await findTopic(kafka, topic)).id),
  }
  const headers = Object.entries(fields).map(([name, value]) => ({ key: `__dlq.errors.${name}`, value }))
  await produce(`dlq.${topic}`, { value: null, ...copy, headers: [...headers, ...extraHeaders] })
}

test('redrives the original record with its headers, once, and ignores a forged retry topic', async () => {
  await createLetter('jobs', {}, [{ key: 'retry.topic', value: 'jobs.retry' }])
  expect((await redrive('jobs')).sent).toEqual([{ topic: 'jobs', records: 1 }])
  expect((await redrive('jobs')).sent).toEqual([])
  await expect.poll(() => newest('jobs')).toMatchObject({ ...JOB, headers: [...JOB.headers, REDRIVEN] })
})

test('shows the original record only to a reader of its topic', async () => {
  await createLetter('salaries')
  const rules = [{ principal: 'User:alice', operation: 'read', type: 'topic', name: 'dlq.salaries' }]
  await api.call('POST', '/v1/access/rules', { rules })
  expect(await newest('dlq.salaries')).toMatchObject({ value: null, original: JOB })
  const denied = await newest('dlq.salaries', 'alice')
  expect(denied?.original_error).toBe('you may not read topic salaries')
  expect(JSON.stringify(denied)).not.toContain(JOB.value)
})

test('copies a record to another topic only if the caller names its source', async () => {
  await createLetter('secret')
  await createTopic(kafka, { name: 'public', partitions: 1 })
  expect(await redrive('secret', { to: 'public', copy_from: ['other'] })).toMatchObject({
    sent: [],
    unread: [{ reason: 'copying from topic secret is not confirmed', count: 1 }],
  })
  await redrive('secret', { to: 'public', copy_from: ['secret'] })
  await expect.poll(() => newest('public')).toMatchObject({ offset: 0, value: JOB.value })
})

test('sends the copy that the operator saw if the source has a different record', async () => {
  await createLetter('copied', { value: 'shown' })
  await redrive('copied')
  await expect.poll(() => newest('copied')).toMatchObject({ value: 'shown', headers: [REDRIVEN] })
})

test('keeps a dead letter pending if its record or topic is deleted, or the topic is created again', async () => {
  const expectSkipped = async (reason: string) =>
    expect(await redrive('gone')).toMatchObject({
      sent: [],
      unread: [{ reason: expect.stringContaining(reason) }],
    })
  await createLetter('gone')
  await api.call('POST', '/v1/topics/gone/delete-records', { before: 'offset', offset: 1 })
  await expectSkipped('was deleted from gone')
  await deleteTopic(kafka, 'gone')
  await expectSkipped('does not exist')
  await createTopic(kafka, { name: 'gone', partitions: 1 })
  await produce('gone', JOB)
  await expectSkipped('created again')
})
