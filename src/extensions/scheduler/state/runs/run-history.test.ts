import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { DelayTopicFixture, recordsOf } from '../../../../../test/support/fixtures/delay-topic-fixture.ts'
import { SchedulerFixture } from '../../../../../test/support/fixtures/scheduler-fixture.ts'
import { jobService } from '../../../jobs/service.ts'
import { scheduler } from '../../service.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000

describe('run history', () => {
  /** Returns the run states published since the last call, as `"schedule state"` strings. */
  function publishedStates(fixture: SchedulerFixture): readonly string[] {
    return fixture.history.splice(0).map(({ run_id: id, state }) => `${id.split('@')[0]} ${state}`)
  }

  it('publishes one entry for a run that writes a record', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    fixture.pass(2 * MINUTE)
    expect(publishedStates(fixture)).toEqual(['a completed', 'a completed'])
  })

  it('publishes a second entry for a run that repeats after a clock correction', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    fixture.pass(3 * MINUTE)
    fixture.wallMs -= 3 * MINUTE
    for (const kind of ['pause', 'resume'] as const) fixture.execute({ kind, id: 'a' })
    fixture.pass(2 * MINUTE)
    expect(fixture.fired).toHaveLength(4)
    expect(publishedStates(fixture)).toEqual(Array(4).fill('a completed'))
  })

  it('publishes each state change of a queue run, but not lease renewals', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', { pattern: '@manually', target: { queue: 'w', retry: { attempts: 2 } } })
    fixture.execute({ kind: 'trigger', id: 'a' })
    const first = fixture.take('w')!
    fixture.report('w', 'renew', first)
    fixture.report('w', 'fail', first, 'no paper')
    expect(publishedStates(fixture)).toEqual(['a available', 'a running', 'a retrying'])
    fixture.pass(MINUTE)
    fixture.report('w', 'complete', fixture.take('w')!)
    expect(publishedStates(fixture)).toEqual(['a running', 'a completed'])
  })

  it('publishes a cancellation when the schedule is deleted', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', { target: { queue: 'w' } })
    fixture.pass(MINUTE)
    fixture.execute({ kind: 'delete', id: 'a' })
    expect(publishedStates(fixture)).toEqual(['a available', 'a cancelled'])
  })

  it('keeps entries in order if the history topic is created while some are pending', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', { pattern: '@manually', target: { queue: 'w' } })
    fixture.hasTopic = false
    fixture.execute({ kind: 'trigger', id: 'a' })
    fixture.hasTopic = true
    fixture.context = { hasPendingEffects: () => true }
    const run = fixture.take('w')!
    const [first, second] = fixture.effects
    expect(second!.target).toEqual(first!.target)
    fixture.restart()
    fixture.context = {}
    fixture.report('w', 'complete', run)
    expect(fixture.effects[2]!.target).not.toEqual(first!.target)
  })
})

describe('a run whose target topic is deleted before its record is written', () => {
  it('is published as failed', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    fixture.pass(MINUTE)
    fixture.hasTopic = false
    expect(fixture.bounceEffects()).toEqual(['__runs'])
    const error = "failed to write the schedule run's record: target topic runs does not exist"
    expect(fixture.history.at(-1)).toMatchObject({ state: 'failed', error, attempt: 1 })
    const listed = fixture.query({ kind: 'runs', schedule: 'a', state: 'failed', after: '', limit: 10 })
    expect(listed).toMatchObject({ runs: [{ run: { id: 'a@2026-12-24T12:01:00.000Z' } }] })
    expect(fixture.bounceEffects()).toEqual(['__runs'])
  })

  it('is published as failed even if its schedule was deleted', () => {
    const fixture = new SchedulerFixture(NOON)
    fixture.put('a', {})
    fixture.pass(MINUTE)
    fixture.execute({ kind: 'delete', id: 'a' })
    fixture.bounceEffects()
    expect(fixture.history.map(({ state }) => state)).toEqual(['completed', 'failed', 'completed'])
  })
})

describe('run history on a broker', () => {
  let fixture: DelayTopicFixture
  beforeEach(async () => {
    fixture = await DelayTopicFixture.start({}, scheduler.clone(), jobService.clone())
    for (const topic of ['jobs', 'dead'])
      await fixture.done(fixture.broker.createTopic(fixture.client, topic))
  })
  afterEach(() => fixture.stop())

  async function request(method: string, path: string, body: object = {}): Promise<unknown> {
    const pending = fetch(`${fixture.broker.httpUrl}/v1/${path}`, {
      method,
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    })
    return fixture.done(pending.then((response) => response.json()))
  }

  it('creates __runs on the first run and writes the same entries that GET /v1/runs returns', async () => {
    await request('PUT', 'schedules/report', { pattern: '* * * * *', target: { topic: 'jobs' } })
    await fixture.pass(2 * MINUTE)
    await fixture.restart()
    await fixture.pass(MINUTE)
    const records = await fixture.done(recordsOf(fixture.client, '__runs'))
    const listed = await fixture.done(
      fetch(`${fixture.broker.httpUrl}/v1/runs`).then((response) => response.json()),
    )
    const published = records.map(({ value }) => JSON.parse(String(value)))
    expect(published).toHaveLength(3)
    expect({ runs: published.toReversed(), next: null, truncated: false }).toEqual(listed)
    expect(records.map(({ key }) => String(key))).toEqual(published.map((run) => run.run_id))
  })

  it('rejects __runs as a schedule target', async () => {
    await request('PUT', 'schedules/report', { pattern: '* * * * *', target: { topic: 'jobs' } })
    await fixture.pass(MINUTE)
    expect(
      await request('PUT', 'schedules/other', { pattern: '* * * * *', target: { topic: '__runs' } }),
    ).toMatchObject({
      status: 409,
      detail: 'schedule other: target topic __runs is internal, so only brokers can write to it',
    })
  })

  it('recreates a deleted dead-letter topic when a run fails', async () => {
    await request('PUT', 'queues/w', { dead_letter: 'dead' })
    const definition = { target: { queue: 'w', retry: { attempts: 1 } } }
    await request('PUT', 'schedules/report', { pattern: '@manually', ...definition })
    await request('POST', 'schedules/report/trigger')
    const { jobs } = (await request('POST', 'queues/w/take', { wait_ms: 10_000 })) as {
      jobs: { id: string; token: number }[]
    }
    const deletion = { topics: [], topicNames: ['dead'], timeoutMs: 60_000 }
    await fixture.done(fixture.client.call('DeleteTopics', 5, deletion))
    const reports = jobs.map(({ id, token }) => ({ id, token, action: 'fail', error: 'no paper' }))
    await request('POST', 'queues/w/reports', { reports })
    await fixture.pass(10_000)
    expect(await fixture.done(recordsOf(fixture.client, 'dead'))).toHaveLength(1)
  })
})
