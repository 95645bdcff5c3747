import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { run as runProgram } from '../../bin/program.ts'
import { systemEnvironment } from '../../src/base/environment.ts'
import { counters } from '../../src/extensions/counters/system.ts'
import { run } from '../support/child.ts'
import { findCurl, findKcat, findPythonWith, findRedisCli } from '../support/clients.ts'
import { FakeIo } from '../support/fake-io.ts'
import type { MemoryBroker } from '../support/memory-broker.ts'
import { packageRoot } from '../support/package-root.ts'
import { startSecureBroker } from '../support/secure-broker.ts'
import { testDirectory } from '../support/test-directory.ts'

const page = readFileSync(join(packageRoot, 'docs/operations/security.md'), 'utf8')
const MORE = {
  'http.listener': 'localhost:0',
  'resp.listener': 'localhost:0',
  'delegation.token.secret.key': 'a secret of the cluster',
}
const kafkaPython = findPythonWith('kafka', 'python3-kafka')
const programs = [findKcat(), findCurl(), findRedisCli(), kafkaPython]
const directory = join(testDirectory(), 'secured')
const ofBilling = join(testDirectory(), 'billing')
let broker: MemoryBroker | null = null

afterAll(() => broker?.stop())

/** A text of the page, or a file that a command has written, with the places of this test. */
function here(text: string): string {
  const ports = [
    [9092, broker?.port],
    [9644, broker?.broker.http?.port],
  ] as const
  return ports
    .reduce(
      (all, [usual, port]) => (port === undefined ? all : all.replaceAll(`:${usual}`, `:${port}`)),
      text,
    )
    .replaceAll('broker.example', 'localhost')
    .replaceAll('/etc/billing', ofBilling)
    .replace(/(?<=--files |--command-config |cd )billing/g, ofBilling)
    .replaceAll('millrace-security', directory)
    .replaceAll('…', passwordOfBilling)
}

/** The password that is in the files which the page has made for the user. */
function passwordOfBilling(): string {
  return /password="(.*)"/.exec(readFileSync(join(ofBilling, 'client.properties'), 'utf8'))![1]!
}

async function start(): Promise<void> {
  broker = await startSecureBroker(directory, MORE, [counters.another()])
  for (const name of readdirSync(directory)) {
    const file = join(directory, name)
    writeFileSync(file, readFileSync(file, 'utf8').replaceAll(':9092', `:${broker.port}`))
  }
}

async function millrace(line: string): Promise<string> {
  const io = new FakeIo(systemEnvironment)
  io.variables['MILLRACE_COMMAND_CONFIG'] = join(directory, 'client.properties')
  io.variables['MILLRACE_HTTP'] = `https://localhost:${broker?.broker.http?.port}`
  const words = Array.from(line.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word)
  if (line.startsWith('security init')) words.push('--dir', directory)
  expect(await runProgram(words, io), `${line}: ${io.notes.join('\n')}`).toBe(0)
  return io.outText
}

async function answerTo(command: string): Promise<string> {
  if (command.startsWith('millrace start ')) await start()
  else if (command.startsWith('millrace ')) return await millrace(here(command).slice('millrace '.length))
  else await run('sh', ['-c', here(command)])
  return ''
}

/** The kinds of lines in an answer: what is in them depends on the time and on chance. */
function kindsOf(lines: readonly string[]): Set<string> {
  const kindOf = (line: string): string =>
    /^20\S+Z {2}(?:allowed|denied ) {2}\S+@\S+ {2}\S/.test(line) ? 'event' : line.split(' ', 1)[0]!
  return new Set(lines.filter((line) => line !== '').map(kindOf))
}

it.skipIf(programs.some(({ missing }) => missing))(
  `docs/operations/security.md shows what works, with ${programs.map(({ title }) => title).join(', ')}`,
  { timeout: 120_000 },
  async () => {
    const blocks = [...page.matchAll(/^```console\n(.*?)^```/gms)].map(([, lines]) => lines!)
    const commands = blocks.flatMap((lines) => lines.split(/^\$ /m).slice(1))
    expect(commands.length).toBeGreaterThan(8)
    for (const shown of commands) {
      const [command, ...answer] = shown.split('\n')
      const told = await answerTo(command!)
      if (answer.some((line) => line !== '')) expect(kindsOf(told.split('\n'))).toEqual(kindsOf(answer))
    }

    const [, clients] = /^## Configure clients\n(.*?)^## /ms.exec(page)!
    const [java, librdkafka, lines] = Array.from(
      clients!.matchAll(/^```(?:properties|sh)\n(.*?)^```/gms),
      ([, block]) => here(block!),
    )
    for (const [name, settings] of Object.entries({ java, librdkafka })) {
      writeFileSync(join(directory, name), settings!)
      expect(await millrace(`--command-config ${join(directory, name)} topic list`)).toContain('orders')
    }
    const { stdout } = await run('kcat', ['-F', join(directory, 'librdkafka'), '-L'])
    expect(stdout).toContain('topic "orders"')
    const [redisCli, curl] = lines!.trim().split('\n')
    const port = broker!.broker.resp!.port
    expect((await run('sh', ['-c', `${redisCli} -p ${port} PING`])).stdout).toBe('PONG\n')
    const asked = curl!.replace('--user billing', `--user billing:${passwordOfBilling()}`)
    expect((await run('sh', ['-c', `${asked} -s --fail`])).stdout).toContain('"records"')
    expect((await run('sh', [join(ofBilling, 'redis-cli.sh'), '-p', String(port), 'PING'])).stdout).toBe(
      'PONG\n',
    )
    const url = /https:.*/.exec(curl!)![0]
    const byFile = await run('sh', ['-c', `cd ${ofBilling} && curl -K curl.conf -s --fail ${url}`])
    expect(byFile.stdout).toContain('"records"')

    const programOf = (language: string): string =>
      Array.from(clients!.matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, 'gms')), ([, code]) =>
        here(code!),
      ).join('')
    const file = join(testDirectory(join(packageRoot, 'dist')), 'client.mjs')
    writeFileSync(
      file,
      `import { readFileSync } from 'node:fs'
import { Redis } from 'ioredis'
import { Kafka } from 'kafkajs'
import { connection } from '${join(ofBilling, 'kafkajs.mjs')}'
${programOf('js').replace("host: 'localhost'", `host: 'localhost', port: ${port}`)}
const admin = kafka.admin()
await admin.connect()
console.log(await admin.listTopics())
await admin.disconnect()
const byFile = new Kafka(connection).admin()
await byFile.connect()
await byFile.disconnect()
console.log(await redis.ping())
redis.disconnect()`,
    )
    const told = await run(process.execPath, [file], { environment: { PASSWORD: passwordOfBilling() } })
    expect(told.stdout).toMatch(/orders[\s\S]*PONG/)
    const python = `${programOf('python')}print(consumer.topics())`
    expect((await run(kafkaPython.command ?? 'python3', ['-c', python])).stdout).toContain('orders')
  },
)
