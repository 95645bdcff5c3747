import { it } from 'vitest'
import { counters } from '../../src/extensions/counters/system.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { expectShownAnswers } from '../support/shown-commands.ts'

it('the commands of docs/guides/counters.md answer what the page shows', async () => {
  const broker = await MemoryBroker.hosting(counters.another())
  await expectShownAnswers('guides/counters.md', broker)
  await broker.stop()
})
