import { afterEach, beforeEach, it } from 'vitest'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'

let broker: MemoryBroker
beforeEach(async () => {
  const settings = {
    'http.listener': '127.0.0.1:0',
    'egress.allowed.networks': '127.0.0.0/8',
    'egress.tenant.allowed.networks': '127.0.0.0/8',
  }
  broker = await MemoryBroker.start(settings, { services: BUILT_IN_SERVICES })
})
afterEach(() => broker.stop())

it.each(['guides/webhooks.md', 'guides/migrate-from-svix.md'])(
  'the commands in docs/%s produce the output shown',
  async (page) => {
    const [receiverPort = 0] = await freePorts(1)
    await expectDocumentedOutput(page, {
      port: broker.port,
      httpUrl: broker.httpUrl,
      receiverPort,
    })
  },
)
