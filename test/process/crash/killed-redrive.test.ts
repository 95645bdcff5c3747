import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../support/clients/run-cli.ts'
import { recordsOf } from '../../support/fixtures/delay-topic-fixture.ts'
import { Child } from '../../support/runtime/child-process.ts'
import { builtFile } from '../../support/runtime/package-root.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.start()
  await runCli(broker.port, 'topic create orders orders.dlq')
})
afterAll(() => broker.stop())

it('redrives each dead letter exactly once if the command is killed and rerun', async () => {
  const deadLetters = Array.from({ length: 40 }, (_, index) => ({
    value: String(index),
    headers: { '__connect.errors.topic': 'orders' },
  }))
  const input = deadLetters.map((letter) => `${JSON.stringify(letter)}\n`)
  await runCli(broker.port, 'produce orders.dlq --from-json', { input })
  const args = `dlq redrive orders.dlq --rate 20 --bootstrap 127.0.0.1:${broker.port}`.split(' ')
  const command = new Child(process.execPath, [builtFile('bin/millrace.cjs'), ...args])
  const client = await broker.connect()
  // The command sends 20 records per chunk. Kill it during the second chunk.
  while ((await recordsOf(client, 'orders')).length < 25);
  expect((await command.kill('SIGKILL')).signal).toBe('SIGKILL')
  expect(await runCli(broker.port, 'dlq redrive orders.dlq')).toMatchObject({
    notes: ['sent 20 records to orders'],
  })
  const found = jsonOf(await runCli(broker.port, 'consume orders --exit-at-end --json'))
  expect(found.map((record) => Number((record as { value: string }).value))).toEqual(
    deadLetters.map((_, index) => index),
  )
})
