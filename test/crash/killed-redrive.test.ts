import { afterAll, beforeAll, expect, it } from 'vitest'
import { Child } from '../support/child.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { builtFile } from '../support/package-root.ts'
import { jsonOf, sayTo } from '../support/say.ts'
import { recordsOf } from '../support/waiting-rooms.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.start()
  await sayTo(broker.port, 'topic create orders billing.dlq')
})
afterAll(() => broker.stop())

it('dead letters are written back once each, where the command is killed in the middle and run again', async () => {
  const letters = Array.from({ length: 40 }, (_, index) => ({
    value: String(index),
    headers: { '__connect.errors.topic': 'orders' },
  }))
  const input = letters.map((letter) => `${JSON.stringify(letter)}\n`)
  await sayTo(broker.port, 'produce billing.dlq --from-json', { input })
  const words = `dlq redrive billing.dlq --rate 20 --bootstrap 127.0.0.1:${broker.port}`.split(' ')
  const command = new Child(process.execPath, [builtFile('bin/millrace.cjs'), ...words])
  const client = await broker.connect()
  // Twenty are one portion: it is killed in the second one.
  while ((await recordsOf(client, 'orders')).length < 25);
  expect((await command.kill('SIGKILL')).signal).toBe('SIGKILL')
  expect(await sayTo(broker.port, 'dlq redrive billing.dlq')).toMatchObject({
    notes: ['sent 20 records to orders'],
  })
  const found = jsonOf(await sayTo(broker.port, 'consume orders --exit-at-end --json'))
  expect(found.map((record) => Number((record as { value: string }).value))).toEqual(
    letters.map((_, index) => index),
  )
})
