import { it } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

it('the commands in docs/guides/counters.md produce the output shown', async () => {
  const broker = await MemoryBroker.withServices(counterService.clone())
  await expectDocumentedOutput('guides/counters.md', broker)
  await broker.stop()
})
