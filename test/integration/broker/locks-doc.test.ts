import { it } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

it('the commands in docs/guides/locks.md produce the output shown', async () => {
  const broker = await MemoryBroker.withServices(lockService.clone(), counterService.clone())
  await expectDocumentedOutput('guides/locks.md', broker)
  await broker.stop()
})
