import { afterEach, beforeEach, expect, it } from 'vitest'
import { DelayTopicFixture, recordsOf } from '../../../test/support/fixtures/delay-topic-fixture.ts'
import { scheduler } from './service.ts'

const MINUTE = 60_000

let fixture: DelayTopicFixture
beforeEach(async () => {
  fixture = await DelayTopicFixture.start({}, scheduler.clone())
  await fixture.done(fixture.broker.createTopic(fixture.client, 'jobs'))
})
afterEach(() => fixture.stop())

async function put(id: string, definition: object): Promise<number> {
  const pending = fetch(`${fixture.broker.httpUrl}/v1/schedules/${id}`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ target: { topic: 'jobs' }, ...definition }),
  })
  return (await fixture.done(pending)).status
}

/** Returns the scheduled time of each record in `jobs`, in minutes since the Unix epoch. */
async function scheduledMinutes(): Promise<number[]> {
  const records = await fixture.done(recordsOf(fixture.client, 'jobs'))
  return records.map(({ headers }) => {
    const text = String(headers.find(({ key }) => key === 'scheduled-for')!.value)
    return Date.parse(text) / MINUTE
  })
}

it('writes a record with run headers when a schedule is due', async () => {
  const target = { topic: 'jobs', key: 'k', value: 'v', headers: { colour: 'red' } }
  expect(await put('report', { pattern: '* * * * *', target })).toBe(201)
  const nextMs = Math.ceil(fixture.nowMs / MINUTE) * MINUTE
  await fixture.pass(nextMs - fixture.nowMs - 1)
  expect(await scheduledMinutes()).toEqual([])
  await fixture.pass(2)
  const [record, ...others] = await fixture.done(recordsOf(fixture.client, 'jobs'))
  expect(others).toEqual([])
  expect(record).toMatchObject({ key: Buffer.from('k'), value: Buffer.from('v') })
  const time = new Date(nextMs).toISOString()
  const headerEntries = record!.headers.map((header) => [header.key, String(header.value)])
  expect(Object.fromEntries(headerEntries)).toEqual({
    colour: 'red',
    'schedule-id': 'report',
    'run-id': `report@${time}`,
    'scheduled-for': time,
    'fired-at': new Date(record!.timestamp).toISOString(),
  })
})

it('runs exactly once per scheduled time across broker restarts', async () => {
  await put('report', { pattern: '* * * * *' })
  const first = Math.floor(fixture.nowMs / MINUTE) + 1
  await fixture.pass(2 * MINUTE)
  await fixture.restart()
  await fixture.pass(MINUTE)
  expect(await scheduledMinutes()).toEqual([first, first + 1, first + 2])
  await fixture.restart()
  await fixture.settle()
  expect(await scheduledMinutes()).toEqual([first, first + 1, first + 2])
})
