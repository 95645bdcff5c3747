import { it } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

const PAGES = ['guides/counters.md', 'guides/counter-statistics.md', 'guides/count-records.md']

it.each(PAGES)('the commands in docs/%s produce the output shown', async (page) => {
  const broker = await MemoryBroker.withServices(counterService.clone())
  await expectDocumentedOutput(page, broker)
  await broker.stop()
})
