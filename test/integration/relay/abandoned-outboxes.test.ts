import { expect, it } from 'vitest'
import { OutboxBroker } from '../../support/fixtures/outbox-fixture.ts'

const ROWS = Array.from({ length: 1_000 }, (_, id) => ({
  id: `${id}`.padEnd(32, '.'),
  kind: 'counter',
  target: 'runs',
  body: '{"name":"c"}',
}))

it.for([
  ['entries', 'relay:1,counters:100', []],
  ['receipts', 'relay:100,counters:1', ROWS],
] as const)(
  'evicts abandoned outboxes whose %s fill the memory, but no active one',
  async ([, weights, rows], context) => {
    const broker = await OutboxBroker.create(context, {
      'service.memory.bytes': '40000000',
      'service.memory.weights': `jobs:100,${weights}`,
    })
    const start = async (name: string) => {
      await broker.request('POST', `outboxes/outbox-${name}/batches/0/close`, {})
      await broker.request('POST', `outboxes/outbox-${name}/batches/1`, { rows })
    }
    const failure = await (async () => {
      for (let run = 0; run < 20; run++) await start(`run-${run}`)
    })().catch(String)
    expect(failure).toContain('service.memory.bytes')

    await broker.running.stop()
    broker.clock.skewMs = 60_000
    await broker.start({
      'service.memory.bytes': '40000000',
      'service.memory.weights': `jobs:100,${weights}`,
    })
    await broker.request('POST', 'outboxes/outbox-run-0/batches/2', { rows: [] })
    await broker.request('POST', 'outboxes/outbox-run-0/batches/3/close', {})
    for (const name of ['new', 'newer']) await start(name)
    await expect(broker.request('POST', 'outboxes/outbox-run-1/batches/1/close', {})).rejects.toThrow(
      'outbox-not-found',
    )
    await broker.request('POST', 'outboxes/outbox-run-0/batches/4/close', {})
  },
)
