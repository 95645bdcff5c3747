import { expect, it, type TestContext } from 'vitest'
import { OutboxBroker } from '../../support/fixtures/outbox-fixture.ts'

const ROWS = Array.from({ length: 1_000 }, (_, id) => ({
  id: `${id}`.padEnd(32, '.'),
  kind: 'counter',
  target: 'runs',
  body: '{"name":"c"}',
}))

/** Fills the memory with the outboxes `run-0` and so on, and lets a minute pass. */
async function fillAndAbandon(context: TestContext, weights: string, rows: readonly object[]) {
  const settings = { 'service.memory.bytes': '40000000', 'service.memory.weights': `jobs:100,${weights}` }
  const broker = await OutboxBroker.create(context, settings)
  const start = async (name: string) => {
    await broker.request('POST', `outboxes/outbox-${name}/batches/0/close`, {})
    await broker.request('POST', `outboxes/outbox-${name}/batches/1`, { rows })
  }
  const fill = async () => {
    for (let run = 0; run < 20; run++) await start(`run-${run}`)
  }
  await expect(fill()).rejects.toThrow('service.memory.bytes')
  await broker.running.stop()
  broker.clock.skewMs = 60_000
  await broker.start(settings)
  return { broker, start }
}

it.for([
  ['entries', 'relay:1,counters:100', []],
  ['receipts', 'relay:100,counters:1', ROWS],
] as const)(
  'evicts abandoned outboxes whose %s fill the memory, but no active one',
  async ([, weights, rows], context) => {
    const { broker, start } = await fillAndAbandon(context, weights, rows)
    await broker.request('POST', 'outboxes/outbox-run-0/batches/2', { rows: [] })
    await broker.request('POST', 'outboxes/outbox-run-0/batches/3/close', {})
    for (const name of ['new', 'newer']) await start(name)
    await expect(broker.request('POST', 'outboxes/outbox-run-1/batches/1/close', {})).rejects.toThrow(
      'outbox-not-found',
    )
    await broker.request('POST', 'outboxes/outbox-run-0/batches/4/close', {})
  },
)

it('evicts an abandoned outbox if the oldest receipts belong to an active one', async (context) => {
  const { broker, start } = await fillAndAbandon(context, 'relay:100,counters:1', ROWS)
  // A relay that is busy with other kinds of rows sends nothing to the partition of the counters.
  const rows = [{ id: '1', kind: 'job', target: 'numbered', body: '{"payload":1}' }]
  await broker.request('POST', 'outboxes/outbox-run-0/batches/2', { rows })
  await start('new')
})

it('evicts no outbox for the report of a stopped relay', async (context) => {
  const { broker } = await fillAndAbandon(context, 'relay:1,counters:100', [])
  const report = { database: 'db:5432/shop', error: 'the cluster has deleted or evicted this outbox' }
  await Promise.allSettled([broker.request('PUT', 'outboxes/outbox-evicted/report', report)])
  await broker.request('POST', 'outboxes/outbox-run-0/batches/1/close', {})
})
