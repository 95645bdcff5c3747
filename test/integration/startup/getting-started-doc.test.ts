import { mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'
import { run } from '../../support/runtime/child-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const PAGE = 'getting-started.md'
const text = readFileSync(join(packageRoot, 'docs', PAGE), 'utf8')

let broker: MemoryBroker
beforeAll(async () => {
  // Start the broker with the setting that the page gives to `npm start`.
  const [, name, value] = /^npm ci && npm start -- --data \S+ --set (\S+)=(\S+)$/m.exec(text) ?? []
  expect(name).toBeDefined()
  broker = await MemoryBroker.start(
    { 'http.listener': '127.0.0.1:0', [name!]: value! },
    { services: BUILT_IN_SERVICES },
  )
})
afterAll(() => broker.stop())

it('the commands in docs/getting-started.md install the SDK and the CLI beside a clone', async () => {
  const directory = join(testDirectory(), 'my clone')
  mkdirSync(directory)
  for (const name of ['sdk', 'millrace']) symlinkSync(join(packageRoot, name), join(directory, name))
  // The test runs offline, so it omits the packages that come from the registry.
  const [install] = /^clone=.*?(?= express standardwebhooks$)/ms.exec(text)!
  const script = `${install} --offline --no-audit
    millrace --version
    node -p "typeof require('millrace-client').Millrace"`
  expect((await run('sh', ['-ec', script], { directory })).stdout).toMatch(/\nfunction\n$/)
})

it('the service and commands in docs/getting-started.md produce the output shown', async () => {
  const [receiverPort = 0] = await freePorts(1)
  await expectDocumentedOutput(PAGE, { port: broker.port, httpUrl: broker.httpUrl, receiverPort })
})
