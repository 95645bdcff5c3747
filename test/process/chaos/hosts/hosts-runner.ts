import { readFile } from 'node:fs/promises'
import { rateLimiterManifest } from '../../../../src/extensions/rate-limiter/manifest.ts'
import { BrokerCluster, logFileIn } from '../../../support/brokers/broker-cluster.ts'
import { fetchConfluentPython } from '../../../support/clients/client-generator.ts'
import { seededRandom } from '../../../support/data/seeded-random.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { ClusterLoad } from '../../crash/cluster-load.ts'
import type { Violation } from '../../crash/violations.ts'
import { HTTP_LOGIN, HTTP_SETTINGS, LASTING_FAULT_MS, READY_MS_MAX, SETTINGS } from '../chaos-runner.ts'
import { FaultRecorder } from '../fault-recorder.ts'
import { type ChaosNetwork, createNetwork } from '../linux-namespaces.ts'
import { SERVICES, ServiceWorkloads } from '../service-workloads.ts'
import { HOST_FAULTS, HTTP_PORT, loseHost } from './host-faults.ts'
import { RoutedSender } from './routed-sender.ts'
import { startSdkWorkload } from './sdk-workload.ts'

interface HostsPlan {
  readonly directory: string
  readonly seed: number
  /** The number of faults before the loss of a host. */
  readonly rounds: number
  /** The share of faults, from 0 to 1, that outlast every timeout. */
  readonly lastingShare: number
  readonly services: readonly string[]
  readonly entry: string | undefined
}

export const WORKLOAD_NAMES = ['locks', 'counters', 'limits', 'jobs', 'sdk']
const WORKLOADS = { ...SERVICES, sdk: startSdkWorkload }
const HOSTS = [1, 2, 3]
const HOST_SETTINGS = {
  processes: '2',
  // The limit checker needs the default count.
  'service.partitions': `jobs:4,rate-limiter:${rateLimiterManifest.partitionCount}`,
}
/** Gives the two brokers of a host adjacent IDs, so that a placement that ignored hosts would pair them. */
const NODE_ID_STEP = 2_000
const FAULT_MS_MIN = 1_000
const FAULT_MS_MAX = 3_500

/**
 * Injects faults into three hosts of two processes each, and then destroys one host. The other two must keep serving,
 * and pass all checks. The program must have been started by `runInNamespace`.
 */
export async function runHosts(plan: HostsPlan): Promise<readonly Violation[]> {
  const { directory } = plan
  const random = seededRandom(plan.seed)
  const network = createNetwork(HOSTS.length)
  const cluster = createCluster(plan, network)
  const { bootstrap } = cluster
  const http = HOSTS.map((host) => `${HTTP_LOGIN}@${network.hostOf(host)}:${HTTP_PORT}`)
  const clientRandom = seededRandom(plan.seed)
  const sender = new RoutedSender(
    http.map((address) => `http://${address}`),
    clientRandom,
  )
  const timeline = new FaultRecorder(directory, HOSTS.length, null)
  const load = await createLoad(cluster, directory)
  const log = (line: string): void => console.log(`${process.uptime().toFixed(2).padStart(7)} ${line}`)
  let services: ServiceWorkloads | undefined
  const progress = async (): Promise<void> => {
    await Promise.all([load.progress(), services!.progress()])
    log(`${load.acknowledged} records acknowledged; responses: ${services!.responseSummary}`)
  }
  const randomHost = (): number => HOSTS[Math.floor(random() * HOSTS.length)]!
  try {
    await cluster.startAll()
    log('all hosts are ready')
    const context = {
      bootstrap,
      http,
      directory,
      timeline,
      send: sender.send,
      random: clientRandom,
      clientHost: network.clientHost,
    }
    services = await ServiceWorkloads.start(plan.services, context, WORKLOADS)
    await load.start()
    await progress()
    for (let round = 0; round < plan.rounds; round++) {
      const fault = HOST_FAULTS[round % HOST_FAULTS.length]!({ cluster, network, random }, randomHost())
      const isLasting = random() < plan.lastingShare && fault.allowsProgress === true
      log(`${round + 1}: ${fault.name}${isLasting ? ', lasting' : ''}`)
      await timeline.begin(fault)
      await sleep(isLasting ? LASTING_FAULT_MS : FAULT_MS_MIN + random() * (FAULT_MS_MAX - FAULT_MS_MIN))
      if (isLasting) await progress()
      await timeline.end(fault)
      await progress()
    }
    await load.checkCommits()
    const lostHost = randomHost()
    const loss = loseHost({ cluster, network, random }, lostHost)
    log(loss.name)
    await timeline.begin(loss)
    await progress()
    await load.checkCommits()
    sender.settle(HOSTS.indexOf(lostHost))
    await Promise.all([load.settle(), services.settle()])
    log(`settled; requests by route:\n${sender.summary}`)
  } finally {
    services?.abandon()
    sender.close()
    await cluster.killAll()
  }
  return [
    ...(await findCrashes(directory)),
    ...load.report().violations,
    ...(await services.check()),
    ...sender.violations,
  ]
}

function createCluster({ directory, entry }: HostsPlan, network: ChaosNetwork): BrokerCluster {
  return new BrokerCluster({
    directory,
    hosts: HOSTS.map((id) => ({
      host: network.hostOf(id),
      port: 9092,
      peerPort: 9192,
      httpPort: HTTP_PORT,
      nodeId: 1 + (id - 1) * NODE_ID_STEP,
      commandPrefix: network.commandPrefix(id),
    })),
    settings: { ...SETTINGS, ...HTTP_SETTINGS, ...HOST_SETTINGS },
    // The limit checker reads the leader changes from the debug log.
    logLevel: 'debug',
    readyMs: READY_MS_MAX,
    onUnexpectedExit(id, log) {
      throw new Error(`the supervisor of host ${id} exited: ${log.slice(-2_000)}`)
    },
    ...(entry !== undefined && { entryOf: () => entry }),
  })
}

async function createLoad(cluster: BrokerCluster, directory: string): Promise<ClusterLoad> {
  return new ClusterLoad({
    cluster,
    topic: 'hosts',
    partitions: 6,
    directory,
    python: await fetchConfluentPython(),
    recordsPerTick: 1,
    tickMs: 125,
  })
}

/** A supervisor restarts a crashed process, so only its log shows the crash. */
async function findCrashes(directory: string): Promise<Violation[]> {
  const logs = await Promise.all(HOSTS.map((host) => readFile(logFileIn(directory, host), 'utf8')))
  return logs
    .flatMap((log) => log.split('\n'))
    .filter((line) => line.includes('a broker process exited') && !line.includes('SIGKILL'))
    .map((detail) => ({ rule: 'broker-crashed', detail }))
}
