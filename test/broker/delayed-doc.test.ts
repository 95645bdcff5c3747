import { it } from 'vitest'
import { delayed } from '../../src/extensions/delayed/system.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { expectShownAnswers } from '../support/shown-commands.ts'

it('the commands of docs/guides/delayed-records.md answer what the page shows', async () => {
  const broker = await MemoryBroker.hosting(delayed.another())
  await expectShownAnswers('guides/delayed-records.md', broker)
  await broker.stop()
})
