import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { BUILT_IN_SERVICES } from '../../../src/broker/service-host/hosted-services.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'
import { Child } from '../../support/runtime/child-process.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' }, { services: BUILT_IN_SERVICES })
})
afterAll(() => broker.stop())

it("the README's program runs its job in a clone", async () => {
  const [, code] = /^```js\n(.*?)^```/ms.exec(readFileSync(join(packageRoot, 'README.md'), 'utf8'))!
  const program = new Child(process.execPath, ['--input-type=module', '--eval', code!], {
    directory: packageRoot,
    environment: { MILLRACE_URL: broker.httpUrl },
  })
  onTestFinished(async () => void (await program.kill()))
  expect(await program.nextLine()).toBe('sending a welcome email to ann@example.com')
})

it("the README's commands produce the output shown", () => expectDocumentedOutput('../README.md', broker))
