import { it } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

const PAGES = ['guides/locks.md', 'guides/fencing.md']

it.each(PAGES)('the commands in docs/%s produce the output shown', async (page) => {
  const broker = await MemoryBroker.withServices(lockService.clone(), counterService.clone())
  await expectDocumentedOutput(page, broker)
  await broker.stop()
})
