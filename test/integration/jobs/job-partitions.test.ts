import { expect, it, onTestFinished } from 'vitest'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { openApiFetch } from '../../support/clients/openapi-fetch.ts'

/** Two queues for each of the four partitions. */
const QUEUES = [...'abcdefgh']
const PATIENCE = { timeout: 10_000 }
const checkedFetch = openApiFetch()

async function startBroker(overrides: Record<string, string> = {}) {
  const settings = { 'http.listener': '127.0.0.1:0', 'service.partitions': 'jobs:4', ...overrides }
  const broker = await MemoryBroker.start(settings, { services: [scheduler.clone(), jobService.clone()] })
  onTestFinished(() => broker.stop())
  const http = async (method: string, path: string, body?: object) => {
    const init = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    return JSON.parse(await (await checkedFetch(`${broker.httpUrl}/v1/${path}`, { method, ...init })).text())
  }
  const internalTopics = async (): Promise<string[]> => {
    const { partitions } = await http('GET', 'cluster/partitions?internal=true&prefix=__')
    return partitions.map(({ topic }: { topic: string }) => topic)
  }
  return { broker, http, internalTopics }
}

it('lists the queues of all partitions in order, and issues no job number twice', async () => {
  const { http, internalTopics } = await startBroker()
  const numbers = new Set<number>()
  for (const queue of QUEUES) {
    await http('PUT', `queues/${queue}`, {})
    numbers.add(Number.parseInt((await http('POST', `queues/${queue}/jobs`, { payload: 1 })).id, 10))
  }
  expect(numbers.size).toBe(QUEUES.length)
  const pages: string[] = []
  for (let cursor: string | null = ''; cursor !== null; ) {
    const page = await http('GET', `queues?limit=3&cursor=${cursor}`)
    pages.push(page.queues.map(({ name }: { name: string }) => name).join(''))
    cursor = page.next
  }
  expect(pages).toEqual(['abc', 'def', 'gh'])
  expect(await internalTopics()).toEqual(Array(4).fill('__millrace_jobs'))
})

it('creates no topic for jobs if schedules only write records', async () => {
  const { broker, http, internalTopics } = await startBroker()
  await broker.createTopic(await broker.connect(), 'ticks')
  await http('PUT', 'schedules/tick', { pattern: '@manually', target: { topic: 'ticks' } })
  await http('POST', 'schedules/tick/trigger')
  await expect.poll(internalTopics, PATIENCE).toEqual(['__millrace_scheduler', '__runs'])
})

it('passes each run to its own queue once, although another queue is paused', async () => {
  const { http } = await startBroker()
  for (const queue of QUEUES) {
    await http('PUT', `queues/${queue}`, {})
    await http('PUT', `schedules/${queue}`, { pattern: '@manually', target: { queue } })
  }
  const [paused, ...others] = QUEUES
  await http('POST', `queues/${paused}/pause`)
  for (const id of QUEUES) await http('POST', `schedules/${id}/trigger`)
  for (const queue of others) {
    const { jobs } = await http('POST', `queues/${queue}/take`, { wait_ms: 10_000, max_jobs: 10 })
    expect(jobs).toMatchObject([{ schedule_id: queue }])
    await http('POST', `queues/${queue}/reports`, {
      reports: [{ id: jobs[0].id, token: jobs[0].token, action: 'complete' }],
    })
  }
  await expect
    .poll(async () => (await http('GET', 'runs')).runs.map(({ state }: { state: string }) => state), PATIENCE)
    .toEqual(['available', ...others.map(() => 'completed')])
})

it('rejects a record that a client writes to the topic of run messages', async () => {
  const { http, internalTopics } = await startBroker()
  await http('PUT', 'queues/a', {})
  await http('PUT', 'schedules/a', { pattern: '@manually', target: { queue: 'a' } })
  await http('POST', 'schedules/a/trigger')
  await expect.poll(internalTopics, PATIENCE).toContain('__run_messages')
  const response = await http('POST', 'topics/__run_messages/records', { key: 'a', value: '{}' })
  expect(JSON.stringify(response)).toMatch(/internal|invalid.topic/i)
})

it('deletes processed run messages at a size limit, and keeps their runs', async () => {
  const { broker, http, internalTopics } = await startBroker({ 'log.retention.check.interval.ms': '50' })
  await http('PUT', 'queues/a', {})
  await http('PUT', 'schedules/a', { pattern: '@manually', target: { queue: 'a', payload: 'kept' } })
  await http('POST', 'schedules/a/trigger')
  await expect.poll(internalTopics, PATIENCE).toContain('__run_messages')
  const client = await broker.connect()
  const configs = [{ name: 'retention.bytes', value: '0', configOperation: 0 }]
  const resources = [{ resourceType: 2, resourceName: '__run_messages', configs }]
  const { responses } = await client.call('IncrementalAlterConfigs', 1, { resources, validateOnly: false })
  expect(responses[0]!.errorCode).toBe(0)
  await expect
    .poll(async () => JSON.stringify(await http('GET', 'topics/__run_messages')), PATIENCE)
    .toMatch(/"start_offset":[1-9]/)
  await broker.restart()
  expect((await http('POST', 'queues/a/take', { wait_ms: 10_000, max_jobs: 10 })).jobs).toMatchObject([
    { payload: 'kept' },
  ])
})
