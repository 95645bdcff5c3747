import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { SYSTEMS } from '../../src/extensions/systems.ts'
import { freePorts } from '../support/free-ports.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { packageRoot } from '../support/package-root.ts'
import { expectShownAnswers } from '../support/shown-commands.ts'

const PAGE = 'getting-started.md'

let broker: MemoryBroker
beforeEach(async () => {
  // Start the broker with the setting that the page gives to `npm start`.
  const text = readFileSync(join(packageRoot, 'docs', PAGE), 'utf8')
  const [, name, value] = /^npm ci && npm start -- --data \S+ --set (\S+)=(\S+)$/m.exec(text) ?? []
  expect(name).toBeDefined()
  broker = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0', [name!]: value! }, { systems: SYSTEMS })
})
afterEach(() => broker.stop())

it('the service and commands in docs/getting-started.md produce the output shown', async () => {
  const [receiverPort = 0] = await freePorts(1)
  await expectShownAnswers(PAGE, { port: broker.port, httpUrl: broker.httpUrl, receiverPort })
}, 30_000)
