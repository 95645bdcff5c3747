import { it } from 'vitest'
import { rateLimiter } from '../../src/extensions/rate-limiter/system.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { expectShownAnswers } from '../support/shown-commands.ts'

it('the commands of docs/guides/rate-limiting.md answer what the page shows', async () => {
  const broker = await MemoryBroker.hosting(rateLimiter.another())
  await expectShownAnswers('guides/rate-limiting.md', broker)
  await broker.stop()
})
