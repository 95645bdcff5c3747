import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { sumBy } from '../../src/base/collections.ts'
import { systemEnvironment } from '../../src/base/environment.ts'
import { createTopic } from '../../src/kafka-client/admin/topic-admin.ts'
import { Cluster } from '../../src/kafka-client/cluster.ts'
import { offsetsAt } from '../../src/kafka-client/consume/offset-lookup.ts'
import { Producer } from '../../src/kafka-client/produce/producer.ts'
import { partitionKey } from '../../src/kafka-client/topic-partition.ts'
import { startBroker } from '../../test/support/brokers/broker-process.ts'
import { SlowLink } from '../../test/support/brokers/slow-link.ts'
import { percentile } from '../../test/support/checkers/statistics.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { run } from '../../test/support/runtime/child-process.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { request } from '../load/scaling-workloads.ts'
import { cpuSeconds } from '../process-stats.ts'
import type { Row } from '../report/result.ts'
import { startKafka, startMirrorMaker } from '../systems/kafka.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const ROUND_TRIP_MS = 100
const TOPIC = 'events'
const PARTITIONS = Array.from({ length: 8 }, (_, partition) => ({ topic: TOPIC, partition }))
const RECORD = Buffer.from(`${'x'.repeat(999)}\n`)
const BACKLOG_RECORDS = 1_000_000
/** The part of the backlog that warms up the copier, and is not measured. */
const WARM_UP_SHARE = 0.3
const LIVE_MS = 20_000
const TICK_MS = 10
/** 10 MB/s. */
const RECORDS_PER_TICK = 100
const POLL_MS = 20
const CATCH_UP_MS_MAX = 180_000

/** Compares a link with MirrorMaker 2. Both copy from Apache Kafka, 100 ms away, to a Millrace broker. */
export const linksSuite: Suite = { name: 'links', title: 'Mirroring from Kafka', run: runLinks }

interface Source {
  /** A client without the delay. */
  readonly cluster: Cluster
  /** The address of the delaying proxy. */
  readonly bootstrap: string
  recordCount: number
}

async function runLinks(plan: Plan): Promise<SuiteOutput> {
  if (plan.theirs === null) return { sections: [] }
  const samples = new Samples()
  for (let count = 0; count < plan.runs; count++)
    await withSource(plan, async (source) => {
      await measureCopier(plan, source, 'theirs', samples)
      await measureCopier(plan, source, 'ours', samples)
    })
  const compared = (name: string) => ({ ours: samples.of('ours', name), theirs: samples.of('theirs', name) })
  const rows: Row[] = [
    { what: 'catch-up', unit: 'MB/s', ...compared('rate'), bars: [{ of: 'ratio', atLeast: 1 }] },
    {
      what: 'CPU with the target broker',
      unit: 's/GB',
      ...compared('cpu'),
      bars: [{ of: 'ratio', atMost: 0.5 }],
    },
    {
      what: 'lag at 10 MB/s, p99',
      unit: 'ms',
      ours: samples.of('ours', 'lag'),
      bars: [{ of: 'value', atMost: 500 }],
    },
  ]
  const notes = [
    `A TCP proxy adds ${ROUND_TRIP_MS} ms of round trip. The topic has ${PARTITIONS.length} partitions with 1 KB ` +
      `records. MirrorMaker has its default settings. The lag lasts from Kafka's acknowledgement of a record until ` +
      `the mirror's high watermark has passed it, which is polled every ${POLL_MS} ms.`,
  ]
  return { sections: [{ title: 'A link beside MirrorMaker 2', reference: 'MirrorMaker 2', rows, notes }] }
}

async function withSource(plan: Plan, work: (source: Source) => Promise<void>): Promise<void> {
  const [port = 0, directPort = 0, controllerPort = 0] = await freePorts(3)
  const proxy = await SlowLink.open(port, ROUND_TRIP_MS)
  const direct = `DIRECT://127.0.0.1:${directPort}`
  const kafka = await startKafka({
    settings: {
      'controller.quorum.voters': `1@127.0.0.1:${controllerPort}`,
      listeners: `PLAINTEXT://127.0.0.1:${port},${direct},CONTROLLER://127.0.0.1:${controllerPort}`,
      'advertised.listeners': `PLAINTEXT://127.0.0.1:${proxy.port},${direct}`,
      'inter.broker.listener.name': 'DIRECT',
      'listener.security.protocol.map': 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,DIRECT:PLAINTEXT',
    },
  })
  const cluster = await connect(directPort)
  try {
    await createTopic(cluster, { name: TOPIC, partitions: PARTITIONS.length })
    const recordCount = Math.ceil(BACKLOG_RECORDS * plan.scale)
    const input = Buffer.alloc(recordCount * RECORD.length, RECORD)
    const args = ['-P', '-b', `127.0.0.1:${directPort}`, '-t', TOPIC, '-X', 'acks=all']
    await run('kcat', args, { input, timeoutMs: CATCH_UP_MS_MAX })
    await work({ cluster, bootstrap: `127.0.0.1:${proxy.port}`, recordCount })
  } finally {
    cluster.close()
    proxy.close()
    await kafka.stop()
  }
}

function connect(port: number): Promise<Cluster> {
  return Cluster.open({ bootstrap: [{ host: '127.0.0.1', port }], environment: systemEnvironment })
}

async function measureCopier(plan: Plan, source: Source, side: 'ours' | 'theirs', samples: Samples) {
  const directory = join(plan.directory, uniqueName('links'))
  const [httpPort] = await freePorts(1)
  const settings = { 'http.listener': `127.0.0.1:${httpPort}`, 'auto.create.topics.enable': 'false' }
  const broker = await startBroker({ dataDirectory: join(directory, 'data'), settings })
  const target = await connect(broker.port)
  const record = (name: string, value: number) => {
    samples.add(side, name, value)
    plan.log(`  links: ${side}: ${name}: ${value.toPrecision(3)}`)
  }
  const config = join(directory, 'mm2.properties')
  await writeFile(config, mirrorMakerConfig(source.bootstrap, broker.bootstrap))
  const mirrorMaker = side === 'theirs' ? await startMirrorMaker(config) : null
  try {
    const link = { bootstrap: [source.bootstrap], topics: [TOPIC] }
    if (mirrorMaker === null) await request('PUT', `http://127.0.0.1:${httpPort}/v1/links/kafka`, link)
    const pids = [broker.pid, ...(mirrorMaker === null ? [] : [mirrorMaker.process.pid!])]
    const start = await waitForRecords(target, source.recordCount * WARM_UP_SHARE, pids)
    const end = await waitForRecords(target, source.recordCount, pids)
    assert.equal(end.recordCount, source.recordCount)
    const bytes = (end.recordCount - start.recordCount) * RECORD.length
    record('rate', bytes / 1e3 / (end.atMs - start.atMs))
    record('cpu', (end.cpuSeconds - start.cpuSeconds) / (bytes / 1e9))
    if (mirrorMaker === null) record('lag', percentile(await liveLags(plan, source.cluster, target), 0.99))
  } finally {
    target.close()
    await mirrorMaker?.kill('SIGKILL')
    await broker.kill()
    await rm(directory, { recursive: true, force: true })
  }
}

function mirrorMakerConfig(source: string, target: string): string {
  const factors = ['', 'checkpoints.topic.', 'heartbeats.topic.', 'offset-syncs.topic.']
  return [
    'clusters=source,target',
    `source.bootstrap.servers=${source}`,
    `target.bootstrap.servers=${target}`,
    'source->target.enabled=true',
    `source->target.topics=${TOPIC}`,
    'replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy',
    ...[...factors, 'offset.storage.', 'status.storage.', 'config.storage.'].map(
      (name) => `${name}replication.factor=1`,
    ),
  ].join('\n')
}

function endOffsets(cluster: Cluster): Promise<Map<string, number>> {
  return offsetsAt(cluster, PARTITIONS, { kind: 'latest' })
}

/** Waits until the target has `count` records. Returns its state then, and the CPU time of the processes. */
async function waitForRecords(target: Cluster, count: number, pids: readonly number[]) {
  for (
    const startMs = performance.now();
    performance.now() - startMs < CATCH_UP_MS_MAX;
    await sleep(POLL_MS)
  ) {
    // The topic does not exist at first.
    const offsets = await endOffsets(target).catch(() => new Map<string, number>())
    const recordCount = sumBy([...offsets.values()], (offset) => offset)
    if (recordCount >= count)
      return { recordCount, atMs: performance.now(), cpuSeconds: sumBy(pids, cpuSeconds) }
  }
  throw new Error(`the target did not reach ${count} records`)
}

/** Produces at a fixed rate, and returns the lag of the last record of each tick, in ms. */
async function liveLags(plan: Plan, source: Cluster, target: Cluster): Promise<number[]> {
  const producer = new Producer(source)
  const tickCount = Math.ceil((LIVE_MS * plan.scale) / TICK_MS)
  const pending = new Set<{ readonly key: string; readonly offset: number; readonly atMs: number }>()
  const lags: number[] = []
  const sendTick = async (partition: number) => {
    const send = () => producer.send(TOPIC, { value: RECORD, partition })
    const { offset } = (await Promise.all(Array.from({ length: RECORDS_PER_TICK }, send))).at(-1)!
    pending.add({ key: partitionKey(TOPIC, partition), offset, atMs: performance.now() })
  }
  const produce = async () => {
    const ticks: Promise<void>[] = []
    for (let tick = 0, startMs = performance.now(); tick < tickCount; tick++) {
      await sleep(startMs + tick * TICK_MS - performance.now())
      ticks.push(sendTick(tick % PARTITIONS.length))
    }
    await Promise.all(ticks)
  }
  const observe = async () => {
    for (; lags.length < tickCount; await sleep(POLL_MS)) {
      const offsets = await endOffsets(target)
      for (const probe of pending) {
        const lagMs = performance.now() - probe.atMs
        assert(lagMs < CATCH_UP_MS_MAX, 'the link has stopped')
        if (offsets.get(probe.key)! > probe.offset && pending.delete(probe)) lags.push(lagMs)
      }
    }
  }
  await Promise.all([produce(), observe()])
  await producer.close()
  return lags
}
