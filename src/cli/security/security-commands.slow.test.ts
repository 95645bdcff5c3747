import { X509Certificate } from 'node:crypto'
import {
  appendFileSync,
  chmodSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startSecureBroker } from '../../../test/support/brokers/secure-broker.ts'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { BrokerOptions } from '../../broker/options/broker-options.ts'
import { parseProperties } from '../../broker/options/properties.ts'
import { checkSecurity } from '../doctor/security-checks.ts'
import { runCli } from '../program.ts'
import { renderBrokerProperties } from './secure-broker-config.ts'

const DAY_MS = 86_400_000

async function cli(...args: readonly string[]) {
  return await cliAt(Date.now(), ...args)
}

/** Runs a command with the wall clock set to `wallMs`. */
async function cliAt(wallMs: number, ...args: readonly string[]) {
  const io = new FakeIo({ ...systemEnvironment, wallMs: () => wallMs })
  const exitCode = await runCli(args, io)
  return { exitCode, out: io.outText, notes: io.notes.join('\n') }
}

const contentsOf = (directory: string): Record<string, string> =>
  Object.fromEntries(
    readdirSync(directory).map((name) => [name, readFileSync(join(directory, name), 'utf8')]),
  )

it('init creates the files for a broker that accepts only the admin user', async () => {
  const dir = join(testDirectory(), 'security')
  const broker = await startSecureBroker(dir, { 'http.listener': 'localhost:0' })
  for (const name of readdirSync(dir)) expect(statSync(join(dir, name)).mode & 0o777).toBe(0o600)
  try {
    const connectionArgs = ['--bootstrap', `localhost:${broker.port}`, '--command-config']
    const config = join(dir, 'client.properties')
    expect(await cli(...connectionArgs, config, 'topic', 'create', 'orders')).toMatchObject({ exitCode: 0 })
    expect((await cli(...connectionArgs, join(dir, 'kcat.conf'), 'topic', 'list')).out).toContain('orders')
    const wrong = join(dir, 'wrong')
    writeFileSync(wrong, readFileSync(config, 'utf8').replace(/password="/, 'password="x'))
    expect((await cli(...connectionArgs, wrong, 'topic', 'list')).notes).toContain(
      'cannot authenticate as admin: wrong user name or password',
    )
    expect((await cli(...connectionArgs, '', 'topic', 'list')).notes).toMatch(
      /the listener may require TLS.*pass TLS and login settings with --command-config FILE/,
    )
    const overHttp = ['acl', 'list', '--http', `https://localhost:${broker.broker.http!.port}`]
    expect((await cli(...connectionArgs, wrong, ...overHttp)).notes).toContain(
      'the broker rejected the credentials',
    )
    expect((await cli(...connectionArgs, '', ...overHttp)).notes).toContain('pass TLS and login settings')
    const noLogin = join(dir, 'no-login')
    writeFileSync(noLogin, `security.protocol=SSL\nssl.ca.location=${join(dir, 'ca.pem')}\n`)
    expect((await cli(...connectionArgs, noLogin, ...overHttp)).notes).toContain('pass credentials with')
  } finally {
    await broker.stop()
  }
})

it('init keeps existing files and creates missing ones', async () => {
  const dir = testDirectory()
  await cli('security', 'init', '--dir', dir, '--host', 'a.example')
  const before = contentsOf(dir)
  expect((await cli('security', 'init', '--dir', dir, '--host', 'a.example')).notes).toBe(
    'all certificates and config files already exist; nothing was changed',
  )
  rmSync(join(dir, 'broker.pem'))
  rmSync(join(dir, 'kcat.conf'))
  await cli('security', 'init', '--dir', dir, '--host', 'a.example')
  const after = contentsOf(dir)
  expect(after).toEqual({ ...before, 'broker.pem': expect.not.stringContaining(before['broker.pem']!) })
  expect(await cli('security', 'init', '--dir', dir, '--host', 'b.example')).toMatchObject({
    exitCode: 1,
    notes: expect.stringContaining('broker.pem is not valid for b.example; delete it'),
  })
})

it('init reports a truncated file and changes nothing', async () => {
  const dir = testDirectory()
  await cli('security', 'init', '--dir', dir)
  for (const name of ['broker.pem', 'ca.pem', 'ca.key']) {
    const original = readFileSync(join(dir, name))
    writeFileSync(join(dir, name), '')
    if (name !== 'broker.pem') rmSync(join(dir, 'broker.pem'), { force: true })
    const before = contentsOf(dir)
    expect(await cli('security', 'init', '--dir', dir)).toMatchObject({
      exitCode: 1,
      notes: expect.stringContaining(`${join(dir, name)} is not a valid PEM `),
    })
    expect(contentsOf(dir)).toEqual(before)
    writeFileSync(join(dir, name), original)
  }
})

/** Returns the subject alternative names of a certificate, except loopback hosts. */
function hostsIn(dir: string, name = 'broker.pem'): readonly string[] {
  const { subjectAltName } = new X509Certificate(readFileSync(join(dir, name)))
  const hosts = subjectAltName!.split(', ').map((part) => part.replace(/^.*?:/, ''))
  return hosts.filter((host) => !['localhost', '127.0.0.1', '0:0:0:0:0:0:0:1'].includes(host))
}

it('init renews an expiring certificate for the same hosts', async () => {
  const dir = testDirectory()
  const hosts = ['--host', 'a.example', '--host', '10.0.0.1', '--host', 'fd00::1']
  await cli('security', 'init', '--dir', dir, ...hosts)
  const before = contentsOf(dir)
  const late = Date.now() + 780 * DAY_MS
  expect(await cliAt(Date.now() + 760 * DAY_MS, 'security', 'init', '--dir', dir)).toMatchObject({ out: '' })
  expect((await cliAt(late, 'security', 'init', '--dir', dir)).out).toBe(`${join(dir, 'broker.pem')}\n`)
  expect(hostsIn(dir)).toEqual(['a.example', '10.0.0.1', 'FD00:0:0:0:0:0:0:1'])
  const renewed = new X509Certificate(readFileSync(join(dir, 'broker.pem')))
  expect(Date.parse(renewed.validTo)).toBeGreaterThan(late + 790 * DAY_MS)
  expect(statSync(join(dir, 'broker.pem')).mode & 0o777).toBe(0o600)
  expect(contentsOf(dir)).toEqual({ ...before, 'broker.pem': expect.any(String) })
  await cliAt(late + 780 * DAY_MS, 'security', 'init', '--dir', dir, '--host', 'b.example')
  expect(hostsIn(dir)).toEqual(['b.example'])
})

it('init does not renew a certificate from another CA', async () => {
  const dir = testDirectory()
  const other = testDirectory()
  for (const each of [dir, other]) await cli('security', 'init', '--dir', each, '--host', 'a.example')
  const text = readFileSync(join(other, 'broker.pem'), 'utf8')
  writeFileSync(join(dir, 'broker.pem'), text)
  await cliAt(Date.now() + 780 * DAY_MS, 'security', 'init', '--dir', dir)
  expect(readFileSync(join(dir, 'broker.pem'), 'utf8')).toBe(text)
})

it('init recreates deleted files for the advertised hosts', async () => {
  const dir = testDirectory()
  await cli('security', 'init', '--dir', dir, '--host', 'a.example')
  await cli('security', 'init', '--dir', dir, '--host', 'b.example', '--broker', '2')
  const before = contentsOf(dir)
  for (const name of ['broker.pem', 'broker-2.pem', 'kcat.conf']) rmSync(join(dir, name))
  await cli('security', 'init', '--dir', dir)
  await cli('security', 'init', '--dir', dir, '--broker', '2')
  expect([hostsIn(dir), hostsIn(dir, 'broker-2.pem')]).toEqual([['a.example'], ['b.example']])
  expect(contentsOf(dir)['kcat.conf']).toBe(before['kcat.conf'])
  rmSync(join(dir, 'broker.properties'))
  await cli('security', 'init', '--dir', dir)
  expect(contentsOf(dir)['broker.properties']).toContain('SASL_SSL://a.example:9092')
})

it('init configures additional brokers to join the first, with the same CA and bootstrap users', async () => {
  const dir = testDirectory()
  expect(await cli('security', 'init', '--dir', dir, '--broker', '2')).toMatchObject({ exitCode: 2 })
  expect(readdirSync(dir)).toEqual([])
  await cli('security', 'init', '--dir', dir, '--host', 'a.example')
  await cli('security', 'init', '--dir', dir, '--host', 'b.example', '--host', '10.0.0.2', '--broker', '2')
  const files = contentsOf(dir)
  const [first, second] = ['broker', 'broker-2'].map((name) => parseProperties(files[`${name}.properties`]!))
  expect(Object.fromEntries(second!)).toMatchObject({
    'advertised.listeners': 'SASL_SSL://b.example:9092',
    'peer.join': 'a.example:9192',
    'security.bootstrap.users': first!.get('security.bootstrap.users'),
  })
  const certificate = new X509Certificate(files['broker-2.pem']!)
  expect(certificate.checkIssued(new X509Certificate(files['ca.pem']!))).toBe(true)
  expect(certificate.checkIP('10.0.0.2')).toBe('10.0.0.2')
})

it.each([
  [['--host', 'a.example'], ['--host', 'b.example'], '10.0.0.1:9700', ':9700'],
  [['--host', 'a.example'], ['--host', 'b.example'], '127.0.0.1:9700', '127.0.0.1:9700'],
  [[], [], '127.0.0.1:9700', '127.0.0.1:9701'],
])(
  'init gives an added broker the settings of the first (%j, %j, portal on %s)',
  async (one, two, portal, moved) => {
    const dir = testDirectory()
    await cli('security', 'init', '--dir', dir, ...one)
    const added = `webhook.portal.listener = \\\n  ${portal}\nwebhook.portal.url=https://a.example:8443/portal\nbroker.rack=east`
    appendFileSync(join(dir, 'broker.properties'), added)
    await cli('security', 'init', '--dir', dir, '--broker', '2', ...two)
    const [first, second] = ['broker', 'broker-2'].map((name) =>
      parseProperties(contentsOf(dir)[`${name}.properties`]!),
    )
    expect(second!.get('webhook.portal.listener')).toBe(moved)
    expect(second!.get('ssl.keystore.location')).toBe(join(dir, 'broker-2.pem'))
    expect(second!.has('broker.rack')).toBe(false)
    const shared = [...first!].filter(([name]) => !/listeners?$|^node.id|keystore.location|rack/.test(name))
    expect([...second!]).toEqual(expect.arrayContaining(shared))
    expect(second!.get('webhook.portal.url')).toBe('https://a.example:8443/portal')
  },
)

it("init does not give an added broker the first one's machine ID or HTTP URL", async () => {
  const dir = testDirectory()
  await cli('security', 'init', '--dir', dir, '--host', 'a.example')
  appendFileSync(join(dir, 'broker.properties'), 'broker.host.id=a\nhttp.advertised.url=https://a.example\n')
  await cli('security', 'init', '--dir', dir, '--broker', '2', '--host', 'b.example')
  expect(contentsOf(dir)['broker-2.properties']).not.toMatch(/broker.host.id|http.advertised.url/)
})

it('init gives brokers on one host distinct IDs, directories and ports', async () => {
  const dir = testDirectory()
  for (const number of ['1', '2', '3']) await cli('security', 'init', '--dir', dir, '--broker', number)
  const files = contentsOf(dir)
  const settings = ['broker', 'broker-2', 'broker-3'].map((name) =>
    parseProperties(files[`${name}.properties`]!),
  )
  for (const name of ['node.id', 'log.dirs', 'listeners', 'http.listener', 'peer.listener'])
    expect(new Set(settings.map((each) => each.get(name))).size).toBe(3)
})

it('init lists every broker in the client files, so that the admin can connect while one is down', async () => {
  const dir = testDirectory()
  for (const number of ['1', '2', '3', '2']) await cli('security', 'init', '--dir', dir, '--broker', number)
  const files = contentsOf(dir)
  const bootstrap = 'bootstrap.servers=localhost:9092,localhost:9093,localhost:9094\n'
  expect(files['client.properties']).toContain(
    `${bootstrap}http.url=localhost:9644,localhost:9645,localhost:9646\n`,
  )
  expect(files['kcat.conf']).toContain(bootstrap)
  expect(files['kafkajs.mjs']).toContain("['localhost:9092', 'localhost:9093', 'localhost:9094']")
})

it('init keeps an edited client file when it adds a broker, and reports that', async () => {
  const dir = testDirectory()
  await cli('security', 'init', '--dir', dir, '--host', 'a.example')
  const edited = `${contentsOf(dir)['kcat.conf']}client.id=ops\n`
  writeFileSync(join(dir, 'kcat.conf'), edited)
  const { notes } = await cli('security', 'init', '--dir', dir, '--host', 'b.example', '--broker', '2')
  expect(notes).toContain(
    'kept the edited file kcat.conf; update its addresses for the brokers a.example:9092,b.example:9092',
  )
  expect(contentsOf(dir)['kcat.conf']).toBe(edited)
  expect(contentsOf(dir)['client.properties']).toContain('=a.example:9092,b.example:9092\nsecurity.protocol=')
})

it('a command reports a directory that is passed as a config file', async () => {
  const dir = testDirectory()
  expect(await cli('--command-config', dir, 'topic', 'list')).toMatchObject({
    exitCode: 2,
    notes: `error: cannot read ${dir}: it is a directory; pass the path of a file`,
  })
})

it('doctor reports insecure settings, expiring certificates and exposed secrets', async () => {
  const dir = testDirectory()
  await cli('security', 'init', '--dir', dir, '--host', 'a.example')
  const file = join(dir, 'broker.properties')
  const findings = (changes: Readonly<Record<string, string>>, nowMs = Date.now()): readonly string[] => {
    const values = new Map([...parseProperties(readFileSync(file, 'utf8')), ...Object.entries(changes)])
    return checkSecurity({ options: BrokerOptions.from(values), values, file, nowMs }).map(
      ({ status, message }) => `${status} ${message}`,
    )
  }
  expect(findings({})).toEqual(['ok no insecure settings found'])
  expect(findings({ 'authorizer.class.name': '' })).toEqual([
    expect.stringMatching(/^warn authorization is disabled/),
  ])
  const map = 'listener.security.protocol.map'
  expect(findings({ [map]: 'SASL_SSL:PLAINTEXT,PEER:SSL' })).toEqual([
    expect.stringMatching(/^fail listener SASL_SSL accepts remote connections without authentication/),
    expect.stringMatching(/^fail listener HTTP accepts remote connections without authentication/),
  ])
  expect(findings({ [map]: 'SASL_SSL:SASL_PLAINTEXT,HTTP:SASL_SSL,PEER:SSL' })).toEqual([
    expect.stringMatching(/^warn listener SASL_SSL is not encrypted/),
  ])
  expect(findings({}, Date.now() + 780 * DAY_MS)).toEqual([
    expect.stringMatching(/^warn the TLS certificate in .*broker.pem expires in (19|20) days/),
  ])
  expect(findings({}, Date.now() + 900 * DAY_MS)).toEqual([expect.stringMatching(/^fail .* has expired/)])
  chmodSync(file, 0o644)
  expect(findings({})).toEqual([
    expect.stringMatching(/^warn .*broker.properties contains secrets and is accessible to other users/),
  ])
})

it.each([
  [['127.0.0.1'], '127.0.0.1'],
  [['localhost', '::1'], '127.0.0.1'],
  [['::1'], '[::1]'],
  [['localhost', 'broker.example'], ''],
])('with the hosts %j, every listener binds to "%s"', (hosts, bound) => {
  const facts = { directory: '/d', hosts, bootstrapUsers: '' }
  expect(Object.fromEntries(parseProperties(renderBrokerProperties(facts)))).toMatchObject({
    listeners: `SASL_SSL://${bound}:9092`,
    'http.listener': `${bound}:9644`,
    'peer.listener': `${bound}:9192`,
  })
})
