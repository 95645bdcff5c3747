import { reassign, requestReassignment, transferLeadership } from './admin-faults.ts'
import type { BrokerHost } from './broker-host.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'

const ISOLATION_MS_MAX = 6_000
/**
 * The longest delay before a fault aimed at a Raft membership change, which completes within a few
 * milliseconds.
 */
const VOTER_CHANGE_MS_MAX = 8
const TERMS_MAX = 5
/** A sync delay that exceeds the timeout of a leadership transfer. */
const SLOW_SYNC_MS = 3_000

/** A triggered fault needs no undo. It ends when it fires, is replaced, or the cluster is restored. */
const NO_UNDO = (): void => {}

/**
 * Forces elections and isolates each winner, before or just after it replicates its term mark. Repeats this,
 * so that the logs get consecutive terms without records.
 */
export function isolateNewLeaders(simulation: ClusterSimulation): () => void {
  const event = simulation.random() < 0.5 ? 'is elected' : 'leads'
  let left = 1 + Math.floor(simulation.random() * TERMS_MAX)
  let victim: string | null = null
  simulation.triggeredFault = {
    event,
    inject: (host, partition) => {
      victim ??= partition
      if (partition !== victim) return
      if (--left === 0) simulation.triggeredFault = null
      isolate(simulation, host, `trigger: ${event}`)
    },
  }
  const [first] = simulation.randomHosts(1)
  isolate(simulation, first!, 'to force an election')
  return NO_UNDO
}

/** Isolates a leader while a membership change is partly replicated. */
export function isolateDuringReassignment(simulation: ClusterSimulation): () => void {
  simulation.triggeredFault = {
    event: 'changes voters',
    inject: (host) => {
      simulation.triggeredFault = null
      const afterMs = simulation.random() * VOTER_CHANGE_MS_MAX
      simulation.admin.process.setTimer(afterMs, () =>
        isolate(simulation, host, 'during a membership change'),
      )
    },
  }
  reassign(simulation, simulation.admin)
  return NO_UNDO
}

/**
 * Cancels a reassignment while the leader changes the voters, before the metadata reflects that. In runs
 * without disk faults, the reassignment may be to a single replica.
 */
export function cancelReassignment(simulation: ClusterSimulation): () => void {
  const { admin, scenario } = simulation
  const target = simulation.randomTarget()
  simulation.triggeredFault = {
    event: 'changes voters',
    inject: () => {
      simulation.triggeredFault = null
      admin.process.setTimer(simulation.random() * VOTER_CHANGE_MS_MAX, () =>
        requestReassignment(simulation, admin, target, null),
      )
    },
  }
  reassign(simulation, admin, target, scenario.disks === 'none' ? 1 : 2)
  return NO_UNDO
}

/** Starts a leadership transfer while disks are too slow for the successor to catch up. */
export function stallLeadershipTransfer(simulation: ClusterSimulation): () => void {
  const undo = simulation.slowDisks(simulation.hosts, SLOW_SYNC_MS)
  transferLeadership(simulation, simulation.admin)
  return undo
}

/**
 * Isolates a broker from its peers. Half the time, also isolates it from clients, so that its log does not
 * grow.
 */
function isolate(simulation: ClusterSimulation, host: BrokerHost, reason: string): void {
  const others = simulation.random() < 0.5 ? simulation.hosts.map(({ name }) => name) : simulation.names
  simulation.events.add(host.name, `is isolated (${reason})`)
  blockTemporarily(simulation, pathsOf(host.name, others))
}

/** The network paths between `host` and `others`, in both directions. */
export function pathsOf(host: string, others: readonly string[]): readonly string[][] {
  return others.flatMap((name) =>
    name === host
      ? []
      : [
          [host, name],
          [name, host],
        ],
  )
}

function blockTemporarily(simulation: ClusterSimulation, paths: readonly string[][]): void {
  for (const [from, to] of paths) simulation.network.block(from!, to!)
  simulation.admin.process.setTimer(simulation.random() * ISOLATION_MS_MAX, () => {
    for (const [from, to] of paths) simulation.network.unblock(from!, to!)
  })
}
