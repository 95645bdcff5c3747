import { alterBrokerState } from '../../../../src/kafka-client/admin/broker-state-admin.ts'
import { createTopic, deleteTopic, listTopics } from '../../../../src/kafka-client/admin/topic-admin.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { edit, type Mutant } from '../../../harness/mutant.ts'
import { BrokerCluster } from '../../../support/brokers/broker-cluster.ts'
import { probeEnvironment } from '../../../support/brokers/usage-probe.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { freePorts } from '../../../support/runtime/free-ports.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { buildMutantBroker } from '../build-mutant.ts'
import { ClusterLoad, withStepTimeout } from '../cluster-load.ts'
import type { Violation } from '../violations.ts'
import { formatUsage, growthViolations, measure } from './resource-usage.ts'
import { SteadyLoad } from './steady-load.ts'

interface LeaderChangePlan {
  readonly directory: string
  /** The number of leader changes between the first and the last measurement. */
  readonly changes: number
  readonly python: string | null
  readonly log: (line: string) => void
  /** A deliberate bug to build into the brokers. */
  readonly mutant?: Mutant
}

/** A broker that keeps the state machine of every leadership in memory. The test must detect it. */
export const LEAKING: Mutant = {
  name: 'the commit listener leaks when a leadership ends',
  edits: [edit('src/broker/partition/state-machine-partition.js', 'unsubscribe();', ';')],
}

/**
 * A patch to the compiled broker that shrinks its cache of recent batches. At its real size, the cache takes
 * many minutes to fill and would look like a leak.
 */
export const SMALL_CACHE = edit(
  'src/broker/startup/broker.js',
  'TAIL_CACHE_BYTES = 16 * 1024 * 1024',
  'TAIL_CACHE_BYTES = 128 * 1024',
)
const BROKERS = 3
const METADATA_TOPIC = '__cluster_metadata'
const SHORT_LIVED_TOPIC = 'steady-short-lived'
const MEASUREMENTS = 4
const POLL_MS = 50
const SETTINGS = {
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
  'group.initial.rebalance.delay.ms': '0',
  'group.min.session.timeout.ms': '500',
  'log.segment.delete.delay.ms': '1000',
  'auto.leader.rebalance.enable': 'false',
  'egress.allowed.networks': '127.0.0.0/8',
}

/**
 * Moves every kind of leadership between three loaded brokers, and checks that their resource usage does not
 * grow.
 */
export async function runLeaderChanges(plan: LeaderChangePlan): Promise<readonly Violation[]> {
  const { directory, python, log, mutant } = plan
  const entry = await buildMutantBroker({
    name: 'small cache',
    edits: [SMALL_CACHE, ...(mutant?.edits ?? [])],
  })
  const ports = await freePorts(3 * BROKERS)
  const hosts = Array.from({ length: BROKERS }, (_, index) => ({
    host: '127.0.0.1',
    port: ports[3 * index]!,
    peerPort: ports[3 * index + 1]!,
    httpPort: ports[3 * index + 2]!,
  }))
  const cluster = new BrokerCluster({
    directory,
    hosts,
    settings: SETTINGS,
    entryOf: () => entry,
    environmentOf: (id) => probeEnvironment(directory, id),
  })
  await cluster.startAll()
  const client = await openCluster(cluster.bootstrap)
  const records = new ClusterLoad({
    cluster,
    topic: 'steady',
    partitions: 6,
    directory,
    python,
    recordsPerTick: 1,
  })
  const steady = new SteadyLoad(
    client,
    hosts.map(({ host, httpPort }) => `${host}:${httpPort}`),
  )
  try {
    // The admin client of kafkajs can throw if other topics are created while it lists them.
    await records.start()
    await steady.start()
    await steady.progress()
    const growth = await changeLeaders(plan, cluster, client, () => steady.progress())
    await steady.stop()
    const { violations, acknowledged } = await records.end()
    const operations = [...steady.counts].map(([kind, count]) => `${count} ${kind}`)
    log(`${acknowledged} records acknowledged; ${operations.join(', ')}`)
    return [...growth, ...violations]
  } finally {
    await cluster.killAll()
    await client.close()
  }
}

async function changeLeaders(
  { changes, directory, log }: LeaderChangePlan,
  cluster: BrokerCluster,
  client: Cluster,
  progress: () => Promise<void>,
): Promise<readonly Violation[]> {
  let rounds = 0
  const round = async (): Promise<void> => {
    await withStepTimeout('a broker hands over its leaderships', handOver(client, 1 + (rounds++ % BROKERS)))
    await createTopic(client, { name: SHORT_LIVED_TOPIC, partitions: 2, replicationFactor: BROKERS })
    await progress()
    await deleteTopic(client, SHORT_LIVED_TOPIC)
  }
  // The first rounds load and compile the code that leaders run.
  while (rounds < BROKERS) await round()
  const before = await leaderships(client)
  const countOf = (now: readonly Leadership[], isCounted = (_: string) => true): number =>
    epochSum(now, isCounted) - epochSum(before, isCounted)
  const first = await measure(cluster, directory, 0)
  log(formatUsage(first))
  let last = first
  for (let step = 1; step <= MEASUREMENTS; step++) {
    const target = (changes * step) / MEASUREMENTS
    if (last.changes >= target) continue
    while (countOf(await leaderships(client)) < target) await round()
    last = await measure(cluster, directory, countOf(await leaderships(client)))
    log(formatUsage(last))
  }
  const after = await leaderships(client)
  const topics = [...new Set(after.map(({ topic }) => topic))]
  const counts = topics.map((topic) => `${topic} ${countOf(after, (other) => other === topic)}`)
  log(`leader changes in ${rounds - BROKERS} rounds: ${counts.join(', ')}`)
  return growthViolations(first, last)
}

/** Puts a broker in maintenance until it leads nothing. */
async function handOver(client: Cluster, brokerId: number): Promise<void> {
  await alterBrokerState(client, brokerId, 'maintenance')
  while ((await leaderships(client)).some(({ leaderId }) => leaderId === brokerId)) await sleep(POLL_MS)
  await alterBrokerState(client, brokerId, null)
}

interface Leadership {
  readonly topic: string
  readonly leaderId: number
  readonly leaderEpoch: number
}

/** Returns the leader of every long-lived partition, including the metadata log. */
async function leaderships(client: Cluster): Promise<Leadership[]> {
  const topics = (await listTopics(client)).filter(({ name }) => name !== SHORT_LIVED_TOPIC)
  const all = topics.flatMap(({ name, partitions }) => partitions.map((one) => ({ ...one, topic: name })))
  for (;;) {
    const request = { topics: [{ topicName: METADATA_TOPIC, partitions: [{ partitionIndex: 0 }] }] }
    const response = await client.withRetries({}, () => client.sendToController('DescribeQuorum', request))
    const quorum = response.topics[0]?.partitions[0]
    if (quorum?.errorCode === 0) return [...all, { ...quorum, topic: METADATA_TOPIC }]
    await sleep(POLL_MS)
  }
}

function epochSum(all: readonly Leadership[], isCounted: (topic: string) => boolean): number {
  return all.reduce((sum, { topic, leaderEpoch }) => sum + (isCounted(topic) ? leaderEpoch : 0), 0)
}
