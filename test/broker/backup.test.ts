import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { run } from '../../bin/program.ts'
import { systemEnvironment } from '../../src/base/environment.ts'
import { EmbeddedBroker } from '../../src/embedded-broker.ts'
import { batchOf, createTopics, fetchOne, offsetAt, produce } from '../support/data-requests.ts'
import { FakeIo } from '../support/fake-io.ts'
import { freePorts } from '../support/free-ports.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { jsonOf, sayTo } from '../support/say.ts'
import { startSecureBroker } from '../support/secure-broker.ts'
import { testDirectory } from '../support/test-directory.ts'
import { until } from '../support/turns.ts'
import { WireClient } from '../support/wire-client.ts'

const brokers: MemoryBroker[] = []
let clients: WireClient[]

beforeAll(async () => {
  const settings = { 'peer.listener': '127.0.0.1:0', 'http.listener': '127.0.0.1:0' }
  const first = await MemoryBroker.start(settings)
  brokers.push(first)
  while (brokers.length < 3)
    brokers.push(await MemoryBroker.start({ ...settings, 'peer.join': `127.0.0.1:${first.peerPort}` }))
  clients = await Promise.all(brokers.map((broker) => broker.connect()))
}, 20_000)
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

/** A cluster of three in which each has a partition of `single` to itself, and the last broker is lost. Returns also the name of its partition. */
async function clusterWithLoss() {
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
  const described = jsonOf(await sayTo(first.port, 'partition describe single --json')) as {
    readonly partition: number
    readonly leader: number
  }[]
  const led = described.find(({ leader }) => leader === all[2]!.broker.nodeId)!.partition
  const writer = await all[2]!.connect()
  expect(await produce(writer, 'single', batchOf(['a', 'b']), { index: led })).toMatchObject({ errorCode: 0 })
  return { all, client, led }
}

/** Runs a command for backups on the cluster. */
const say = (line: string) => sayTo(brokers[0]!.port, `backup ${line}`)
const http = () => `--http ${new URL(brokers[1]!.httpUrl).host}`

/** Produces wherever the partition is led. */
async function write(value: string, index: number): Promise<void> {
  for (;;)
    for (const client of clients)
      if ((await produce(client, 'orders', batchOf([value]), { index })).errorCode === 0) return
}

it('a cluster of three is copied while it runs, and one broker made of that', async () => {
  const place = `${testDirectory()}/backups`
  expect(await createTopics(clients[0]!, ['orders'], {}, { partitions: 3, replicationFactor: 3 })).toBe(0)
  for (const index of [0, 1, 2]) await write(`first ${index}`, index)
  const first = await say(`create ${place} ${http()} --json`)
  expect(first.notes).toEqual([])
  expect(jsonOf(first)).toEqual([
    expect.objectContaining({ backup: 1, clusterId: brokers[0]!.broker.clusterId }),
  ])
  const between = new Date().toISOString()
  await write('second', 1)
  expect((await say(`create ${place} ${http()}`)).notes).toEqual([
    expect.stringContaining('created backup 2 at '),
  ])
  expect(jsonOf(await say(`list ${place} --json`))).toHaveLength(2)
  expect(await say(`verify ${place}`)).toMatchObject({
    exitCode: 0,
    notes: [expect.stringContaining(': no errors')],
  })

  const data = `${testDirectory()}/data`
  const [peerPort] = await freePorts(1)
  const restored = await say(`restore ${place} --data ${data} --until ${between} --json`)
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
  // Others join it, and its topics get their replicas again.
  const joining = { 'peer.listener': '127.0.0.1:0', 'peer.join': `127.0.0.1:${peerPort}` }
  const others = [await MemoryBroker.start(joining), await MemoryBroker.start(joining)]
  const describe = async () => (await sayTo(copy.port, 'partition describe orders --json')).lines
  await expect
    .poll(describe, { timeout: 30_000 })
    .toEqual([0, 1, 2].map(() => expect.stringMatching(/"inSync":\[(\d,){2}\d\]/)))
  client.close()
  await Promise.all(others.map((other) => other.stop()))
  await copy.close()
}, 60_000)

it('a schedule goes on when no broker was there for a while, and says how old the last backup is', async () => {
  const http = `127.0.0.1:${(await freePorts(1))[0]}`
  const broker = await MemoryBroker.start({ 'peer.listener': '127.0.0.1:0', 'http.listener': http })
  const directory = testDirectory()
  const io = new FakeIo(systemEnvironment)
  const metrics = `${directory}/backup.prom`
  const words = `backup schedule ${directory}/place --every 50ms --metrics ${metrics} --keep-last 2 --http ${http}`
  const running = run([...words.split(' '), '--bootstrap', `127.0.0.1:${broker.port}`], io)
  const count = (pattern: RegExp) => io.notes.filter((note) => pattern.test(note)).length
  await until(() => count(/^created backup \d+ at/) >= 2)
  await broker.restartInPlace(() =>
    until(() => count(/^backup failed and will be retried: .*; the last successful backup is .* old$/) >= 1),
  )
  const before = count(/^created backup \d+ at/)
  await until(() => count(/^created backup \d+ at/) > before)
  io.interrupt()
  expect(await running).toBe(0)
  expect(readFileSync(metrics, 'utf8')).toMatch(/^millrace_backup_last_timestamp_seconds 1\d{9}\.?\d*$/m)
  await broker.stop()
}, 60_000)

it('a place without a backup is not called whole', async () => {
  const place = `${testDirectory()}/not-mounted`
  for (const words of [`verify ${place}`, `verify ${place} --quick`])
    expect(await say(words)).toMatchObject({ exitCode: 3, notes: [`error: no backup found in ${place}`] })
})

it('a schedule ends at once for what no waiting heals', async () => {
  const place = `${testDirectory()}/place`
  expect(await say(`create ${place} ${http()}`)).toMatchObject({ exitCode: 0 })
  const other = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' })
  const said = await sayTo(other.port, `backup schedule ${place} --http ${new URL(other.httpUrl).host}`)
  expect(said).toMatchObject({
    exitCode: 2,
    notes: [expect.stringContaining('use a separate repository for each cluster')],
  })
  await other.stop()
}, 30_000)

it('backup list fails for a missing directory, but not for an empty one', async () => {
  const empty = testDirectory()
  expect(await say(`list ${empty}/typo`)).toMatchObject({
    exitCode: 3,
    notes: [`error: cannot list backups: directory ${empty}/typo does not exist`],
  })
  expect(await say(`list ${empty}`)).toMatchObject({ exitCode: 0, notes: ['no backups'] })
})

it('a user who may do what docs/operations/backup.md says takes backups, and another one does not', async () => {
  const security = testDirectory()
  const broker = await startSecureBroker(security, { 'http.listener': 'localhost:0' })
  const sayAs = (config: string, words: string) => sayTo(broker.port, `${words} --command-config ${config}`)
  const admin = async (words: string) =>
    expect(await sayAs(`${security}/client.properties`, words)).toMatchObject({ exitCode: 0 })
  const files = `${testDirectory()}/backup`
  const http = `localhost:${broker.broker.http!.port}`
  const create = () =>
    sayAs(
      `${files}/client.properties`,
      `backup create ${files}/place --http ${http} --bootstrap localhost:${broker.port}`,
    )
  const commands = readFileSync(new URL('../../docs/operations/backup.md', import.meta.url), 'utf8')
  const rules = [...commands.matchAll(/^millrace (acl add User:backup .*)$/gm)].map(([, words]) => words!)
  expect(rules).toHaveLength(2)
  await admin(`user add backup --files ${files}`)
  await admin('topic create orders')
  expect(await create()).toMatchObject({ exitCode: 2 })
  for (const words of rules) await admin(`${words} --http ${http}`)
  expect(await create()).toMatchObject({ exitCode: 0 })
  // The second also asks for the configs of topics.
  expect(await create()).toMatchObject({ exitCode: 0 })
  await broker.stop()
}, 60_000)

it('a partition without a leader keeps a backup from being taken only until it may be partial', async () => {
  const { all, led } = await clusterWithLoss()
  const [first] = all
  const place = `${testDirectory()}/place`
  const sayHere = (words: string) =>
    sayTo(first!.port, `backup ${words} --http ${new URL(first!.httpUrl).host}`)
  expect(await sayHere(`create ${place}`)).toMatchObject({ exitCode: 0 })
  await all[2]!.stop()
  const refused = await sayHere(`create ${place}`)
  expect(refused).toMatchObject({ exitCode: 1 })
  expect(refused.notes.join()).toMatch(
    new RegExp(`without a leader: single:${led};.*use --partial to back up`),
  )
  const taken = await sayHere(`create ${place} --partial --json`)
  expect(jsonOf(taken)).toMatchObject([{ backup: 2, behindPartitions: 1, behind: [`single:${led}`] }])
  const named = [expect.stringMatching(new RegExp(`^backup 2 IS PARTIAL.* single:${led}$`))]
  expect(taken.notes).toEqual(named)
  const { port } = first!
  expect((await sayTo(port, `backup list ${place}`)).lines[2]).toMatch(new RegExp(` single:${led}$`))
  expect((await sayTo(port, `backup verify ${place}`)).notes.join()).toContain(`single:${led}`)
  const data = `${testDirectory()}/data`
  const restored = await sayTo(port, `backup restore ${place} --data ${data} --json`)
  expect(restored).toMatchObject({ exitCode: 0, notes: named })
  await Promise.all([all[0]!.stop(), all[1]!.stop()])

  const copy = await EmbeddedBroker.start({ dataDirectory: data })
  const client = await WireClient.open(copy.port)
  const read = async (fetchOffset: number) => fetchOne(client, 'single', { fetchOffset }, { index: led })
  expect((await read(0)).records!.length).toBeGreaterThan(0)
  // A group that had read more than the backup has does not pass over what comes now.
  const { baseOffset } = await produce(client, 'single', batchOf(['new']), { index: led })
  expect(Number(baseOffset)).toBeGreaterThanOrEqual(1_000_000_000)
  expect((await read(2)).records!.includes('new')).toBe(true)
  client.close()
  await copy.close()
}, 90_000)
