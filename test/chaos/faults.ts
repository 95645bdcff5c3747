import { resetConnections, restartedAgain, slowLink, starved, withoutFiles } from './hardships.ts'
import { CLIENTS } from './namespaces.ts'
import { emptied, topicsComeAndGo, wiped, wrongClock } from './operations.ts'
import type { Power } from './power/power.ts'
import { addressesChanged, clockAheadAtStart, fileDamaged, journalDamaged, rackLost } from './restarts.ts'
import type { Fault, Make, World } from './world.ts'

const KILL_WHILE_STARTING_CHANCE = 0.2
const STARTING_MS_MAX = 600

const kill: Make = ({ cluster, random }, victim) => ({
  name: `kill -9 of ${victim}`,
  isKilledLeader: true,
  allowsProgress: true,
  victims: [victim],
  begin: () => cluster.kill(victim),
  end: async () => {
    if (random() < KILL_WHILE_STARTING_CHANCE)
      await cluster.killWhileStarting(victim, random() * STARTING_MS_MAX)
    await cluster.start(victim)
  },
})

const killAll: Make = ({ cluster }) => ({
  name: 'kill -9 of all',
  victims: cluster.ids,
  begin: () => cluster.killAll(),
  end: async () => {
    await Promise.all(cluster.ids.map((id) => cluster.start(id)))
  },
})

const stop: Make = ({ cluster }, victim) => ({
  name: `SIGTERM of ${victim}`,
  allowsProgress: true,
  victims: [victim],
  begin: async () => {
    const code = await cluster.stop(victim)
    if (code !== 0) throw new Error(`broker ${victim} ended with ${code} when it was to stop`)
  },
  end: () => cluster.start(victim),
})

const halt: Make = ({ cluster }, victim) => ({
  name: `SIGSTOP of ${victim}`,
  allowsProgress: true,
  victims: [victim],
  begin: async () => cluster.halt(victim),
  end: async () => cluster.wake(victim),
})

const haltAll: Make = ({ cluster }) => ({
  name: 'SIGSTOP of all',
  victims: cluster.ids,
  begin: async () => {
    for (const id of cluster.ids) cluster.halt(id)
  },
  end: async () => {
    for (const id of cluster.ids) cluster.wake(id)
  },
})

type Way = readonly [from: number, to: number]

function cut(name: string, { network }: World, ways: readonly Way[], victims: readonly number[]): Fault {
  return {
    name,
    victims,
    // A leader that only its clients cannot reach remains the leader.
    allowsProgress: victims.length > 0 || !ways.flat().includes(CLIENTS),
    begin: async () => {
      for (const [from, to] of ways) network.cut(from, to)
    },
    end: async () => {
      for (const [from, to] of ways) network.heal(from, to)
    },
  }
}

const othersOf = ({ cluster }: World, victim: number): number[] => cluster.ids.filter((id) => id !== victim)
const bothWays = (one: number, others: readonly number[]): Way[] =>
  others.flatMap((other): Way[] => [
    [one, other],
    [other, one],
  ])

const cutPair: Make = (world, victim) => {
  const [other = 0] = othersOf(world, victim).sort(() => world.random() - 0.5)
  return cut(`no link between ${victim} and ${other}`, world, bothWays(victim, [other]), [])
}

const cutOneWay: Make = (world, victim) => {
  const [other = 0] = othersOf(world, victim).sort(() => world.random() - 0.5)
  return cut(`no link from ${victim} to ${other}`, world, [[victim, other]], [])
}

const muteLeader: Make = (world, victim) => {
  const ways = othersOf(world, victim).map((other): Way => [victim, other])
  return cut(`nothing from ${victim} to other brokers`, world, ways, [victim])
}

const deafen: Make = (world, victim) => {
  const ways = othersOf(world, victim).map((other): Way => [other, victim])
  return cut(`nothing to ${victim} from other brokers`, world, ways, [victim])
}

const isolate: Make = (world, victim) =>
  cut(`${victim} apart from other brokers`, world, bothWays(victim, othersOf(world, victim)), [victim])

const isolateWholly: Make = (world, victim) => {
  const others = [CLIENTS, ...othersOf(world, victim)]
  return cut(`${victim} apart from everybody`, world, bothWays(victim, others), [victim])
}

const isolateFromClients: Make = (world, victim) =>
  cut(`${victim} apart from clients`, world, bothWays(victim, [CLIENTS]), [])

/** Two parts of the cluster do not hear each other. */
const cutInTwo: Make = (world, victim) => {
  const { ids } = world.cluster
  const few = [victim, ...othersOf(world, victim)].slice(0, Math.floor(ids.length / 2))
  const many = ids.filter((id) => !few.includes(id))
  return cut(
    `${few.join(' and ')} apart from ${many.join(' and ')}`,
    world,
    few.flatMap((id) => bothWays(id, many)),
    few,
  )
}

/** The same, but that one broker hears both. */
const bridge: Make = (world, victim) => {
  const others = othersOf(world, victim)
  const half = Math.ceil(others.length / 2)
  const [left, right] = [others.slice(0, half), others.slice(half)]
  return cut(
    `only ${victim} hears both ${left.join(' and ')} and ${right.join(' and ')}`,
    world,
    left.flatMap((id) => bothWays(id, right)),
    [],
  )
}

/** Each broker hears only the one before and the one behind it: each has a majority, and all have another. */
const ring: Make = (world) => {
  const { ids } = world.cluster
  const isNear = (one: number, other: number): boolean => {
    const distance = Math.abs(one - other)
    return distance === 1 || distance === ids.length - 1
  }
  const ways = ids.flatMap((from) =>
    ids.filter((to) => to !== from && !isNear(from, to)).map((to): Way => [from, to]),
  )
  return cut('each hears only its neighbours', world, ways, [])
}

function cutPower({ cluster, random, log }: World, power: Power): Fault {
  return {
    name: 'the power of all is cut',
    victims: cluster.ids,
    begin: async () => {
      await cluster.killAll()
      for (const id of cluster.ids) {
        const loss = random() < 0.5 ? 'all' : random
        const count = power.cut(id, loss)
        log(`broker ${id} lost ${loss === 'all' ? 'all' : 'some'} of ${count} changes that it had not synced`)
      }
    },
    end: async () => {
      await Promise.all(cluster.ids.map((id) => cluster.start(id)))
    },
  }
}

/* Each as often as it stands here. */
const OF_PROCESSES: readonly Make[] = [
  ...[kill, kill, kill, kill, killAll, stop, stop, halt, halt, haltAll],
  ...[restartedAgain, starved, withoutFiles, rackLost],
]
const OF_LINKS: readonly Make[] = [
  ...[cutPair, cutOneWay, muteLeader, deafen, isolate, isolateWholly, isolateFromClients],
  ...[slowLink, resetConnections],
]
/** Three brokers have no other ways to hear each other. */
const OF_LINKS_OF_MANY: readonly Make[] = [...OF_LINKS, cutInTwo, bridge, ring]
const MANY = 4
const OF_OPERATORS: readonly Make[] = [
  ...[emptied, emptied, wiped, topicsComeAndGo],
  ...[addressesChanged, fileDamaged, fileDamaged, journalDamaged],
]
const OF_CLOCKS: readonly Make[] = [wrongClock, wrongClock, clockAheadAtStart]
const LINK_CHANCE = 0.4
const OPERATOR_CHANCE = 0.3
const SECOND_CHANCE = 0.15
const ATTEMPTS_MAX = 10_000

/** Faults that happen together: one that meets `victim`, where it meets one broker, and now and then a cut link beside. */
export function chooseFaults(world: World, victim: number): Fault[] {
  if (world.power !== null) return [cutPower(world, world.power)]
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    // `only` may name a broker or a rack, so later attempts try the other brokers too.
    const { ids } = world.cluster
    const faults = chooseAny(world, attempt < ATTEMPTS_MAX / 2 ? victim : ids[attempt % ids.length]!)
    if (faults.some(({ name }) => name.includes(world.only))) return faults
  }
  throw new Error(`no fault has "${world.only}" in its name`)
}

function chooseAny(world: World, victim: number): Fault[] {
  const { clocks, cluster, random } = world
  const operators = clocks === null ? OF_OPERATORS : [...OF_OPERATORS, ...OF_CLOCKS]
  const links = cluster.ids.length < MANY ? OF_LINKS : OF_LINKS_OF_MANY
  const choose = (makers: readonly Make[], whom: number): Fault =>
    makers[Math.floor(random() * makers.length)]!(world, whom)
  if (random() < OPERATOR_CHANCE) return [choose(operators, victim)]
  if (random() < LINK_CHANCE) return [choose(links, victim)]
  const fault = choose(OF_PROCESSES, victim)
  if (random() > SECOND_CHANCE) return [fault]
  return [fault, choose(links, 1 + Math.floor(random() * cluster.ids.length))]
}
