import { expect, it } from 'vitest'
import { startBroker } from '../../support/brokers/broker-process.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { Child } from '../../support/runtime/child-process.ts'
import { builtFile } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

it('a consumer keeps its process alive during a broker outage and resumes afterwards', async () => {
  const dataDirectory = testDirectory()
  let broker = await startBroker({ dataDirectory })
  const { port, bootstrap } = broker
  await runCli(port, 'topic create orders')
  const script = `
    import { Consumer } from ${JSON.stringify(builtFile('src/kafka-client/retries/consumer.js'))}
    const handler = ({ value }) => console.log(String(value))
    const consumer = await Consumer.start({ brokers: '${bootstrap}', group: 'g', topics: ['orders'], handler })
    process.on('SIGTERM', () => consumer.close())
    console.log('reads')`
  const program = new Child(process.execPath, ['--input-type=module', '--eval', script])
  await program.waitFor('stdout', /^reads$/m)
  await broker.stop()
  broker = await startBroker({ dataDirectory, port })
  await runCli(port, 'produce orders', { input: ['tea\n'] })
  await program.waitFor('stdout', /^tea$/m)
  expect((await program.kill()).code).toBe(0)
  await broker.stop()
})
