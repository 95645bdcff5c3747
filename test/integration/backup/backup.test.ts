import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { runCli as runProgram } from '../../../src/cli/program.ts'
import { EmbeddedBroker } from '../../../src/embedded/embedded-broker.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { startSecureBroker } from '../../support/brokers/secure-broker.ts'
import {
  batchOf,
  createTopics,
  fetchOne,
  offsetAt,
  produce,
} from '../../support/clients/kafka-request-helpers.ts'
import { jsonOf, runCli } from '../../support/clients/run-cli.ts'
import { WireClient } from '../../support/clients/wire-client.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { until } from '../../support/runtime/wait.ts'

const brokers: MemoryBroker[] = []
let clients: WireClient[]

beforeAll(async () => {
  const settings = { 'peer.listener': '127.0.0.1:0', 'http.listener': '127.0.0.1:0' }
  const first = await MemoryBroker.start(settings)
  brokers.push(first)
  while (brokers.length < 3)
    brokers.push(await MemoryBroker.start({ ...settings, 'peer.join': `127.0.0.1:${first.peerPort}` }))
  clients = await Promise.all(brokers.map((broker) => broker.connect()))
})
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

/**
 * Starts three brokers, each with the only replica of one partition of `single`. `lostPartition` is on the
 * last broker, which the test stops.
 */
async function startUnreplicatedCluster() {
  const settings = {
    'peer.listener': '127.0.0.1:0',
    'http.listener': '127.0.0.1:0',
    'default.replication.factor': '1',
  }
  const first = await MemoryBroker.start(settings)
  const all = [first]
  while (all.length < 3)
    all.push(await MemoryBroker.start({ ...settings, 'peer.join': `127.0.0.1:${first.peerPort}` }))
  const client = await first.connect()
  expect(await createTopics(client, ['single'], {}, { partitions: 3, replicationFactor: 1 })).toBe(0)
  const described = jsonOf(await runCli(first.port, 'partition describe single --json')) as {
    readonly partition: number
    readonly leader: number
  }[]
  const lostPartition = described.find(({ leader }) => leader === all[2]!.broker.nodeId)!.partition
  const writer = await all[2]!.connect()
  expect(await produce(writer, 'single', batchOf(['a', 'b']), { index: lostPartition })).toMatchObject({
    errorCode: 0,
  })
  return { all, client, lostPartition }
}

/** Runs a `millrace backup` subcommand against the cluster. */
const runBackup = (line: string) => runCli(brokers[0]!.port, `backup ${line}`)
const http = () => `--http ${new URL(brokers[1]!.httpUrl).host}`

/** Produces to each broker in turn until the partition leader accepts the record. */
async function write(value: string, index: number): Promise<void> {
  for (;;)
    for (const client of clients)
      if ((await produce(client, 'orders', batchOf([value]), { index })).errorCode === 0) return
}

it('backs up a running three-broker cluster and restores it to a single broker', async () => {
  const repository = `${testDirectory()}/backups`
  expect(await createTopics(clients[0]!, ['orders'], {}, { partitions: 3, replicationFactor: 3 })).toBe(0)
  for (const index of [0, 1, 2]) await write(`first ${index}`, index)
  const first = await runBackup(`create ${repository} ${http()} --json`)
  expect(first.notes).toEqual([])
  expect(jsonOf(first)).toEqual([
    expect.objectContaining({ backup: 1, cluster_id: brokers[0]!.broker.clusterId }),
  ])
  const between = new Date().toISOString()
  await write('second', 1)
  expect((await runBackup(`create ${repository} ${http()}`)).notes).toEqual([
    expect.stringContaining('created backup 2 at '),
  ])
  expect(jsonOf(await runBackup(`list ${repository} --json`))).toHaveLength(2)
  expect(await runBackup(`verify ${repository}`)).toMatchObject({
    exitCode: 0,
    notes: [expect.stringContaining(': no errors')],
  })

  const data = `${testDirectory()}/data`
  const [peerPort] = await freePorts(1)
  const restored = await runBackup(`restore ${repository} --data ${data} --until ${between} --json`)
  expect(jsonOf(restored)).toEqual([expect.objectContaining({ topics: 1, partitions: 4 })])
  const copy = await EmbeddedBroker.start({
    dataDirectory: data,
    settings: { 'peer.listener': `127.0.0.1:${peerPort}` },
  })
  const client = await WireClient.open(copy.port)
  for (const index of [0, 1, 2])
    expect((await fetchOne(client, 'orders', { fetchOffset: 0 }, { index })).highWatermark).toBe(1)
  expect(await produce(client, 'orders', batchOf(['new']))).toMatchObject({ errorCode: 0, baseOffset: 1 })
  expect((await offsetAt(client, 'orders', -1)).offset).toBe(2)
  // When other brokers join, the restored topics regain their replicas.
  const joining = { 'peer.listener': '127.0.0.1:0', 'peer.join': `127.0.0.1:${peerPort}` }
  const others = [await MemoryBroker.start(joining), await MemoryBroker.start(joining)]
  const describe = async () => (await runCli(copy.port, 'partition describe orders --json')).lines
  await expect
    .poll(describe, { timeout: 30_000 })
    .toEqual([0, 1, 2].map(() => expect.stringMatching(/"in_sync":\[(\d,){2}\d\]/)))
  client.close()
  await Promise.all(others.map((other) => other.stop()))
  await copy.close()
})

it('backup schedule survives a broker outage and reports the age of the last backup', async () => {
  const http = `127.0.0.1:${(await freePorts(1))[0]}`
  const broker = await MemoryBroker.start({ 'peer.listener': '127.0.0.1:0', 'http.listener': http })
  const directory = testDirectory()
  const io = new FakeIo(systemEnvironment)
  const command = `backup schedule ${directory}/place --every 50ms --keep-last 2 --http ${http}`
  const running = runProgram([...command.split(' '), '--bootstrap', `127.0.0.1:${broker.port}`], io)
  const count = (pattern: RegExp) => io.notes.filter((note) => pattern.test(note)).length
  await until(() => count(/^created backup \d+ at/) >= 2)
  await broker.restartInPlace(() =>
    until(() => count(/^backup failed and will be retried: .*; the last successful backup is .* old$/) >= 1),
  )
  const before = count(/^created backup \d+ at/)
  await until(() => count(/^created backup \d+ at/) > before)
  io.interrupt()
  expect(await running).toBe(0)
  const { text } = await broker.broker.metrics!.scrape()
  expect(text).toMatch(/^millrace_backup_age_seconds \d/m)
  expect(text).toMatch(/^millrace_backup_age_limit_seconds 1800.1$/m)
  await broker.stop()
})

it('backup verify fails for a repository without backups', async () => {
  const repository = `${testDirectory()}/not-mounted`
  for (const command of [`verify ${repository}`, `verify ${repository} --quick`])
    expect(await runBackup(command)).toMatchObject({
      exitCode: 3,
      notes: [`error: no backup found in ${repository}`],
    })
})

it('backup schedule exits immediately on a permanent error', async () => {
  const repository = `${testDirectory()}/place`
  expect(await runBackup(`create ${repository} ${http()}`)).toMatchObject({ exitCode: 0 })
  const other = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' })
  const result = await runCli(
    other.port,
    `backup schedule ${repository} --http ${new URL(other.httpUrl).host}`,
  )
  expect(result).toMatchObject({
    exitCode: 2,
    notes: [expect.stringContaining('use a separate repository for each cluster')],
  })
  await other.stop()
})

it('backup list fails for a missing directory, but not for an empty one', async () => {
  const empty = testDirectory()
  expect(await runBackup(`list ${empty}/typo`)).toMatchObject({
    exitCode: 3,
    notes: [`error: cannot list backups: directory ${empty}/typo does not exist`],
  })
  expect(await runBackup(`list ${empty}`)).toMatchObject({ exitCode: 0, notes: ['no backups'] })
})

it('backup create rejects a data directory as the repository, and writes nothing to it', async () => {
  const data = testDirectory()
  writeFileSync(`${data}/meta.properties`, '')
  expect(await runBackup(`create ${data} ${http()}`)).toMatchObject({
    exitCode: 2,
    notes: [expect.stringContaining(`${data} is a broker's data directory`)],
  })
  expect(readdirSync(data)).toEqual(['meta.properties'])
})

it('a user can create backups only with the preset in docs/operations/backup.md', async () => {
  const security = testDirectory()
  const broker = await startSecureBroker(security, { 'http.listener': 'localhost:0' })
  const runCliAs = (config: string, command: string) =>
    runCli(broker.port, `${command} --command-config ${config}`)
  const admin = async (command: string) =>
    expect(await runCliAs(`${security}/client.properties`, command)).toMatchObject({ exitCode: 0 })
  const files = `${testDirectory()}/backup`
  const http = `localhost:${broker.broker.http!.port}`
  const create = () =>
    runCliAs(
      `${files}/client.properties`,
      `backup create ${files}/place --http ${http} --bootstrap localhost:${broker.port}`,
    )
  const commands = readFileSync(new URL('../../../docs/operations/backup.md', import.meta.url), 'utf8')
  const [, documented] = /^millrace (user create backup .*) --files /m.exec(commands)!
  writeFileSync(`${security}/client.properties`, `http.url=https://${http}\n`, { flag: 'a' })
  await admin(`user create backup --files ${files}`)
  await admin('topic create orders')
  expect(await create()).toMatchObject({ exitCode: 2 })
  await admin('user delete backup')
  rmSync(files, { recursive: true })
  await admin(`${documented} --files ${files}`)
  expect(await create()).toMatchObject({ exitCode: 0 })
  // The second backup also requests the topic configs.
  expect(await create()).toMatchObject({ exitCode: 0 })
  const promotion = { oldClusterId: broker.broker.clusterId, newClusterId: 'new' }
  writeFileSync(`${files}/place/promoted`, JSON.stringify(promotion))
  expect(await create()).toMatchObject({
    exitCode: 1,
    notes: [expect.stringContaining('error: fenced cluster')],
  })
  await admin(`backup restore ${files}/place --data ${files}/data`)
  await expect(EmbeddedBroker.start({ dataDirectory: `${files}/data` })).rejects.toThrow('is secured')
  await broker.stop()
})

it('a leaderless partition fails the backup unless --partial is passed', async () => {
  const { all, lostPartition } = await startUnreplicatedCluster()
  const [first] = all
  const repository = `${testDirectory()}/place`
  const runClusterBackup = (command: string) =>
    runCli(first!.port, `backup ${command} --http ${new URL(first!.httpUrl).host}`)
  expect(await runClusterBackup(`create ${repository}`)).toMatchObject({ exitCode: 0 })
  await all[2]!.stop()
  const rejected = await runClusterBackup(`create ${repository}`)
  expect(rejected).toMatchObject({ exitCode: 1 })
  expect(rejected.notes.join()).toMatch(
    new RegExp(`without a leader: single:${lostPartition};.*use --partial to back up`),
  )
  const partial = await runClusterBackup(`create ${repository} --partial --json`)
  expect(jsonOf(partial)).toMatchObject([
    { backup: 2, behind_partitions: 1, behind: [`single:${lostPartition}`] },
  ])
  const expectedNotes = [expect.stringMatching(new RegExp(`^backup 2 IS PARTIAL.* single:${lostPartition}$`))]
  expect(partial.notes).toEqual(expectedNotes)
  const { port } = first!
  expect((await runCli(port, `backup list ${repository}`)).lines[2]).toMatch(
    new RegExp(` single:${lostPartition}$`),
  )
  expect((await runCli(port, `backup verify ${repository}`)).notes.join()).toContain(
    `single:${lostPartition}`,
  )
  const data = `${testDirectory()}/data`
  const restored = await runCli(port, `backup restore ${repository} --data ${data} --json`)
  expect(restored).toMatchObject({ exitCode: 0, notes: expectedNotes })
  await Promise.all([all[0]!.stop(), all[1]!.stop()])

  const copy = await EmbeddedBroker.start({ dataDirectory: data })
  const client = await WireClient.open(copy.port)
  const read = async (fetchOffset: number) =>
    fetchOne(client, 'single', { fetchOffset }, { index: lostPartition })
  expect((await read(0)).records!.length).toBeGreaterThan(0)
  // A group whose committed offset is beyond the backup must not skip new records.
  const { baseOffset } = await produce(client, 'single', batchOf(['new']), { index: lostPartition })
  expect(Number(baseOffset)).toBeGreaterThanOrEqual(1_000_000_000)
  expect((await read(2)).records!.includes('new')).toBe(true)
  client.close()
  await copy.close()
})
