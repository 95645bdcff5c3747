import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { runCli as runProgram } from '../../../src/cli/program.ts'
import { SERVICES } from '../../../src/extensions/services.ts'
import type { ClusterSnapshot } from '../../../src/model/broker/cluster-snapshot.ts'
import { formatKeyFile } from '../../../src/model/security/keyring.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { nodeFileSystem } from '../../../src/storage/files/node-file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { batchOf, createTopics, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { copyDirectory } from '../../support/fixtures/memory-standby.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const GUIDE = readFileSync(new URL('../../../docs/operations/standby.md', import.meta.url), 'utf8')
const COMMANDS = [...GUIDE.matchAll(/^ *millrace (.*)$/gm)].map(([, command]) => command!)
const SETTINGS = {
  'peer.listener': '127.0.0.1:0',
  'http.listener': '127.0.0.1:0',
  'offsets.topic.num.partitions': '1',
}
const WAIT = { timeout: 60_000, interval: 20 }

async function startBroker(settings = {}, fileSystem?: MemoryFileSystem): Promise<MemoryBroker> {
  const services = await Promise.all(SERVICES.map(async ({ load }) => (await load()).clone()))
  const broker = await MemoryBroker.start(
    { ...SETTINGS, ...settings },
    { services, ...(fileSystem && { fileSystem }) },
  )
  onTestFinished(() => broker.stop())
  return broker
}

/** Runs the commands of the guide against one primary, with an encrypted repository. */
class Operator {
  readonly root = testDirectory()
  primary: MemoryBroker

  constructor(primary: MemoryBroker) {
    this.primary = primary
    writeFileSync(`${this.root}/key`, 'ab'.repeat(32))
  }

  /** Starts the first command of the guide that matches. */
  start(pattern: RegExp, extra = '') {
    const line = `${COMMANDS.find((command) => pattern.test(command))!}${extra}`
      .replace('s3://backups', this.root)
      .replace('/var/lib', this.root)
      .replace('standby.prom', `${this.root}/standby.prom`)
      .replace('east.example:9644', new URL(this.primary.httpUrl).host)
      .replace('--every 5s', '--every 200ms')
    const io = new FakeIo(systemEnvironment)
    io.variables['MILLRACE_BACKUP_KEY_FILE'] = `${this.root}/key`
    io.variables['MILLRACE_BOOTSTRAP'] = `127.0.0.1:${this.primary.port}`
    io.variables['MILLRACE_HTTP'] = new URL(this.primary.httpUrl).host
    const args = line.match(/'[^']*'|\S+/g)!.map((word) => word.replaceAll("'", ''))
    const ended = runProgram(args, io).then((code) => `${code}: ${io.notes.join('\n')}`)
    onTestFinished(async () => {
      io.interrupt()
      await ended
    })
    const logs = (text: string) => expect.poll(() => io.notes.join('\n'), WAIT).toContain(text)
    return { ended, logs, io }
  }

  async setUpStandby(scheduleOptions = '') {
    const schedule = this.start(/^backup schedule/, scheduleOptions)
    await schedule.logs('created backup 1')
    const follower = this.start(/--follow --metrics/)
    await follower.logs('applied backup')
    return { schedule, follower }
  }

  copySecretsKey(): void {
    writeFileSync(`${this.root}/millrace/secrets.key`, this.primary.fileSystem.peek('/data/secrets.key'))
  }

  async startPromoted(): Promise<MemoryBroker> {
    return startBroker({}, await copyDirectory(nodeFileSystem, `${this.root}/millrace`, '/data'))
  }
}

async function write(broker: MemoryBroker, value: string): Promise<number> {
  return (await produce(await broker.connect(), 'orders', batchOf([value]))).errorCode
}

async function increment({ httpUrl }: MemoryBroker): Promise<string> {
  const body = JSON.stringify({ name: 'home', by: 1, get: true })
  const headers = { 'content-type': 'application/json' }
  return (await fetch(`${httpUrl}/v1/counters/web`, { method: 'POST', headers, body })).text()
}

it('a drill, a planned switch and the way back to three replicas work as the guide describes', async () => {
  const east = await startBroker()
  await createTopics(await east.connect(), ['orders'], {}, { partitions: 1, replicationFactor: -1 })
  await increment(east)
  await runCli(east.port, 'consume orders --group readers --exit-at-end')
  const operator = new Operator(east)
  const { schedule, follower } = await operator.setUpStandby()
  expect(readFileSync(`${operator.root}/standby.prom`, 'utf8')).toContain('millrace_standby_failures 0')
  await operator.start(/drill --follow/).logs('applied backup')
  expect(await operator.start(/--drill/).ended).toMatch(/^0: .*the primary is not fenced/s)

  const promote = (extra = '') => operator.start(/^backup promote .*9644$/, extra).ended
  expect(await promote()).toMatch(/^1: .*secrets.key is missing.*the primary was not changed/)
  operator.copySecretsKey()
  expect(await operator.start(/--dry-run/).ended).toMatch(
    /^0: .*now loses up to \d+ s.*plan: .*nothing was changed/s,
  )
  expect(await operator.start(/--cancel/).ended).toMatch(/^0: the primary is not fenced/)
  const status = operator.start(/^backup status/)
  await status.ended
  expect(status.io.outText).toMatch(/^a failover now loses up to \d+ s/)
  expect(readFileSync(`${operator.root}/standby.prom`, 'utf8')).toMatch(
    /^millrace_standby_lag_seconds [1-9]/m,
  )
  expect(await (await fetch(`${east.httpUrl}/v1/backups/repositories`)).text()).toMatch(
    /east","age_seconds":\d+,"lag_seconds":[1-9]/,
  )
  expect(await (await fetch(`${east.httpUrl}/metrics`)).text()).toMatch(
    /^millrace_repository_lag_seconds\{.*\} \d/m,
  )
  expect(await write(east, 'last write')).toBe(0)
  expect(await promote()).toMatch(/^0: .*so nothing is lost/s)
  expect(await promote()).toMatch(/^0: .*already promoted/)
  expect(await follower.ended).toMatch(/^0: .*stopped following/s)
  expect(await schedule.ended).toMatch(/^1: .*fenced cluster/s)

  const west = await operator.startPromoted()
  expect(String((await fetchOne(await west.connect(), 'orders', { fetchOffset: 0 })).records)).toContain(
    'last write',
  )
  expect(await increment(west)).toContain('"value":"2"')
  // The old repository must not fence the new primary, to which the old address may now lead.
  operator.primary = west
  expect(await operator.start(/^backup schedule/).ended).toMatch(
    /^1: error: a standby of .* use a new repository/,
  )
  expect(await write(west, 'in the west')).toBe(0)

  const joining = { 'peer.join': `127.0.0.1:${west.peerPort}` }
  const joined = [await startBroker(joining), await startBroker(joining)]
  expect(await operator.start(/^cluster health/).ended).toMatch(/^0: /)
  const { partitions } = (await west.broker.clusterSnapshots.take({ isPartial: false })) as ClusterSnapshot
  expect(partitions.map(({ topic }) => topic).join()).toMatch(
    /(?=.*orders)(?=.*counters)(?=.*offsets)(?=.*metadata)/,
  )
  for (const broker of joined)
    for (const { topic, partition } of partitions)
      expect(await broker.fileSystem.list('/data')).toContain(`${topic}-${partition}`)
  await west.stop()
  // The two new brokers are a majority of the metadata voters and of every partition.
  await expect.poll(() => increment(joined[0]!), WAIT).toContain('"value"')
  await expect
    .poll(
      async () =>
        createTopics(await joined[0]!.connect(), ['more'], {}, { partitions: 1, replicationFactor: 1 }),
      WAIT,
    )
    .toBe(0)
}, 120_000)

it('a failover fences the old primary, which is still running', async () => {
  const east = await startBroker()
  await createTopics(await east.connect(), ['orders'])
  const operator = new Operator(east)
  expect(await operator.start(/--follow --metrics/).ended).toMatch(/^3: error: no backup found/)
  expect(readFileSync(`${operator.root}/standby.prom`, 'utf8')).toContain('millrace_standby_lag_seconds +Inf')
  const { schedule } = await operator.setUpStandby(' --every 1ms --keep-within 1ms')
  await schedule.logs('created backup 32 ')
  expect(readdirSync(`${operator.root}/east/backups`)).not.toContain('0000000015')
  operator.copySecretsKey()
  expect(await operator.start(/^backup failover .*millrace$/).ended).toMatch(
    /^0: .*a failover now loses.*promoted backup \d+ .*: writes .* not included/s,
  )
  expect(await schedule.ended).toMatch(/^1: .*fenced cluster/s)
  expect(await write(east, 'too late')).not.toBe(0)
}, 60_000)

it("a failover rejects a key that cannot decrypt the backup's secrets", async () => {
  const east = await startBroker({ 'egress.allowed.networks': '127.0.0.0/8' })
  await createTopics(await east.connect(), ['orders'])
  const body = JSON.stringify({ topics: ['orders'], url: 'http://127.0.0.1/hook' })
  const headers = { 'content-type': 'application/json' }
  const response = await fetch(`${east.httpUrl}/v1/webhooks/shop`, { method: 'PUT', headers, body })
  expect(response.ok, await response.text()).toBe(true)
  const operator = new Operator(east)
  await operator.setUpStandby()
  const failOver = () => operator.start(/^backup failover .*millrace$/).ended
  writeFileSync(`${operator.root}/millrace/secrets.key`, formatKeyFile([Buffer.alloc(32)]))
  expect(await failOver()).toMatch(/^1: .*nothing was promoted.*lacks the primary's key [0-9a-f]{12}/)
  operator.copySecretsKey()
  expect(await failOver()).toMatch(/^0: (?!.*could not check)/s)
}, 60_000)
