import { afterAll, beforeAll, expect, it } from 'vitest'
import { delayed } from '../../src/extensions/delayed/system.ts'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(delayed.another())
})
afterAll(() => broker.stop())

const say = (words: string) => sayTo(broker.port, `delayed ${words} --http ${broker.httpUrl}`)

it('topic create --delay gives a topic that is there its waiting room, and says where that is none', async () => {
  await sayTo(broker.port, 'topic create old new new.delay')
  const refused = await sayTo(broker.port, 'topic create old --delay')
  expect(refused.notes[0]).toBe(
    'pass --if-not-exists to keep the existing topic old and create only old.delay, the topic that holds its delayed records',
  )
  const create = 'topic create old new --delay --if-not-exists'
  const { exitCode, notes } = await sayTo(broker.port, create)
  expect(exitCode).toBe(1)
  const change = 'config set topic new.delay delayed.target=new'
  expect(notes).toContain(
    `topic new.delay exists but is not a delay topic for new: to make it one, run 'millrace ${change}'. Its records are then delivered to new when they are due`,
  )
  expect((await say('count new.delay')).notes[0]).toContain('new.delay is not a delay topic')
  await sayTo(broker.port, change)
  expect((await sayTo(broker.port, create)).exitCode).toBe(0)
})

it('millrace delayed lists what waits, counts it and takes it back', async () => {
  await sayTo(broker.port, 'topic create orders --delay --partitions 1')
  const write = 'produce orders.delay --header deliver-at=2099-12-24T18:00:00Z'
  await sayTo(broker.port, write, { input: ['a\nb\nc\n'] })
  while (
    jsonOf(await say('count orders.delay --json')).some((room) => (room as { waiting: number }).waiting < 3)
  );
  const some = await say('list orders.delay --count 2')
  expect(some.lines).toEqual([
    'SCHEDULE-ID  PARTITION  OFFSET  SCHEDULED-FOR',
    '0-0                  0       0  2099-12-24T18:00:00.000Z',
    '0-1                  0       1  2099-12-24T18:00:00.000Z',
  ])
  expect(some.notes).toEqual(['showing 2 of 3 pending records in the delay topic; use --count to show more'])
  expect(jsonOf(await say('cancel orders.delay 0-0 0-2 --json'))).toEqual([
    { schedule_id: '0-0' },
    { schedule_id: '0-2' },
  ])
  expect(jsonOf(await say('list orders.delay --json'))).toMatchObject([{ schedule_id: '0-1', offset: 1 }])
  await say('cancel orders.delay 0-1')
  expect((await say('list orders.delay')).notes).toEqual([
    'no pending records in orders.delay: no delayed record is waiting for delivery',
  ])
  const { exitCode, notes } = await say('cancel orders.delay 0-1')
  expect([exitCode, notes.join()]).toEqual([
    expect.any(Number),
    expect.stringContaining('delay topic orders.delay has no pending record with schedule ID 0-1'),
  ])
  expect(exitCode).not.toBe(0)
})
