import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'

const PAGE = 'getting-started.md'

let broker: MemoryBroker
beforeEach(async () => {
  // Start the broker with the setting that the page gives to `npm start`.
  const text = readFileSync(join(packageRoot, 'docs', PAGE), 'utf8')
  const [, name, value] = /^npm ci && npm start -- --data \S+ --set (\S+)=(\S+)$/m.exec(text) ?? []
  expect(name).toBeDefined()
  broker = await MemoryBroker.start(
    { 'http.listener': '127.0.0.1:0', [name!]: value! },
    { services: BUILT_IN_SERVICES },
  )
})
afterEach(() => broker.stop())

it('the service and commands in docs/getting-started.md produce the output shown', async () => {
  const [receiverPort = 0] = await freePorts(1)
  await expectDocumentedOutput(PAGE, { port: broker.port, httpUrl: broker.httpUrl, receiverPort })
})
