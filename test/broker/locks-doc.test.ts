import { it } from 'vitest'
import { counters } from '../../src/extensions/counters/system.ts'
import { locks } from '../../src/extensions/locks/system.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { expectShownAnswers } from '../support/shown-commands.ts'

it('the commands of docs/guides/locks.md answer what the page shows', async () => {
  const broker = await MemoryBroker.hosting(locks.another(), counters.another())
  await expectShownAnswers('guides/locks.md', broker)
  await broker.stop()
})
