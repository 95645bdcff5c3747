import { it } from 'vitest'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'

it("the README's tour produces the output shown", async () => {
  const broker = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, { services: BUILT_IN_SERVICES })
  try {
    await expectDocumentedOutput('../README.md', broker)
  } finally {
    await broker.stop()
  }
})
