import { it } from 'vitest'
import { jobService } from '../../../src/extensions/jobs/service.ts'
import { scheduler } from '../../../src/extensions/scheduler/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

const PAGES = ['guides/scheduling.md', 'guides/cron-syntax.md', 'guides/schedule-runs.md']

it.each(PAGES)('the commands in docs/%s produce the documented output', async (page) => {
  const broker = await MemoryBroker.withServices(scheduler.clone(), jobService.clone())
  await expectDocumentedOutput(page, broker)
  await broker.stop()
})
