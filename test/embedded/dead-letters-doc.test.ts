import { it } from 'vitest'
import { Broker } from '../../src/index.ts'
import { expectShownAnswers } from '../support/shown-commands.ts'

it('the commands and the program of docs/guides/dead-letters.md do what the page shows', async () => {
  const broker = await Broker.start({ settings: { 'http.listener': '127.0.0.1:0' } })
  await expectShownAnswers('guides/dead-letters.md', { port: broker.port, httpUrl: broker.httpUrl! })
  await broker.close()
})
