import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseEnv } from 'node:util'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { startSecureCluster } from '../../../test/support/brokers/secure-broker.ts'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { BUILT_IN_SERVICES } from '../../broker/service-host/hosted-services.ts'
import { PRESET_NAMES, PRESETS } from '../../security/acl/presets.ts'
import { runCli } from '../program.ts'

type Variables = Readonly<Record<string, string | undefined>>

const security = join(testDirectory(), 'security')
let brokers: readonly MemoryBroker[]
let adminVariables: Variables

beforeAll(async () => {
  brokers = await startSecureCluster(
    security,
    {
      'http.listener': 'localhost:0',
      'super.users': 'User:admin;User:root',
    },
    BUILT_IN_SERVICES,
  )
  adminVariables = {
    MILLRACE_COMMAND_CONFIG: join(security, 'client.properties'),
    MILLRACE_BOOTSTRAP: `localhost:${brokers[0]!.port}`,
    MILLRACE_HTTP: urlOf(brokers[0]!),
  }
})
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

const urlOf = ({ broker }: MemoryBroker) => `https://localhost:${broker.http!.port}`

async function cli(variables: Variables, line: string, io = new FakeIo(systemEnvironment)) {
  Object.assign(io.variables, variables)
  const exitCode = await runCli(line.split(' '), io)
  return { exitCode, out: io.outText, notes: io.notes.join('\n') }
}
const admin = (line: string, io?: FakeIo) => cli(adminVariables, line, io)

/** Runs a command that must succeed, and returns the variables that it printed. */
async function variablesOf(line: string): Promise<Variables> {
  const { exitCode, out, notes } = await admin(line)
  expect(exitCode, notes).toBe(0)
  // Docker takes each line literally, and systemd needs no quotes for these characters.
  expect(out).toMatch(/^(MILLRACE_\w+=[\w.,:+/=-]+\n)+$/)
  const file = join(testDirectory(), 'app.env')
  writeFileSync(file, out)
  const variables = { ...parseEnv(out) }
  const inShell = execFileSync('sh', ['-ac', '. "$0"; env', file], { encoding: 'utf8' })
  expect(parseEnv(inShell)).toMatchObject(variables)
  return variables
}

it('prints the variables with which a new user reaches all brokers, and only its own names', async () => {
  const shop = await variablesOf('user create shop --preset application --prefix shop-')
  expect(shop['MILLRACE_URL']!.split(',').sort()).toEqual(brokers.map(urlOf).sort())
  expect(shop['MILLRACE_BOOTSTRAP']!.split(',')).toHaveLength(3)
  expect(atob(shop['MILLRACE_CA_BASE64']!)).toBe(readFileSync(join(security, 'ca.pem'), 'utf8'))
  for (const command of ['topic create', 'queue set']) {
    expect(await cli(shop, `${command} shop-mail`)).toMatchObject({ exitCode: 0 })
    expect((await cli(shop, `${command} mail`)).notes).toMatch(/AUTHORIZATION_FAILED|permission/)
  }
})

it('gives an API key a user of its own, whose ACLs decide', async () => {
  const key = await variablesOf('apikey create --preset worker --prefix mail-')
  expect(Object.keys(key).sort()).toEqual(['MILLRACE_API_KEY', 'MILLRACE_CA_BASE64', 'MILLRACE_URL'])
  const [user] = /worker-\w{8}/.exec((await admin('apikey list')).out)!
  expect((await cli(key, 'queue set mail-out')).exitCode).toBe(0)
  expect((await cli(key, 'queue set other')).notes).toContain('permission')
  await admin(`acl add ${user} --allow all --queue other`)
  expect((await cli(key, 'queue set other')).exitCode).toBe(0)
  await admin(`user delete ${user}`)
  expect((await cli(key, 'queue list')).notes).toContain('rejected the credentials')
})

it("names a key's scope in the error and in `acl check`, if only the scope denies a request", async () => {
  await admin('acl add scoped --allow all --queue scoped')
  const { id, key } = JSON.parse(
    (await admin('apikey create --owner scoped --allow read --queue scoped --json')).out,
  )
  const variables = { ...(await variablesOf('apikey create --preset metrics')), MILLRACE_API_KEY: key }
  expect((await cli(variables, 'queue set scoped')).notes).toContain("the key's scope excludes it")
  expect((await cli(variables, 'acl check --operation alter --queue scoped')).out).toMatch(
    /denied +key-scope/,
  )
  const { out } = await admin('acl check scoped --operation read,alter --queue scoped')
  expect(out).toMatch(/read +queue scoped +allowed +User/)
  expect(out).toContain(`allowed, but denied by the scope of API key ${id}`)
})

it('gives the answer in `acl check` that a request for a topic gets', async () => {
  const creator = await variablesOf('user create creator --preset metrics')
  await admin('role create creators')
  await admin('role grant creators creator')
  await admin('acl add Role:creators --allow create --cluster')
  for (const variables of [creator, adminVariables])
    for (const topic of [variables === creator ? 'by-role' : 'by-admin', '__millrace_mine']) {
      const { allowed } = JSON.parse(
        (await cli(variables, `acl check --operation create --topic ${topic} --json`)).out,
      )
      const isCreated = (await cli(variables, `topic create ${topic}`)).exitCode === 0
      expect([allowed, isCreated], topic).toEqual(Array(2).fill(topic.startsWith('by-')))
    }
  expect((await admin('acl check Role:creators --cluster')).exitCode).toBe(2)
})

/** Each place that stores the arguments of tasks: the permission that reads it, and how a description names it. */
const ARGUMENT_STORES = [
  ['read --queue mail', /payloads and results of jobs/],
  ['describe --schedule nightly', /payloads[^;]* in schedules/],
  ['read --topic mail.dlq', /payloads[^;]* dead-letter topics|all data/],
  ['read --webhook crm', /payloads[^;]* webhook attempts/],
  ['read --topic celery.events', /payloads[^;]* topics and Redis keys of Celery|all data/],
  ['read --key celery-task-meta-1', /payloads[^;]* topics and Redis keys of Celery/],
  ['read --topic shop-celery.events', /sees [^;]*Celery|all data/],
  ['read --key shop-celery-task-meta-1', /sees [^;]*Celery/],
  ['read --topic __millrace_jobs', /all data/],
  ['read --topic __run_messages', /all data/],
] as const

it.each(PRESET_NAMES)('lets the preset %s read only the task arguments that it describes', async (preset) => {
  await variablesOf(`user create reader-${preset} --preset ${preset}`)
  for (const [permission, words] of ARGUMENT_STORES) {
    const { allowed } = JSON.parse(
      (await admin(`acl check reader-${preset} --json --operation ${permission}`)).out,
    )
    expect(allowed && !words.test(PRESETS[preset].description), permission).toBe(false)
  }
})

it('backs up a cluster with the variables of the backup preset', async () => {
  const backup = await variablesOf('user create nightly --preset backup')
  expect(await cli(backup, `backup create ${join(testDirectory(), 'backups')}`)).toMatchObject({
    exitCode: 0,
  })
})

it("does not use an application's variables for a command to another cluster", async () => {
  const other = await MemoryBroker.start()
  onTestFinished(() => other.stop())
  const variables = { MILLRACE_URL: 'https://app.example:9644', MILLRACE_USERNAME: 'app' }
  expect((await cli(variables, `topic list --bootstrap 127.0.0.1:${other.port}`)).exitCode).toBe(0)
})

it('combines a preset with --files or --password-file', async () => {
  const directory = testDirectory()
  const viewer = await variablesOf(`user create viewer --preset console --files ${directory}/viewer`)
  expect(readFileSync(`${directory}/viewer/curl.conf`, 'utf8')).toContain(viewer['MILLRACE_PASSWORD'])
  expect((await cli(viewer, 'cluster health')).notes).not.toMatch(/permission|AUTHORIZATION/)
  const line = `user create scraper --preset metrics --password-file ${directory}/password`
  writeFileSync(`${directory}/password`, 'two $words\n')
  expect((await admin(line)).notes).toContain('a password can contain only')
  writeFileSync(`${directory}/password`, 'a+b/c=\n')
  expect(await variablesOf(line)).toMatchObject({ MILLRACE_PASSWORD: 'a+b/c=' })
})

it.each([
  ['user create again --preset relay --files DIRECTORY', ['.gitignore']],
  ['apikey create --preset relay --owner again-key', []],
])('can repeat %s after it failed to print the credentials', async (template, remainingFiles) => {
  const parent = testDirectory()
  const line = template.replace('DIRECTORY', join(parent, 'files'))
  const io = new FakeIo(systemEnvironment)
  io.out = () => Promise.reject(new Error('ENOSPC'))
  await expect(admin(line, io)).rejects.toThrow('ENOSPC')
  expect(readdirSync(parent).flatMap((name) => readdirSync(join(parent, name)))).toEqual(remainingFiles)
  await variablesOf(line)
  expect((await admin(line.replace(/ --files.*/, ''))).notes).toContain('already exists')
})

it('rejects a name that would have more permissions than the preset', async () => {
  await admin('acl add with-acl --allow write --lock any')
  await admin('role create readers')
  await admin('role grant readers with-role')
  const fixes = {
    'with-acl': 'millrace acl remove User:with-acl',
    'with-role': 'millrace role revoke readers with-role',
    root: 'super.users',
  }
  for (const [user, fix] of Object.entries(fixes))
    for (const command of ['user create', 'apikey create --owner']) {
      const result = await admin(`${command} ${user} --preset metrics`)
      expect(result).toEqual({ exitCode: 1, out: '', notes: expect.stringContaining(fix) })
    }
  expect((await admin('user list')).out).not.toMatch(/with-|root/)
})

it('warns of ACLs for all users', async () => {
  await admin('acl add User:* --allow read --topic public')
  expect((await admin('user create warned --preset metrics')).notes).toContain('ACLs of User:* also apply')
})

it.each([
  [{}, 'authorizer.class.name is not set'],
  [
    {
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found': 'true',
    },
    'allow.everyone.if.no.acl.found',
  ],
])('rejects a preset that a broker with %j would not enforce', async (settings, reason) => {
  const open = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0', ...settings })
  onTestFinished(() => open.stop())
  const variables = { MILLRACE_BOOTSTRAP: `127.0.0.1:${open.port}`, MILLRACE_HTTP: open.httpUrl }
  expect((await cli(variables, 'user create app --preset worker')).notes).toContain(reason)
})

it.each([
  'user create a --prefix shop-',
  'user create a --preset backup --prefix shop-',
  'user create a --preset metrics --prefix shop-',
  'user create a --preset worker --prefix=',
  'user create a --preset worker --prefix shop-*',
  'user create a --preset worker --prefix __',
  'user create a --preset application --prefix web',
  'user create a --preset application --prefix e',
  'user create a --preset application --prefix outbox-shop-',
  'apikey create --preset worker --prefix delay',
  'user create * --preset worker',
  'user create ANONYMOUS --preset worker',
  'apikey create --prefix shop-',
  'apikey create --preset backup',
  'apikey create --preset worker --allow read --topic t',
])('rejects %s', async (line) => {
  expect(await admin(line)).toMatchObject({ exitCode: 2, out: '' })
})
