import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { DownloadError, fetchJavaClient, JVM_FAST_START_FLAGS } from '../support/clients/client-generator.ts'
import { clientProgram, findJava, findPythonWith } from '../support/clients/external-clients.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { Child, run } from '../support/runtime/child-process.ts'
import { filesWithMarker } from '../support/runtime/find-marker.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { applicationDirectory } from '../support/runtime/test-directory.ts'
import { IS_FULL_SIZE } from '../support/runtime/test-size.ts'

const page = readFileSync(join(packageRoot, 'docs/guides/end-to-end-encryption.md'), 'utf8')
const directory = applicationDirectory()
const OPTIONS = { directory, timeoutMs: 150_000 }

const hex = (text: string) => Buffer.from(text).toString('hex')
const vectorField = (name: string) => new RegExp(`^${name}: +(.*)$`, 'm').exec(page)![1]!
const VECTOR = vectorField('value').replaceAll(' ', '')
const OLD_KEY = `${vectorField('key ID')}:${vectorField('key')}`
const NEW_KEY_ID = 0x01020384
const NEW_KEY = `${NEW_KEY_ID}:${'5a'.repeat(32)}`
const DEFAULTS = { keys: `${OLD_KEY},${NEW_KEY}`, currentKeyId: NEW_KEY_ID, context: vectorField('context') }

const python = findPythonWith('cryptography, confluent_kafka', 'python3-cryptography python3-confluent-kafka')
const java = findJava()
// Only the nightly run installs `cryptography`, so other runs skip Python if it is missing.
const isPythonSkipped = IS_FULL_SIZE ? python.missing : python.command === null

/** By language: the process that calls the guide's serializer, and the command of its example program. */
const started = new Map<string, { driver: Child; example: [string, string[]] }>()

function start(language: string, command: string, flags: string[], driver: string, example: string): void {
  started.set(language, {
    driver: new Child(command, [...flags, driver], { directory, environment: { PYTHONPATH: directory } }),
    example: [command, [...flags, example]],
  })
}

beforeAll(async () => {
  for (const [, name, code] of page.matchAll(/^```\w+ file=(\S+)\n(.*?)^```/gms)) {
    // The examples get the test broker's address from the environment, so that Java is compiled once.
    const address = { mjs: 'process.env.BROKER', py: 'os.environ["BROKER"]', java: 'System.getenv("BROKER")' }
    const expression = address[name!.split('.')[1] as keyof typeof address]
    writeFileSync(join(directory, name!), code!.replace(/["']127\.0\.0\.1:9092["']/, expression))
  }
  start('JavaScript', process.execPath, [], clientProgram('record-cipher-driver.mjs'), 'orders.mjs')
  if (!isPythonSkipped)
    start('Python', python.command ?? 'python3', [], clientProgram('record-cipher-driver.py'), 'orders.py')
  if (java.missing) return
  const libraries = await fetchJavaClient().catch((error: unknown) =>
    error instanceof DownloadError ? null : Promise.reject(error),
  )
  if (libraries === null) return
  const sources = ['RecordCipher.java', 'Orders.java', clientProgram('record-cipher-driver.java')]
  const flags = JVM_FAST_START_FLAGS.map((flag) => `-J${flag}`)
  await run('javac', [...flags, '-proc:none', '-cp', libraries, '-d', '.', ...sources], OPTIONS)
  start('Java', 'java', [...JVM_FAST_START_FLAGS, '-cp', `${libraries}:.`], 'RecordCipherDriver', 'Orders')
})
afterAll(() => Promise.all([...started.values()].map(({ driver }) => driver.kill('SIGKILL'))))

/** Calls a serializer. Values are hex or `null`. Resolves to such a value, or to the error message. */
function call(
  language: string,
  operation: 'encrypt' | 'decrypt',
  value: string,
  overrides: Partial<typeof DEFAULTS> = {},
): Promise<string> {
  const { keys, currentKeyId, context } = { ...DEFAULTS, ...overrides }
  const { driver } = started.get(language)!
  driver.process.stdin!.write(`${operation} ${keys} ${currentKeyId} ${hex(context)} ${value}\n`)
  return driver.nextLine(OPTIONS.timeoutMs)
}

describe.for(['JavaScript', 'Python', 'Java'])(
  'the %s code in the end-to-end encryption guide',
  (language) => {
    const test = it.extend<{ installed: undefined }>({
      installed: [
        async ({ skip }, use) => {
          skip(!started.has(language), `not available: see ${python.title}, and ${java.title}`)
          await use(undefined)
        },
        { auto: true },
      ],
    })

    test('decrypts the test vector with a key that is no longer current', async () => {
      expect(await call(language, 'decrypt', VECTOR)).toBe(hex(vectorField('plaintext')))
    })

    test('encrypts with the current key and a new nonce, for every language to decrypt', async () => {
      const context = 'bücher/🔑'
      const nonces = new Set<string>()
      for (const plaintext of ['', '00', '00', hex('Jörg'), 'ff80'.repeat(5000)]) {
        const value = await call(language, 'encrypt', plaintext, { context })
        expect(value).toMatch(/^0101020384/)
        expect(value.length).toBe(plaintext.length + 2 * 33)
        nonces.add(value.slice(10, 34))
        for (const reader of started.keys())
          expect(await call(reader, 'decrypt', value, { context, keys: NEW_KEY }), reader).toBe(plaintext)
      }
      expect(nonces.size).toBe(5)
    })

    test('keeps tombstones', async () => {
      expect(await call(language, 'encrypt', 'null')).toBe('null')
      expect(await call(language, 'decrypt', 'null')).toBe('null')
    })

    test('rejects a change to any byte, and every truncation', async () => {
      for (let position = 0; position < VECTOR.length / 2; position++) {
        const changed = Buffer.from(VECTOR, 'hex')
        changed[position]! ^= 0x80
        expect(await call(language, 'decrypt', changed.toString('hex'))).toMatch(
          position === 0
            ? /^unknown format version/
            : position < 5
              ? /^unknown key ID/
              : /^authentication failed/,
        )
        expect(await call(language, 'decrypt', VECTOR.slice(0, 2 * position))).toMatch(
          position < 33 ? /^value too short/ : /^authentication failed/,
        )
      }
    })

    test('rejects a wrong context, a wrong key, and another ID for the same key', async () => {
      const failed = /^authentication failed/
      expect(await call(language, 'decrypt', VECTOR, { context: 'refunds' })).toMatch(failed)
      expect(await call(language, 'decrypt', VECTOR, { keys: `7:${'00'.repeat(32)},${NEW_KEY}` })).toMatch(
        failed,
      )
      const keys = `8:${vectorField('key')},${NEW_KEY}`
      expect(await call(language, 'decrypt', `0100000008${VECTOR.slice(10)}`, { keys })).toMatch(failed)
    })

    test('names a key that is missing or too short', async () => {
      expect(await call(language, 'decrypt', VECTOR, { keys: NEW_KEY })).toMatch(/^unknown key ID 7:/)
      expect(await call(language, 'encrypt', '00', { currentKeyId: 9 })).toBe(
        'current key 9 is not among the keys',
      )
      const keys = `7:${'00'.repeat(16)},${NEW_KEY}`
      expect(await call(language, 'encrypt', '00', { keys })).toBe('key 7 must be 32 bytes')
    })

    test.runIf(language === 'JavaScript' || IS_FULL_SIZE)(
      'produces and consumes a value that is in no file of the broker',
      async () => {
        const broker = await MemoryBroker.start({ 'offsets.topic.num.partitions': '1' })
        onTestFinished(() => broker.stop())
        expect((await runCli(broker.port, /^millrace (topic create .*)$/m.exec(page)![1]!)).exitCode).toBe(0)
        const environment = { BROKER: `127.0.0.1:${broker.port}`, ORDERS_KEY_1: btoa('k'.repeat(32)) }
        const { stdout } = await run(...started.get(language)!.example, { ...OPTIONS, environment })
        expect(stdout).toBe(/^```text\n(.*?)^```/ms.exec(page)![1])
        // The record key shows that the search reaches the record.
        expect(await filesWithMarker(broker.fileSystem, '/data', 'user-42')).not.toEqual([])
        expect(await filesWithMarker(broker.fileSystem, '/data', 'Main Street 1')).toEqual([])
      },
    )
  },
)
