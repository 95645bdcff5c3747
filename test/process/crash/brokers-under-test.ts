import { join } from 'node:path'
import { prepareKafka, startKafka } from '../../../bench/systems/kafka.ts'
import { BrokerCluster } from '../../support/brokers/broker-cluster.ts'
import { type BrokerProcess, killWhileStarting, startBroker } from '../../support/brokers/broker-process.ts'
import { secureBrokers } from '../../support/brokers/security-init.ts'
import { seededRandom } from '../../support/data/seeded-random.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import type { CrashServer } from './crash-runner.ts'

/**
 * Broker configs for crash tests. Small segments make some kills hit a segment roll. The memory budget of the
 * built-in services is raised, because long runs store more responses for idempotency keys than the default
 * holds.
 */
const SETTINGS = { 'log.segment.bytes': '1048576', 'service.memory.bytes': String(4 * 1024 ** 3) }
const KILL_ALL_PROBABILITY = 0.2

type Settings = Readonly<Record<string, string>>

interface StandaloneServer extends CrashServer {
  start(): Promise<BrokerProcess>
}

/**
 * A standalone Millrace broker. `program` replaces the `millrace` command and must accept the same arguments.
 */
export function standaloneServer(
  directory: string,
  overrides: Settings = {},
  program?: readonly string[],
): StandaloneServer {
  let port = 0
  const settings = { ...SETTINGS, ...overrides }
  const options = () => ({
    dataDirectory: join(directory, 'data'),
    port,
    settings,
    ...(program !== undefined && { program }),
  })
  return {
    async start() {
      const broker = await startBroker(options())
      port = broker.port
      return broker
    },
    async killWhileStarting(afterMs) {
      await killWhileStarting(options(), afterMs)
    },
  }
}

interface ClusterServerOptions {
  /** Returns the id of the next broker to kill. Default: a random broker. */
  readonly choose?: (bootstrap: string) => Promise<number>
  readonly logLevel?: string
  /** Returns a broker's entry script. Default: the local build. */
  readonly entryOf?: () => string
  /** Whether brokers use mutual TLS and clients authenticate over TLS. */
  readonly isSecure?: boolean
}

/** A Millrace cluster. Each kill hits one broker, or occasionally all of them. */
export async function clusterServer(
  directory: string,
  settings: Settings,
  brokers: number,
  seed: number,
  { choose, isSecure = false, ...options }: ClusterServerOptions = {},
): Promise<CrashServer> {
  const random = seededRandom(seed)
  const ports = await freePorts(3 * brokers)
  const hosts = Array.from({ length: brokers }, (_, index) => ({
    host: '127.0.0.1',
    port: ports[3 * index]!,
    peerPort: ports[3 * index + 1]!,
    httpPort: ports[3 * index + 2]!,
  }))
  const configOf = isSecure
    ? await secureBrokers(
        directory,
        hosts.map(({ host }) => host),
      )
    : null
  const cluster = new BrokerCluster({
    directory,
    hosts,
    settings: { ...SETTINGS, ...settings },
    configOf,
    ...options,
  })
  const stoppedIds = (): number[] => cluster.ids.filter((id) => !cluster.running.includes(id))
  return {
    isCluster: true,
    http: hosts.map(({ host, httpPort }) => `${host}:${httpPort}`),
    async start() {
      if (!cluster.wasStarted) await cluster.startAll()
      else await Promise.all(stoppedIds().map((id) => cluster.start(id)))
      return {
        bootstrap: cluster.bootstrap,
        async kill() {
          if (random() < KILL_ALL_PROBABILITY) await cluster.killAll()
          else await cluster.kill((await choose?.(cluster.bootstrap)) ?? 1 + Math.floor(random() * brokers))
        },
        stop: () => Promise.all(cluster.running.map((id) => cluster.stop(id))),
      }
    },
    async killWhileStarting(afterMs) {
      await Promise.all(stoppedIds().map((id) => cluster.killWhileStarting(id, afterMs)))
    },
  }
}

/** An Apache Kafka broker, used to validate the harness itself. Throws if Kafka is unavailable. */
export async function kafkaServer(directory: string, settings: Settings = {}): Promise<CrashServer> {
  const missing = await prepareKafka()
  if (missing !== null) throw new Error(missing)
  let port: number | undefined
  return {
    async start() {
      const peer = await startKafka({
        dataDirectory: directory,
        settings,
        ...(port !== undefined && { port }),
      })
      port = peer.port
      return peer
    },
    async killWhileStarting() {},
  }
}
