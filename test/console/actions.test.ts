import { afterAll, beforeAll, expect, test } from 'vitest'
import type { Config, LeasedJobs } from '../../sdk/javascript/src/generated/paths.ts'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { passwordOf } from '../support/brokers/multi-auth-broker.ts'
import { checkCommandSyntax } from '../support/browser/check-command-syntax.ts'
import { type ConsolePage, useBrowser } from '../support/browser/console-page.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'

const WEBHOOK = { url: 'http://127.0.0.1:1/', topics: ['events'] }
const SCHEDULE = { pattern: '@yearly', target: { queue: 'jobs' } }
const open = useBrowser()
let api: AdminApi
beforeAll(async () => {
  const settings = { 'egress.allowed.networks': '127.0.0.0/8' }
  api = await AdminApi.start({ isSecured: true, services: BUILT_IN_SERVICES, settings })
  await api.call('PUT', '/v1/queues/jobs', {})
})
afterAll(() => api.stop())

const read = async (path: string) => (await api.call('GET', `/v1/${path}`)).body

async function openPage(path: string, user = 'admin'): Promise<ConsolePage> {
  const ui = await open(api.httpUrl, path)
  await ui.signIn(user, passwordOf(user))
  return ui
}

async function expectRejection(ui: ConsolePage, message: string | RegExp): Promise<void> {
  await ui.dialog.locator('[type=submit]').click()
  await ui.see(message, ui.dialog.getByRole('alert'))
}

async function openFullForm(ui: ConsolePage, button: string): Promise<void> {
  await ui.click(button)
  await ui.dialog.waitFor()
  for (const summary of await ui.dialog.locator('summary').all()) await summary.click()
}

test.each([
  '# nothing',
  'millrace topic',
  'millrace lock acquire a --owner --json --ttl=1s',
  'millrace topic create a --size 1',
  'millrace lock acquire a --ttl soon',
])('the check of shown commands rejects "%s"', (script) =>
  expect(checkCommandSyntax(script)).rejects.toThrow(),
)

test('a bulk change names the item that failed, and a retry does not repeat the finished items', async () => {
  for (const name of ['bulk-a', 'bulk-b', 'bulk-c']) await api.call('POST', '/v1/topics', { name })
  const ui = await openPage('topics?filter=bulk-')
  ui.allowFailures('network')
  await ui.page.route('**/v1/topics/bulk-b', (route) => route.abort(), { times: 1 })
  await ui.click('Delete topics', await ui.selectAll())
  await ui.fill({ 'Type 3 topics to confirm': '3 topics' })
  await expectRejection(ui, /2 of 3 succeeded.*bulk-b/)
  await api.call('POST', '/v1/topics', { name: 'bulk-a' })
  await ui.submit()
  expect(await read('topics?search=bulk-')).toMatchObject({ topics: [{ name: 'bulk-a' }] })
})

test('a bulk change needs the permission on every selected row', async () => {
  for (const [name, operation] of [
    ['team-a', 'delete'],
    ['team-b', 'read'],
  ]) {
    await api.call('POST', '/v1/topics', { name })
    await api.call('POST', '/v1/access/rules', {
      rules: [{ principal: 'User:alice', type: 'topic', name, operation }],
    })
  }
  const ui = await openPage('topics', 'alice')
  await (await ui.selectAll()).getByTitle('You need the delete permission on topic team-b').waitFor()
})

test('revokes several API keys and deletes several users', async () => {
  for (const name of ['temp-a', 'temp-b', 'kept']) {
    await api.call('POST', '/v1/users', { name, password: passwordOf(name) })
    await api.call('POST', '/v1/api-keys', { owner: name })
  }
  const ui = await openPage('access?tab=api-keys&filter=temp-')
  await ui.act('Revoke', { 'Type revoke to confirm': 'revoke' }, await ui.selectAll())
  expect(await read('api-keys')).toMatchObject({ keys: [{ owner: 'kept' }] })
  await ui.goto('access?filter=temp-')
  await ui.act('Delete users', { 'Type 2 users to confirm': '2 users' }, await ui.selectAll())
  await ui.see('Deleted temp-b')
  expect(await read('users?search=temp-')).toMatchObject({ users: [] })
})

test('runs, pauses and resumes several schedules', async () => {
  for (const id of ['many-a', 'many-b']) await api.call('PUT', `/v1/schedules/${id}`, SCHEDULE)
  const ui = await openPage('schedules?filter=many-')
  const selection = await ui.selectAll()
  for (const [button, state] of Object.entries({
    'Run now': { runs: 1 },
    Pause: { paused: true },
    Resume: { paused: false },
  })) {
    await ui.act(button, {}, selection)
    await expect
      .poll(() => read('schedules?prefix=many-'))
      .toMatchObject({ schedules: [{ state }, { state }] })
  }
})

test('resets several counters, and deletes one whose name is hard to type', async () => {
  await api.call('POST', '/v1/counters/web', [{ name: 'a\u00a0b' }, { name: 'c' }])
  const ui = await openPage('counters/web')
  await ui.act('Reset', { 'Type 2 counters to confirm': '2 counters' }, await ui.selectAll())
  await ui.fill({ 'Select c': false }, ui.page)
  await ui.act('Delete', { 'Type 1 counter to confirm': '1 counter' })
  expect(await read('counters/web')).toMatchObject({ counters: [{ name: 'c', value: '0' }] })
})

test('cancels several delayed records', async () => {
  await api.call('POST', '/v1/topics', { name: 'mail' })
  await api.call('POST', '/v1/topics', { name: 'mail.delay', configs: { 'delayed.target': 'mail' } })
  await api.call(
    'POST',
    '/v1/topics/mail.delay/records',
    ['first', 'second'].map((value) => ({ value, headers: { 'deliver-after': '1h' } })),
  )
  const ui = await openPage('delayed/mail.delay')
  await ui.row('second').waitFor()
  await ui.act('Cancel delivery', {}, await ui.selectAll())
  await ui.see('No records are waiting')
})

test('a rejected change succeeds in the same dialog once its cause is gone', async () => {
  const { token } = (await api.call('PUT', '/v1/locks/busy', { ttl_ms: 600_000 })).body
  const ui = await openPage('locks/busy')
  ui.allowFailures(409)
  await ui.click('Acquire lock')
  await ui.fill({ Lease: '1,5h' })
  await expectRejection(ui, '1,5h could mean 1.5h or 15h')
  await ui.fill({ Lease: '1h30m' })
  await expectRejection(ui, /held|busy/)
  await api.call('DELETE', `/v1/locks/busy?token=${token}`)
  await ui.submit()
  expect(await read('locks/busy')).toMatchObject({ holders: [{ ttl_ms: 5_400_000 }] })
})

test('a retry after a lost response does not apply the change twice', async () => {
  const ui = await openPage('counters/once')
  await ui.see('No counters yet')
  await ui.page.evaluate(`{
    const send = fetch
    fetch = async (request) => {
      const response = await send(request)
      if (!request.headers.has('idempotency-key')) return response
      fetch = send
      throw new Error('lost')
    }
  } undefined`)
  await ui.click('Add to counter')
  await ui.fill({ Name: 'sales' })
  await expectRejection(ui, 'not responding')
  await ui.submit()
  expect(await read('counters/once/sales')).toMatchObject({ value: '1' })
})

test('shows a new secret even if its dialog was closed during the request', async () => {
  await api.call('PUT', '/v1/webhooks/rotated', WEBHOOK)
  const ui = await openPage('webhooks/rotated?tab=settings-and-secrets')
  await ui.page.route('**/rotate', async (route) => {
    await ui.click('Cancel')
    await route.continue()
  })
  await ui.click('Rotate secret')
  await ui.click('Rotate secret', ui.dialog)
  await ui.see(/^whsec_/)
})

test('a user who may write to a queue can change its jobs, but cannot delete them or pause the queue', async () => {
  await api.call('PUT', '/v1/queues/writable', {})
  await api.call('POST', '/v1/queues/writable/jobs', { payload: 1 })
  const rule = { principal: 'User:alice', type: 'queue', name: 'writable' }
  await api.call('POST', '/v1/access/rules', {
    rules: ['read', 'write'].map((operation) => ({ ...rule, operation })),
  })
  const ui = await openPage('queues/writable', 'alice')
  await ui.page.getByTitle('You need the delete permission').getByText('Delete all').waitFor()
  await ui.page.getByTitle('You need the alter permission').getByText('Pause').waitFor()
  await ui.act('Cancel all')
  await ui.see('1 job changed')
})

test('does not round a 64-bit number in a webhook filter', async () => {
  await api.call('PUT', '/v1/webhooks/filtered', WEBHOOK)
  const ui = await openPage('webhooks/filtered')
  await openFullForm(ui, 'Edit')
  await ui.fill({ Conditions: '[{"path": "$.id", "in": [9007199254740993]}]' })
  await ui.submit()
  await ui.page.reload()
  await openFullForm(ui, 'Edit')
  expect(await ui.dialog.getByLabel('Conditions').inputValue()).toBe(
    '[{"path":"$.id","in":[9007199254740993]}]',
  )
})

test('neither an edit nor its command splits a value that contains a separator', async () => {
  await api.call('PUT', '/v1/webhooks/typed', { ...WEBHOOK, event_types: ['a, b'] })
  const ui = await openPage('webhooks/typed')
  expect(await ui.act('Edit')).toContain('a, b')
  await openFullForm(ui, 'Edit')
  await ui.fill({ 'Event types': 'a, b, c' })
  await expectRejection(ui, 'Event types: The saved value')
})

test('the CLI accepts the rarely used options of the forms', async () => {
  await api.call('POST', '/v1/topics', { name: 'failed' })
  const definitions = {
    'schedules/full': {
      pattern: '0 0 1 1 *',
      zone: 'UTC',
      dialect: 'unix',
      dst: 'skip',
      jitter_ms: 1_500,
      exclude: ['2090-01-01'],
      start: '2080-01-01T00:00:00Z',
      end: '2099-01-01T00:00:00Z',
      limit: 3,
      misfire: { policy: 'window', window_ms: 60_000, max: 2 },
      target: { topic: 'failed', key: '-b', value: '--json' },
    },
    'schedules/leased': {
      pattern: '@manually',
      target: {
        queue: 'jobs',
        payload: [1, { a: null }],
        name: 'bill',
        group: 'a',
        priority: 0,
        retry: { attempts: 2, delay_ms: 1_000 },
        timeout_ms: 5_000,
      },
      overlap: 'buffer_one',
      deadline_ms: 60_000,
    },
    'queues/full': {
      retry: { jitter: 0.1, stalls: 2 },
      timeout_ms: 30_000,
      concurrency: 8,
      group_concurrency: 2,
      rate_limit: { limit: 100, window: '1m', algorithm: 'token_bucket', burst: 5 },
      group_rate_limit: { limit: 10, window: '1s' },
    },
    'webhooks/full': {
      ...WEBHOOK,
      event_types: ['a'],
      mode: 'github',
      ordering: 'key',
      concurrency: 2,
      timeout_ms: 1_500,
      retry: { profile: 'short' },
      dead_letter: 'failed',
    },
    'limits/full': {
      algorithm: 'sliding_counter',
      limit: 9,
      window: '1h',
      parts: 6,
      rounding: 'conservative',
      keys: 50,
      shadow: true,
      events: 'failed',
      match: { a: '*' },
      replaces: ['other'],
    },
    'limits/leased': {
      algorithm: 'fixed_window',
      limit: 9,
      window: 'day',
      zone: 'UTC',
      mode: 'leased',
      sync: '1s',
    },
    'limits/slots': { algorithm: 'concurrency', limit: 1, lease: '5s' },
  }
  const ui = await openPage('locks')
  for (const [path, definition] of Object.entries(definitions)) {
    expect((await api.call('PUT', `/v1/${path}`, definition)).body).not.toHaveProperty('detail')
    await ui.goto(path)
    expect(await ui.act('Edit')).not.toContain('/dev/stdin')
    expect(await read(path)).toMatchObject(definition)
  }
})

test('retries only the failed jobs of one message', async () => {
  const errors = [
    'mailbox 1 is full',
    'mailbox 2 is full',
    'mailbox 3 is full',
    'card declined',
    'card declined',
  ]
  errors.push(...[...'ghijklmnop'].map((letter) => `unknown template ${letter}`))
  const post = async (path: string, body: object) =>
    (await api.call<LeasedJobs>('POST', `/v1/queues/-mail/${path}`, body)).body
  await api.call('PUT', '/v1/queues/-mail', { retry: { attempts: 1 } })
  await post('job-batches', { jobs: errors.map((payload) => ({ payload })) })
  const { jobs } = await post('take', { max_jobs: 100 })
  await post('reports', {
    reports: jobs.map(({ id, token, payload: error }) => ({
      id,
      token,
      action: 'fail',
      error,
      error_type: 'Error',
    })),
  })
  const ui = await openPage('queues/-mail')
  await ui.see('2 jobs with other messages')
  await ui.click('3', ui.page.locator('.error-message', { hasText: 'mailbox' }))
  await expect
    .poll(() => ui.page.getByRole('row').filter({ hasText: '"' }).count(), { timeout: 10_000 })
    .toBe(3)
  await ui.audit('job-errors')
  await ui.click('Retry these', ui.page.locator('.error-message', { hasText: '2 × card declined' }))
  await ui.see('This changes 2 jobs')
  await ui.see('card declined', ui.dialog)
  await ui.audit('job-errors-retry')
  expect(await ui.submit()).toMatch(/--error-fingerprint \w{8} -- -mail$/)
  await ui.see('2 jobs changed')
  expect((await read('queues/-mail/jobs?state=waiting'))['jobs']).toMatchObject(
    Array(2).fill({ payload: 'card declined' }),
  )
})

test('a change of retention says how many records it deletes, and needs a confirmation', async () => {
  await api.call('POST', '/v1/topics', { name: 'ledger', configs: { 'retention.ms': '-1' } })
  const timestamp = Date.now() - 10 * 86_400_000
  await api.call('POST', '/v1/topics/ledger/records', Array(100).fill({ value: 'v', timestamp }))
  const retention = async () =>
    ((await read('configs/topic/ledger'))['configs'] as Config[]).find(({ name }) => name === 'retention.ms')!
      .value
  const ui = await openPage('topics/ledger')
  await ui.click('Configuration')
  const row = ui.page.getByRole('row').filter({ has: ui.page.getByText('retention.ms', { exact: true }) })
  await ui.act('Edit', { Value: '30D' }, row)
  expect(await retention()).toBe('2592000000')

  await row.getByRole('button', { name: 'Reset' }).click()
  await expectRejection(ui, 'Confirm the deletion')
  await ui.see('resetting retention.ms deletes up to 100 records of topic ledger', ui.dialog)
  await ui.click('Cancel')

  await row.getByRole('button', { name: 'Edit' }).click()
  for (const value of ['40', '30']) {
    // The confirmation of one value does not apply to the next.
    await ui.fill({ Value: value })
    await expectRejection(ui, 'Confirm the deletion')
    await ui.see(`retention.ms=${value} (${value}ms) deletes up to 100 records`, ui.dialog)
    await ui.dialog.getByLabel('Delete these records').check()
  }
  expect(await retention()).toBe('2592000000')
  await ui.dialog.locator('[type=submit]').click()
  await ui.see('Config saved')
  // The notice of the first change can still be visible.
  await expect.poll(retention, { timeout: 30_000 }).toBe('30')
})

test('says how many jobs a shorter retention deletes, and saves it only after a confirmation', async () => {
  await api.call('PUT', '/v1/queues/kept', {})
  await api.call('POST', '/v1/queues/kept/job-batches', { jobs: [{ payload: 1 }, { payload: 2 }] })
  await api.call('POST', '/v1/queues/kept/job-actions', { action: 'cancel' })
  const ui = await openPage('queues/kept')
  await ui.click('Edit')
  await ui.fill({ 'Keep completed jobs for': '1ms' })
  await expectRejection(ui, 'Confirm the deletion')
  await ui.see('deletes up to 2 cancelled jobs of queue kept', ui.dialog)
  expect(await read('queues/kept')).not.toHaveProperty('retention_ms')
  await ui.dialog.getByLabel('Delete these jobs').check()
  await ui.dialog.locator('[type=submit]').click()
  await ui.see('Queue saved')
  expect(await read('queues/kept')).toMatchObject({ retention_ms: 1 })
})
