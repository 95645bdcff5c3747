import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import {
  appendFileSync,
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { MemoryBroker } from '../../../../test/support/brokers/memory-broker.ts'
import { FakeIo } from '../../../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../../../test/support/runtime/test-directory.ts'
import { systemEnvironment } from '../../../base/environment.ts'
import { parseProperties } from '../../../broker/options/properties.ts'
import { runCli } from '../../program.ts'
import { readAdminPassword } from '../admin-files.ts'
import { SecretFiles } from '../secret-files.ts'

const ONE = ['--production', 'a.example', '--backup', '/mnt/backups/one']
const THREE = ['--production', 'a.example,b.example,c.example', '--backup', 's3://backups/three']
const OUTBOX = ['--outbox', 'postgres://app:p%27$w@db.example/shop']

async function cli(...args: readonly string[]) {
  const io = new FakeIo(systemEnvironment)
  const exitCode = await runCli(args, io)
  return { exitCode, out: io.outText, notes: io.notes.join('\n') }
}

const init = (dir: string, ...args: readonly string[]) => cli('security', 'init', '--dir', dir, ...args)

async function prepared(...args: readonly string[]): Promise<string> {
  const dir = testDirectory()
  expect(await init(dir, ...args)).toMatchObject({ exitCode: 0 })
  return dir
}

function contentsOf(directory: string): Record<string, string> {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  const files = names.filter((name) => statSync(join(directory, name)).isFile())
  return Object.fromEntries(files.map((name) => [name, readFileSync(join(directory, name), 'utf8')]))
}

/** Runs only the part of an install script that unpacks its files. Returns their directory. */
function unpack(dir: string, nodeId: number): string {
  const staging = testDirectory()
  const script = readFileSync(join(dir, `install-${nodeId}.sh`), 'utf8').replace(/.*\n$/, 'stage_files; }\n')
  execFileSync('sh', { input: script, env: { staging } })
  return staging
}

const hostFiles = (dir: string, nodeId: number) => contentsOf(unpack(dir, nodeId))
const hostSettings = (dir: string, nodeId: number) =>
  Object.fromEntries(parseProperties(hostFiles(dir, nodeId)['broker.properties']!))

it("gives a host's services logins that work at the first start, each with its own permissions", async () => {
  const dir = await prepared(...ONE, ...OUTBOX)
  const host = unpack(dir, 1)
  const text = readFileSync(join(host, 'broker.properties'), 'utf8').replaceAll('/etc/millrace', host)
  const settings = [...parseProperties(text)].filter(([name]) => !/^(peer\.|advertised|log\.dirs)/.test(name))
  const listeners = { listeners: 'SASL_SSL://localhost:0', 'http.listener': 'localhost:0' }
  const broker = await MemoryBroker.start({ ...Object.fromEntries(settings), ...listeners })
  onTestFinished(() => broker.stop())
  const as = (login: string, ...args: readonly string[]) =>
    cli('--bootstrap', `localhost:${broker.port}`, '--command-config', login, ...args)
  const http = ['--http', `localhost:${broker.broker.http!.port}`]
  const backup = ['backup', 'create', testDirectory(), '--key-file', join(host, 'backup.key'), ...http]

  expect(await as(join(dir, 'client.properties'), 'topic', 'create', 'orders')).toMatchObject({ exitCode: 0 })
  expect(await as(join(host, 'backup.properties'), ...backup)).toMatchObject({ exitCode: 0 })
  expect((await as(join(host, 'relay.properties'), 'topic', 'list')).out).toContain('orders')
  expect((await as(join(host, 'relay.properties'), ...backup)).notes).toMatch(/cluster-action/)
  expect(await as(join(host, 'backup.properties'), 'topic', 'create', 'other')).toMatchObject({ exitCode: 1 })
  const { out } = await as(join(dir, 'client.properties'), 'acl', 'list', ...http)
  expect(out).toMatch(/User:metrics/)
})

it("puts into each script only that host's secrets", async () => {
  const dir = await prepared(...THREE, ...OUTBOX)
  const files = contentsOf(dir)
  for (const name of Object.keys(files)) expect(statSync(join(dir, name)).mode & 0o777).toBe(0o600)
  const keyLine = (name: string): string => files[name]!.split('\n')[1]!
  const others = [readAdminPassword(new SecretFiles(dir))!, files['metrics.password']!.trim()]
  for (const secret of [...others, ...['ca.key', 'broker.pem', 'broker-3.pem'].map(keyLine)])
    expect(files['install-2.sh']).not.toContain(secret)
  const second = hostFiles(dir, 2)
  for (const name of ['broker-2.pem', 'ca.pem', 'secrets.key', 'backup.key'])
    expect(second[name]).toBe(files[name])
  expect(second['relay.env']).toContain(`DATABASE_URL='${OUTBOX[1]}'\n`)
  expect(Object.keys(files).filter((name) => name.startsWith('prometheus/'))).toHaveLength(5)
  expect(files['prometheus/targets.json']).toContain('["a.example:9644","b.example:9644","c.example:9644"]')
})

it('runs the backups of a directory on the first host only, and ships the files of one supervisor', async () => {
  const dir = await prepared(...THREE, '--backup', '/mnt/backups/x/', '--compose', 'millrace:0.1.0')
  const broker = ['broker.properties', 'ca.pem', 'compose.yaml', 'secrets.key']
  expect(Object.keys(hostFiles(dir, 2)).sort()).toEqual(['broker-2.pem', ...broker])
  expect(hostFiles(dir, 1)['backup.env']).toContain("BACKUP_REPOSITORY='/mnt/backups/x'\n")
})

it('writes a script that fails if it is truncated', async () => {
  const script = readFileSync(join(await prepared(...ONE), 'install-1.sh'), 'utf8')
  for (const end of [20, 300, 3_000, -3])
    expect(() => execFileSync('sh', ['-n'], { input: script.slice(0, end), stdio: 'pipe' })).toThrow(
      /syntax error/i,
    )
})

describe('a second run', () => {
  it('raises the revision of the scripts only if they change', async () => {
    const dir = await prepared(...ONE)
    const revisionAfter = async (...args: readonly string[]) => {
      await init(dir, ...args)
      return /^revision=(\d+)$/m.exec(contentsOf(dir)['install-1.sh']!)![1]
    }
    expect([await revisionAfter(), await revisionAfter(...OUTBOX), await revisionAfter()]).toEqual([
      '1',
      '2',
      '2',
    ])
  })

  it('changes nothing, with or without the options', async () => {
    const dir = await prepared(...THREE, ...OUTBOX, '--host', 'balancer.example')
    const before = contentsOf(dir)
    for (const args of [[], THREE]) expect(await init(dir, ...args)).toMatchObject({ exitCode: 0, out: '' })
    expect(contentsOf(dir)).toEqual(before)
    renameSync(join(dir, 'ca.key'), join(testDirectory(), 'ca.key'))
    expect(await init(dir)).toMatchObject({ exitCode: 0, out: '' })
  })

  it('gives every host the edited settings and ports, also a host that it adds', async () => {
    const dir = await prepared(...ONE)
    const path = join(dir, 'broker.properties')
    writeFileSync(path, readFileSync(path, 'utf8').replace(/:9(092|192|644)/g, ':19$1'))
    appendFileSync(path, "webhook.portal.listener=:9700\nwebhook.portal.url=https://x.example/it's\n")
    writeFileSync(join(dir, 'broker-3.properties'), 'broker.rack=west')
    const before = contentsOf(dir)
    await init(dir, '--production', 'a.example,b.example,c.example')
    const [first, second, third] = [1, 2, 3].map((nodeId) => hostSettings(dir, nodeId))
    expect(first).toMatchObject({
      'webhook.portal.url': "https://x.example/it's",
      'peer.initial.brokers': 'a.example:19192,b.example:19192,c.example:19192',
    })
    expect(second).toEqual({
      ...first,
      'node.id': '2',
      'advertised.listeners': 'SASL_SSL://b.example:19092',
      'peer.advertised.listener': 'b.example:19192',
      'ssl.keystore.location': '/etc/millrace/broker-2.pem',
    })
    expect(third!['broker.rack']).toBe('west')
    const after = contentsOf(dir)
    expect(after['client.properties']).toContain('http.url=a.example:19644,b.example:19644,c.example:19644\n')
    for (const name of ['broker.properties', 'broker.pem', 'secrets.key', 'backup.key', 'backup.password'])
      expect(after[name]).toBe(before[name])
  })

  it('moves a broker to another host, and deletes the scripts of removed hosts', async () => {
    const dir = await prepared(...THREE)
    await init(dir, '--production', 'd.example')
    expect(new X509Certificate(hostFiles(dir, 1)['broker.pem']!).checkHost('d.example')).toBe('d.example')
    expect(hostSettings(dir, 1)).toMatchObject({
      'advertised.listeners': 'SASL_SSL://d.example:9092',
      'peer.initial.brokers': 'd.example:9192',
    })
    expect(contentsOf(dir)['client.properties']).toContain('bootstrap.servers=d.example:9092\n')
    expect(existsSync(join(dir, 'install-2.sh'))).toBe(false)
  })

  it("points the admin's files in a copy of the directory at the new host, not at production", async () => {
    const copy = testDirectory()
    cpSync(await prepared(...ONE), copy, { recursive: true })
    await init(copy, '--production', 'd.example')
    expect(contentsOf(copy)['client.properties']).toContain('bootstrap.servers=d.example:9092\n')
    expect(contentsOf(copy)['kcat.conf']).toContain(`ssl.ca.location=${copy}/ca.pem\n`)
  })

  it('keeps the earlier names in a certificate when it adds one', async () => {
    const dir = await prepared(...ONE, '--host', 'one.example')
    await init(dir, '--host', 'two.example')
    const certificate = new X509Certificate(hostFiles(dir, 1)['broker.pem']!)
    for (const name of ['one.example', 'two.example']) expect(certificate.checkHost(name)).toBe(name)
  })

  it('keeps an edited Prometheus config, updates its targets, and replaces deleted alerts', async () => {
    const dir = await prepared(...ONE)
    appendFileSync(join(dir, 'prometheus/prometheus.yml'), 'alerting: {}\n')
    const before = contentsOf(dir)
    rmSync(join(dir, 'prometheus/prometheus-alerts.yml'))
    await init(dir, '--production', 'd.example')
    const after = contentsOf(dir)
    for (const name of ['prometheus/prometheus.yml', 'prometheus/prometheus-alerts.yml'])
      expect(after[name]).toBe(before[name])
    expect(JSON.parse(after['prometheus/targets.json']!)).toEqual([{ targets: ['d.example:9644'] }])
  })

  it('applies broker-1.properties to the first host alone', async () => {
    const dir = await prepared(...THREE)
    writeFileSync(join(dir, 'broker-1.properties'), 'peer.listener=10.0.0.1:9192')
    await init(dir)
    expect([1, 2].map((id) => hostSettings(dir, id)['peer.listener'])).toEqual(['10.0.0.1:9192', ':9192'])
  })

  it('prints how to create the user of a relay that it adds, because the cluster has its initial users', async () => {
    const dir = testDirectory()
    expect((await init(dir, ...ONE)).notes).not.toContain('user create')
    expect((await init(dir, ...OUTBOX)).notes).toMatch(
      /user create relay --preset relay --password-file \S+relay.password/,
    )
    // The operator may run the command again before any of its steps.
    expect((await init(dir)).notes).toContain('user create relay')
    expect((await init(dir, '--outbox', 'none')).notes).not.toContain('user create')
    expect(Object.keys(hostFiles(dir, 1)).join()).not.toContain('relay')
  })

  it.each([
    ['d.example', 'ssh d.example sudo sh -s -- --restore s3://backups/three < '],
    ['b.example', 'ssh b.example sudo sh -s -- --restore s3://backups/three < '],
    ['a.example', "if the cluster's data is lost, run the first script with"],
    ['a.example,d.example,c.example', 'millrace broker replace 2\n'],
  ])('prints how the data reaches the hosts %s', async (hosts, step) => {
    const dir = await prepared(...THREE)
    expect((await init(dir, '--production', hosts, '--backup', 's3://backups/new')).notes).toContain(step)
  })

  it('never replaces a missing secret or CA with a new one', async () => {
    const dir = await prepared(...ONE)
    for (const name of ['secrets.key', 'backup.key', 'backup.password', 'broker.properties', 'ca.pem']) {
      const original = readFileSync(join(dir, name))
      rmSync(join(dir, name))
      const before = contentsOf(dir)
      expect((await init(dir)).notes).toContain(`${name} is missing or empty; restore it`)
      expect(contentsOf(dir)).toEqual(before)
      writeFileSync(join(dir, name), original)
    }
  })

  it.each([
    ['num.partitons=3', /broker.properties:\d+: .*num.partitons/],
    ['num.partitions=many', /broker.properties:\d+: .*num.partitions/],
    ['peer.listener=10.0.0.1:9192', /broker.properties:\d+: peer.listener .*broker-1.properties/],
    ['advertised.listeners=SASL_SSL://public.example:9092', /advertised.listeners .*broker-1.properties/],
    ['broker.rack=east', /broker.rack .*broker-1.properties/],
  ])('keeps the old scripts if broker.properties has %s', async (line, message) => {
    const dir = await prepared(...ONE)
    appendFileSync(join(dir, 'broker.properties'), line)
    const before = contentsOf(dir)
    expect(await init(dir)).toMatchObject({ exitCode: 2, notes: expect.stringMatching(message) })
    expect(contentsOf(dir)).toEqual(before)
  })

  it.each([
    [['--production', 'b.example,a.example,c.example'], 'a.example is broker 1'],
    [['--broker', '2'], 'list all hosts in --production'],
    [['--compose', 'millrace:0.1.0'], 'runs under systemd'],
  ])('rejects %j', async (args, message) => {
    expect((await init(await prepared(...ONE), ...args)).notes).toContain(message)
  })
})

it('reuses the secrets of a secured broker only after its settings were moved away', async () => {
  const dir = await prepared('--host', 'a.example')
  expect((await init(dir, ...ONE)).notes).toContain('has broker.properties but no installation.json')
  rmSync(join(dir, 'broker.properties'))
  const before = contentsOf(dir)
  expect((await init(dir, ...ONE)).notes).toContain('user create backup --preset backup')
  expect(contentsOf(dir)).toMatchObject(before)
})

it.each([
  [['--production', 'a.example'], '--production needs --backup'],
  [['--backup', '/mnt/backups'], 'need --production'],
  [[...ONE, '--production', 'a.example,b.example'], 'pass one host or three'],
  [[...ONE, '--production', 'a.example,A.example,b.example'], 'each host only once'],
  [[...ONE, '--production', 'a.example;reboot'], 'expected a host name'],
  [[...ONE, '--backup', 'backups'], 'an absolute path'],
  [[...ONE, '--backup', '/mnt/a b'], 'an absolute path'],
  [[...ONE, '--backup', "s3://a/b'c"], 'invalid --backup'],
  [[...ONE, '--backup', '/mnt/../var/lib/millrace/data'], 'cannot keep backups in /var/lib/millrace/data'],
  [[...ONE, '--backup', '/srv'], 'cannot keep backups in /srv'],
  [[...ONE, '--outbox', ''], 'invalid --outbox'],
  [[...ONE, '--compose', 'a b'], 'invalid --compose'],
])('rejects %j before it writes a file', async (args, message) => {
  const dir = testDirectory()
  expect(await init(dir, ...args)).toMatchObject({ exitCode: 2, notes: expect.stringContaining(message) })
  expect(readdirSync(dir)).toEqual([])
})
