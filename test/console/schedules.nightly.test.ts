import { expect, onTestFinished, test } from 'vitest'
import { createClient, type NewSchedule } from '../../sdk/javascript/src/client.ts'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { runShownCommand } from '../support/browser/run-shown-command.ts'
import { WebhookFixture } from '../support/fixtures/webhook-fixture.ts'

const open = useBrowser()

async function start() {
  const fixture = await WebhookFixture.start('jobs')
  onTestFinished(() => fixture.stop())
  const api = createClient(fixture.broker.httpUrl)
  return {
    fixture,
    api,
    ui: await open(fixture.broker.httpUrl, 'schedules'),
    put: (id: string, settings: Partial<NewSchedule>) =>
      api.PUT('/v1/schedules/{id}', {
        params: { path: { id } },
        body: { pattern: '@manually', target: { topic: 'jobs' }, ...settings },
      }),
    read: async (id: string) => (await api.GET('/v1/schedules/{id}', { params: { path: { id } } })).data,
    cli: (command: string) => runShownCommand(fixture.broker, command),
  }
}

test('previews a pattern in its time zone, creates the schedule and its topic, and shows it run', async () => {
  const { ui, read, cli } = await start()
  // The first request reports that the topic is missing.
  ui.allowFailures(409)
  await ui.see('No schedules yet')
  await ui.click('Create schedule')
  await ui.fill({
    Name: 'tick',
    Topic: 'ticks',
    When: 'Weekdays at 09:00',
    'Time zone': 'Asia/Kolkata',
    Hour: '25',
  })
  await ui.see(/hour/, ui.dialog.locator('.notice'))
  await ui.fill({ Hour: '17' })
  await ui.see(/Mon.* 17:00:00 UTC\+05:30/)
  await ui.audit('schedule-create')
  await ui.fill({ Pattern: '@every 1s' })
  const command = await ui.submit()
  await ui.see('Completed')
  await cli(command)
  await ui.audit('schedule')
  await ui.act('Pause')
  expect((await read('tick')).state.paused).toBe(true)
  await ui.act('Resume')
  expect((await read('tick')).state.paused).toBe(false)
  // A poll can arrive between the deletion and the navigation.
  ui.allowFailures(404)
  await ui.act('Delete', { 'Type tick to confirm': 'tick' })
  await ui.see('No schedules yet')
})

test('changes the target in an edit, keeps the other settings, and backfills', async () => {
  const { fixture, api, ui, put, read, cli } = await start()
  await api.PUT('/v1/queues/{queue}', { params: { path: { queue: 'reports' } }, body: {} })
  await fixture.request('PUT', '/shop', { url: `${fixture.receiver.url}/shop`, topics: ['jobs'] })
  const payload = { value: '{"id":9007199254740993}', headers: { note: `it's ${MARKUP}` } }
  const timing = { pattern: '0 0 1 1 *', start: '2020-01-01T01:00:00.5+01:00', jitter_ms: 1_234 }
  await put('report', {
    ...timing,
    target: { queue: 'reports', payload: 1, retry: { attempts: 5 } },
  })
  await ui.goto('schedules/report')
  await ui.click('Edit')
  await ui.dialog.locator('summary', { hasText: 'Payload' }).click()
  await ui.fill({
    'Each run': 'webhook',
    Webhook: 'shop',
    Value: payload.value,
    Headers: `note: ${payload.headers.note}`,
  })
  const command = await ui.submit()
  const expected = {
    id: 'report',
    ...timing,
    target: { webhook: 'shop', ...payload },
    state: expect.anything(),
  }
  expect(await read('report')).toEqual(expected)
  await put('report', {})
  await cli(command)
  expect(await read('report')).toEqual(expected)
  const backfill = await ui.act('Backfill', {
    'From (local time)': '2021-06-01T00:00',
    'Until (local time)': '2023-06-01T00:00',
  })
  await ui.see('2 runs queued')
  expect((await fixture.receiver.waitForRequests('/shop', 2))[1]!.body).toBe(payload.value)
  await cli(backfill)
})

test('explains a failed run, links its dependents, and deletes them in order', async () => {
  const { api, ui, put, read } = await start()
  await api.PUT('/v1/queues/{queue}', { params: { path: { queue: 'etl' } }, body: {} })
  await put('extract', { target: { queue: 'etl', retry: { attempts: 1 } } })
  await put('load', { depends_on: { all: [{ id: 'extract' }] } })
  await put('report', { depends_on: { all: [{ id: 'extract' }, { id: 'load' }] } })
  await ui.act('Create schedule', {
    Name: 'notify',
    Topic: 'jobs',
    When: 'any',
    'After any of': 'extract on failure',
  })
  expect((await read('notify')).depends_on).toEqual({ any: [{ id: 'extract', on: 'failure' }] })
  await ui.page.getByRole('link', { name: 'extract. Active' }).press('Enter')
  await ui.see('Enqueues in etl')
  ui.allowFailures(409)
  await ui.click('Edit')
  await ui.dialog.locator('summary', { hasText: 'Payload' }).click()
  await ui.fill({ 'Job queue': 'missing', Payload: '{"table":"orders"}' })
  await ui.click('Save')
  await ui.see(/queue.*missing/, ui.dialog.getByRole('alert'))
  await ui.fill({ 'Job queue': 'etl' })
  await ui.submit()
  await ui.see('{"table":"orders"}', ui.page.getByRole('region', { name: 'Settings' }))
  await ui.act('Run now')
  await ui.see('A run is waiting for a worker')
  const params = { path: { queue: 'etl' } }
  const { data } = await api.POST('/v1/queues/{queue}/take', {
    params,
    body: { owner: MARKUP, wait_ms: 10_000 },
  })
  const { id, token, payload } = data.jobs[0]!
  expect(payload).toEqual({ table: 'orders' })
  await api.POST('/v1/queues/{queue}/reports', {
    params,
    body: { reports: [{ id, token, action: 'fail', error: `database timeout ${MARKUP}` }] },
  })
  await ui.see('The last run failed')
  await ui.row(MARKUP).getByText('Failed').click()
  await ui.audit('schedule-failed')
  await ui.row(MARKUP).getByRole('link', { name: id }).click()
  await ui.page.getByRole('heading', { name: id }).waitFor()
  await ui.click('Schedules')
  await ui.see('Completed', ui.row('notify'))
  await ui.audit('schedules')
  await ui.page.getByLabel('Select all').check()
  await ui.act('Delete', { 'Type 4 schedules to confirm': '4 schedules' })
  await ui.see('No schedules yet')
})

test('lists a run that waits for a worker with its job name, and leads to the workers', async () => {
  const { api, ui, put } = await start()
  await api.PUT('/v1/queues/{queue}', { params: { path: { queue: 'mail' } }, body: {} })
  await put('digest', { pattern: '@every 1s', target: { queue: 'mail', name: 'send' } })
  await ui.see('Waiting for a worker', ui.row('Enqueues send in mail'))
  await ui.see(/^[1-9]\d*$/, ui.row('digest'))
  await ui.click('digest')
  await ui.page.locator('.notice').getByRole('link', { name: 'mail' }).click()
  await ui.see('No worker waits for a job or runs one')
})
