import { expect, onTestFinished, test } from 'vitest'
import type { EnqueuedJob, LeasedJobs, Queue } from '../../sdk/javascript/src/generated/paths.ts'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { jobService } from '../../src/extensions/jobs/service.ts'
import { scheduler } from '../../src/extensions/scheduler/service.ts'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { runShownCommand } from '../support/browser/run-shown-command.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const open = useBrowser()

test('creates a queue, follows a job through a failure and a retry, cancels jobs and deletes the queue', async () => {
  const api = await AdminApi.start({ services: [scheduler, jobService] })
  onTestFinished(() => api.stop())
  async function work(report: object): Promise<void> {
    const { id, token } = (await api.call<LeasedJobs>('POST', '/v1/queues/emails/take', {})).body.jobs[0]!
    await api.call('POST', '/v1/queues/emails/reports', { reports: [{ id, token, ...report }] })
  }
  const ui = await open(api.httpUrl, 'queues')
  await ui.see('No queues yet')
  await ui.click('Create queue')
  await ui.fill({ Name: 'emails', Attempts: '1' })
  await ui.audit('queue-create')
  await ui.submit()
  await ui.act('Edit', {
    'Keep completed jobs for': '2h',
    'Number of failed jobs to keep': '50',
    'Rate limit': '100',
    'Rate limit window': '1s',
  })
  const settings = {
    retry: { attempts: 1 },
    retention_ms: 7_200_000,
    failed_retention_jobs: 50,
    rate_limit: { limit: 100, window: '1s' },
  }
  expect((await api.call('GET', '/v1/queues/emails')).body).toMatchObject(settings)

  const command = await ui.act('Enqueue job', { Payload: '{"user":9007199254740993,"result":[1.0,{}]}' })
  await ui.see('9007199254740993', ui.page.getByRole('region', { name: 'Payload' }))
  await work({ action: 'fail', error: `mailbox full ${MARKUP}` })
  await ui.see('mailbox full')
  await ui.audit('job-failed')
  await ui.act('Retry job')
  await work({ action: 'complete', result: { status: 'delivered' } })
  await ui.see('delivered', ui.page.getByRole('region', { name: 'Result' }))

  await runShownCommand(api.brokers[0]!, command)
  await ui.click('emails')
  await ui.see('Jobs are waiting for a worker')
  await ui.see('{"user":9007199254740993,"result":[1.0,{}]}', ui.page.getByRole('table'))
  await ui.act('Pause')
  await ui.see('The queue is paused')
  await ui.act('Resume')
  await ui.see('Jobs are waiting for a worker')
  await ui.act('Cancel 1 job', {}, await ui.selectAll())
  await ui.see('Cancelled', ui.page.getByRole('table'))
  await ui.click('Job queues')
  await ui.audit('queues')
  await ui.act('Delete', { 'Type emails to confirm': 'emails' }, await ui.selectAll())
  await ui.see('No queues yet')
})

const TRACE_ID = '0af7651916cd43dd8448eb211c80319c'
const FETCH_FAILURE = {
  error: 'TypeError: fetch failed',
  error_type: 'TypeError',
  error_cause: 'Error: connect ECONNREFUSED 10.0.0.7:443',
  error_stack: `TypeError: fetch failed\n    at sendEmail (/app/mailer.js:12:9)\n    at ${MARKUP}`,
  progress: 40,
  log: 'rendered the template',
}

/** Starts a broker whose queue `emails` has one failed job for each report. */
async function startWithFailures(failures: readonly object[]) {
  const api = await AdminApi.start({ services: BUILT_IN_SERVICES })
  onTestFinished(() => api.stop())
  const post = async <Body>(path: string, body: object) =>
    (await api.call<Body>('POST', `/v1/queues/emails/${path}`, body)).body
  await api.call('PUT', '/v1/queues/emails', { retry: { attempts: 1 } })
  const traceparent = `00-${TRACE_ID}-b7ad6b7169203331-01`
  await post('job-batches', {
    jobs: failures.map((_, index) => ({
      payload: { to: `user${index}@example.com` },
      group: 'acme',
      traceparent,
    })),
  })
  const { jobs } = await post<LeasedJobs>('take', { owner: 'mailer-1', max_jobs: 1_000, lease_ms: 600_000 })
  await post('reports', {
    reports: jobs.map(({ id, token }, index) => ({ id, token, action: 'fail', ...failures[index] })),
  })
  const counts = async () => (await api.call<Queue>('GET', '/v1/queues/emails')).body.counts
  return { api, post, counts, ids: jobs.map(({ id }) => id) }
}

test('leads from the overview to the cause of 600 failed jobs, and retries them although a response is lost', async () => {
  const { api, counts } = await startWithFailures([
    ...Array(400).fill(FETCH_FAILURE),
    ...Array(200).fill({ ...FETCH_FAILURE, error: 'TypeError: Cannot read properties of undefined' }),
  ])
  const ui = await open(api.httpUrl)
  await ui.see('600 failed jobs', ui.row('emails'))
  await ui.click('emails')
  await ui.see('600', ui.row('TypeError'))
  await ui.see('200 × TypeError: Cannot read properties of undefined')
  await ui.click('TypeError: fetch failed')
  for (const text of [
    'ECONNREFUSED',
    'mailer.js:12',
    'rendered the template',
    'mailer-1',
    '40%',
    'acme',
    TRACE_ID,
  ])
    await ui.see(text)
  await ui.audit('job-attempts')

  await ui.click('emails')
  let requestCount = 0
  ui.allowFailures('network')
  await ui.page.route('**/job-actions', async (route) => {
    if (route.request().postDataJSON().dry_run) return route.continue()
    if (++requestCount === 1) return route.fetch().then(() => route.abort())
    if (requestCount === 3) await ui.see('500 jobs changed so far')
    await route.continue()
  })
  await ui.click('TypeError')
  await ui.see('Error type: TypeError')
  await ui.click('Retry all')
  await ui.see('This changes 600 jobs')
  await ui.submit()
  await ui.see('600 jobs changed')
  expect(requestCount).toBe(3)
  expect(await counts()).toMatchObject({ failed: 0, waiting: 600 })

  ui.allowFailures(503)
  await ui.page.route(/only=failing/, (route) =>
    route.request().url().includes('/queues')
      ? route.fulfill({ status: 503, json: { title: 'Unavailable' } })
      : route.continue(),
  )
  await ui.goto('')
  await ui.see('Unavailable')
  expect(await ui.page.getByText('Nothing is failing').count()).toBe(0)
})

test('lists the queues with the most failed jobs first, and updates search results while jobs wait', async () => {
  const { api, post, ids } = await startWithFailures([FETCH_FAILURE, FETCH_FAILURE])
  for (const name of ['a', 'b', 'c', 'd']) {
    const path = `/v1/queues/${name}`
    await api.call('PUT', path, { retry: { attempts: 1 } })
    await api.call('POST', `${path}/jobs`, { payload: null })
    const { id, token } = (await api.call<LeasedJobs>('POST', `${path}/take`, {})).body.jobs[0]!
    await api.call('POST', `${path}/reports`, { reports: [{ id, token, action: 'fail' }] })
  }
  const ui = await open(api.httpUrl)
  await ui.see('Only 4 of each kind are shown')
  const links = ui.page.getByRole('table', { name: 'Failures' }).getByRole('link')
  expect(await links.allInnerTexts()).toEqual(['emails', 'a', 'b', 'c'])

  await post(`jobs/${ids[0]}/retry`, {})
  await ui.goto('queues/emails?search=user0')
  await ui.see('Waiting', ui.row(ids[0]!))
  await post(`jobs/${ids[0]}/cancel`, {})
  await ui.see('Cancelled', ui.row(ids[0]!))
})

test('finds jobs by error type, text, ID and time, and changes only those that match', async () => {
  const { api, post, counts, ids } = await startWithFailures([
    FETCH_FAILURE,
    FETCH_FAILURE,
    { error: MARKUP },
  ])
  const delayed = await post<EnqueuedJob>('jobs', { payload: 'digest', delay_ms: 3_600_000 })
  const blocked = await post<EnqueuedJob>('jobs', { payload: 'report', depends_on: [delayed.id] })
  const ui = await open(api.httpUrl, 'queues/emails')
  const expectJobs = (...expected: string[]) =>
    expect
      .poll(() => ui.page.getByRole('table', { name: 'Jobs' }).getByRole('link').allInnerTexts(), {
        timeout: 30_000,
      })
      .toEqual(expected)
  await expectJobs(blocked.id, delayed.id, ...ids.toReversed())
  await ui.audit('queue')
  await ui.click('(no type)')
  await expectJobs(ids[2]!)
  await runShownCommand(api.brokers[0]!, await ui.act('Retry all'))
  await ui.click('Done')
  expect(await counts()).toMatchObject({ failed: 2, waiting: 1 })

  await ui.goto('queues/emails')
  const emptyPage = { jobs: [], next: '0-99999999999999' }
  await ui.page.route(/search=USER1/, (route) => route.fulfill({ json: emptyPage }), { times: 1 })
  await ui.fill({ Search: 'USER1' }, ui.page)
  await expectJobs(ids[1]!)
  await ui.fill({ Search: ids[0]! }, ui.page)
  await expectJobs(ids[0]!)
  await ui.act('Delete all', { 'Type emails to confirm': 'emails' })
  await ui.click('Done')
  await ui.fill({ Search: '', 'Enqueued until (local time)': '2001-01-01T00:00' }, ui.page)
  await ui.see('No matching jobs')

  await ui.goto(`queues/emails/${blocked.id}`)
  await ui.click(delayed.id)
  await ui.see('"digest"')
  await ui.act('Run job now')
  expect(await counts()).toMatchObject({ failed: 1, waiting: 2, delayed: 0, blocked: 1 })
  // A poll can arrive between the deletion and the navigation.
  ui.allowFailures(404)
  await ui.act('Delete job')
  await ui.see('DependencyFailed')
})

test('shows the history and workers of a queue, and leads to the jobs without a handler', async () => {
  const { api, post } = await startWithFailures([FETCH_FAILURE])
  await post('jobs', { name: 'welcome', payload: 1 })
  const ui = await open(api.httpUrl, 'queues/emails')
  await ui.see(/Enqueued \d/, ui.page.getByRole('figure', { name: 'Throughput' }))
  await ui.act('Enqueue job', { Name: MARKUP })
  await post('take', { owner: 'mailer-2', names: ['welcome'], lease_ms: 600_000 })
  await ui.see("No worker has a handler for this job's name")
  await ui.click('emails')
  await ui.click('Workers')
  await ui.see(MARKUP, ui.row('mailer-2'))
  await ui.audit('queue-workers')
  await ui.click('their names')
  await ui.see('No handler', ui.row(MARKUP))
  await ui.audit('queue-names')
  await ui.click(MARKUP)
  await ui.see('No errors')
  await ui.act('Cancel all')
  await ui.see('1 job changed')
})

test('marks a name that only some workers handle', async () => {
  const { api, post } = await startWithFailures([FETCH_FAILURE])
  for (const name of ['welcome', 'refund', 'refund']) await post('jobs', { name, payload: 1 })
  await post('take', { owner: 'old', names: ['welcome'], lease_ms: 600_000 })
  await post('take', { owner: 'new', names: ['welcome', 'refund'], lease_ms: 600_000 })
  const ui = await open(api.httpUrl, 'queues/emails?tab=names')
  await ui.see('Only some workers', ui.row('refund'))
})

test('cancels a job by its deduplication ID, and retries it only from the cancelled jobs', async () => {
  const { api, post, counts } = await startWithFailures([FETCH_FAILURE, FETCH_FAILURE])
  for (const id of ['trial:acme', 'trial:zenith']) await post('jobs', { payload: 1, deduplication_id: id })
  const ui = await open(api.httpUrl, null)
  for (const [query, button, count, after] of [
    ['deduplication_id=trial:acme', 'Cancel all', 1, { cancelled: 1, failed: 2 }],
    ['', 'Retry all', 2, { cancelled: 1, failed: 0 }],
    ['state=cancelled', 'Retry all', 1, { cancelled: 0, waiting: 4 }],
  ] as const) {
    await ui.goto(`queues/emails?${query}`)
    await ui.click(button)
    await ui.see(`This changes ${count} job`)
    await ui.submit()
    await ui.click('Done')
    expect(await counts()).toMatchObject(after)
  }
})

test('links a job to its schedule', async () => {
  const { api, post } = await startWithFailures([FETCH_FAILURE])
  await api.call('PUT', '/v1/schedules/digest', { pattern: '@manually', target: { queue: 'emails' } })
  await api.call('POST', '/v1/schedules/digest/trigger')
  const { jobs } = await post<LeasedJobs>('take', { wait_ms: 10_000 })
  const ui = await open(api.httpUrl, `queues/emails/${jobs[0]!.id}`)
  await ui.click('digest')
  await ui.page.getByRole('heading', { name: 'digest' }).waitFor()
})

test('deletes only the jobs that it has counted, and warns about the schedules of a queue', async () => {
  const api = await AdminApi.start({ services: [scheduler, jobService] })
  onTestFinished(() => api.stop())
  const add = (length: number) =>
    api.call('POST', '/v1/queues/emails/job-batches', { jobs: Array(length).fill({ payload: 1 }) })
  await api.call('PUT', '/v1/queues/emails', {})
  await api.call('PUT', '/v1/schedules/digest', { pattern: '@yearly', target: { queue: 'emails' } })
  await add(5)
  const ui = await open(api.httpUrl, 'queues/emails')
  await ui.click('Delete all')
  await ui.see('This changes 5 jobs')
  await add(40)
  await ui.dialog.getByRole('textbox').fill('emails')
  await ui.submit()
  await ui.see('5 jobs changed')
  expect((await api.call<Queue>('GET', '/v1/queues/emails')).body.counts.waiting).toBe(40)
  await ui.page.reload()
  await ui.page.getByRole('button', { name: 'Delete', exact: true }).first().click()
  await ui.see('These schedules will be blocked')
  await ui.see('digest', ui.dialog)
})
