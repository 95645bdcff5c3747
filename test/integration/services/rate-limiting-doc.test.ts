import { it } from 'vitest'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

const PAGES = [
  'guides/rate-limiting.md',
  'guides/rate-limit-algorithms.md',
  'guides/combine-rate-limits.md',
  'guides/envoy.md',
]

it.each(PAGES)('the commands in docs/%s produce the output shown', async (page) => {
  const broker = await MemoryBroker.withServices(rateLimiterService.clone())
  await expectDocumentedOutput(page, broker)
  await broker.stop()
})
