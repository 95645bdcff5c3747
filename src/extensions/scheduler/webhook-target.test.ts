import { afterAll, beforeAll, expect, it } from 'vitest'
import { WebhookRig } from '../../../test/support/webhook-rig.ts'
import type { Problem } from '../../http-client/generated/paths.ts'

let rig: WebhookRig
beforeAll(async () => {
  rig = await WebhookRig.start('orders')
})
afterAll(() => rig.stop())

const schedule = (target: object) => ({ pattern: '@manually', target })
const trigger = async (id: string) =>
  (await rig.ask<{ run_id: string }>('POST', `/v1/schedules/${id}/trigger`)).body.run_id

it('a schedule calls one webhook, whatever that filters, under the id of the run', async () => {
  const { url } = rig.receiver
  const topics = ['orders']
  await rig.ask('PUT', '/called', {
    url: `${url}/called`,
    topics,
    filter: [{ header: 'region', in: ['eu'] }],
    projection: { id: '$.id' },
  })
  await rig.ask('PUT', '/other', { url: `${url}/other`, topics, body: 'as_is' })
  const target = { webhook: 'called', value: '{"report":"daily"}', headers: { 'event-type': 'report.due' } }
  expect((await rig.ask('PUT', '/v1/schedules/report', schedule(target))).status).toBe(201)
  // Of the first the topic is made.
  const runs = [await trigger('report'), await trigger('report')]
  const calls = await rig.receiver.at('/called', 2)
  expect(calls.map(({ headers }) => headers['webhook-id'])).toEqual(
    runs.map((run) => run.replaceAll('.', '~')),
  )
  expect(calls.map(({ body }) => body)).toEqual([target.value, target.value])
  await rig.produce('orders', 'for all')
  expect(await rig.receiver.at('/other', 1)).toMatchObject([{ body: 'for all' }])
  const told = await rig.attempts('called', 2)
  expect(told).toMatchObject([{ topic: '__webhook_calls' }, { topic: '__webhook_calls' }])
})

it('a webhook that is made anew gets none of the calls of its former one', async () => {
  const webhook = { url: `${rig.receiver.url}/anew`, topics: ['orders'], body: 'as_is' }
  await rig.ask('PUT', '/v1/schedules/anew', schedule({ webhook: 'anew', value: 'early' }))
  await trigger('anew')
  await rig.ask('PUT', '/anew', webhook)
  await rig.ask('PUT', '/v1/schedules/anew', schedule({ webhook: 'anew', value: 'late' }))
  await trigger('anew')
  expect(await rig.receiver.at('/anew', 1)).toMatchObject([{ body: 'late' }])
})

it.each([
  [{ webhook: 'called', topic: 'orders' }, 'target must have exactly one of topic, webhook and worker'],
  [{ webhook: 'called', lease_ms: 5_000 }, 'target.lease_ms requires a topic target'],
  [{ topic: '__webhook_calls' }, 'topic __webhook_calls is internal'],
])('a target that can not be is refused with what to do: %j', async (target, detail) => {
  const { status, body } = await rig.ask<Problem>('PUT', '/v1/schedules/wrong', schedule(target))
  expect(status).toBeGreaterThanOrEqual(400)
  expect(body.detail).toContain(detail)
})
