import { readFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { counterService } from '../../../src/extensions/counters/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { expectDocumentedOutput } from '../../support/checkers/doc-examples.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'

const PAGE = 'operations/privacy.md'

it('the commands in docs/operations/privacy.md export and erase the records of one key', async () => {
  const broker = await MemoryBroker.withServices(counterService.clone())
  onTestFinished(() => broker.stop())
  await expectDocumentedOutput(PAGE, broker)
  await runCli(broker.port, `counter add web ann --http ${broker.httpUrl}`)
  const commands = [
    ...readFileSync(`${packageRoot}/docs/${PAGE}`, 'utf8').matchAll(/^millrace (erase .*)$/gm),
  ]
  expect(commands).toHaveLength(3)
  const results = await Promise.all(
    commands.map(([, args]) => runCli(broker.port, `${args} --http ${broker.httpUrl}`)),
  )
  expect(results).toMatchObject(commands.map(() => ({ exitCode: 0 })))
  expect((await runCli(broker.port, 'consume orders --exit-at-end')).out).toBe('lamp\n')
})
