import { expect, onTestFinished, test } from 'vitest'
import type { LeasedJobs } from '../../sdk/javascript/src/generated/paths.ts'
import { scheduler } from '../../src/extensions/scheduler/service.ts'
import { MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { runShownCommand } from '../support/browser/run-shown-command.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const open = useBrowser()

test('creates a queue, follows a job through a failure and a retry, cancels jobs and deletes the queue', async () => {
  const api = await AdminApi.start({ services: [scheduler] })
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
  await ui.act('Edit', { 'Keep finished jobs for': '2h' })
  const settings = { retry: { attempts: 1 }, retention_ms: 7_200_000 }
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
  await ui.audit('queue')
  await ui.act('Cancel 1 job', {}, await ui.selectAll())
  await ui.see('Cancelled', ui.page.getByRole('table'))
  await ui.click('Job queues')
  await ui.audit('queues')
  await ui.act('Delete', { 'Type emails to confirm': 'emails' }, await ui.selectAll())
  await ui.see('No queues yet')
})
