import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { systemEnvironment } from '../../../../src/base/environment.ts'
import { COMMAND_CONFIG_ENV } from '../../../../src/cli/common/connection/command-config.ts'
import { runCli } from '../../../../src/cli/program.ts'
import {
  SERVICE_HISTORY_TOPICS,
  SERVICE_RESOURCES,
} from '../../../../src/extensions/service-topics-and-configs.ts'
import { alterConfigs } from '../../../../src/kafka-client/admin/config-admin.ts'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { DEFAULT_RETRY_POLICY } from '../../../../src/kafka-client/retry.ts'
import type { BrokerCluster } from '../../../support/brokers/broker-cluster.ts'
import { probeEnvironment } from '../../../support/brokers/usage-probe.ts'
import { DEAD_LETTER_TOPIC } from '../../../support/checkers/job-workload.ts'
import { TARGET as OUTBOX_TOPIC } from '../../../support/checkers/outbox-effects.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { FakeIo } from '../../../support/fakes/fake-cli-io.ts'
import { followTopic } from '../../crash/committed-records.ts'
import { SCHEDULING_TOPICS } from '../../crash/scheduling/workload.ts'
import type { Violation } from '../../crash/violations.ts'
import { NUMBERS } from '../../crash/webhooks/workload.ts'
import type { SteadyRun } from '../chaos-runner.ts'
import type { Fault, FaultContext, FaultFactory } from '../fault-types.ts'
import { blockOutbound, blockPair, isolate, isolateFully, kill, pause, stop } from '../faults.ts'
import { resetConnections } from '../resource-faults.ts'
import { eventually } from '../workloads/workload.ts'
import { type LinkedSource, MIRRORED_TOPIC } from './linked-source.ts'
import { type Sample, SURVIVOR } from './measures.ts'
import { type OutboxLoad, startOutboxLoad } from './outbox-load.ts'
import { LATENCY_TOPIC, sampleBrokers } from './sampler.ts'

interface SoakPlan {
  readonly directory: string
  readonly seed: number
  readonly source: LinkedSource
  readonly pauseMs: number
  readonly calmMs: number
  readonly sampleIntervalMs: number
  readonly onSample: (sample: Sample) => void
}

const RETENTION_MS = '240000'
/** Broker configs with which the disk space of topics levels off within minutes. */
export const RETENTION_SETTINGS = {
  'log.retention.ms': RETENTION_MS,
  'log.roll.ms': '60000',
  'log.retention.check.interval.ms': '10000',
  'log.segment.delete.delay.ms': '10000',
  'log.cleaner.delete.retention.ms': RETENTION_MS,
  'audit.retention.ms': RETENTION_MS,
  'producer.id.expiration.ms': '600000',
}
/** The topics that a checker reads after retention has deleted their records. */
const FOLLOWED_TOPICS = new Set([
  ...[...SCHEDULING_TOPICS, ...SERVICE_HISTORY_TOPICS],
  ...[NUMBERS, `${NUMBERS}.dlq`, DEAD_LETTER_TOPIC, MIRRORED_TOPIC, OUTBOX_TOPIC],
])
const COUNTER_TOPIC = 'votes'
const USER = 'soak'
const SURVIVABLE_FAULTS = [pause, isolate, isolateFully, blockOutbound, blockPair, resetConnections]
const RESTARTS = [kill, kill, stop]
const TIMEOUTS = { connectTimeoutMs: 3_000, requestTimeoutMs: 8_000 }
const SETUP_MS_MAX = 120_000

/** Adds a user with ACLs, a link, an outbox, retention and the sampling of resources to a chaos run. */
export class SoakRun implements SteadyRun {
  readonly settings = {
    ...RETENTION_SETTINGS,
    'log.cleaner.backoff.ms': '15000',
    'log.scrub.interval.ms': '600000',
    // Returns its partitions to a broker after each fault.
    'leader.imbalance.check.interval.seconds': '10',
  }
  readonly topicConfigs = {
    'remote.storage.enable': 'true',
    'local.retention.ms': '60000',
    'retention.ms': '-1',
  }
  readonly pauseMs: number
  readonly calmMs: number
  /** The number of committed outbox rows. Set by `finish`. */
  outboxRowCount = 0
  readonly #plan: SoakPlan
  readonly #end = new AbortController()
  #client: Cluster | null = null
  #outbox: OutboxLoad | null = null
  #sampling: Promise<void> | null = null

  constructor(plan: SoakPlan) {
    this.#plan = plan
    this.pauseMs = plan.pauseMs
    this.calmMs = plan.calmMs
  }

  readonly environmentOf = (id: number) => probeEnvironment(this.#plan.directory, id)

  chooseFault(context: FaultContext): Fault {
    const pick = <Item>(items: readonly Item[]): Item => items[Math.floor(context.random() * items.length)]!
    const victim = pick(context.cluster.ids)
    const isRestart = victim !== SURVIVOR && context.random() < 0.4
    return pick<FaultFactory>(isRestart ? RESTARTS : SURVIVABLE_FAULTS)(context, victim)
  }

  /** Makes all later clients log in as a user whose every request needs an ACL. */
  async prepare(): Promise<void> {
    const files = join(this.#plan.directory, USER)
    const grant = ['acl', 'add', `User:${USER}`, '--allow', 'all']
    const types = ['topic', 'group', 'transactional-id', ...SERVICE_RESOURCES.map(({ name }) => name)]
    await asAdmin(['user', 'create', USER, '--files', files])
    await asAdmin([...grant, '--cluster', ...types.flatMap((type) => [`--${type}`, '*'])])
    await asAdmin([...grant, ...SERVICE_HISTORY_TOPICS.flatMap((topic) => ['--topic', topic])])
    await asAdmin(this.#plan.source.linkCommand)
    // The file names the CA certificate relative to the working directory.
    const config = join(files, 'kcat.conf')
    await writeFile(config, (await readFile(config, 'utf8')).replace('=ca.pem', `=${join(files, 'ca.pem')}`))
    process.env[COMMAND_CONFIG_ENV] = config
  }

  async start(cluster: BrokerCluster, http: readonly string[]): Promise<void> {
    const { directory, seed, pauseMs, sampleIntervalMs: intervalMs, onSample } = this.#plan
    const client = await openCluster(cluster.bootstrap, DEFAULT_RETRY_POLICY, TIMEOUTS)
    this.#client = client
    await createTopic(cluster.bootstrap, LATENCY_TOPIC, cluster.ids.length)
    await configure(client, COUNTER_TOPIC, this.topicConfigs)
    for (const topic of SERVICE_HISTORY_TOPICS)
      await configure(client, topic, { 'retention.ms': RETENTION_MS })
    const { bootstrap } = cluster
    this.#outbox = await startOutboxLoad({ directory, bootstrap, http, pauseMs, random: seededRandom(seed) })
    for (const topic of FOLLOWED_TOPICS) void followTopic(client, topic)
    const { signal } = this.#end
    this.#sampling = sampleBrokers({ cluster, client, http, directory, intervalMs, onSample }, signal)
  }

  /** Ends the sampling. Topics stay followed, because the other checks can outlast their retention. */
  async finish(): Promise<readonly Violation[]> {
    this.#end.abort()
    await this.#sampling
    const { rowCount, violations } = await this.#outbox!.finish()
    this.outboxRowCount = rowCount
    return [...violations, ...(await this.#plan.source.finish(this.#client!))]
  }
}

async function asAdmin(args: readonly string[]): Promise<void> {
  const io = new FakeIo(systemEnvironment)
  io.variables[COMMAND_CONFIG_ENV] = process.env[COMMAND_CONFIG_ENV]
  if ((await runCli([...args], io)) !== 0)
    throw new Error(`${args.join(' ')}: ${io.outText}${io.notes.join('\n')}`)
}

/** Retries, because a service creates its history topic on first use. */
async function configure(
  client: Cluster,
  name: string,
  configs: Readonly<Record<string, string>>,
): Promise<void> {
  const changes = new Map(Object.entries(configs))
  const alter = () => alterConfigs(client, { kind: 'topic', name }, changes).then(() => null)
  const failure = await eventually(alter, SETUP_MS_MAX)
  if (failure !== null) throw new Error(`failed to configure ${name}: ${failure}`)
}
