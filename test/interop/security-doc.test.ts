import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { systemEnvironment } from '../../src/base/environment.ts'
import { runCli as runProgram } from '../../src/cli/program.ts'
import { counterService } from '../../src/extensions/counters/service.ts'
import type { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { startSecureBroker } from '../support/brokers/secure-broker.ts'
import { findCurl, findKcat, findPythonWith, findRedisCli } from '../support/clients/external-clients.ts'
import { FakeIo } from '../support/fakes/fake-cli-io.ts'
import { run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { applicationDirectory, testDirectory } from '../support/runtime/test-directory.ts'

const page = ['security.md', 'authentication.md', 'audit-log.md', 'secrets.md']
  .map((name) => readFileSync(join(packageRoot, 'docs/operations', name), 'utf8'))
  .join('')
const EXTRA_SETTINGS = {
  'http.listener': 'localhost:0',
  'resp.listener': 'localhost:0',
  'delegation.token.secret.key': 'a secret of the cluster',
}
const kafkaPython = findPythonWith('kafka', 'python3-kafka')
const programs = [findKcat(), findCurl(), findRedisCli(), kafkaPython]
const directory = join(testDirectory(), 'secured')
const billingDirectory = join(testDirectory(), 'billing')
let broker: MemoryBroker | null = null

afterAll(() => broker?.stop())

/** Replaces the documented hosts, ports, paths and password placeholder with those of this test. */
function localize(text: string): string {
  const ports = [
    [9092, broker?.port],
    [9644, broker?.broker.http?.port],
  ] as const
  return ports
    .reduce(
      (all, [defaultPort, port]) =>
        port === undefined ? all : all.replaceAll(`:${defaultPort}`, `:${port}`),
      text,
    )
    .replaceAll('broker.example', 'localhost')
    .replaceAll('/etc/billing', billingDirectory)
    .replace(/(?<=--files |--command-config |cd )billing/g, billingDirectory)
    .replaceAll('millrace-security', directory)
    .replaceAll('…', billingPassword)
}

/** Reads the password from the client config that the documented commands created for the user `billing`. */
function billingPassword(): string {
  return /password="(.*)"/.exec(readFileSync(join(billingDirectory, 'client.properties'), 'utf8'))![1]!
}

async function start(): Promise<void> {
  broker = await startSecureBroker(directory, EXTRA_SETTINGS, [counterService.clone()])
  for (const name of readdirSync(directory)) {
    const file = join(directory, name)
    writeFileSync(file, readFileSync(file, 'utf8').replaceAll(':9092', `:${broker.port}`))
  }
}

async function millrace(line: string): Promise<string> {
  const io = new FakeIo(systemEnvironment)
  io.variables['MILLRACE_COMMAND_CONFIG'] = join(directory, 'client.properties')
  io.variables['MILLRACE_HTTP'] = `https://localhost:${broker?.broker.http?.port}`
  const args = Array.from(line.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word)
  if (line.startsWith('security init')) args.push('--dir', directory)
  expect(await runProgram(args, io), `${line}: ${io.notes.join('\n')}`).toBe(0)
  return io.outText
}

async function runCommand(command: string): Promise<string> {
  if (command.startsWith('millrace start ')) await start()
  else if (command.startsWith('millrace '))
    return await millrace(localize(command).replace(/^millrace | > \S+$/g, ''))
  else await run('sh', ['-c', localize(command)])
  return ''
}

/** Classifies output lines, because their exact content has timestamps and random values. */
function kindsOf(lines: readonly string[]): Set<string> {
  const kindOf = (line: string): string =>
    /^20\S+Z {2}(?:allowed|denied ) {2}\S+@\S+ {2}\S/.test(line) ? 'event' : line.split(' ', 1)[0]!
  return new Set(lines.filter((line) => line !== '').map(kindOf))
}

it.skipIf(programs.some(({ missing }) => missing))(
  `the examples in docs/operations/security.md work with ${programs.map(({ title }) => title).join(', ')}`,
  { timeout: 120_000 },
  async () => {
    const blocks = [...page.matchAll(/^```console\n(.*?)^```/gms)].map(([, lines]) => lines!)
    const commands = blocks.flatMap((lines) => lines.split(/^\$ /m).slice(1))
    expect(commands.length).toBeGreaterThan(8)
    for (const example of commands) {
      const [command, ...expectedLines] = example.split('\n')
      const output = await runCommand(command!)
      if (expectedLines.some((line) => line !== ''))
        expect(kindsOf(output.split('\n'))).toEqual(kindsOf(expectedLines))
    }

    const [, clients] = /^## Configure clients\n(.*?)^## /ms.exec(page)!
    const [java, librdkafka, lines] = Array.from(
      clients!.matchAll(/^```(?:properties|sh)\n(.*?)^```/gms),
      ([, block]) => localize(block!),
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
    const curlCommand = curl!.replace('--user billing', `--user billing:${billingPassword()}`)
    expect((await run('sh', ['-c', `${curlCommand} -s --fail`])).stdout).toContain('"records"')
    expect(
      (await run('sh', [join(billingDirectory, 'redis-cli.sh'), '-p', String(port), 'PING'])).stdout,
    ).toBe('PONG\n')
    const url = /https:.*/.exec(curl!)![0]
    const byFile = await run('sh', ['-c', `cd ${billingDirectory} && curl -K curl.conf -s --fail ${url}`])
    expect(byFile.stdout).toContain('"records"')

    const programOf = (language: string): string =>
      Array.from(clients!.matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, 'gms')), ([, code]) =>
        localize(code!),
      ).join('')
    const file = join(applicationDirectory(), 'client.mjs')
    writeFileSync(
      file,
      `import { readFileSync } from 'node:fs'
import { Redis } from 'ioredis'
import { Kafka } from 'kafkajs'
import { connection } from '${join(billingDirectory, 'kafkajs.mjs')}'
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
    const output = await run(process.execPath, [file], { environment: { PASSWORD: billingPassword() } })
    expect(output.stdout).toMatch(/orders[\s\S]*PONG/)
    const python = `${programOf('python')}print(consumer.topics())`
    expect((await run(kafkaPython.command ?? 'python3', ['-c', python])).stdout).toContain('orders')
  },
)
