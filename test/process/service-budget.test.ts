import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../support/brokers/broker-process.ts'
import { runCli } from '../support/clients/run-cli.ts'

it('warns of a memory budget that exceeds the heap, but not of the default', async () => {
  const broker = await startBroker()
  onTestFinished(async () => void (await broker.stop()))
  const health = async () => (await runCli(broker.port, 'cluster health')).out
  expect(await health()).not.toContain('heap')
  await runCli(broker.port, 'config set broker all service.memory.bytes=1000GiB')
  await expect.poll(health).toMatch(/heap of Node\.js.*Raise --max-old-space-size/s)
})
