import { it } from 'vitest'
import { delayedService } from '../../../src/extensions/delayed/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

it('the commands in docs/guides/delayed-records.md produce the output shown', async () => {
  const broker = await MemoryBroker.withServices(delayedService.clone())
  await expectDocumentedOutput('guides/delayed-records.md', broker)
  await broker.stop()
})
