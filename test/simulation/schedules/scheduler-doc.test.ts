import { it } from 'vitest'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

it('the commands in docs/guides/scheduling.md produce the documented output', async () => {
  const broker = await MemoryBroker.withServices(scheduler.clone(), jobService.clone())
  await expectDocumentedOutput('guides/scheduling.md', broker)
  await broker.stop()
})
