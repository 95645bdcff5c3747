import { it } from 'vitest'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

it('the commands in docs/guides/rate-limiting.md produce the output shown', async () => {
  const broker = await MemoryBroker.withServices(rateLimiterService.clone())
  await expectDocumentedOutput('guides/rate-limiting.md', broker)
  await broker.stop()
})
