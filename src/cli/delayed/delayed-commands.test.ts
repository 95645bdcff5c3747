import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import type { DelayedPage } from '../../../sdk/javascript/src/generated/paths.ts'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { delayedService } from '../../extensions/delayed/service.ts'
import { DelayedMachine } from '../../extensions/delayed/state/delayed-machine.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(delayedService.clone())
})
afterAll(() => broker.stop())

const cli = (args: string) => runCli(broker.port, `delayed ${args} --http ${broker.httpUrl}`)

it('topic create --delay adds a delay topic to an existing topic, and reports a name conflict', async () => {
  await runCli(broker.port, 'topic create old new delay.new')
  const rejected = await runCli(broker.port, 'topic create old --delay')
  expect(rejected.notes[0]).toBe(
    'pass --if-not-exists to keep the existing topic old and create only delay.old, the topic that holds its delayed records',
  )
  const create = 'topic create old new --delay --if-not-exists'
  const { exitCode, notes } = await runCli(broker.port, create)
  expect(exitCode).toBe(1)
  const change = 'config set topic delay.new delayed.target=new'
  expect(notes).toContain(
    `topic delay.new exists but is not a delay topic for new: to make it one, run 'millrace ${change}'. Its records are then delivered to new when they are due`,
  )
  expect((await cli('count delay.new')).notes[0]).toContain('delay.new is not a delay topic')
  await runCli(broker.port, change)
  expect((await runCli(broker.port, create)).exitCode).toBe(0)
})

it('millrace delayed lists, counts and cancels pending records', async () => {
  await runCli(broker.port, 'topic create orders --delay --partitions 1')
  const write = 'produce delay.orders --header deliver-at=2099-12-24T18:00:00Z'
  await runCli(broker.port, write, { input: ['a\nb\nc\n'] })
  while (
    jsonOf(await cli('count delay.orders --json')).some((queue) => (queue as { waiting: number }).waiting < 3)
  );
  const page = await cli('list delay.orders --count 2')
  expect(page.lines).toEqual([
    'SCHEDULE-ID  PARTITION  OFFSET  SCHEDULED-FOR',
    '0-0                  0       0  2099-12-24T18:00:00.000Z',
    '0-1                  0       1  2099-12-24T18:00:00.000Z',
  ])
  expect(page.notes).toEqual(['the list stops after 2 results, and more may exist: raise --count'])
  expect(jsonOf(await cli('cancel delay.orders 0-0 0-2 --json'))).toEqual([
    { schedule_id: '0-0' },
    { schedule_id: '0-2' },
  ])
  expect(jsonOf(await cli('list delay.orders --json'))).toMatchObject([{ schedule_id: '0-1', offset: 1 }])
  await cli('cancel delay.orders 0-1')
  expect((await cli('list delay.orders')).notes).toEqual([
    'no pending records in delay.orders: no delayed record is waiting for delivery',
  ])
  const { exitCode, notes } = await cli('cancel delay.orders 0-1')
  expect([exitCode, notes.join()]).toEqual([
    expect.any(Number),
    expect.stringContaining('delay topic delay.orders has no pending record with schedule ID 0-1'),
  ])
  expect(exitCode).not.toBe(0)
})

it('pages by due time if the leader runs release 0.1, which ignores the position of the page', async () => {
  await runCli(broker.port, 'topic create mixed --delay --partitions 1')
  const input = [5, 3, 4, 1, 2].map((day) => `{"value":"v","headers":{"deliver-after":"${day}d"}}\n`)
  await runCli(broker.port, 'produce delay.mixed --from-json', { input })
  const read = async (cursor: string) =>
    (await (
      await fetch(`${broker.httpUrl}/v1/delayed/delay.mixed?limit=2&cursor=${cursor}`)
    ).json()) as DelayedPage
  await expect.poll(() => read('')).toMatchObject({ waiting: 5 })
  const { query } = DelayedMachine.prototype
  const spy = vi.spyOn(DelayedMachine.prototype, 'query')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(function (this: DelayedMachine, { first: _first, ...known }) {
    return query.call(this, known)
  })
  const first = await read('')
  const second = await read(first.next!)
  const last = await read(second.next!)
  expect([first, second, last].map(({ records }) => records.map(({ offset }) => offset))).toEqual([
    [3, 4],
    [1, 2],
    [0],
  ])
  expect(last.next).toBeNull()
  expect(spy).toHaveBeenCalled()
})
