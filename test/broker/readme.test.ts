import { it } from 'vitest'
import { SYSTEMS } from '../../src/extensions/systems.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { expectShownAnswers } from '../support/shown-commands.ts'

it("the README's tour produces the output shown", async () => {
  const broker = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, { systems: SYSTEMS })
  try {
    await expectShownAnswers('../README.md', broker)
  } finally {
    await broker.stop()
  }
})
