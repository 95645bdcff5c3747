import { join } from 'node:path'
import { prepareKafka, startKafka } from '../../bench/peers/kafka.ts'
import { BrokerCluster } from '../support/broker-cluster.ts'
import { type BrokerProcess, killWhileStarting, startBroker } from '../support/broker-process.ts'
import { freePorts } from '../support/free-ports.ts'
import { secureBrokers } from '../support/secured-brokers.ts'
import { seededRandom } from '../support/seeded-random.ts'
import type { CrashServer } from './harness.ts'

/** Small, so that some kills fall into the change from one segment to the next. */
/** Long runs store more responses for idempotency keys than the default budget holds. */
const SETTINGS = { 'log.segment.bytes': '1048576', 'service.memory.bytes': String(4 * 1024 ** 3) }
const ALL_CHANCE = 0.2

type Settings = Readonly<Record<string, string>>

interface OwnServer extends CrashServer {
  start(): Promise<BrokerProcess>
}

/** Our broker, on one data directory. `program` is another one than `millrace`, which takes the same arguments. */
export function ownServer(directory: string, more: Settings = {}, program?: readonly string[]): OwnServer {
  let port = 0
  const settings = { ...SETTINGS, ...more }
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

/** The ways in which a cluster that is killed differs from others. */
interface ClusterWays {
  /** The number of the broker that is killed next; by chance if not said. */
  readonly choose?: (bootstrap: string) => Promise<number>
  readonly logLevel?: string
  /** Whether brokers know each other by certificates, and clients log in, over TLS. */
  readonly isSecure?: boolean
}

/** Several brokers of ours. Each kill meets one of them, and now and then all. */
export async function clusterServer(
  directory: string,
  settings: Settings,
  brokers: number,
  seed: number,
  { choose, isSecure = false, ...ways }: ClusterWays = {},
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
    ...ways,
  })
  const away = (): number[] => cluster.ids.filter((id) => !cluster.running.includes(id))
  return {
    isCluster: true,
    http: hosts.map(({ host, httpPort }) => `${host}:${httpPort}`),
    async start() {
      if (!cluster.wasStarted) await cluster.startAll()
      else await Promise.all(away().map((id) => cluster.start(id)))
      return {
        bootstrap: cluster.bootstrap,
        async kill() {
          if (random() < ALL_CHANCE) await cluster.killAll()
          else await cluster.kill((await choose?.(cluster.bootstrap)) ?? 1 + Math.floor(random() * brokers))
        },
        stop: () => Promise.all(cluster.running.map((id) => cluster.stop(id))),
      }
    },
    async killWhileStarting(afterMs) {
      await Promise.all(away().map((id) => cluster.killWhileStarting(id, afterMs)))
    },
  }
}

/** A real Kafka: what the harness is tried on. Throws where it cannot be had. */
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
