import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { RunPage } from '../../../../sdk/javascript/src/generated/paths.ts'
import { Scrape } from '../../../../test/support/clients/metrics-scrape.ts'
import { WebhookFixture } from '../../../../test/support/fixtures/webhook-fixture.ts'
import { SchedulerMachine } from '../state/scheduler-machine.ts'

let fixture: WebhookFixture
beforeAll(async () => {
  fixture = await WebhookFixture.start('jobs')
})
afterAll(() => fixture.stop())

const request = (method: string, path: string, body?: unknown, headers?: Record<string, string>) =>
  fixture.request<Record<string, unknown>>(method, `/v1/schedules${path}`, body, headers)

const YEARLY = { pattern: '0 9 1 1 *', zone: 'Europe/Berlin', target: { topic: 'jobs', value: 'hello' } }
const STATE = { paused: false, last: null, runs: 0, missed: 0, blocked_reason: null, backfill: null }

describe('schedule HTTP API', () => {
  it('creates, reads, updates and deletes a schedule', async () => {
    const created = await request('PUT', '/report', YEARLY)
    expect(created).toMatchObject({ status: 201, body: { id: 'report', ...YEARLY, state: STATE } })
    const fetched = await request('GET', '/report')
    expect(fetched).toEqual({ ...created, status: 200 })
    expect((await request('GET', '/report', undefined, { 'if-none-match': created.etag! })).status).toBe(304)
    // A GET response is a valid PUT body.
    expect(await request('PUT', '/report', fetched.body)).toEqual(fetched)
    const changed = await request('PUT', '/report', { ...YEARLY, dst: 'skip' }, { 'if-match': created.etag! })
    expect(changed.status).toBe(200)
    expect(await request('PUT', '/report', YEARLY, { 'if-match': created.etag! })).toMatchObject({
      status: 412,
    })
    expect(await request('PUT', '/report', YEARLY, { 'if-none-match': '*' })).toMatchObject({ status: 412 })
    expect((await request('DELETE', '/report')).body).toEqual(changed.body)
    for (const [method, path] of [
      ['GET', '/report'],
      ['GET', '/report/preview'],
      ['DELETE', '/report'],
      ['POST', '/report/pause'],
      ['POST', '/report/trigger'],
    ] as const)
      expect(await request(method, path)).toMatchObject({
        status: 404,
        body: { type: 'urn:millrace:problem:not-found', detail: 'schedule report does not exist' },
      })
  })

  it('pauses, triggers and resumes a schedule', async () => {
    await request('PUT', '/now', YEARLY)
    expect((await request('POST', '/now/pause')).body['state']).toMatchObject({ paused: true, next: null })
    const { body } = await request('POST', '/now/trigger', undefined, { 'idempotency-key': 'once' })
    expect(body['run_id']).toMatch(/^now@\d{4}-/)
    const retried = await request('POST', '/now/trigger', undefined, { 'idempotency-key': 'once' })
    expect(retried.body).toEqual(body)
    const state = (await request('POST', '/now/resume')).body['state']
    expect(state).toMatchObject({ paused: false, next: expect.stringContaining('-01-01T08:00'), runs: 1 })
  })

  it('previews the next runs', async () => {
    await request('PUT', '/soon', { ...YEARLY, jitter_ms: 1_000 })
    const { runs } = (await request('GET', '/soon/preview?n=3')).body as {
      runs: { scheduled_for: string; due: string; run_id: string }[]
    }
    expect(runs.map(({ scheduled_for: time }) => time.slice(4))).toEqual(
      Array.from({ length: 3 }, () => '-01-01T08:00:00.000Z'),
    )
    for (const { run_id, scheduled_for, due } of runs) {
      expect(run_id).toBe(`soon@${scheduled_for}`)
      expect(Date.parse(due) - Date.parse(scheduled_for)).toBeLessThan(1_000)
    }
  })

  it('backfills and lists past runs', async () => {
    await request('PUT', '/past', YEARLY)
    const backfill = (start: string, end: string) => request('POST', '/past/backfill', { start, end })
    expect(await backfill('2020-01-01T00:00:00Z', '2023-01-01T00:00:00Z')).toMatchObject({
      body: { runs: 3 },
    })
    let runs: unknown[] = []
    while (runs.length < 3) {
      const { body } = await fixture.request<RunPage>('GET', '/v1/runs?schedule=past')
      runs = body.runs
    }
    expect(runs).toMatchObject(
      [2022, 2021, 2020].map((year) => ({
        schedule_id: 'past',
        scheduled_for: `${year}-01-01T08:00:00.000Z`,
        run_id: expect.stringMatching(`^past@${year}-01-01T08:00:00.000Z-`),
      })),
    )
    expect(await backfill('2023-01-02T00:00:00Z', '2023-01-03T00:00:00Z')).toMatchObject({
      body: { runs: 0 },
    })
    expect(await backfill('2023', '2024')).toMatchObject({ status: 400 })
    expect(await backfill('2023-01-03T00:00:00Z', '2023-01-02T00:00:00Z')).toMatchObject({
      status: 400,
      body: { detail: 'the schedule backfill start must be earlier than its end' },
    })
    expect((await fixture.request('GET', '/v1/runs?schedule=nosuch')).status).toBe(404)
    // The pattern covers a month that is half a year away, so that no run is due during the tests.
    const month = ((new Date().getUTCMonth() + 6) % 12) + 1
    await request('PUT', '/past', { ...YEARLY, pattern: `* * 1-28 ${month} *` })
    expect(await backfill('2023-01-01T00:00:00Z', '2024-01-01T00:00:00Z')).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining('more than 10000 runs') },
    })
  })

  it('creates a batch of schedules atomically and paginates them', async () => {
    const ids = Array.from({ length: 25 }, (_, index) => `page-${String(index).padStart(2, '0')}`)
    const schedules = ids.toReversed().map((id) => ({ id, ...YEARLY }))
    const bad = { id: 'page-bad', pattern: '0 0 30 2 *', target: { topic: 'jobs' } }
    expect(await request('POST', '', { schedules: [...schedules, bad] })).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining('page-bad: the cron pattern would never run') },
    })
    expect((await request('GET', '?prefix=page-')).body).toEqual({ schedules: [], next: null })
    expect(await request('POST', '', { schedules })).toMatchObject({ status: 200 })
    const seen: string[] = []
    for (let cursor: unknown = ''; cursor !== null; ) {
      const { body } = await request('GET', `?prefix=page-&limit=10&cursor=${cursor}`)
      seen.push(...(body['schedules'] as { id: string }[]).map(({ id }) => id))
      cursor = body['next']
    }
    expect(seen).toEqual(ids)
  })

  it.each([
    [{ pattern: '75 * * * *' }, 400, 'the minute must be a number from 0 to 59, got 75 (at character 1'],
    [{ zone: 'Europe/Berln' }, 400, 'did you mean Europe/Berlin?'],
    [{ start: 'tomorrow' }, 400, 'start must be a timestamp such as'],
    [{ misfire: { policy: 'never' } }, 400, 'misfire'],
    [{ often: true }, 400, "unknown field 'often'"],
    [{ target: { topic: 'jobz' } }, 409, 'topic jobz does not exist'],
    [{ target: { topic: 'jobs', value: 'x'.repeat(60_000), key: 'x'.repeat(60_000) } }, 400, 'bytes of JSON'],
  ])('rejects an invalid schedule: %j', async (overrides, status, detail) => {
    expect(await request('PUT', '/wrong', { ...YEARLY, ...overrides })).toMatchObject({
      status,
      body: { detail: expect.stringContaining(detail) },
    })
  })
})

it('exports the number of schedules and run outcomes as metrics', async () => {
  await request('PUT', '/told', YEARLY)
  await request('POST', '/told/trigger')
  const scrape = await Scrape.of(fixture.broker.httpUrl)
  expect(scrape.value('millrace_schedules', {})).toBeGreaterThan(0)
  expect(scrape.value('millrace_schedule_runs_total', {})).toBeGreaterThan(0)
  expect(scrape.value('millrace_schedule_missed_total', {})).toBe(0)
  expect(scrape.value('millrace_schedule_lateness_seconds_total', {})).toBe(0)
})

it('finds the failing schedules among many with few queries', async () => {
  for (const queue of ['kept', 'gone']) await fixture.request('PUT', `/v1/queues/${queue}`, {})
  const schedules = Array.from({ length: 450 }, (_, index) => ({
    id: `many-${100 + index}`,
    pattern: '@manually',
    target: { queue: index % 200 === 1 ? 'gone' : 'kept' },
  }))
  for (const start of [0, 150, 300])
    expect((await request('POST', '', { schedules: schedules.slice(start, start + 150) })).status).toBe(200)
  expect((await fixture.request('DELETE', '/v1/queues/gone')).status).toBe(200)
  const query = vi.spyOn(SchedulerMachine.prototype, 'query')
  onTestFinished(() => query.mockRestore())
  const { body } = await request('GET', '?only=failing&prefix=many&limit=4')
  expect(body['schedules']).toMatchObject([{ id: 'many-101' }, { id: 'many-301' }, { id: 'many-501' }])
  expect(query.mock.calls.filter(([{ kind }]) => kind === 'list')).toHaveLength(2)
})
