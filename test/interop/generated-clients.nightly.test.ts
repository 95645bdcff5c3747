import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, type TestContext } from 'vitest'
import { BUILT_IN_SERVICES } from '../../src/broker/service-host/hosted-services.ts'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import {
  compileJava,
  DownloadError,
  fetchGenerator,
  generateClient,
  preparePython,
} from '../support/clients/client-generator.ts'
import { clientProgram, findJava, findPythonWith } from '../support/clients/external-clients.ts'
import { runJson } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const java = findJava()
const python = findPythonWith('pip', 'python3-pip')
const OPTIONS = { concurrent: true, timeout: 240_000 }

const EXPECTED_RESULTS = {
  remaining: 1,
  refused: [429, ['login']],
  several: [true, null],
  counted: 1,
  added: '5000000000',
  counters: { orders: '1', views: '5000000001' },
  counter: '5000000001',
  written: 0,
  read: ['ann', 'hello', 'en', true, null, '/wA=', '{"says":"hello"}'],
}

/** Extracts the generator version and arguments for a language from docs/guides/http-api.md. */
function documentedCommand(language: string): { readonly version: string; readonly args: readonly string[] } {
  const page = readFileSync(join(packageRoot, 'docs/guides/http-api.md'), 'utf8').replaceAll('\\\n', '')
  const command = /^java -jar openapi-generator-cli-([\d.]+)\.jar (generate .*)$/gm
  const match = [...page.matchAll(command)].find(([line]) => line.includes(` -g ${language} `))
  return { version: match![1]!, args: match![2]!.split(/ +/) }
}

describe.skipIf(java.missing)(`openapi-generator, with ${java.title}`, () => {
  let fetching: Promise<string> | null = null

  /**
   * Generates a client for a new broker as documented, and passes it to `use`. Skips the test if a download
   * fails.
   */
  async function testGeneratedClient(
    language: string,
    { skip }: TestContext,
    use: (client: string, version: string, url: string) => Promise<unknown>,
  ): Promise<void> {
    const broker = await MemoryBroker.withServices(...BUILT_IN_SERVICES.map((service) => service.clone()))
    const directory = testDirectory()
    const { version, args } = documentedCommand(language)
    const localArgs = args.map((word) => word.replace('http://127.0.0.1:9644', broker.httpUrl))
    localArgs[localArgs.indexOf('-o') + 1] = directory
    try {
      fetching ??= fetchGenerator(version)
      expect(await generateClient(await fetching, localArgs)).toEqual([])
      expect(await use(directory, version, broker.httpUrl)).toEqual([EXPECTED_RESULTS])
    } catch (error) {
      if (error instanceof DownloadError) skip(error.message)
      throw error
    } finally {
      await broker.stop()
    }
  }

  it('generates a working Java client for rate limits, counters and records', OPTIONS, (context) =>
    testGeneratedClient('java', context, async (client, version, url) => {
      const classes = await compileJava(client, version, clientProgram('generated-client.java'))
      return runJson('java', ['-cp', classes, 'GeneratedClient', url, 'java'])
    }),
  )

  it.skipIf(python.missing)(`generates a working Python client, with ${python.title}`, OPTIONS, (context) =>
    testGeneratedClient('python', context, async (client, version, url) => {
      const command = python.command ?? 'python3'
      const modules = await preparePython(client, version, command)
      const environment = { PYTHONPATH: modules, PYTHONDONTWRITEBYTECODE: '1' }
      return runJson(command, [clientProgram('generated-client.py'), url, 'python'], { environment })
    }),
  )
})
