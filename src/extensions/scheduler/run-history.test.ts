import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { SchedulerRig } from '../../../test/support/scheduler-rig.ts'
import { recordsOf, WaitingRoomRig } from '../../../test/support/waiting-rooms.ts'
import { scheduler } from './system.ts'

const NOON = Date.UTC(2026, 11, 24, 12)
const MINUTE = 60_000

describe('the history of runs', () => {
  /** The states that were told, each once for those that follow each other. */
  function told(rig: SchedulerRig): readonly string[] {
    return rig.history.splice(0).map(({ run_id: id, state }) => `${id.split('@')[0]} ${state}`)
  }

  function take(rig: SchedulerRig) {
    const ask = { id: 'ann', worker: 'w', owner: 'ann', leaseMs: 30_000 }
    const reply = rig.do({ kind: 'work', work: { kind: 'take', ask, waitMs: 0 } })
    if (reply.kind !== 'taken') throw new Error('there is no run')
    return { runId: reply.run.id, token: reply.run.work.token }
  }

  it('tells once of a run that writes a record', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', {})
    rig.pass(2 * MINUTE)
    expect(told(rig)).toEqual(['a completed', 'a completed'])
  })

  it('tells of a run again that runs again, since the clock was ahead when it did', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', {})
    rig.wallMs += MINUTE + 5
    rig.pass(0)
    rig.wallMs -= MINUTE
    for (const kind of ['pause', 'resume'] as const) rig.do({ kind, id: 'a' })
    rig.pass(MINUTE + 1)
    expect(rig.fired).toHaveLength(2)
    expect(told(rig)).toEqual(['a completed', 'a completed'])
  })

  it('tells each state of a run that a worker does, and nothing where it is still in that', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', { pattern: '@manually', target: { worker: 'w' }, retry: { attempts: 2 } })
    rig.do({ kind: 'trigger', id: 'a' })
    const first = take(rig)
    rig.do({ kind: 'work', work: { kind: 'renew', ...first } })
    rig.do({ kind: 'work', work: { kind: 'fail', ...first, error: 'no paper' } })
    expect(told(rig)).toEqual(['a available', 'a running', 'a retrying'])
    rig.pass(MINUTE)
    rig.do({ kind: 'work', work: { kind: 'complete', ...take(rig) } })
    expect(told(rig)).toEqual(['a available', 'a running', 'a completed'])
  })

  it('tells that a run is cancelled with its schedule', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', { target: { worker: 'w' } })
    rig.pass(MINUTE)
    rig.do({ kind: 'delete', id: 'a' })
    expect(told(rig)).toEqual(['a available', 'a cancelled'])
  })

  it('waits for its topic in its order, also where that is there before all have gone', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', { pattern: '@manually', target: { worker: 'w' } })
    rig.hasTopic = false
    rig.do({ kind: 'trigger', id: 'a' })
    rig.hasTopic = true
    const run = take(rig)
    const [first, second] = rig.effects
    expect(second!.target).toEqual(first!.target)
    rig.restart()
    for (const event of rig.machine.topicGone(first!.target.topicId)) rig.machine.apply(event)
    rig.do({ kind: 'work', work: { kind: 'complete', ...run } })
    expect(rig.effects[2]!.target).not.toEqual(first!.target)
  })
})

describe('a run whose topic is deleted before its record is there', () => {
  it('has failed, is told of again, and leaves a dead letter', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', { dead_letter: 'dead' })
    rig.pass(MINUTE)
    rig.hasTopic = false
    expect(rig.giveBack()).toEqual(['__runs'])
    const error = "failed to write the schedule run's record: target topic runs does not exist"
    expect(rig.history.at(-1)).toMatchObject({ state: 'failed', error, attempt: 1 })
    const listed = rig.ask({ kind: 'runs', schedule: 'a', state: 'failed', after: '', limit: 10 })
    expect(listed).toMatchObject({ runs: [{ run: { id: 'a@2026-12-24T12:01:00.000Z' } }] })
    expect(rig.giveBack()).toEqual(['dead', '__runs'])
  })

  it('is told of as failed also where its schedule is gone', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', {})
    rig.pass(MINUTE)
    rig.do({ kind: 'delete', id: 'a' })
    rig.giveBack()
    expect(rig.history.map(({ state }) => state)).toEqual(['completed', 'failed', 'completed'])
  })

  it('is tried again where its reader would have said that it is over', () => {
    const rig = new SchedulerRig(NOON)
    rig.put('a', { pattern: '@manually', target: { topic: 'jobs', lease_ms: 10 * MINUTE } })
    rig.do({ kind: 'trigger', id: 'a' })
    rig.hasTopic = false
    rig.giveBack()
    rig.pass(1)
    expect(rig.history.at(-1)).toMatchObject({ state: 'retrying', attempt: 1 })
    rig.hasTopic = true
    rig.pass(MINUTE)
    expect(rig.history.at(-1)).toMatchObject({ state: 'running', attempt: 2 })
  })
})

describe('in a broker', () => {
  let rig: WaitingRoomRig
  beforeEach(async () => {
    rig = await WaitingRoomRig.start({}, scheduler.another())
    for (const topic of ['jobs', 'dead']) await rig.done(rig.broker.createTopic(rig.client, topic))
  })
  afterEach(() => rig.stop())

  async function ask(method: string, path: string, body: object = {}): Promise<unknown> {
    const asked = fetch(`${rig.broker.httpUrl}/v1/${path}`, {
      method,
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    })
    return rig.done(asked.then((response) => response.json()))
  }

  it('the topic of runs is made with the first one, and says of each what GET /v1/runs does, once', async () => {
    await ask('PUT', 'schedules/report', { pattern: '* * * * *', target: { topic: 'jobs' } })
    await rig.pass(2 * MINUTE)
    await rig.restart()
    await rig.pass(MINUTE)
    const records = await rig.done(recordsOf(rig.client, '__runs'))
    const listed = await rig.done(fetch(`${rig.broker.httpUrl}/v1/runs`).then((answer) => answer.json()))
    const told = records.map(({ value }) => JSON.parse(String(value)))
    expect(told).toHaveLength(3)
    expect({ runs: told.toReversed(), next: null }).toEqual(listed)
    expect(records.map(({ key }) => String(key))).toEqual(told.map((run) => run.run_id))
  })

  it('no schedule writes to the topic of runs itself', async () => {
    await ask('PUT', 'schedules/report', { pattern: '* * * * *', target: { topic: 'jobs' } })
    await rig.pass(MINUTE)
    expect(
      await ask('PUT', 'schedules/other', { pattern: '* * * * *', target: { topic: '__runs' } }),
    ).toMatchObject({
      status: 409,
      detail: 'schedule other: target topic __runs is internal, so only brokers can write to it',
    })
  })

  it('the topic for dead letters is made again where it was deleted before a run fails', async () => {
    const definition = { target: { worker: 'w' }, retry: { attempts: 1 }, dead_letter: 'dead' }
    await ask('PUT', 'schedules/report', { pattern: '@manually', ...definition })
    await ask('POST', 'schedules/report/trigger')
    const { run } = (await ask('POST', 'workers/w/take')) as { run: { run_id: string; token: number } }
    const deletion = { topics: [], topicNames: ['dead'], timeoutMs: 60_000 }
    await rig.done(rig.client.call('DeleteTopics', 5, deletion))
    await ask('POST', `runs/${run.run_id}/fail`, { token: run.token, error: 'no paper' })
    await rig.pass(10_000)
    expect(await rig.done(recordsOf(rig.client, 'dead'))).toHaveLength(1)
  })
})
