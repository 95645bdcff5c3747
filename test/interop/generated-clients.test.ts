import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, type TestContext } from 'vitest'
import { SYSTEMS } from '../../src/extensions/systems.ts'
import { runJson } from '../support/child.ts'
import {
  compileJava,
  fetchGenerator,
  generateClient,
  NotFetchedError,
  preparePython,
} from '../support/client-generator.ts'
import { clientProgram, findJava, findPythonWith } from '../support/clients.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { packageRoot } from '../support/package-root.ts'
import { testDirectory } from '../support/test-directory.ts'

const java = findJava()
const python = findPythonWith('pip', 'python3-pip')
const OPTIONS = { concurrent: true, timeout: 240_000 }

const FACTS = {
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

/** The command by which docs/guides/http-api.md makes a client, with the version of the generator. */
function shownCommand(language: string): { readonly version: string; readonly args: readonly string[] } {
  const page = readFileSync(join(packageRoot, 'docs/guides/http-api.md'), 'utf8').replaceAll('\\\n', '')
  const command = /^java -jar openapi-generator-cli-([\d.]+)\.jar (generate .*)$/gm
  const shown = [...page.matchAll(command)].find(([line]) => line.includes(` -g ${language} `))
  return { version: shown![1]!, args: shown![2]!.split(/ +/) }
}

describe.skipIf(java.missing)(`openapi-generator, with ${java.title}`, () => {
  let fetching: Promise<string> | null = null

  /** Generates a client of a broker of its own as the page says, and has it used. Skips where something can't be fetched. */
  async function trial(
    language: string,
    { skip }: TestContext,
    use: (client: string, version: string, url: string) => Promise<unknown>,
  ): Promise<void> {
    const broker = await MemoryBroker.hosting(...SYSTEMS.map((system) => system.another()))
    const directory = testDirectory()
    const { version, args } = shownCommand(language)
    const own = args.map((word) => word.replace('http://127.0.0.1:9644', broker.httpUrl))
    own[own.indexOf('-o') + 1] = directory
    try {
      fetching ??= fetchGenerator(version)
      expect(await generateClient(await fetching, own)).toEqual([])
      expect(await use(directory, version, broker.httpUrl)).toEqual([FACTS])
    } catch (error) {
      if (error instanceof NotFetchedError) skip(error.message)
      throw error
    } finally {
      await broker.stop()
    }
  }

  it('makes a client for Java that checks, counts, writes and reads', OPTIONS, (context) =>
    trial('java', context, async (client, version, url) => {
      const classes = await compileJava(client, version, clientProgram('generated-client.java'))
      return runJson('java', ['-cp', classes, 'GeneratedClient', url, 'java'])
    }),
  )

  it.skipIf(python.missing)(
    `makes a client for Python that does the same, with ${python.title}`,
    OPTIONS,
    (context) =>
      trial('python', context, async (client, version, url) => {
        const command = python.command ?? 'python3'
        const modules = await preparePython(client, version, command)
        const environment = { PYTHONPATH: modules, PYTHONDONTWRITEBYTECODE: '1' }
        return runJson(command, [clientProgram('generated-client.py'), url, 'python'], { environment })
      }),
  )
})
