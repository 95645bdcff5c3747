import { afterAll, beforeAll, expect, test } from 'vitest'
import type {
  CronPreview,
  LeasedJobs,
  SchedulePage,
  WebhookPage,
} from '../../../sdk/javascript/src/client.ts'
import { WebhookFixture } from '../../support/fixtures/webhook-fixture.ts'

let fixture: WebhookFixture
beforeAll(async () => {
  fixture = await WebhookFixture.start('orders')
})
afterAll(() => fixture.stop())

test('lists failing and disabled webhooks, but not healthy or paused ones', async () => {
  fixture.receiver.respond = ({ path }) => ({ status: Number(path.slice(1)) })
  for (const [id, status] of Object.entries({ fine: 200, gone: 410, sick: 500 }))
    await fixture.request('PUT', `/${id}`, { url: `${fixture.receiver.url}/${status}`, topics: ['orders'] })
  await fixture.produce('orders', '{}')
  const failing = async () =>
    (await fixture.request<WebhookPage>('GET', '?only=failing')).body.webhooks.map(({ id }) => id)
  await expect.poll(failing, { timeout: 20_000 }).toEqual(['gone', 'sick'])
  await fixture.request('POST', '/sick/pause')
  expect(await failing()).toEqual(['gone'])
})

test('finds failing and linked schedules among more than one scan covers', async () => {
  const definition = { pattern: '@manually', target: { queue: 'etl', retry: { attempts: 1 } } }
  await fixture.request('PUT', '/v1/queues/etl', {})
  for (let batch = 0; batch < 6; batch++) {
    const schedules = Array.from({ length: 200 }, (_, index) => ({ id: `m${batch}-${index}`, ...definition }))
    await fixture.request('POST', '/v1/schedules', { schedules })
  }
  await fixture.request('PUT', '/v1/schedules/a', definition)
  await fixture.request('PUT', '/v1/schedules/z', { ...definition, depends_on: { all: [{ id: 'a' }] } })
  const list = async (query: string) =>
    (await fixture.request<SchedulePage>('GET', `/v1/schedules?${query}`)).body
  async function run(action: string, fields = {}): Promise<void> {
    await fixture.request('POST', '/v1/schedules/z/trigger')
    const { id, token } = (
      await fixture.request<LeasedJobs>('POST', '/v1/queues/etl/take', { wait_ms: 10_000 })
    ).body.jobs[0]!
    await fixture.request('POST', '/v1/queues/etl/reports', { reports: [{ id, token, action, ...fields }] })
  }
  expect(await list('only=linked')).toMatchObject({ schedules: [{ id: 'a' }, { id: 'z' }], next: null })
  expect(await list('only=linked&limit=1')).toMatchObject({ schedules: [{ id: 'a' }], next: 'a' })
  await run('fail', { error: 'timeout' })
  await expect
    .poll(async () => (await list('only=failing')).schedules, { timeout: 20_000 })
    .toMatchObject([{ id: 'z', state: { last_run: { error: 'timeout' } } }])
  await run('complete')
  await expect.poll(() => list('only=failing'), { timeout: 20_000 }).toEqual({ schedules: [], next: null })
})

test('previews an unsaved pattern, or returns why it is invalid', async () => {
  const preview = async (query: Record<string, string>) =>
    (await fixture.request<CronPreview>('GET', `/v1/cron/preview?${new URLSearchParams(query)}`)).body
  const range = { start: '2100-01-01T00:00:00Z', end: '2100-01-04T00:00:00Z' }
  expect(
    await preview({ pattern: '0 12 * * *', zone: 'Asia/Tokyo', exclude: '2100-01-01\n2100-01-03', ...range }),
  ).toEqual({ times: ['2100-01-02T03:00:00.000Z'], local_times: ['2100-01-02T12:00:00+09:00'], error: null })
  expect(await preview({ pattern: '@daily', zone: 'Berlin' })).toEqual({
    times: [],
    local_times: [],
    error: expect.stringContaining('Europe/Berlin'),
  })
})
