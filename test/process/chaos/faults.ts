import type { BasicFaultContext, Fault, FaultContext, FaultFactory } from './fault-types.ts'
import { CLIENTS } from './linux-namespaces.ts'
import { churnTopics, drainBroker, skewClock, wipeDisk } from './operational-faults.ts'
import type { PowerFailures } from './power/power-loss-injector.ts'
import { crashLoop, exhaustDescriptors, resetConnections, slowLink, starveCpu } from './resource-faults.ts'
import {
  addressesChanged,
  clockAheadAtStart,
  fileDamaged,
  journalDamaged,
  rackLost,
} from './restart-faults.ts'

const KILL_WHILE_STARTING_PROBABILITY = 0.2
const STARTING_MS_MAX = 600

export const kill: FaultFactory<BasicFaultContext> = ({ cluster, random }, victim) => ({
  name: `kill -9 of ${victim}`,
  measuresFailover: true,
  allowsProgress: true,
  victims: [victim],
  begin: () => cluster.kill(victim),
  end: async () => {
    if (random() < KILL_WHILE_STARTING_PROBABILITY)
      await cluster.killWhileStarting(victim, random() * STARTING_MS_MAX)
    await cluster.start(victim)
  },
})

const killAll: FaultFactory = ({ cluster }) => ({
  name: 'kill -9 of all',
  victims: cluster.ids,
  begin: () => cluster.killAll(),
  end: async () => {
    await Promise.all(cluster.ids.map((id) => cluster.start(id)))
  },
})

export const stop: FaultFactory = ({ cluster }, victim) => ({
  name: `SIGTERM of ${victim}`,
  allowsProgress: true,
  victims: [victim],
  begin: async () => {
    const code = await cluster.stop(victim)
    if (code !== 0) throw new Error(`broker ${victim} exited with code ${code} on SIGTERM`)
  },
  end: () => cluster.start(victim),
})

export const pause: FaultFactory<BasicFaultContext> = ({ cluster }, victim) => ({
  name: `SIGSTOP of ${victim}`,
  allowsProgress: true,
  victims: [victim],
  begin: async () => cluster.pause(victim),
  end: async () => cluster.resume(victim),
})

const pauseAll: FaultFactory = ({ cluster }) => ({
  name: 'SIGSTOP of all',
  victims: cluster.ids,
  begin: async () => {
    for (const id of cluster.ids) cluster.pause(id)
  },
  end: async () => {
    for (const id of cluster.ids) cluster.resume(id)
  },
})

type Link = readonly [from: number, to: number]

function networkPartition(
  name: string,
  { network }: BasicFaultContext,
  links: readonly Link[],
  victims: readonly number[],
): Fault {
  return {
    name,
    victims,
    // A leader that is isolated only from clients keeps its leadership, so clients cannot make progress.
    allowsProgress: victims.length > 0 || !links.flat().includes(CLIENTS),
    begin: async () => {
      for (const [from, to] of links) network.block(from, to)
    },
    end: async () => {
      for (const [from, to] of links) network.unblock(from, to)
    },
  }
}

const othersOf = ({ cluster }: BasicFaultContext, victim: number): number[] =>
  cluster.ids.filter((id) => id !== victim)
const bothDirections = (one: number, others: readonly number[]): Link[] =>
  others.flatMap((other): Link[] => [
    [one, other],
    [other, one],
  ])

export const blockPair: FaultFactory<BasicFaultContext> = (context, victim) => {
  const [other = 0] = othersOf(context, victim).sort(() => context.random() - 0.5)
  return networkPartition(
    `no link between ${victim} and ${other}`,
    context,
    bothDirections(victim, [other]),
    [],
  )
}

export const blockOneDirection: FaultFactory<BasicFaultContext> = (context, victim) => {
  const [other = 0] = othersOf(context, victim).sort(() => context.random() - 0.5)
  return networkPartition(`no link from ${victim} to ${other}`, context, [[victim, other]], [])
}

export const blockOutbound: FaultFactory<BasicFaultContext> = (context, victim) => {
  const links = othersOf(context, victim).map((other): Link => [victim, other])
  return networkPartition(`nothing from ${victim} to other brokers`, context, links, [victim])
}

export const blockInbound: FaultFactory<BasicFaultContext> = (context, victim) => {
  const links = othersOf(context, victim).map((other): Link => [other, victim])
  return networkPartition(`nothing to ${victim} from other brokers`, context, links, [victim])
}

export const isolate: FaultFactory<BasicFaultContext> = (context, victim) =>
  networkPartition(
    `${victim} apart from other brokers`,
    context,
    bothDirections(victim, othersOf(context, victim)),
    [victim],
  )

export const isolateFully: FaultFactory<BasicFaultContext> = (context, victim) => {
  const others = [CLIENTS, ...othersOf(context, victim)]
  return networkPartition(
    `${victim} apart from brokers and clients`,
    context,
    bothDirections(victim, others),
    [victim],
  )
}

const isolateFromClients: FaultFactory = (context, victim) =>
  networkPartition(`${victim} apart from clients`, context, bothDirections(victim, [CLIENTS]), [])

/** Partitions the network into a minority and a majority. */
const splitCluster: FaultFactory = (context, victim) => {
  const { ids } = context.cluster
  const minority = [victim, ...othersOf(context, victim)].slice(0, Math.floor(ids.length / 2))
  const majority = ids.filter((id) => !minority.includes(id))
  return networkPartition(
    `${minority.join(' and ')} apart from ${majority.join(' and ')}`,
    context,
    minority.flatMap((id) => bothDirections(id, majority)),
    minority,
  )
}

/** Partitions the network into two halves that can both still reach the victim. */
const bridge: FaultFactory = (context, victim) => {
  const others = othersOf(context, victim)
  const half = Math.ceil(others.length / 2)
  const left = others.slice(0, half)
  const right = others.slice(half)
  return networkPartition(
    `only ${victim} reaches both ${left.join(' and ')} and ${right.join(' and ')}`,
    context,
    left.flatMap((id) => bothDirections(id, right)),
    [],
  )
}

/** Each broker reaches only its two neighbours, so each sees a different majority. */
const ring: FaultFactory = (context) => {
  const { ids } = context.cluster
  const isAdjacent = (one: number, other: number): boolean => {
    const distance = Math.abs(one - other)
    return distance === 1 || distance === ids.length - 1
  }
  const links = ids.flatMap((from) =>
    ids.filter((to) => to !== from && !isAdjacent(from, to)).map((to): Link => [from, to]),
  )
  return networkPartition('each broker reaches only its neighbours', context, links, [])
}

function powerFailure({ cluster, random, log }: FaultContext, power: PowerFailures): Fault {
  return {
    name: 'power failure on all brokers',
    victims: cluster.ids,
    begin: async () => {
      await cluster.killAll()
      for (const id of cluster.ids) {
        const loss = random() < 0.5 ? 'all' : random
        const count = power.discardUnsynced(id, loss)
        log(`broker ${id} lost ${loss === 'all' ? 'all' : 'some'} of ${count} changes that it had not synced`)
      }
    },
    end: async () => {
      await Promise.all(cluster.ids.map((id) => cluster.start(id)))
    },
  }
}

/* Repeated entries are chosen more often. */
const PROCESS_FAULTS: readonly FaultFactory[] = [
  ...[kill, kill, kill, kill, killAll, stop, stop, pause, pause, pauseAll],
  ...[crashLoop, starveCpu, exhaustDescriptors, rackLost],
]
const NETWORK_FAULTS: readonly FaultFactory[] = [
  ...[blockPair, blockOneDirection, blockOutbound, blockInbound, isolate, isolateFully, isolateFromClients],
  ...[slowLink, resetConnections],
]
/** The additional topologies need more than three brokers to differ from `NETWORK_FAULTS`. */
const LARGE_CLUSTER_NETWORK_FAULTS: readonly FaultFactory[] = [...NETWORK_FAULTS, splitCluster, bridge, ring]
const LARGE_CLUSTER_BROKERS_MIN = 4
const OPERATIONAL_FAULTS: readonly FaultFactory[] = [
  ...[drainBroker, drainBroker, wipeDisk, churnTopics],
  ...[addressesChanged, fileDamaged, fileDamaged, journalDamaged],
]
const CLOCK_FAULTS: readonly FaultFactory[] = [skewClock, skewClock, clockAheadAtStart]
const NETWORK_FAULT_PROBABILITY = 0.4
const OPERATIONAL_FAULT_PROBABILITY = 0.3
const SECOND_FAULT_PROBABILITY = 0.15
const ATTEMPTS_MAX = 10_000

/**
 * Chooses the faults of one round: one fault, sometimes combined with a network fault. A fault that affects a
 * single broker targets `victim`.
 */
export function chooseFaults(context: FaultContext, victim: number): Fault[] {
  if (context.power !== null) return [powerFailure(context, context.power)]
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    // `only` may name a broker or a rack, so later attempts try the other brokers too.
    const { ids } = context.cluster
    const faults = chooseAny(context, attempt < ATTEMPTS_MAX / 2 ? victim : ids[attempt % ids.length]!)
    if (faults.some(({ name }) => name.includes(context.only))) return faults
  }
  throw new Error(`no fault has "${context.only}" in its name`)
}

function chooseAny(context: FaultContext, victim: number): Fault[] {
  const { clocks, cluster, random } = context
  const operationalFaults = clocks === null ? OPERATIONAL_FAULTS : [...OPERATIONAL_FAULTS, ...CLOCK_FAULTS]
  const networkFaults =
    cluster.ids.length < LARGE_CLUSTER_BROKERS_MIN ? NETWORK_FAULTS : LARGE_CLUSTER_NETWORK_FAULTS
  const choose = (factories: readonly FaultFactory[], broker: number): Fault =>
    factories[Math.floor(random() * factories.length)]!(context, broker)
  if (random() < OPERATIONAL_FAULT_PROBABILITY) return [choose(operationalFaults, victim)]
  if (random() < NETWORK_FAULT_PROBABILITY) return [choose(networkFaults, victim)]
  const fault = choose(PROCESS_FAULTS, victim)
  if (random() > SECOND_FAULT_PROBABILITY) return [fault]
  return [fault, choose(networkFaults, 1 + Math.floor(random() * cluster.ids.length))]
}
