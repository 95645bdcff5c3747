import { it, onTestFinished } from 'vitest'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

it('the commands in the admin API guide produce the output shown', async () => {
  const broker = await MemoryBroker.withServices()
  onTestFinished(() => broker.stop())
  await expectDocumentedOutput('guides/admin-api.md', broker)
})
