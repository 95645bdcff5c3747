import { Kafka, logLevel } from 'kafkajs'
import { alterQuotas } from '../../src/kafka-client/admin/quota-admin.ts'
import { openCluster } from '../../test/support/clients/connect-kafka-client.ts'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { Child, run } from '../../test/support/runtime/child-process.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import type { Row } from '../report/result.ts'
import { prepareKafkaTools, runKafkaTool } from '../systems/kafka.ts'
import { prepareRdkafkaPerformance } from '../systems/librdkafka.ts'
import { startMillraceCluster } from '../systems/millrace.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import { RunningCluster } from '../systems/running-cluster.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const RECORD_BYTES = 1_000
/** Bytes per second for each client. */
const QUOTA = 5_000_000
/** The burst allowance of a quota: 11 one-second windows. */
const BURST_SECONDS = 11
const SECONDS = 60
const TIMEOUT_MS = 300_000
const RELATIVE_ERROR_MAX = 0.05

/**
 * Record size in the cluster quota benchmark. Large records keep the send rate low enough for the client to
 * maintain it accurately.
 */
const CLUSTER_RECORD_BYTES = 10_000
const SHARES = [0.8, 0.15, 0.05]
/** Total offered load in the cluster case, as a multiple of the quota. */
const OFFERED = 2
/** Time to use up the burst allowance. */
const BURST_DRAIN_MS = 15_000

/** Produces or consumes as fast as the quota allows. Resolves to the elapsed seconds. */
type Client = (traffic: Traffic) => Promise<number>

interface Traffic {
  readonly bootstrap: string
  readonly topic: string
  readonly clientId: string
  readonly records: number
}

/** Measures how accurately quotas are enforced, on one broker and across three. */
export const quotasSuite: Suite = { name: 'quotas', title: 'Quotas', run: runQuotas }

async function runQuotas(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const notes: string[] = []
  const clients = new Map<string, { readonly produce: Client; readonly consume: Client }>()
  const prepared = await prepareRdkafkaPerformance()
  if ('program' in prepared) clients.set('librdkafka', librdkafkaClient(prepared.program))
  else notes.push(`Not measured here: ${prepared.missing}.`)
  const missing = await prepareKafkaTools()
  if (missing === null) clients.set("Kafka's Java client", JAVA_CLIENT)
  else notes.push(`Without Kafka's tools: ${missing}.`)
  for (let round = 0; round < plan.runs; round++) {
    await measureSingleBroker(plan, clients, samples)
    if ('program' in prepared) await measureCluster(plan, prepared.program, samples)
    plan.log(`quotas: run ${round + 1} of ${plan.runs}`)
  }
  const bars: Row['bars'] = [
    { of: 'value', atLeast: 1 - RELATIVE_ERROR_MAX },
    { of: 'value', atMost: 1 + RELATIVE_ERROR_MAX },
  ]
  const row = (what: string): Row => ({ what, unit: 'of the quota', ours: samples.of('ours', what), bars })
  const each = [...clients.keys()].flatMap((name) => [row(`${name}, writing`), row(`${name}, reading`)])
  return {
    sections: [
      {
        title: 'Achieved client rate',
        reference: null,
        rows: [...each, row(CLUSTER)],
        notes: [
          `Concurrent clients with a quota of ${QUOTA / 1e6} MB/s each run for ${SECONDS} s beyond their burst allowance. In the cluster, three clients share one ` +
            `quota, write to different brokers, and offer ${SHARES.map((share) => `${100 * share} %`).join(', ')} of twice ` +
            'the quota. The benchmark counts only record values, while the broker counts all bytes.',
          ...notes,
        ],
      },
    ],
  }
}

const CLUSTER = 'three brokers, load 80/15/5, one quota'

async function measureSingleBroker(
  plan: Plan,
  clients: ReadonlyMap<string, { readonly produce: Client; readonly consume: Client }>,
  samples: Samples,
): Promise<void> {
  const seconds = SECONDS * plan.scale
  const records = Math.round((QUOTA * (BURST_SECONDS + seconds)) / RECORD_BYTES)
  const broker = await RunningPeer.start(plan.ours, plan.directory)
  const { bootstrap } = broker
  const measure = async (name: string, client: Client, topic: string): Promise<void> => {
    const clientId = uniqueName('client')
    await setQuotas(bootstrap, clientId, ['producer_byte_rate', 'consumer_byte_rate'])
    const elapsed = await client({ bootstrap, topic, clientId, records })
    samples.add('ours', name, (records * RECORD_BYTES - QUOTA * BURST_SECONDS) / elapsed / QUOTA)
  }
  try {
    const each = [...clients].map(async ([name, { produce, consume }]) => {
      const topic = uniqueName('quota')
      await broker.createTopic(topic, 1)
      await measure(`${name}, writing`, produce, topic)
      await measure(`${name}, reading`, consume, topic)
    })
    await Promise.all(each)
  } finally {
    await broker.remove()
  }
}

async function measureCluster(plan: Plan, program: string, samples: Samples): Promise<void> {
  const cluster = await RunningCluster.start(startMillraceCluster, SHARES.length, plan.directory)
  const { bootstrap } = cluster
  const topic = uniqueName('quota')
  const clientId = uniqueName('client')
  const seconds = SECONDS * plan.scale
  let clients: readonly Child[] = []
  try {
    await cluster.createTopic(topic, SHARES.length)
    await setQuotas(bootstrap, clientId, ['cluster_producer_byte_rate'])
    clients = SHARES.map((share, partition) => {
      const perSecond = Math.round((share * OFFERED * QUOTA) / CLUSTER_RECORD_BYTES)
      const load = ['-p', partition, '-r', perSecond, '-c', 1_000_000, '-s', CLUSTER_RECORD_BYTES].map(String)
      const args = ['-P', '-q', '-a', '-1', '-b', bootstrap, '-t', topic, ...load]
      return new Child(program, [...args, ...properties({ 'client.id': clientId, 'linger.ms': '50' })])
    })
    await sleep(BURST_DRAIN_MS)
    const before = await countRecords(bootstrap, topic)
    const startMs = performance.now()
    await sleep(seconds * 1000)
    const bytes = ((await countRecords(bootstrap, topic)) - before) * CLUSTER_RECORD_BYTES
    samples.add('ours', CLUSTER, bytes / ((performance.now() - startMs) / 1000) / QUOTA)
  } finally {
    for (const client of clients) await client.kill('SIGKILL')
    await cluster.remove()
  }
}

async function setQuotas(bootstrap: string, clientId: string, quotas: readonly string[]): Promise<void> {
  const cluster = await openCluster(bootstrap)
  const names = new Map([['client-id', clientId]])
  await alterQuotas(cluster, names, new Map(quotas.map((quota) => [quota, QUOTA])))
  cluster.close()
}

/** Returns the sum of a topic's high watermarks. */
async function countRecords(bootstrap: string, topic: string): Promise<number> {
  const admin = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING }).admin()
  await admin.connect()
  const partitions = await admin.fetchTopicOffsets(topic)
  await admin.disconnect()
  return partitions.reduce((sum, { high }) => sum + Number(high), 0)
}

function properties(settings: Readonly<Record<string, string>>): readonly string[] {
  const all = { ...settings, 'broker.address.family': 'v4' }
  return Object.entries(all).flatMap(([name, value]) => ['-X', `${name}=${value}`])
}

function librdkafkaClient(program: string): { readonly produce: Client; readonly consume: Client } {
  const start = async (mode: readonly string[], traffic: Traffic, pattern: RegExp): Promise<number> => {
    const { bootstrap, topic, clientId, records } = traffic
    const args = [...mode, '-q', '-b', bootstrap, '-t', topic, '-c', String(records)]
    const settings = properties({ 'client.id': clientId, 'auto.offset.reset': 'earliest' })
    const { stdout, stderr } = await run(program, [...args, ...settings], { timeoutMs: TIMEOUT_MS })
    const ms = pattern.exec(stdout + stderr)?.[1]
    if (ms === undefined) throw new Error(`${stdout}${stderr}`)
    return Number(ms) / 1000
  }
  const produce = ['-P', '-a', '-1', '-s', String(RECORD_BYTES)]
  return {
    produce: (traffic) => start(produce, traffic, /delivered \(offset -?\d+, 0 failed\) in (\d+)ms/),
    consume: (traffic) => start(['-G', uniqueName('group')], traffic, /\(\d+ bytes\) consumed in (\d+)ms/),
  }
}

const JAVA_CLIENT: { readonly produce: Client; readonly consume: Client } = {
  async produce({ bootstrap, topic, clientId, records }) {
    const load = [
      '--num-records',
      String(records),
      '--record-size',
      String(RECORD_BYTES),
      '--throughput',
      '-1',
    ]
    const settings = [`bootstrap.servers=${bootstrap}`, `client.id=${clientId}`, 'acks=all']
    const args = ['--topic', topic, ...load, '--command-property', ...settings]
    const output = await runKafkaTool('ProducerPerformance', args, TIMEOUT_MS)
    return records / Number(/(\d+(?:\.\d+)?) records\/sec(?!.*records\/sec)/s.exec(output)?.[1])
  },
  async consume({ bootstrap, topic, clientId, records }) {
    const settings = [`client.id=${clientId}`, 'auto.offset.reset=earliest'].flatMap((one) => [
      '--command-property',
      one,
    ])
    const args = [
      '--bootstrap-server',
      bootstrap,
      '--topic',
      topic,
      '--messages',
      String(records),
      ...settings,
    ]
    const limits = ['--timeout', String(TIMEOUT_MS), '--hide-header']
    const output = await runKafkaTool('ConsumerPerformance', [...args, ...limits], TIMEOUT_MS)
    const fetchMs = output.trim().split('\n').at(-1)!.split(',').at(-3)
    return Number(fetchMs) / 1000
  },
}
