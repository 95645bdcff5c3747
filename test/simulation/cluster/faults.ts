import { getOrCreate } from '../../../src/base/collections.ts'
import { losePeerRequests, restorePeerRequests } from '../../support/brokers/lost-peer-requests.ts'
import {
  deleteRecords,
  electPreferred,
  reassign,
  reassignRoundTrip,
  transferLeadership,
} from './admin-faults.ts'
import type { BrokerHost } from './broker-host.ts'
import type { ClusterClient } from './cluster-client.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'
import { flipBit, loseBatch, loseDisk } from './disk-losses.ts'
import { damageBatchHeader, damageDerivedFiles, damageRecords } from './file-damage.ts'
import {
  cancelReassignment,
  isolateDuringReassignment,
  isolateNewLeaders,
  pathsOf,
  stallLeadershipTransfer,
} from './targeted-faults.ts'
import { archiveOutage, killAtRequest, loseObject } from './tiered/archive-faults.ts'
import { bootOldDirectory, startOnEmptyDirectory } from './wrong-directories.ts'

/** A kind of fault. `inject` returns the function that ends it. */
interface Fault {
  readonly name: string
  readonly weight: number
  /** Whether the fault can occur in this run. Default: always. */
  readonly isPossible?: (simulation: ClusterSimulation) => boolean
  readonly inject: (simulation: ClusterSimulation) => () => void
}

const DOWNTIME_MS_MAX = 5_000
/**
 * The error of a deliberately wrong broker clock. It exceeds the default retention of records, committed
 * offsets and producer IDs.
 */
const CLOCK_ERROR_MS = 30 * 86_400_000
/** The probability that a run includes a given kind of fault. */
const KIND_PROBABILITY = 0.5

const NO_UNDO = (): void => {}
const hasArchive = ({ bucket }: ClusterSimulation): boolean => bucket !== null

/** All random faults. A fault that stops a broker also restarts it when it ends. */
const FAULTS: readonly Fault[] = [
  {
    name: 'kill',
    weight: 6,
    inject: (simulation) => takeDown(simulation.randomHosts(1), (host) => host.kill()),
  },
  {
    name: 'kill some',
    weight: 2,
    inject: (simulation) => takeDown(simulation.randomHosts(2), (host) => host.kill()),
  },
  { name: 'kill all', weight: 1, inject: (simulation) => takeDown(simulation.hosts, (host) => host.kill()) },
  {
    name: 'power loss',
    weight: 6,
    inject: (simulation) => takeDown(simulation.randomHosts(1), (host) => host.cutPower()),
  },
  {
    name: 'power loss on some',
    weight: 2,
    inject: (simulation) => takeDown(simulation.randomHosts(2), (host) => host.cutPower()),
  },
  {
    name: 'power loss on all',
    weight: 3,
    inject: (simulation) => takeDown(simulation.hosts, (host) => host.cutPower()),
  },
  { name: 'stop', weight: 4, inject: stopOne },
  { name: 'pause', weight: 5, inject: pauseSome },
  { name: 'suspension', weight: 3, inject: suspendOne },
  { name: 'isolate', weight: 5, inject: isolate },
  { name: 'one-way partition', weight: 4, inject: partitionOneWay },
  { name: 'two-broker partition', weight: 3, inject: partitionPair },
  { name: 'reset', weight: 3, inject: resetConnections },
  { name: 'lost notices', weight: 4, inject: loseNotices },
  { name: 'slow network', weight: 3, inject: slowNetwork },
  { name: 'slow disk', weight: 3, inject: slowDisk },
  {
    name: 'disk errors',
    weight: 3,
    inject: (simulation) => badDisk(simulation, (host) => host.breakDisk(0.02)),
  },
  {
    name: 'full disk',
    weight: 2,
    inject: (simulation) =>
      badDisk(simulation, (host) => host.fillDisk(Math.floor(simulation.random() * 20_000))),
  },
  { name: 'clock behind', weight: 3, inject: restartWithClockBehind },
  { name: 'wall clock', weight: 2, inject: jumpClock },
  { name: 'reassignment', weight: 4, inject: (simulation) => adminFault(simulation, reassign) },
  { name: 'election', weight: 2, inject: (simulation) => adminFault(simulation, electPreferred) },
  {
    name: 'leadership transfer',
    weight: 4,
    inject: (simulation) => adminFault(simulation, transferLeadership),
  },
  { name: 'isolation of new leaders', weight: 5, inject: isolateNewLeaders },
  { name: 'isolation during reassignment', weight: 4, inject: isolateDuringReassignment },
  { name: 'cancelled move', weight: 3, inject: cancelReassignment },
  { name: 'round-trip move', weight: 2, inject: (simulation) => adminFault(simulation, reassignRoundTrip) },
  { name: 'stalled leadership transfer', weight: 2, inject: stallLeadershipTransfer },
  {
    name: 'disk loss or bit rot',
    weight: 7,
    isPossible: ({ scenario }) => scenario.disks !== 'none',
    inject: corruptOrLoseDisk,
  },
  {
    name: 'empty data directory',
    weight: 3,
    // The approval for a lost disk is valid for any empty directory.
    isPossible: ({ scenario }) => scenario.brokers >= 3 && scenario.disks !== 'loss',
    inject: (simulation) => adminFault(simulation, () => simulation.spawn(startOnEmptyDirectory(simulation))),
  },
  {
    name: 'old data directory',
    weight: 10,
    isPossible: ({ scenario }) => scenario.disks === 'loss',
    inject: (simulation) => adminFault(simulation, () => simulation.spawn(bootOldDirectory(simulation))),
  },
  {
    name: 'damaged records',
    weight: 8,
    isPossible: ({ scenario }) => scenario.disks === 'damage',
    inject: damageRecords,
  },
  {
    name: 'damaged batch header',
    weight: 3,
    isPossible: ({ scenario }) => scenario.disks === 'damage',
    inject: damageBatchHeader,
  },
  { name: 'damaged derived files', weight: 8, inject: damageDerivedFiles },
  { name: 'changed addresses', weight: 4, inject: changeAddresses },
  {
    name: 'wrong clock at start',
    weight: 8,
    // The checkers of the services tolerate a clock error of one hour at most.
    isPossible: ({ scenario }) => scenario.brokers >= 3 && scenario.hosts === null,
    inject: startWithWrongClock,
  },
  { name: 'deletion of records', weight: 4, inject: (simulation) => adminFault(simulation, deleteRecords) },
  { name: 'archive outage', weight: 4, isPossible: hasArchive, inject: archiveOutage },
  { name: 'archive request ends its broker', weight: 16, isPossible: hasArchive, inject: killAtRequest },
  { name: 'archive loses an object', weight: 4, isPossible: hasArchive, inject: loseObject },
]

/** Draws the kinds of fault for one run: those that the scenario names, or a random subset. */
export function drawFaults(simulation: ClusterSimulation): readonly Fault[] {
  const { only } = simulation.scenario
  const possible = FAULTS.filter(({ isPossible }) => isPossible?.(simulation) ?? true)
  const drawn = possible.filter(({ name }) =>
    only.length === 0 ? simulation.random() < KIND_PROBABILITY : only.some((text) => name.includes(text)),
  )
  return drawn.length > 0 ? drawn : possible
}

/** Injects one of `faults`, chosen by weight. Returns the function that ends it. */
export function injectFault(simulation: ClusterSimulation, faults: readonly Fault[]): () => void {
  let choice = simulation.random() * faults.reduce((sum, { weight }) => sum + weight, 0)
  const { name, inject } = faults.find(({ weight }) => {
    choice -= weight
    return choice < 0
  })!
  simulation.events.add('fault', name)
  return inject(simulation)
}

function takeDown(hosts: readonly BrokerHost[], end: (host: BrokerHost) => void): () => void {
  for (const host of hosts) end(host)
  return () => {
    for (const host of hosts) if (host.state === 'down') host.start()
  }
}

function adminFault(
  simulation: ClusterSimulation,
  request: (simulation: ClusterSimulation, admin: ClusterClient) => void,
): () => void {
  request(simulation, simulation.admin)
  return NO_UNDO
}

function stopOne(simulation: ClusterSimulation): () => void {
  const [host] = simulation.randomHosts(1)
  host!.stop()
  return () => {
    if (host!.state === 'stopping') host!.kill()
    if (host!.state === 'down') host!.start()
  }
}

function pauseSome(simulation: ClusterSimulation): () => void {
  for (const host of simulation.randomHosts(simulation.random() < 0.8 ? 1 : 2)) {
    const ms = simulation.random() < 0.5 ? simulation.random() * 2_000 : simulation.random() * 15_000
    host.process.pausedUntilMs = simulation.clock.nowMs + ms
    simulation.events.add(host.name, `is paused for ${Math.round(ms)} ms`)
  }
  return NO_UNDO
}

/**
 * Suspends a broker together with its monotonic clock. When it resumes, clients reach it before its peers do.
 */
function suspendOne(simulation: ClusterSimulation): () => void {
  if (simulation.hosts.some(({ process }) => process.pausedUntilMs > simulation.clock.nowMs)) return NO_UNDO
  const [host] = simulation.randomHosts(1)
  const ms = simulation.random() * 15_000
  host!.process.pausedUntilMs = simulation.clock.nowMs + ms
  host!.environment?.suspend()
  simulation.events.add(host!.name, `is suspended for ${Math.round(ms)} ms`)
  const others = simulation.hosts.map(({ name }) => name)
  const unblock = blockPaths(simulation, pathsOf(host!.name, others))
  simulation.pendingUndos.add(unblock)
  simulation.admin.process.setTimer(ms + simulation.random() * 1_000, () => {
    if (simulation.pendingUndos.delete(unblock)) unblock()
  })
  return NO_UNDO
}

/** Isolates one broker from its peers. Half the time, clients can still reach it. */
function isolate(simulation: ClusterSimulation): () => void {
  const [host] = simulation.randomHosts(1)
  const others = simulation.random() < 0.5 ? simulation.hosts.map(({ name }) => name) : simulation.names
  return blockPaths(simulation, pathsOf(host!.name, others))
}

function partitionOneWay(simulation: ClusterSimulation): () => void {
  const [host] = simulation.randomHosts(1)
  const isInbound = simulation.random() < 0.5
  const others = simulation.hosts.filter((other) => other !== host).map(({ name }) => name)
  return blockPaths(
    simulation,
    others.map((name) => (isInbound ? [name, host!.name] : [host!.name, name])),
  )
}

function partitionPair(simulation: ClusterSimulation): () => void {
  const [one, other] = simulation.randomHosts(2).map(({ name }) => name)
  if (other === undefined) return NO_UNDO
  return blockPaths(simulation, pathsOf(one!, [other]))
}

/** Drops all traffic on the given `[from, to]` paths. Returns the function that restores them. */
export function blockPaths(simulation: ClusterSimulation, paths: readonly string[][]): () => void {
  for (const [from, to] of paths) {
    simulation.events.add(from!, `cannot reach ${to}`)
    simulation.network.block(from!, to!)
  }
  return () => {
    for (const [from, to] of paths) simulation.network.unblock(from!, to!)
  }
}

function resetConnections(simulation: ClusterSimulation): () => void {
  const [host] = simulation.randomHosts(1)
  for (const name of simulation.names)
    if (simulation.random() < 0.6) simulation.network.reset(host!.name, name)
  return NO_UNDO
}

/** Drops some kinds of inter-broker request. The kinds are drawn as they occur, so new ones are covered too. */
function loseNotices(simulation: ClusterSimulation): () => void {
  const lost = new Map<string, boolean>()
  losePeerRequests((name) => {
    const isLost = getOrCreate(lost, name, () => simulation.random() < 0.4)
    if (isLost) simulation.countEvent(`a request is lost: ${name}`)
    return isLost
  })
  return restorePeerRequests
}

function slowNetwork(simulation: ClusterSimulation): () => void {
  const [host] = simulation.randomHosts(1)
  const delayMs = simulation.random() * 300
  const paths = simulation.names.flatMap((name) => [
    [host!.name, name],
    [name, host!.name],
  ])
  for (const [from, to] of paths) simulation.network.setDelay(from!, to!, delayMs)
  return () => {
    for (const [from, to] of paths) simulation.network.setDelay(from!, to!, simulation.delayMs)
  }
}

function badDisk(simulation: ClusterSimulation, injectError: (host: BrokerHost) => void): () => void {
  const [host] = simulation.randomHosts(1)
  injectError(host!)
  return () => {
    host!.repairDisk()
    if (host!.state === 'down') host!.start()
  }
}

function slowDisk(simulation: ClusterSimulation): () => void {
  return simulation.slowDisks(simulation.randomHosts(1), simulation.random() * 1_500)
}

function corruptOrLoseDisk(simulation: ClusterSimulation): () => void {
  const { disks } = simulation.scenario
  if (disks === 'damage' && simulation.random() < 0.5) {
    const host = simulation.hosts[simulation.profile.faultyDisk]!
    const start = takeDown([host], () => host.cutPower())
    simulation.spawn(loseBatch(simulation))
    return () => {
      // Kill another broker, so that the damaged replica must vote before a leader can repair it.
      const [other] = simulation.randomHosts(simulation.hosts.length).filter((one) => one !== host)
      if (other?.state === 'running') {
        other.kill()
        simulation.admin.process.setTimer(simulation.random() * DOWNTIME_MS_MAX, () => {
          if (other.state === 'down') other.start()
        })
      }
      start()
    }
  }
  if (disks === 'damage') simulation.spawn(flipBit(simulation))
  if (disks === 'loss') simulation.spawn(loseDisk(simulation, simulation.admin))
  return NO_UNDO
}

/** Restarts one broker or all of them at new addresses. Sometimes they get each other's old addresses. */
function changeAddresses(simulation: ClusterSimulation): () => void {
  if (simulation.hosts.some(({ state, isMember }) => state !== 'down' && !isMember)) return NO_UNDO
  const hosts = (simulation.random() < 0.6 ? simulation.hosts : simulation.randomHosts(1)).filter(
    ({ isMember }) => isMember,
  )
  const restart = takeDown(hosts, (host) => host.kill())
  const oldNames = hosts.map(({ hostName }) => hostName)
  const isRotation = hosts.length > 1 && simulation.random() < 0.25
  simulation.addressChanges++
  for (const [index, host] of hosts.entries()) {
    host.hostName = isRotation
      ? oldNames[(index + 1) % hosts.length]!
      : `${host.name}-${simulation.addressChanges}`
    simulation.events.add(host.name, `has the address ${host.hostName}`)
  }
  simulation.countEvent('brokers change their addresses')
  return restart
}

/**
 * Restarts a broker with a clock that is a month off. It is always the same broker, so it is in the minority.
 */
function startWithWrongClock(simulation: ClusterSimulation): () => void {
  const host = simulation.hosts[simulation.profile.wrongClock]!
  const restart = takeDown([host], () => host.kill())
  host.process.wallAheadMs = simulation.random() < 0.8 ? CLOCK_ERROR_MS : -CLOCK_ERROR_MS
  simulation.hasClockJumped = true
  simulation.events.add(host.name, `has a clock error of ${host.process.wallAheadMs} ms`)
  simulation.countEvent('a broker starts with a wrong clock')
  return restart
}

/**
 * Cuts all power, and restarts a bare majority in which one clock is a month behind, so that no majority agrees
 * on the time. When the fault ends, the clock is corrected and the other brokers start.
 */
function restartWithClockBehind(simulation: ClusterSimulation): () => void {
  const { hosts, profile } = simulation
  const behind = hosts[profile.wrongClock]!
  const restartAll = takeDown(hosts, (host) => host.cutPower())
  behind.process.wallAheadMs = -CLOCK_ERROR_MS
  simulation.hasClockJumped = true
  simulation.countEvent('a majority starts with one clock behind')
  const others = hosts.filter((host) => host !== behind).slice(0, hosts.length >> 1)
  for (const host of [behind, ...others]) if (host.state === 'down') host.start()
  return () => {
    behind.process.wallAheadMs = 0
    restartAll()
  }
}

/** Steps the clock of one broker, or of all. A cluster ignores the clock of a minority. */
function jumpClock(simulation: ClusterSimulation): () => void {
  const aheadMs = (simulation.random() * 2 - 1) * 3_600_000
  for (const { process } of simulation.random() < 0.5 ? simulation.hosts : simulation.randomHosts(1))
    process.wallAheadMs = aheadMs
  simulation.hasClockJumped = true
  return NO_UNDO
}
