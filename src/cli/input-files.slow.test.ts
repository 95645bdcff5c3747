import { createPrivateKey, X509Certificate } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import type { Command } from 'commander'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../test/support/brokers/memory-broker.ts'
import { runCli } from '../../test/support/clients/run-cli.ts'
import { AUTHORITY, SENDER_CERTIFICATE, SENDER_KEY } from '../../test/support/data/certificates.ts'
import { READABLE_FORMS, UNREADABLE_FORMS } from '../../test/support/data/saved-forms.ts'
import { FakeIo } from '../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../test/support/runtime/test-directory.ts'
import { BUILT_IN_SERVICES } from '../broker/service-host/hosted-services.ts'
import type { TlsOptions } from '../kafka-client/connection/client-security.ts'
import { readKeys } from '../storage/encryption/key-source.ts'
import { nodeFileSystem } from '../storage/files/node-file-system.ts'
import { readEncryptionKey } from './backup/encryption-key.ts'
import { CommandRunner } from './common/command-runner.ts'
import { loadCommandConfig } from './common/connection/command-config.ts'
import { parseOffsetFile } from './group/offset-file.ts'
import { buildProgram } from './program.ts'
import { readNewPassword } from './security/password-input.ts'
import { resolveStartupSettings } from './start/startup-settings.ts'

const directory = testDirectory()
const PATH = `${directory}/input`
const KEY = 'ab'.repeat(32)
let broker: MemoryBroker
let nameCount = 0

beforeAll(async () => {
  broker = await MemoryBroker.start(
    { 'http.listener': '127.0.0.1:0', 'egress.allowed.networks': '127.0.0.0/8' },
    { services: BUILT_IN_SERVICES },
  )
  writeFileSync(`${directory}/client.properties`, `http.url=${broker.httpUrl}`)
  for (const line of ['topic create orders', 'queue set mail', 'limit set api --limit 1 --window 1h'])
    await cli(line)
  await cli('produce orders -K :', Buffer.from('müller:1\nann:2\n'))
})
afterAll(() => broker.stop())

/** Resolves to all output of a command, and rejects with it if the command fails. */
async function cli(line: string, input?: Buffer): Promise<string> {
  // Single bytes split every character and every CRLF.
  const { exitCode, out, notes } = await runCli(
    broker.port,
    `${line} --command-config ${directory}/client.properties`,
    {
      input: Array.from(input ?? [], (byte) => Buffer.of(byte)),
    },
  )
  const text = [out, ...notes].join('\n')
  if (exitCode !== 0) throw new Error(text)
  return text
}

async function produced(options: string, input?: Buffer, format = '%k=%v;'): Promise<string> {
  const topic = `t${nameCount++}`
  await cli(`produce ${topic} ${options}`, input)
  return (await runCli(broker.port, `consume ${topic} --from start --exit-at-end --format ${format}`)).out
}

async function enqueued(options: string, input: Buffer): Promise<string> {
  const queue = `q${nameCount++}`
  await cli(`queue set ${queue}`)
  await cli(`job enqueue ${queue} ${options}`, input)
  const payloads = (await cli(`job list ${queue} --json`)).match(/"payload":"[^"]*"/g)
  return payloads!.sort().join()
}

function clientTls(settings: string) {
  writeFileSync(`${directory}/tls.properties`, `security.protocol=SSL\n${settings}`)
  return loadCommandConfig(new FakeIo(), `${directory}/tls.properties`).security.ssl as TlsOptions
}

interface Input {
  /** Matches the commands and flags that read this kind of file. Absent for stdin, and for a file in a config. */
  readonly flags?: RegExp
  readonly text: string
  /** Reads the input, which is also in the file at `PATH`. */
  readonly read: (bytes: Buffer) => unknown
  /** A part of the result as JSON. */
  readonly expected: string
}

const definition = (group: string, name: string, text: string, expected: string): Input => ({
  flags: new RegExp(`^${group} set --file$`),
  text,
  read: () => cli(`${group} set ${name} --file ${PATH} --json`),
  expected,
})

const INPUTS: Readonly<Record<string, Input>> = {
  'broker config': {
    flags: /^(start|doctor) --config$/,
    text: 'authorizer.class.name = StandardAuthorizer \nssl.key.password=ü\t\n',
    read: () => [...resolveStartupSettings({ config: PATH }).values],
    expected: '["authorizer.class.name","StandardAuthorizer"],["ssl.key.password","ü"]',
  },
  'client config': {
    flags: /--(command|source)-config$/,
    text: 'security.protocol=SASL_PLAINTEXT \nsasl.mechanism = PLAIN \nsasl.username=ann \nsasl.password=ü \n',
    read: () => loadCommandConfig(new FakeIo(), PATH),
    expected: '"username":"ann","password":"ü"',
  },
  'client truststore': {
    text: AUTHORITY,
    read: () => new X509Certificate(clientTls(`ssl.ca.location=${PATH}`).ca as string).subject,
    expected: new X509Certificate(AUTHORITY).subject,
  },
  'client keystore': {
    text: `${SENDER_KEY}\n${SENDER_CERTIFICATE}`,
    read: () => createPrivateKey(clientTls(`ssl.keystore.location=${PATH}`).key as string).type,
    expected: 'private',
  },
  password: {
    flags: /--password-file$/,
    text: 'sü cret\n',
    read: () => readNewPassword(new FakeIo(), PATH),
    expected: '"sü cret"',
  },
  'password on stdin': {
    text: 'sü cret\n',
    read: (bytes) => readNewPassword(Object.assign(new FakeIo(), { inputChunks: [bytes] }), undefined),
    expected: '"sü cret"',
  },
  'backup key': {
    flags: /^backup .* --(archive-|new-)?key-file$/,
    text: `${KEY}\n`,
    read: async () => (await readEncryptionKey({ keyFile: PATH }))!.toString('hex'),
    expected: KEY,
  },
  'data key': {
    flags: /--data-key-file$/,
    text: `${KEY}\n${KEY}\n`,
    read: async () => (await readKeys(nodeFileSystem, { file: PATH })).map((key) => key.toString('hex')),
    expected: `["${KEY}","${KEY}"]`,
  },
  records: {
    flags: /^produce --file$/,
    text: 'müller:a\nann:b\n',
    read: () => produced(`-K : --file ${PATH}`),
    expected: '"müller=a;ann=b;"',
  },
  'records on stdin': {
    text: 'a,müller\nb,ann\n',
    read: (bytes) => produced('--format %v,%k', bytes),
    expected: '"müller=a;ann=b;"',
  },
  'JSON records': {
    text: '{"key":"müller","value":"a"}\n{"value":"b"}\n',
    read: () => produced(`--from-json --file ${PATH}`),
    expected: '"müller=a;=b;"',
  },
  'jobs on stdin': {
    text: 'müller\nann\n',
    read: (bytes) => enqueued('--text', bytes),
    expected: 'ann\\",\\"payload\\":\\"müller\\"',
  },
  'erasure keys': {
    flags: /^erase --keys-file$/,
    text: 'müller\nann\n',
    read: () => cli(`erase --keys-file ${PATH} --topics orders --dry-run`),
    expected: '2 records',
  },
  offsets: {
    flags: /^group reset-offsets --to-file$/,
    text: '# offsets\norders,0,1\n',
    read: () => cli(`group reset-offsets billing --to-file ${PATH}`),
    expected: 'orders',
  },
  'reassignment plan': {
    flags: /^partition reassign --file$/,
    text: '{"version":1,\n"partitions":[{"topic":"orders","partition":0,"replicas":[1]}]}\n',
    read: () => cli(`partition reassign --verify --file ${PATH}`),
    expected: 'match the plan',
  },
  queue: definition('queue', 'mail', '{"retry":\n{"attempts":17}}\n', '17'),
  limit: definition('limit', 'login', '{"limit":17,\n"window":"1m"}\n', '17'),
  'limit override': definition('limit override', 'api ann', '{"limit":\n17}\n', '17'),
  schedule: {
    ...definition('schedule', 'nightly', '{"pattern":"@yearly",\n"target":{"queue":"mail"}}\n', '@yearly'),
    read: async () =>
      JSON.parse((await cli(`schedule set nightly --file ${PATH} --json`)).split('\n')[0]!).pattern,
  },
  webhook: {
    ...definition('webhook', 'shop', '{"url":"http://127.0.0.1:1/ü",\n"topics":["none"]}\n', '127.0.0.1:1'),
    read: async () => JSON.parse((await cli(`webhook set shop --file ${PATH} --json`)).split('\n')[0]!).url,
  },
  'schedule export': {
    flags: /^schedule import file$/,
    text: ['a', 'b'].map((id) => `{"id":"${id}","pattern":"@yearly","target":{"queue":"mail"}}\n`).join(''),
    read: () => cli(`schedule import ${PATH}`),
    expected: 'imported 2 schedules',
  },
  'Envoy limits': {
    flags: /^limit import files$/,
    text: 'domain: edge\ndescriptors:\n  - key: a\n    rate_limit: {unit: second, requests_per_unit: 17}\n',
    read: () => cli(`limit import --dry-run ${PATH}`),
    expected: '17',
  },
  'webhook headers': {
    flags: /^webhook verify --headers$/,
    text: 'webhook-id: a\nwebhook-timestamp: 1\nwebhook-signature: v1,AAAA\n',
    // The signature is wrong, but the command reports that only if it has read all three headers.
    read: () =>
      cli(`webhook verify --secret whsec_${'A'.repeat(32)} --headers ${PATH}`).catch(({ message }: Error) =>
        message.includes('UTF-8') ? Promise.reject(new Error(message)) : message,
      ),
    expected: 'match',
  },
}

/** The flags and arguments that name a file which is binary or is written, or a path within a record. */
const NOT_TEXT_INPUT =
  /^(webhook verify --body|log \S+ path|profile \S+ --output|user \S+ --files|backup restore --metrics|consume --path)$/

function fileParameters(command: Command, prefix: string): string[] {
  const options = command.options.filter(({ flags }) => /file|path/.test(flags) && !/<profile>/.test(flags))
  const names = command.registeredArguments.map((argument) => argument.name())
  return [
    ...[...options.map(({ long }) => long), ...names.filter((name) => /file|path/.test(name))].map(
      (name) => prefix + name,
    ),
    ...command.commands.flatMap((child) => fileParameters(child, `${prefix}${child.name()} `)),
  ]
}

it('tests every flag and argument that takes a file', () => {
  const parameters = fileParameters(buildProgram(new CommandRunner(new FakeIo())), '')
  const patterns = [NOT_TEXT_INPUT, ...Object.values(INPUTS).flatMap(({ flags }) => flags ?? [])]
  expect(parameters.filter((name) => !patterns.some((pattern) => pattern.test(name)))).toEqual([])
  expect(patterns.filter((pattern) => !parameters.some((name) => pattern.test(name)))).toEqual([])
})

describe.for(Object.entries(INPUTS))('%s', ([kind, { text, read, expected }]) => {
  async function resultOf(bytes: Buffer): Promise<unknown> {
    writeFileSync(PATH, bytes)
    return read(bytes)
  }

  it('is read the same, whichever program has saved it', async () => {
    const plain = await resultOf(Buffer.from(text))
    expect(JSON.stringify(plain)).toContain(expected)
    for (const [form, save] of Object.entries(READABLE_FORMS))
      expect(await resultOf(save(text)), form).toEqual(plain)
  })

  it('is rejected with its name and the expected encoding if it is not UTF-8', async () => {
    const isStdin = kind.endsWith('on stdin')
    for (const [form, save] of Object.entries(UNREADABLE_FORMS)) {
      const result = resultOf(save(text))
      await expect(result, form).rejects.toThrow('expected UTF-8')
      await expect(result, form).rejects.toThrow(isStdin ? 'stdin' : PATH)
    }
  })
})

describe('produce', () => {
  it('keeps every byte with --binary and --single-record', async () => {
    const bytes = Buffer.from('efbbbf00ff0d0a0a20', 'hex')
    expect(await produced('--binary', bytes, '%v{hex};')).toBe('efbbbf00ff0d;;20;')
    expect(await produced('--single-record', bytes, '%v{hex};')).toBe('efbbbf00ff0d0a0a20;')
  })

  it('stores a tombstone for an empty value before CRLF, and for an empty line with --key', async () => {
    expect(await produced('-K : -Z', Buffer.from('ann:\r\n\r\n'), '%k=%S;')).toBe('ann=-1;')
    expect(await produced('--key ann -Z', Buffer.from('\r\n'), '%k=%S;')).toBe('ann=-1;')
  })

  it('counts blank lines in the number of an invalid line', async () => {
    await expect(produced('-K :', Buffer.from('a:b\r\n\r\nc\r\n'))).rejects.toThrow('input line 3 ')
  })

  it('stores nothing from a file whose end is not UTF-8', async () => {
    writeFileSync(PATH, `${'a\n'.repeat(100_000)}ü`, 'latin1')
    await expect(produced(`--file ${PATH}`)).rejects.toThrow(/produced 0 records.*--binary/s)
  })
})

it.for([
  ['queue set mail --file', '{\r\n  "retry": five\r\n}', 'line 2, column 13'],
  ['limit set api --file', '{\n"limit": 1,\n}', 'line 3, column 1'],
  ['partition reassign --verify --file', '{"partitions": [', 'line 1, column 17'],
  ['schedule import', '{}\n\n{"id": “a”}', 'line 3, column 8'],
] as const)('%s names the position of a JSON syntax error', async ([line, text, position]) => {
  writeFileSync(PATH, text)
  await expect(cli(`${line} ${PATH}`)).rejects.toThrow(
    `${PATH} is not valid JSON: syntax error at ${position}`,
  )
})

it.for(['"orders","0","1"', 'orders;0;1;\n;;;', ' orders | 0 | 1'])(
  'reads the exported offsets %j',
  (text) => {
    expect(parseOffsetFile(text, PATH)).toEqual([{ topic: 'orders', partition: 0, offset: 1 }])
  },
)

it('rejects a file without an end', async () => {
  expect(() => loadCommandConfig(new FakeIo(), '/dev/zero')).toThrow('exceeds the limit of')
})

it.for(['queues/mail/jobs', 'topics/events/records'])(
  'POST /v1/%s accepts a byte order mark',
  async (path) => {
    const body = `\ufeff{"${path.endsWith('jobs') ? 'payload' : 'value'}":"a"}\r\n`
    const headers = { 'content-type': 'application/json' }
    const response = await fetch(`${broker.httpUrl}/v1/${path}`, { method: 'POST', headers, body })
    expect(response.ok, await response.text()).toBe(true)
  },
)
