import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { findPythonWith } from '../support/clients/external-clients.ts'
import { run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { startHttpBroker } from './brokers.ts'
import { describeExamples } from './describe-examples.ts'
import { describeScenarios } from './describe-scenarios.ts'

const systemPython = findPythonWith('ensurepip', 'python3-venv')
/** Kept between runs. pip reinstalls the SDK itself each time. */
const VENV = join(packageRoot, 'dist/sdk-venv')
const PYTHON = join(VENV, 'bin/python')
const DRIVER = join(packageRoot, 'test/sdk/drivers/python.py')
const IN_SDK = { directory: join(packageRoot, 'sdk/python'), timeoutMs: 240_000 }
const REQUEST_FOUR_TIMES = `
from fastapi.testclient import TestClient
with TestClient(app) as web:
    print([web.get("/").status_code for _ in range(4)])`

describe.skipIf(systemPython.missing)(`the Python SDK, with ${systemPython.title}`, () => {
  beforeAll(async () => {
    if (!existsSync(join(VENV, 'bin/pip')))
      await run(systemPython.command ?? 'python3', ['-m', 'venv', VENV], IN_SDK)
    await run(PYTHON, ['-m', 'pip', 'install', '--quiet', '--no-compile', '.[dev]'], IN_SDK)
  })

  it.each(['pytest', 'mypy', 'ruff check', 'ruff format --check'])('passes %s', async (tool) => {
    await run(PYTHON, ['-m', ...tool.split(' ')], IN_SDK)
  })

  it('runs the programs of its guide', async ({ onTestFinished }) => {
    const broker = await startHttpBroker()
    onTestFinished(broker.kill)
    const guide = readFileSync(join(packageRoot, 'docs/guides/sdk-python.md'), 'utf8')
    const outputs: Record<string, string> = {}
    for (const [, file, code] of guide.matchAll(/```python file=(\S+)\n(.*?)```/gs)) {
      const args = ['-c', `${code}${file === 'web.py' ? REQUEST_FOUR_TIMES : ''}`]
      outputs[file!] = (await run(PYTHON, args, { environment: { MILLRACE_URL: broker.url } })).stdout
    }
    expect(outputs).toEqual({
      'hello.py': 'Hello, Ann\n',
      'web.py': '[200, 200, 200, 429]\n',
      'lock.py': expect.stringMatching(/page 2 with fencing token \d+\ncleaning up\n$/),
      'calls.py': 'mail 2\n',
    })
  })

  describeExamples({
    language: 'python',
    application: [PYTHON, 'examples/python/app.py'],
    commandFor: (code) => [PYTHON, '-c', code],
  })
  describeScenarios(
    { title: 'sync', driverCommand: () => [PYTHON, DRIVER, 'sync'], hasMiddleware: false },
    { title: 'asyncio', driverCommand: () => [PYTHON, DRIVER, 'asyncio'] },
  )
})
