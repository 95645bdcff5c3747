import { afterEach, beforeEach, it } from 'vitest'
import { SYSTEMS } from '../../src/extensions/systems.ts'
import { freePorts } from '../support/free-ports.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { expectShownAnswers } from '../support/shown-commands.ts'

let broker: MemoryBroker
beforeEach(async () => {
  const settings = { 'http.listener': '127.0.0.1:0', 'egress.allowed.networks': '127.0.0.0/8' }
  broker = await MemoryBroker.start(settings, { systems: SYSTEMS })
})
afterEach(() => broker.stop())

it('gives what docs/guides/webhooks.md shows', async () => {
  const [receiverPort = 0] = await freePorts(1)
  await expectShownAnswers('guides/webhooks.md', { port: broker.port, httpUrl: broker.httpUrl, receiverPort })
})
