import { it } from 'vitest'
import { Broker } from '../../../src/index.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

it('the commands and program in docs/guides/dead-letters.md produce the output shown', async () => {
  const broker = await Broker.start({ settings: { 'http.listener': '127.0.0.1:0' } })
  await expectDocumentedOutput('guides/dead-letters.md', { port: broker.port, httpUrl: broker.httpUrl! })
  await broker.close()
})
