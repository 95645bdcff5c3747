import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import type { Command } from 'commander'
import { afterAll, beforeAll, describe, expect, expectTypeOf, it, vi } from 'vitest'
import type { Job } from '../../sdk/javascript/src/generated/paths.ts'
import { MemoryBroker } from '../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../test/support/clients/run-cli.ts'
import { FakeIo } from '../../test/support/fakes/fake-cli-io.ts'
import { packageRoot } from '../../test/support/runtime/package-root.ts'
import { testDirectory } from '../../test/support/runtime/test-directory.ts'
import { systemEnvironment } from '../base/environment.ts'
import { BUILT_IN_SERVICES } from '../broker/service-host/hosted-services.ts'
import { CommandRunner } from './common/command-runner.ts'
import { BrokerHttpClient } from './common/http/broker-http-client.ts'
import { formatJson, type MisnamedFields, type SnakeCased, toSnakeCase } from './common/io/json-output.ts'
import { Output } from './common/io/output.ts'
import { definitionOf } from './link/link-options.ts'
import { buildProgram, runCli as runProgram } from './program.ts'

function descendants(parent: Command, prefix = ''): [string, Command][] {
  return parent.commands.flatMap((child): [string, Command][] => [
    [prefix + child.name(), child],
    ...descendants(child, `${prefix}${child.name()} `),
  ])
}

const commands = new Map(descendants(buildProgram(new CommandRunner(new FakeIo()))))
const groupsWith = (verb: string) => [...commands.keys()].filter((path) => commands.has(`${path} ${verb}`))
const directory = testDirectory()
let broker: MemoryBroker

const cli = (line: string) =>
  runCli(broker.port, `${line} --json --command-config ${directory}/client.properties`)

async function json(line: string): Promise<Record<string, unknown>> {
  const result = await cli(line)
  expect(result.exitCode, `${line}: ${result.notes}`).toBe(0)
  return jsonOf(result)[0] as Record<string, unknown>
}

function fileWith(value: object): string {
  writeFileSync(`${directory}/input.json`, JSON.stringify(value))
  return `${directory}/input.json`
}

beforeAll(async () => {
  broker = await MemoryBroker.start(
    { 'http.listener': '127.0.0.1:0', 'egress.allowed.networks': '127.0.0.0/8' },
    { services: BUILT_IN_SERVICES },
  )
  writeFileSync(`${directory}/client.properties`, `http.url=${broker.httpUrl}`)
  for (const line of ['topic create myTopic', 'queue set jobs', 'limit set api --limit 1 --window 1h'])
    await json(line)
})
afterAll(() => broker.stop())

describe('JSON output', () => {
  it('does not compile with a camelCase field', () => {
    const output = new Output(new FakeIo(), true)
    const misnamed = { items: [{ topicId: 1 }] }
    const configs: Record<string, string> = {}
    expectTypeOf<MisnamedFields<typeof misnamed | null>>().toEqualTypeOf<'topicId'>()
    expect(formatJson({ ...toSnakeCase(misnamed), configs })).toBe('{"items":[{"topic_id":1}],"configs":{}}')
    type Misnamed = typeof misnamed
    expectTypeOf(misnamed).not.toExtend<Parameters<typeof output.status<Misnamed>>[0]>()
    expectTypeOf(misnamed).not.toExtend<Parameters<typeof formatJson<Misnamed>>[0]>()
    expectTypeOf([misnamed]).not.toExtend<Parameters<typeof output.list<Misnamed>>[0]>()
    expectTypeOf(() => misnamed).not.toExtend<Parameters<typeof output.list<1, Misnamed>>[1]['toJson']>()
    expectTypeOf<MisnamedFields<object>>().not.toBeNever()
    expectTypeOf<MisnamedFields<SnakeCased<typeof configs>>>().not.toBeNever()
  })

  it('is serialized only by formatJson and Output', () => {
    const root = `${packageRoot}/src/cli`
    const calls = readdirSync(root, { recursive: true, encoding: 'utf8' })
      .filter((path) => /(?<!\.test)\.ts$/.test(path) && !path.startsWith('common/io/'))
      .map((path) => [path, readFileSync(`${root}/${path}`, 'utf8').split('JSON.stringify').length - 1])
    // These calls build requests, text output, logs, config files and Kafka's file formats.
    expect(Object.fromEntries(calls.filter(([, count]) => count))).toEqual({
      'common/http/save-definition.ts': 1,
      'demo/run-demo.ts': 1,
      'demo/shop-workload.ts': 1,
      'job/enqueue-command.ts': 2,
      'job/inspect-commands.ts': 1,
      'log/log-dump.ts': 2,
      'outbox/outbox-table.ts': 1,
      'partition/reassignment-file.ts': 1,
      'security/production/generated-files.ts': 1,
      'security/production/prepare-installation.ts': 1,
      'start/broker-logger.ts': 2,
      'webhook/verify-delivery.ts': 1,
    })
  })

  it('has no camelCase in the jobs that commands pass on as text', () => {
    expectTypeOf<MisnamedFields<Job>>().toBeNever()
  })

  it.each([
    ['topic list', 'topics', 'topics'],
    ['broker describe', 'cluster/brokers', 'brokers'],
  ])('of %s has the field names of the HTTP API', async (line, path, field) => {
    const page = (await (await fetch(`${broker.httpUrl}/v1/${path}`)).json()) as Record<string, object[]>
    expect(Object.keys(page[field]![0]!)).toEqual(expect.arrayContaining(Object.keys(await json(line))))
  })
})

describe('verbs', () => {
  it('include describe and delete wherever there is list', () => {
    const missing = groupsWith('list').flatMap((group) =>
      [`${group} describe`, `${group} delete`].filter((path) => !commands.has(path)),
    )
    const exceptions = {
      'is a value, or has no name': ['counter describe', 'quota delete', 'acl describe', 'acl delete'],
      'is a record or a topic': ['delayed describe', 'delayed delete', 'dlq delete'],
      'is pruned by retention': ['backup describe', 'backup delete'],
      'ends by a protocol of its own': ['transaction delete', 'lock delete', 'broker delete', 'erase delete'],
    }
    expect(missing.sort()).toEqual(Object.values(exceptions).flat().sort())
    expect(groupsWith('list')).toEqual(
      expect.arrayContaining([...groupsWith('create'), ...groupsWith('alter')]),
    )
  })

  it('have one meaning each', () => {
    expect(groupsWith('get')).toEqual(['counter', 'config'])
    expect(groupsWith('add')).toEqual(['counter', 'broker', 'acl'])
    expect(groupsWith('remove')).toEqual(['acl'])
    expect(['show', 'info', 'inspect', 'update', 'edit', 'put', 'rm', 'ls'].flatMap(groupsWith)).toEqual([])
  })

  it.each([
    ...['queue get', 'job get', 'schedule get', 'lock get', 'dlq show', 'erase status', 'webhook add'],
    ...['link add', 'link update', 'link show', 'link remove', 'user add', 'apikey revoke', 'token expire'],
  ])('have the undocumented synonym %s', async (line) => {
    const [usage] = (await cli(`${line} --help`)).lines
    expect(usage).toMatch(/^Usage: millrace \w+ (create|alter|set|describe|delete) /)
  })

  it('describe a resource by its exact name', async () => {
    await json('limit override set api acme --limit 2')
    await json('limit override set api acme-eu --limit 3')
    expect(await json('limit override describe api acme')).toEqual({ key: 'acme', limit: 2 })
    expect((await cli('limit override describe api ac')).exitCode).toBe(3)
  })
})

describe('set', () => {
  const rate_limit = { limit: 5, window: '1m', algorithm: 'token_bucket', burst: 2 }
  const target = { queue: 'jobs', payload: { userId: 1, retry: null }, retry: { jitter: 0.3 } }
  const cases = [
    {
      group: 'queue',
      stored: { retry: { jitter: 0.3 }, rate_limit, concurrency: 4 },
      flags: '--attempts 7 --rate-limit 9/1m',
      changed: { retry: { jitter: 0.3, attempts: 7 }, rate_limit: { ...rate_limit, limit: 9 } },
      optional: 'concurrency',
    },
    {
      group: 'limit',
      stored: { limit: 5, window: '1m', match: { userId: '*' }, shadow: true },
      flags: '--limit 9',
      changed: { limit: 9 },
      optional: 'shadow',
    },
    {
      group: 'limit override',
      name: 'api kept',
      stored: { limit: 5, burst: 2 },
      flags: '--limit 9',
      changed: { limit: 9 },
      optional: 'burst',
    },
    {
      group: 'schedule',
      stored: { pattern: '@daily', zone: 'Asia/Tokyo', target },
      flags: '--attempts 7 --start 2090-01-02',
      changed: {
        start: '2090-01-01T15:00:00.000Z',
        target: { ...target, retry: { jitter: 0.3, attempts: 7 } },
      },
      optional: 'zone',
    },
    {
      group: 'webhook',
      stored: {
        url: 'http://127.0.0.1:1/',
        topics: ['myTopic'],
        description: 'shop',
        headers: { 'X-Key': 'secret' },
        retry: { schedule_ms: [1_000], jitter: 0.3 },
      },
      flags: '--retry short',
      changed: { headers: { 'X-Key': '[redacted]' }, retry: { profile: 'short', jitter: 0.3 } },
      optional: 'description',
    },
  ]

  it('is tested for every resource', () => {
    // Kafka's APIs change configs and quotas one at a time.
    expect(groupsWith('set').sort()).toEqual([...cases.map(({ group }) => group), 'config', 'quota'].sort())
  })

  it.each(cases)('keeps the other settings of a $group', async ({ group, name = 'kept', ...test }) => {
    const set = async (flags: string) => {
      await json(`${group} set ${name} ${flags}`)
      return json(`${group} describe ${name}`)
    }
    await set(`--file ${fileWith(test.stored)}`)
    const expected = { ...test.stored, ...test.changed }
    const described = await set(test.flags)
    expect(described).toMatchObject(expected)
    expect(await set(`--unset ${test.optional}`)).not.toHaveProperty(test.optional)
    expect(await set(`--file ${fileWith(described)}`)).toMatchObject(expected)
    const file = fileWith({ ...described, [test.optional]: undefined })
    expect(await set(`--file ${file}`)).not.toHaveProperty(test.optional)
  })

  it('keeps the expiry of an override, unless it replaces the override', async () => {
    await json('limit override set api trial --limit 2 --expires-in 7d')
    expect(await json('limit override set api trial --limit 3')).toHaveProperty('expires_at_ms')
    expect(await json('limit override set api trial --limit 3 --replace')).toEqual({ key: 'trial', limit: 3 })
  })

  it("replaces a schedule's kind of target, and its payload as a whole", async () => {
    await json('schedule set moved @daily --topic myTopic')
    await json('schedule set moved --queue jobs --payload {"a":1}')
    expect((await json('schedule set moved --payload {"b":1}'))['target']).toEqual({
      queue: 'jobs',
      payload: { b: 1 },
    })
  })

  it.each([
    ['schedule set kind', '@daily --queue jobs --payload 1', '--topic myTopic', 'target.payload'],
    ['limit set kind', '--limit 5 --window 1m --burst 2', '--algorithm fixed_window', 'burst'],
  ])('explains that %s conflicts with a stored setting', async (set, stored, change, field) => {
    await json(`${set} ${stored}`)
    expect((await cli(`${set} ${change}`)).notes.join()).toMatch(new RegExp(`${field}.*--unset`))
    await json(`${set} ${change} --unset ${field}`)
  })

  it('changes nothing if --unset names no stored setting', async () => {
    await json('queue set typo --timeout 1s')
    const { exitCode, notes } = await cli('queue set typo --unset timeout --concurrency 2')
    expect([exitCode, notes.join()]).toEqual([2, expect.stringContaining('timeout_ms')])
    expect(await json('queue describe typo')).not.toHaveProperty('concurrency')
  })

  it('names the path of a nested setting if --unset lacks it', async () => {
    await json('queue set nested --attempts 5')
    expect((await cli('queue set nested --unset attempts')).notes.join()).toContain('retry.attempts')
  })

  it("keeps the expiry of an override although the CLI's clock is wrong", async () => {
    const before = await json('limit override set api skewed --limit 2 --expires-in 1h')
    const environment = { ...systemEnvironment, wallMs: () => systemEnvironment.wallMs() + 7_200_000 }
    const line = `limit override set api skewed --limit 3 --json --http ${broker.httpUrl}`
    expect(jsonOf(await runCli(broker.port, line, { environment }))).toMatchObject([
      { expires_at_ms: expect.closeTo(Number(before['expires_at_ms']), -5) },
    ])
  })

  it('keeps a schedule paused, and keeps its start time', async () => {
    const start = '2090-01-01T00:00:00.123+00:00'
    await json(`schedule import ${fileWith({ id: 'python', pattern: '@daily', start, target })}`)
    await json('schedule pause python')
    expect(await json('schedule set python --attempts 2')).toMatchObject({ start, state: { paused: true } })
  })

  it("changes a schedule's --after and --any separately", async () => {
    for (const id of ['a', 'b']) await json(`schedule set ${id} @daily --queue jobs`)
    const set = async (flags: string) => (await json(`schedule set last ${flags}`))['depends_on']
    await set('--after a --queue jobs')
    expect(await set('--any')).toEqual({ any: [{ id: 'a' }] })
    expect(await set('--after b')).toEqual({ any: [{ id: 'b' }] })
    expect(await set('--unset depends_on --after b')).toEqual({ all: [{ id: 'b' }] })
  })

  it('keeps a webhook paused, and does not move its credentials to another host', async () => {
    await json('webhook set held http://127.0.0.1:1/token --topic myTopic --header X-Key=secret')
    const { secrets } = await json('webhook describe held')
    await json('webhook pause held')
    expect(await json('webhook set held --concurrency 2')).toMatchObject({
      secrets,
      state: { status: 'paused' },
    })
    expect((await cli('webhook set held http://127.0.0.2:1/')).notes.join()).toContain('cannot keep')
  })

  it('keeps the changes of concurrent commands', async () => {
    for (const count of [2, 3]) {
      const flags = ['--concurrency', '--group-concurrency', '--retention-jobs']
      await Promise.all(flags.map((flag) => json(`queue set raced ${flag} ${count}`)))
      expect(await json('queue describe raced')).toMatchObject({
        concurrency: count,
        group_concurrency: count,
        retention_jobs: count,
      })
    }
  })

  it('has counterparts that cover the schemas of links and counter namespaces', () => {
    const { schemas } = JSON.parse(
      readFileSync(`${packageRoot}/docs/reference/openapi.json`, 'utf8'),
    ).components
    const { attach: _, ...fields } = schemas.LinkDefinition.properties
    const link = { ...fields, services: { urls: ['u'], counters: ['c'], limits: ['l'] } }
    expect(definitionOf(new FakeIo(), {}, link)).toMatchObject(link)
    const flags = commands
      .get('counter configure')!
      .options.map((option) => option.name().replaceAll('-', '_'))
    expect([...flags, 'owner', 'blocked_reason']).toEqual(
      expect.arrayContaining(Object.keys(schemas.CounterSettings.properties)),
    )
  })
})

it.each([
  [{}, '', 'sdk.example:443', null],
  [{ MILLRACE_HTTP: 'cli.example:1' }, '', 'cli.example:1', null],
  [{}, 'http.api.key=secret', 'sdk.example:443', null],
  [{}, 'bootstrap.servers=b:9092,SDK.example:9092', 'sdk.example:443', null],
  [{ MILLRACE_URL: 'https://b:1' }, 'security.protocol=SSL', 'b:1', null],
  [{}, 'security.protocol=SSL', '127.0.0.1:9644', 'requires TLS'],
  [{}, 'http.url=cli.example:1', 'cli.example:1', 'sets http.url'],
  [{ MILLRACE_URL: 'http://b:1' }, 'http.url=http://b:1', 'b:1', null],
  [{}, 'bootstrap.servers=sdk.example:9092', 'sdk.example:9644', 'bootstrap'],
  [{ MILLRACE_BOOTSTRAP: 'cli.example:1' }, '', 'cli.example:9644', 'bootstrap'],
  [{ MILLRACE_URL: 'not a URL' }, 'bootstrap.servers=b:9092', 'b:9644', 'bootstrap'],
])('MILLRACE_URL with %j and the command config "%s" selects %s', (variables, config, address, warning) => {
  const io = new FakeIo()
  if (config !== '') io.variables['MILLRACE_COMMAND_CONFIG'] = `${directory}/precedence.properties`
  writeFileSync(`${directory}/precedence.properties`, config)
  Object.assign(io.variables, { MILLRACE_URL: 'https://sdk.example/,http://b:1', ...variables })
  const log = vi.spyOn(io, 'log')
  expect(new BrokerHttpClient(io, {}, true).address).toBe(address)
  expect(log.mock.calls).toEqual(warning === null ? [] : [[expect.stringContaining(warning)]])
})

it('MILLRACE_URL applies to HTTP commands, but not to the HTTP half of a Kafka command', async () => {
  const io = new FakeIo(systemEnvironment)
  io.variables['MILLRACE_URL'] = broker.httpUrl
  expect(await runProgram(['queue', 'describe', 'jobs'], io)).toBe(0)
  expect(new BrokerHttpClient(io, {}).address).toBe('127.0.0.1:9644')
})
