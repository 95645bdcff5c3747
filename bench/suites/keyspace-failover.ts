import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { Kafka, logLevel } from 'kafkajs'
import { type BrokerProcess, startBroker } from '../../test/support/brokers/broker-process.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { threadSeconds } from '../process-stats.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const TOPIC = '__millrace_keyspace'
const BROKER_COUNT = 3
const WRITES_PER_SCRIPT = 500
const SCRIPTS_PER_ROUND = 20
/** The leader is killed when its log has this share of the length at which it was last trimmed. */
const PEAK_SHARE = 0.95

/** The arguments of the command that writes item `i` in round `n`, as Lua expressions. */
const DATA_SETS = {
  'small keys with a TTL': "'SET', 'key:' .. (1e11 + i), n, 'EX', 86400",
  'sorted sets of 1,000 members':
    "'ZADD', 'set:' .. math.floor(i / 1000), n * 1000 + i * 7 % 1000, 'member:' .. (1e11 + i)",
}

/** Measures the failover of a keyspace that fills the default memory budget, when its log is longest. */
export const keyspaceFailoverSuite: Suite = {
  name: 'keyspace-failover',
  title: 'Failover of a full Redis keyspace',
  run: runFailovers,
}

async function runFailovers(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  for (let run = 0; run < plan.runs; run++)
    for (const [name, write] of Object.entries(DATA_SETS)) {
      const measured = await withCluster(plan, (brokers, clients) => measure(brokers, clients, write))
      samples.add('ours', name, measured.seconds)
      samples.add('ours', `${name}, CPU of the new leader`, measured.cpuSeconds)
      plan.log(`  keyspace-failover: ${name}: ${JSON.stringify(measured)}`)
    }
  const rows = Object.keys(DATA_SETS).flatMap((name) => [
    {
      what: name,
      unit: 's',
      ours: samples.of('ours', name),
      bars: [{ of: 'value', atMost: 4 } as const],
    },
    {
      what: 'CPU of the new leader',
      unit: 's',
      ours: samples.of('ours', `${name}, CPU of the new leader`),
    },
  ])
  const notes = [
    'Three brokers. Scripts write until OOM, and then overwrite until the log is about to be trimmed. The time ' +
      'lasts from SIGKILL of the leader until a write on another broker is acknowledged.',
  ]
  return { sections: [{ title: 'Time without a leader', reference: null, rows, notes }] }
}

async function withCluster<Result>(
  plan: Plan,
  work: (brokers: readonly BrokerProcess[], clients: readonly Redis[]) => Promise<Result>,
): Promise<Result> {
  const directory = join(plan.directory, uniqueName('keyspace-failover'))
  const ports = await freePorts(2 * BROKER_COUNT)
  const brokers: BrokerProcess[] = []
  const clients: Redis[] = []
  try {
    for (let index = 0; index < BROKER_COUNT; index++) {
      const respPort = ports[BROKER_COUNT + index]!
      const settings = {
        'node.id': String(index + 1),
        'resp.listener': `127.0.0.1:${respPort}`,
        'peer.listener': `127.0.0.1:${ports[index]}`,
        ...(index > 0 && { 'peer.join': `127.0.0.1:${ports[0]}` }),
        ...(plan.scale < 1 && { 'service.memory.weights': 'keyspace:1' }),
      }
      brokers.push(await startBroker({ dataDirectory: join(directory, String(index)), settings }))
      clients.push(new Redis(respPort, '127.0.0.1', { retryStrategy: () => null }).on('error', () => {}))
    }
    return await work(brokers, clients)
  } finally {
    for (const client of clients) client.disconnect()
    for (const broker of brokers) await broker.kill()
    await rm(directory, { recursive: true, force: true })
  }
}

async function measure(brokers: readonly BrokerProcess[], clients: readonly Redis[], write: string) {
  await clients[0]!.set('probe', 0)
  const admin = new Kafka({ brokers: [brokers[0]!.bootstrap], logLevel: logLevel.NOTHING }).admin()
  const leaderOf = async () =>
    (await admin.fetchTopicMetadata({ topics: [TOPIC] })).topics[0]!.partitions[0]!.leader - 1
  const logLength = async () => {
    const { low, high } = (await admin.fetchTopicOffsets(TOPIC))[0]!
    return Number(high) - Number(low)
  }
  const itemCount = await fillLog(clients[await leaderOf()]!, write, logLength)
  const leader = await leaderOf()
  await admin.disconnect()
  const client = clients[(leader + 1) % BROKER_COUNT]!
  const keyCount = await client.dbsize()
  const survivors = brokers.filter((_, index) => index !== leader)
  const cpuBefore = survivors.map(({ pid }) => threadSeconds(pid))
  const startMs = performance.now()
  await brokers[leader]!.kill()
  assert.equal(await client.incr('probe'), 1)
  const seconds = (performance.now() - startMs) / 1_000
  const cpuSeconds = Math.max(...survivors.map(({ pid }, index) => threadSeconds(pid) - cpuBefore[index]!))
  assert.equal(await client.dbsize(), keyCount)
  return { itemCount, seconds, cpuSeconds }
}

/** Fills the keyspace, and overwrites it until its log is about to be trimmed. Returns the number of items. */
async function fillLog(client: Redis, write: string, logLength: () => Promise<number>): Promise<number> {
  const script = `local n = ARGV[2] for i = ARGV[1], ARGV[1] + ${WRITES_PER_SCRIPT - 1} do redis.call(${write}) end`
  let itemCount = 0
  try {
    for (; ; itemCount += WRITES_PER_SCRIPT) await client.eval(script, 0, itemCount, 0)
  } catch (error) {
    assert.match(String(error), /OOM/)
  }
  let written = itemCount
  const overwrite = () => {
    written += WRITES_PER_SCRIPT
    return client.eval(script, 0, written % itemCount, Math.floor(written / itemCount))
  }
  // The first trim can follow a checkpoint of a partly filled keyspace.
  for (let trimCount = 0, length = 0, peak = 0; trimCount < 2 || length < PEAK_SHARE * peak; ) {
    await Promise.all(Array.from({ length: SCRIPTS_PER_ROUND }, overwrite))
    const previous = length
    length = await logLength()
    if (length >= previous) continue
    trimCount++
    peak = previous
  }
  return itemCount
}
