import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { describedFetch } from '../../../test/support/described-fetch.ts'
import { MemoryBroker } from '../../../test/support/memory-broker.ts'
import { Scrape } from '../../../test/support/scrape.ts'
import { scheduler } from './system.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(scheduler.another())
  await broker.createTopic(await broker.connect(), 'jobs')
})
afterAll(() => broker.stop())

const asked = describedFetch()

async function ask(method: string, path: string, body?: unknown, headers: Record<string, string> = {}) {
  const response = await asked(`${broker.httpUrl}/v1/schedules${path}`, {
    method,
    headers: { ...headers, ...(body === undefined ? {} : { 'content-type': 'application/json' }) },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  })
  const text = await response.text()
  return {
    status: response.status,
    etag: response.headers.get('etag'),
    body: (text === '' ? null : JSON.parse(text)) as Record<string, unknown>,
  }
}

const YEARLY = { pattern: '0 9 1 1 *', zone: 'Europe/Berlin', target: { topic: 'jobs', value: 'hello' } }
const STATE = { paused: false, last: null, runs: 0, missed: 0, blocked_reason: null, backfill: null }

describe('schedules over HTTP', () => {
  it('are made, shown, changed and deleted', async () => {
    const made = await ask('PUT', '/report', YEARLY)
    expect(made).toMatchObject({ status: 201, body: { id: 'report', ...YEARLY, state: STATE } })
    const shown = await ask('GET', '/report')
    expect(shown).toEqual({ ...made, status: 200 })
    expect((await ask('GET', '/report', undefined, { 'if-none-match': made.etag! })).status).toBe(304)
    // As it was read it can be written.
    expect(await ask('PUT', '/report', shown.body)).toEqual(shown)
    const changed = await ask('PUT', '/report', { ...YEARLY, dst: 'skip' }, { 'if-match': made.etag! })
    expect(changed.status).toBe(200)
    expect(await ask('PUT', '/report', YEARLY, { 'if-match': made.etag! })).toMatchObject({ status: 412 })
    expect(await ask('PUT', '/report', YEARLY, { 'if-none-match': '*' })).toMatchObject({ status: 412 })
    expect((await ask('DELETE', '/report')).body).toEqual(changed.body)
    for (const [method, path] of [
      ['GET', '/report'],
      ['GET', '/report/preview'],
      ['DELETE', '/report'],
      ['POST', '/report/pause'],
      ['POST', '/report/trigger'],
    ] as const)
      expect(await ask(method, path)).toMatchObject({
        status: 404,
        body: { type: 'urn:millrace:problem:not-found', detail: 'schedule report does not exist' },
      })
  })

  it('are paused, resumed, and run when somebody says so', async () => {
    await ask('PUT', '/now', YEARLY)
    expect((await ask('POST', '/now/pause')).body['state']).toMatchObject({ paused: true, next: null })
    const { body } = await ask('POST', '/now/trigger', undefined, { 'idempotency-key': 'once' })
    expect(body['run_id']).toMatch(/^now@\d{4}-/)
    const again = await ask('POST', '/now/trigger', undefined, { 'idempotency-key': 'once' })
    expect(again.body).toEqual(body)
    const state = (await ask('POST', '/now/resume')).body['state']
    expect(state).toMatchObject({ paused: false, next: expect.stringContaining('-01-01T08:00'), runs: 1 })
  })

  it('tell when they run next', async () => {
    await ask('PUT', '/soon', { ...YEARLY, jitter_ms: 1_000 })
    const { runs } = (await ask('GET', '/soon/preview?n=3')).body as {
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

  it('run for past times, and their runs can be listed', async () => {
    await ask('PUT', '/past', YEARLY)
    const fill = (start: string, end: string) => ask('POST', '/past/backfill', { start, end })
    expect(await fill('2020-01-01T00:00:00Z', '2023-01-01T00:00:00Z')).toMatchObject({ body: { runs: 3 } })
    let runs: unknown[] = []
    while (runs.length < 3) {
      const { body } = await asked(`${broker.httpUrl}/v1/runs?schedule=past`).then(async (response) => ({
        body: (await response.json()) as { runs: unknown[] },
      }))
      runs = body.runs
    }
    expect(runs).toMatchObject(
      [2022, 2021, 2020].map((year) => ({
        schedule_id: 'past',
        scheduled_for: `${year}-01-01T08:00:00.000Z`,
        run_id: expect.stringMatching(`^past@${year}-01-01T08:00:00.000Z-`),
      })),
    )
    expect(await fill('2023-01-02T00:00:00Z', '2023-01-03T00:00:00Z')).toMatchObject({ body: { runs: 0 } })
    expect(await fill('2023', '2024')).toMatchObject({ status: 400 })
    expect(await fill('2023-01-03T00:00:00Z', '2023-01-02T00:00:00Z')).toMatchObject({
      status: 400,
      body: { detail: 'the schedule backfill start must be earlier than its end' },
    })
    expect((await asked(`${broker.httpUrl}/v1/runs?schedule=nosuch`)).status).toBe(404)
    await ask('PUT', '/past', { ...YEARLY, pattern: '* * * * *' })
    expect(await fill('2023-01-01T00:00:00Z', '2023-02-01T00:00:00Z')).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining('more than 10000 runs') },
    })
  })

  it('are made together, or none of them, and listed page by page', async () => {
    const ids = Array.from({ length: 25 }, (_, index) => `page-${String(index).padStart(2, '0')}`)
    const schedules = ids.toReversed().map((id) => ({ id, ...YEARLY }))
    const bad = { id: 'page-bad', pattern: '0 0 30 2 *', target: { topic: 'jobs' } }
    expect(await ask('POST', '', { schedules: [...schedules, bad] })).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining('page-bad: the cron pattern would never run') },
    })
    expect((await ask('GET', '?prefix=page-')).body).toEqual({ schedules: [], next: null })
    expect(await ask('POST', '', { schedules })).toMatchObject({ status: 200 })
    const seen: string[] = []
    for (let cursor: unknown = ''; cursor !== null; ) {
      const { body } = await ask('GET', `?prefix=page-&limit=10&cursor=${cursor}`)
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
  ])('that can not be are refused with what to do: %j', async (more, status, detail) => {
    expect(await ask('PUT', '/wrong', { ...YEARLY, ...more })).toMatchObject({
      status,
      body: { detail: expect.stringContaining(detail) },
    })
  })
})

it('metrics tell how many schedules there are, and what became of their runs', async () => {
  await ask('PUT', '/told', YEARLY)
  await ask('POST', '/told/trigger')
  const scrape = await Scrape.of(broker.httpUrl)
  expect(scrape.value('millrace_schedules', {})).toBeGreaterThan(0)
  expect(scrape.value('millrace_schedule_runs_total', {})).toBeGreaterThan(0)
  expect(scrape.value('millrace_schedule_missed_total', {})).toBe(0)
  expect(scrape.value('millrace_schedule_lateness_seconds_total', {})).toBe(0)
})
