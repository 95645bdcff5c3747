import { join } from 'node:path'
import { type BrokerProcess, startBroker } from '../../test/support/brokers/broker-process.ts'
import { createTopic } from '../../test/support/clients/create-topic.ts'
import { freePorts } from '../../test/support/runtime/free-ports.ts'
import { MINIO_LOGIN } from '../../test/support/runtime/minio.ts'
import { PartitionProbe, pollUntil } from '../load/partition-probe.ts'
import { WireConnection } from '../load/wire-connection.ts'
import { residentBytes } from '../process-stats.ts'
import type { Row, Section } from '../report/result.ts'
import { SyntheticBucket } from '../systems/synthetic-bucket.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan } from './suite.ts'

const TOPIC = 'history'
const PARTITIONS = 10
const OBJECTS = 100_000
const BROKERS = 3
const RUNS_MAX = 3
const LOCAL_RETENTION_MS = 3_600_000
const GROWTH = [{ of: 'ratio', atMost: 1.2 }] as const

/** Three brokers on one archive, which can be killed and started again. */
class Cluster {
  brokers: BrokerProcess[] = []
  readonly #start: (index: number) => Promise<BrokerProcess>

  constructor(directory: string, url: string, peerPorts: readonly number[]) {
    this.#start = (index) =>
      startBroker({
        dataDirectory: join(directory, `archive-size-${index}`),
        environment: MINIO_LOGIN,
        readyMs: 120_000,
        settings: {
          'remote.storage.url': url,
          'log.retention.check.interval.ms': '1000',
          'peer.listener': `127.0.0.1:${peerPorts[index]}`,
          ...(index > 0 && { 'peer.join': `127.0.0.1:${peerPorts[0]}` }),
        },
      })
  }

  async add(index: number): Promise<void> {
    this.brokers.push(await this.#start(index))
  }

  /** Waits until `check` has succeeded for each partition. Resolves to the broker for each. */
  onEachPartition(
    what: string,
    check: (probe: PartitionProbe) => Promise<boolean>,
  ): Promise<BrokerProcess[]> {
    const wait = async (_: unknown, partition: number) => {
      const connections = await Promise.all(this.brokers.map(({ port }) => WireConnection.open(port)))
      let index = -1
      await pollUntil(what, async () => {
        const checks = connections.map((connection) =>
          check(new PartitionProbe(connection, TOPIC, partition)),
        )
        index = (await Promise.all(checks)).indexOf(true)
        return index >= 0
      }).finally(() => connections.map((connection) => connection.close()))
      return this.brokers[index]!
    }
    return Promise.all(Array.from({ length: PARTITIONS }, wait))
  }

  async kill(victims = this.brokers): Promise<void> {
    this.brokers = this.brokers.filter((broker) => !victims.includes(broker))
    await Promise.all(victims.map((broker) => broker.kill()))
  }
}

/** Compares the start, a failover and the memory of one cluster with few and with many archived objects. */
export async function measureArchiveSize(plan: Plan): Promise<Section> {
  const perPartition = Math.ceil((OBJECTS * plan.scale) / PARTITIONS)
  const expiredMs = Date.now() - 2 * LOCAL_RETENTION_MS
  const bucket = await SyntheticBucket.start(expiredMs)
  const cluster = new Cluster(plan.directory, bucket.url, await freePorts(BROKERS))
  const samples = new Samples()
  const runs = Math.min(plan.runs, RUNS_MAX)
  try {
    for (let index = 0; index < BROKERS; index++) await cluster.add(index)
    const configs = { 'remote.storage.enable': 'true', 'local.retention.ms': `${LOCAL_RETENTION_MS}` }
    await createTopic(cluster.brokers[0]!.bootstrap, TOPIC, PARTITIONS, configs)
    await cluster.onEachPartition(
      'a write',
      async (probe) => (await probe.write(perPartition, expiredMs)) >= 0,
    )
    await cluster.onEachPartition(
      'the upload',
      async (probe) => (await probe.localStartOffset()) >= perPartition,
    )
    for (let run = 0; run < runs; run++)
      for (const size of run % 2 === 0 ? ['few', 'many'] : ['many', 'few']) {
        plan.log(`archive: start and failover with ${size} objects, run ${run + 1} of ${runs}`)
        await cluster.kill()
        bucket.objectsPerFolder = size === 'many' ? perPartition : 0
        await restartAndFailOver(cluster, (metric, value) => samples.add(size, metric, value))
      }
  } finally {
    await cluster.kill()
    bucket.close()
  }
  const row = (what: string, unit: string): Row => {
    return { what, unit, ours: samples.of('many', what), theirs: samples.of('few', what) }
  }
  return {
    title: `A cluster with ${(perPartition * PARTITIONS).toLocaleString('en')} archived objects`,
    reference: `${PARTITIONS} objects`,
    rows: [
      { ...row('start to writes', 's'), bars: GROWTH },
      row('start to archived reads', 's'),
      { ...row('failover to writes', 's'), bars: GROWTH },
      row('failover to archived reads', 's'),
      { ...row('memory of all brokers', 'MiB'), bars: GROWTH },
    ],
    notes: [
      `${BROKERS} brokers and ${PARTITIONS} partitions. The bucket is not MinIO, but a server in the benchmark's process that ` +
        'generates one object per record. Each time ends when all partitions have served a request. A failover ' +
        `follows SIGKILL to the broker that leads the most partitions. ${runs} runs.`,
    ],
  }
}

async function restartAndFailOver(cluster: Cluster, add: (metric: string, value: number) => void) {
  async function timeRecovery(event: string, startMs: number): Promise<BrokerProcess[]> {
    const leaders = await cluster.onEachPartition('a write', async (probe) => (await probe.write()) >= 0)
    add(`${event} to writes`, (performance.now() - startMs) / 1000)
    await cluster.onEachPartition('an archived read', (probe) => probe.canRead(0))
    add(`${event} to archived reads`, (performance.now() - startMs) / 1000)
    return leaders
  }
  const startMs = performance.now()
  await Promise.all(Array.from({ length: BROKERS }, (_, index) => cluster.add(index)))
  const leaders = await timeRecovery('start', startMs)
  add(
    'memory of all brokers',
    cluster.brokers.reduce((sum, { pid }) => sum + residentBytes(pid), 0) / 2 ** 20,
  )
  const ledBy = (broker: BrokerProcess) => leaders.filter((leader) => leader === broker).length
  const killMs = performance.now()
  await cluster.kill(cluster.brokers.toSorted((a, b) => ledBy(b) - ledBy(a)).slice(0, 1))
  await timeRecovery('failover', killMs)
}
