import { it } from 'vitest'
import { Broker } from '../../../src/index.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

const PAGES = ['guides/dead-letters.md', 'guides/work-queues.md']

it.each(PAGES)('the examples in docs/%s produce the output shown', async (page) => {
  const broker = await Broker.start({ settings: { 'http.listener': '127.0.0.1:0' } })
  await expectDocumentedOutput(page, { port: broker.port, httpUrl: broker.httpUrl! })
  await broker.close()
})
