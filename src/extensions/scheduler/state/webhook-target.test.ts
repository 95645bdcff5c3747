import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Problem } from '../../../../sdk/javascript/src/generated/paths.ts'
import { WebhookFixture } from '../../../../test/support/fixtures/webhook-fixture.ts'

let fixture: WebhookFixture
beforeAll(async () => {
  fixture = await WebhookFixture.start('orders')
})
afterAll(() => fixture.stop())

const schedule = (target: object) => ({ pattern: '@manually', target })
const trigger = async (id: string) =>
  (await fixture.request<{ run_id: string }>('POST', `/v1/schedules/${id}/trigger`)).body.run_id

it('a schedule calls only its target webhook, bypassing filters and using the run ID as message ID', async () => {
  const { url } = fixture.receiver
  const topics = ['orders']
  await fixture.request('PUT', '/called', {
    url: `${url}/called`,
    topics,
    filter: [{ header: 'region', in: ['eu'] }],
    projection: { id: '$.id' },
  })
  await fixture.request('PUT', '/other', { url: `${url}/other`, topics, body: 'as_is' })
  const target = { webhook: 'called', value: '{"report":"daily"}', headers: { 'event-type': 'report.due' } }
  expect((await fixture.request('PUT', '/v1/schedules/report', schedule(target))).status).toBe(201)
  // The first run creates the `__webhook_calls` topic.
  const runs = [await trigger('report'), await trigger('report')]
  const calls = await fixture.receiver.waitForRequests('/called', 2)
  expect(calls.map(({ headers }) => headers['webhook-id'])).toEqual(
    runs.map((run) => run.replaceAll('.', '~')),
  )
  expect(calls.map(({ body }) => body)).toEqual([target.value, target.value])
  await fixture.produce('orders', 'for all')
  expect(await fixture.receiver.waitForRequests('/other', 1)).toMatchObject([{ body: 'for all' }])
  const attempts = await fixture.attempts('called', 2)
  expect(attempts).toMatchObject([{ topic: '__webhook_calls' }, { topic: '__webhook_calls' }])
})

it('a new webhook does not receive calls that predate it', async () => {
  const webhook = { url: `${fixture.receiver.url}/anew`, topics: ['orders'], body: 'as_is' }
  await fixture.request('PUT', '/anew', { ...webhook, url: `${fixture.receiver.url}/before` })
  await fixture.request('PUT', '/v1/schedules/anew', schedule({ webhook: 'anew', value: 'early' }))
  await trigger('anew')
  await fixture.receiver.waitForRequests('/before', 1)
  await fixture.request('DELETE', '/anew')
  await fixture.request('PUT', '/anew', webhook)
  await fixture.request('PUT', '/v1/schedules/anew', schedule({ webhook: 'anew', value: 'late' }))
  await trigger('anew')
  expect(await fixture.receiver.waitForRequests('/anew', 1)).toMatchObject([{ body: 'late' }])
})

it.each([
  [{ webhook: 'called', topic: 'orders' }, 'target must have exactly one of topic, webhook and queue'],
  [{ webhook: 'misspelled' }, 'target webhook misspelled does not exist'],
  [{ topic: '__webhook_calls' }, 'topic __webhook_calls is internal'],
])('rejects an invalid target: %j', async (target, detail) => {
  const { status, body } = await fixture.request<Problem>('PUT', '/v1/schedules/wrong', schedule(target))
  expect(status).toBeGreaterThanOrEqual(400)
  expect(body.detail).toContain(detail)
})
