import { it } from 'vitest'
import { scheduler } from '../../src/extensions/scheduler/system.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { expectShownAnswers } from '../support/shown-commands.ts'

it('the commands of docs/guides/scheduling.md answer what the page shows', async () => {
  const broker = await MemoryBroker.hosting(scheduler.another())
  await expectShownAnswers('guides/scheduling.md', broker)
  await broker.stop()
})
