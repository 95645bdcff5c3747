import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it, type TestContext } from 'vitest'
import { startTopology, type Topology } from '../support/brokers/topology.ts'
import {
  DownloadError,
  fetchGoClient,
  fetchJavaClient,
  JVM_FAST_START_FLAGS,
} from '../support/clients/client-generator.ts'
import { findGo, findJava, findKcat, findPythonWith } from '../support/clients/external-clients.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { applicationDirectory } from '../support/runtime/test-directory.ts'
import { IS_FULL_SIZE } from '../support/runtime/test-size.ts'

const page = readFileSync(join(packageRoot, 'docs/guides/connect.md'), 'utf8')
const [, expected] = /^```text\n(.*?)^```/ms.exec(page)!
const [, createTopic] = /^millrace (topic create .*)$/m.exec(page)!
const python = findPythonWith('confluent_kafka', 'python3-confluent-kafka')
const java = findJava()
const go = findGo()
const kcat = findKcat()
/** The test timeout. A first run downloads the client library, and for Go also compiles it. */
const COLD_MS = 240_000
// Inside the package, so that Node finds kafkajs.
const directory = applicationDirectory()

// Each program gets an empty broker, so it can only read the record that it produced itself.
let broker: Topology
beforeEach(async () => {
  broker = await startTopology({ 'group.initial.rebalance.delay.ms': '0' }, [])
  expect((await runCli(broker.port, createTopic!)).exitCode).toBe(0)
})
afterEach(() => broker.stop())

/** Saves the page's code block with this file name, pointed at the test broker. Returns its path. */
function saveProgram(name: string): string {
  const [, code] = new RegExp(`^\`\`\`\\w+ file=${name}\\n(.*?)^\`\`\``, 'ms').exec(page)!
  const file = join(directory, name)
  writeFileSync(file, code!.replaceAll('127.0.0.1:9092', `127.0.0.1:${broker.port}`))
  return file
}

/** Skips the test if the client library cannot be downloaded. */
async function orSkip<T>(fetching: Promise<T>, { skip }: TestContext): Promise<T> {
  try {
    return await fetching
  } catch (error) {
    if (error instanceof DownloadError) skip(error.message)
    throw error
  }
}

it('the Node.js program in docs/guides/connect.md produces and consumes', async () => {
  expect((await run(process.execPath, [saveProgram('hello.mjs')])).stdout).toBe(expected)
})

it.skipIf(python.missing)(`the Python program produces and consumes, with ${python.title}`, async () => {
  expect((await run(python.command ?? 'python3', [saveProgram('hello.py')])).stdout).toBe(expected)
})

it.skipIf(java.missing)(
  `the Java program produces and consumes, with ${java.title}`,
  { timeout: COLD_MS },
  async (context) => {
    const classPath = await orSkip(fetchJavaClient(), context)
    expect(
      (await run('java', [...JVM_FAST_START_FLAGS, '-cp', classPath, saveProgram('Hello.java')])).stdout,
    ).toBe(expected)
  },
)

// CI does not install Go, so this test is skipped without it even if all clients are required. The first build
// takes about a minute.
it.skipIf(go.command === null || !IS_FULL_SIZE)(
  `the Go program produces and consumes, with ${go.title}`,
  { timeout: COLD_MS },
  async (context) => {
    const options = await orSkip(fetchGoClient(), context)
    // Without optimization and debug information, the first build is much faster.
    const args = ['run', '-gcflags=all=-N -l -dwarf=false', saveProgram('main.go')]
    const { stdout } = await run('go', args, { ...options, timeoutMs: COLD_MS })
    expect(stdout).toBe(expected)
  },
)

it.skipIf(kcat.missing)(`the shell commands produce and consume, with ${kcat.title}`, async () => {
  expect((await run('sh', ['-e', saveProgram('hello.sh')])).stdout).toBe(expected)
})
