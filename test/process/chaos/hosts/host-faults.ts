import { readFileSync } from 'node:fs'
import { sleep } from '../../../support/runtime/wait.ts'
import type { BasicFaultContext, FaultFactory } from '../fault-types.ts'
import { blockInbound, blockOutbound, blockPair, isolate, isolateFully } from '../faults.ts'
import { eventually } from '../workloads/workload.ts'

/** A fault whose victim is a host. To `BrokerCluster`, a supervisor with its processes is one broker. */
type HostFault = FaultFactory<BasicFaultContext>

export const HTTP_PORT = 9644
const RECOVERY_MS_MAX = 60_000
/** How long a doomed host still accepts requests that it cannot replicate. */
const LAST_ISOLATION_MS = 1_000

const killProcess: HostFault = ({ cluster, network, random }, host) => ({
  name: `kill -9 of one process of host ${host}`,
  victims: [host],
  async begin() {
    const pids = childrenOf(cluster.pidOf(host))
    process.kill(pids[Math.floor(random() * pids.length)]!, 'SIGKILL')
  },
  end: () =>
    waitOrThrow(async () => {
      const response = await fetch(`http://${network.hostOf(host)}:${HTTP_PORT}/health/ready`)
      const text = await response.text()
      return response.ok ? null : `host ${host} is not ready: ${text}`
    }),
})

const killSupervisor: HostFault = ({ cluster }, host) => ({
  name: `kill -9 of the supervisor of host ${host}`,
  victims: [host],
  allowsProgress: true,
  async begin() {
    const pids = childrenOf(cluster.pidOf(host))
    await cluster.kill(host)
    await waitOrThrow(async () => (pids.some(isRunning) ? `host ${host} has orphans among ${pids}` : null))
  },
  end: () => cluster.start(host),
})

const killHost: HostFault = ({ cluster }, host) => ({
  name: `kill -9 of host ${host}`,
  victims: [host],
  allowsProgress: true,
  async begin() {
    cluster.pause(host)
    for (const pid of childrenOf(cluster.pidOf(host))) process.kill(pid, 'SIGKILL')
    await cluster.kill(host)
  },
  end: () => cluster.start(host),
})

const killAllHosts: HostFault = (context) => {
  const kills = context.cluster.ids.map((host) => killHost(context, host))
  return {
    name: 'kill -9 of all hosts',
    victims: context.cluster.ids,
    begin: async () => void (await Promise.all(kills.map((kill) => kill.begin()))),
    end: async () => void (await Promise.all(kills.map((kill) => kill.end()))),
  }
}

/** The faults of a run, which it injects in this order, repeatedly. */
export const HOST_FAULTS: readonly HostFault[] = [
  ...[killProcess, killSupervisor, isolate, killHost, isolateFully],
  ...[killAllHosts, blockInbound, blockPair, blockOutbound],
]

/** Destroys a host for good. Any write that it acknowledged without another host is then lost. */
export const loseHost: HostFault = (context, host) => ({
  name: `loss of host ${host} and its data`,
  victims: [host],
  async begin() {
    const isolation = isolate(context, host)
    await isolation.begin()
    await sleep(LAST_ISOLATION_MS)
    await killHost(context, host).begin()
    await context.cluster.wipe(host)
  },
  async end() {},
})

async function waitOrThrow(findFailure: () => Promise<string | null>): Promise<void> {
  const failure = await eventually(findFailure, RECOVERY_MS_MAX)
  if (failure !== null) throw new Error(failure)
}

function childrenOf(pid: number): number[] {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ').map(Number)
}

/** The harness is PID 1 of its namespace and reaps no orphans, so a dead orphan remains as a zombie. */
function isRunning(pid: number): boolean {
  return !readFileSync(`/proc/${pid}/status`, 'utf8').includes('(zombie)')
}
