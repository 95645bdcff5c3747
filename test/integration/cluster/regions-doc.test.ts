import { it } from 'vitest'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

it('the commands in docs/operations/regions.md produce the output shown', async () => {
  const broker = await MemoryBroker.withServices()
  await expectDocumentedOutput('operations/regions.md', broker)
  await broker.stop()
})
