import { deleteRecords, electPreferred, handOver, moveThereAndBack, reassign } from './admin-faults.ts'
import { ambushLeaders, ambushReassignment, callOffMove, handOverInVain, pathsOf } from './ambushes.ts'
import type { BrokerHost } from './broker-host.ts'
import type { ClusterClient } from './cluster-client.ts'
import { flipBit, loseBatch, loseDisk } from './disk-losses.ts'
import { damageBatchHeader, damageDerivedFiles, damageRecords } from './file-damage.ts'
import type { World } from './world.ts'

/** A kind of fault: what happens, and what is done `ms` later to undo it. */
interface Fault {
  readonly name: string
  readonly weight: number
  /** Whether the fault can occur in this run. Default: always. */
  readonly isPossible?: (world: World) => boolean
  readonly begin: (world: World) => () => void
}

const AWAY_MS_MAX = 5_000
/** Longer than the default retention of records, committed offsets and producer IDs. */
const CLOCK_ERROR_MS = 30 * 86_400_000
/** The probability that a run includes a given kind of fault. */
const KIND_CHANCE = 0.5

const NOTHING = (): void => {}

/** Faults that the world undoes by itself: a host that is down is started again by whoever put it down. */
const FAULTS: readonly Fault[] = [
  { name: 'kill', weight: 6, begin: (world) => downFor(world.someHosts(1), (host) => host.kill()) },
  { name: 'kill some', weight: 2, begin: (world) => downFor(world.someHosts(2), (host) => host.kill()) },
  { name: 'kill all', weight: 1, begin: (world) => downFor(world.hosts, (host) => host.kill()) },
  { name: 'power cut', weight: 6, begin: (world) => downFor(world.someHosts(1), (host) => host.cutPower()) },
  {
    name: 'power cut of some',
    weight: 2,
    begin: (world) => downFor(world.someHosts(2), (host) => host.cutPower()),
  },
  { name: 'power cut of all', weight: 3, begin: (world) => downFor(world.hosts, (host) => host.cutPower()) },
  { name: 'stop', weight: 4, begin: stopOne },
  { name: 'pause', weight: 5, begin: pauseSome },
  { name: 'suspension', weight: 3, begin: suspendOne },
  { name: 'isolate', weight: 5, begin: isolate },
  { name: 'cut one way', weight: 4, begin: cutOneWay },
  { name: 'cut two brokers', weight: 3, begin: cutTwo },
  { name: 'reset', weight: 3, begin: resetConnections },
  { name: 'slow network', weight: 3, begin: slowNetwork },
  { name: 'slow disk', weight: 3, begin: slowDisk },
  { name: 'disk errors', weight: 3, begin: (world) => badDisk(world, (host) => host.breakDisk(0.02)) },
  {
    name: 'full disk',
    weight: 2,
    begin: (world) => badDisk(world, (host) => host.fillDisk(Math.floor(world.random() * 20_000))),
  },
  { name: 'wall clock', weight: 2, begin: jumpClock },
  { name: 'reassignment', weight: 4, begin: (world) => asked(world, reassign) },
  { name: 'election', weight: 2, begin: (world) => asked(world, electPreferred) },
  { name: 'handing over', weight: 4, begin: (world) => asked(world, handOver) },
  { name: 'ambush of leaders', weight: 5, begin: ambushLeaders },
  { name: 'ambush of a reassignment', weight: 4, begin: ambushReassignment },
  { name: 'a move that is called off', weight: 3, begin: callOffMove },
  { name: 'there and back', weight: 2, begin: (world) => asked(world, moveThereAndBack) },
  { name: 'handing over in vain', weight: 2, begin: handOverInVain },
  {
    name: 'a disk that is lost or rots',
    weight: 7,
    isPossible: ({ scenario }) => scenario.disks !== 'none',
    begin: spoilDisk,
  },
  {
    name: 'damaged records',
    weight: 8,
    isPossible: ({ scenario }) => scenario.disks === 'damage',
    begin: damageRecords,
  },
  {
    name: 'damaged batch header',
    weight: 3,
    isPossible: ({ scenario }) => scenario.disks === 'damage',
    begin: damageBatchHeader,
  },
  { name: 'damaged derived files', weight: 8, begin: damageDerivedFiles },
  { name: 'changed addresses', weight: 4, begin: changeAddresses },
  {
    name: 'wrong clock at start',
    weight: 8,
    // The checkers of the services tolerate a clock error of one hour at most.
    isPossible: ({ scenario }) => scenario.brokers >= 3 && scenario.hosts === null,
    begin: startWithWrongClock,
  },
  { name: 'deletion of records', weight: 4, begin: (world) => asked(world, deleteRecords) },
]

/** Draws the kinds of fault for one run: those that the scenario names, or a random subset. */
export function drawFaults(world: World): readonly Fault[] {
  const { only } = world.scenario
  const possible = FAULTS.filter(({ isPossible }) => isPossible?.(world) ?? true)
  const drawn = possible.filter(({ name }) =>
    only.length === 0 ? world.random() < KIND_CHANCE : only.some((text) => name.includes(text)),
  )
  return drawn.length > 0 ? drawn : possible
}

/** Injects one of `faults`, chosen by weight. Returns the function that ends it. */
export function injectFault(world: World, faults: readonly Fault[]): () => void {
  let choice = world.random() * faults.reduce((sum, { weight }) => sum + weight, 0)
  const { name, begin } = faults.find(({ weight }) => {
    choice -= weight
    return choice < 0
  })!
  world.events.add('fault', name)
  return begin(world)
}

function downFor(hosts: readonly BrokerHost[], end: (host: BrokerHost) => void): () => void {
  for (const host of hosts) end(host)
  return () => {
    for (const host of hosts) if (host.state === 'down') host.start()
  }
}

function asked(world: World, ask: (world: World, admin: ClusterClient) => void): () => void {
  ask(world, world.admin)
  return NOTHING
}

function stopOne(world: World): () => void {
  const [host] = world.someHosts(1)
  host!.stop()
  return () => {
    if (host!.state === 'stopping') host!.kill()
    if (host!.state === 'down') host!.start()
  }
}

function pauseSome(world: World): () => void {
  for (const host of world.someHosts(world.random() < 0.8 ? 1 : 2)) {
    const ms = world.random() < 0.5 ? world.random() * 2_000 : world.random() * 15_000
    host.process.standsUntilMs = world.clock.nowMs + ms
    world.events.add(host.name, `stands still for ${Math.round(ms)} ms`)
  }
  return NOTHING
}

/** A broker stands still, and its monotonic clock with it. When it goes on it hears clients before it hears other brokers. */
function suspendOne(world: World): () => void {
  if (world.hosts.some(({ process }) => process.standsUntilMs > world.clock.nowMs)) return NOTHING
  const [host] = world.someHosts(1)
  const ms = world.random() * 15_000
  host!.process.standsUntilMs = world.clock.nowMs + ms
  host!.guest?.suspend()
  world.events.add(host!.name, `is suspended for ${Math.round(ms)} ms`)
  const others = world.hosts.map(({ name }) => name)
  const heal = cut(world, pathsOf(host!.name, others))
  world.lingering.add(heal)
  world.admin.process.setTimer(ms + world.random() * 1_000, () => {
    if (world.lingering.delete(heal)) heal()
  })
  return NOTHING
}

/** One broker hears no other; half the time clients still reach it. */
function isolate(world: World): () => void {
  const [host] = world.someHosts(1)
  const others = world.random() < 0.5 ? world.hosts.map(({ name }) => name) : world.names
  return cut(world, pathsOf(host!.name, others))
}

function cutOneWay(world: World): () => void {
  const [host] = world.someHosts(1)
  const isDeaf = world.random() < 0.5
  const others = world.hosts.filter((other) => other !== host).map(({ name }) => name)
  return cut(
    world,
    others.map((name) => (isDeaf ? [name, host!.name] : [host!.name, name])),
  )
}

function cutTwo(world: World): () => void {
  const [one, other] = world.someHosts(2).map(({ name }) => name)
  if (other === undefined) return NOTHING
  return cut(world, pathsOf(one!, [other]))
}

/** Drops all traffic on the given `[from, to]` paths. Returns the function that restores them. */
export function cut(world: World, paths: readonly string[][]): () => void {
  for (const [from, to] of paths) {
    world.events.add(from!, `does not reach ${to}`)
    world.network.cut(from!, to!)
  }
  return () => {
    for (const [from, to] of paths) world.network.heal(from!, to!)
  }
}

function resetConnections(world: World): () => void {
  const [host] = world.someHosts(1)
  for (const name of world.names) if (world.random() < 0.6) world.network.reset(host!.name, name)
  return NOTHING
}

function slowNetwork(world: World): () => void {
  const [host] = world.someHosts(1)
  const delayMs = world.random() * 300
  const paths = world.names.flatMap((name) => [
    [host!.name, name],
    [name, host!.name],
  ])
  for (const [from, to] of paths) world.network.setDelay(from!, to!, delayMs)
  return () => {
    for (const [from, to] of paths) world.network.setDelay(from!, to!, world.delayMs)
  }
}

function badDisk(world: World, spoil: (host: BrokerHost) => void): () => void {
  const [host] = world.someHosts(1)
  spoil(host!)
  return () => {
    host!.mendDisk()
    if (host!.state === 'down') host!.start()
  }
}

function slowDisk(world: World): () => void {
  return world.slowDisks(world.someHosts(1), world.random() * 1_500)
}

function spoilDisk(world: World): () => void {
  const { disks } = world.scenario
  if (disks === 'damage' && world.random() < 0.5) {
    const host = world.hosts[world.habits.rottenDisk]!
    const start = downFor([host], () => host.cutPower())
    world.begin(loseBatch(world))
    return () => {
      // It is needed for an election before a leader can fill it again.
      const [other] = world.someHosts(world.hosts.length).filter((one) => one !== host)
      if (other?.state === 'running') {
        other.kill()
        world.admin.process.setTimer(world.random() * AWAY_MS_MAX, () => {
          if (other.state === 'down') other.start()
        })
      }
      start()
    }
  }
  if (disks === 'damage') world.begin(flipBit(world))
  if (disks === 'loss') world.begin(loseDisk(world, world.admin))
  return NOTHING
}

/** Restarts one broker or all of them at new addresses. Sometimes they get each other's old addresses. */
function changeAddresses(world: World): () => void {
  if (world.hosts.some(({ state, isMember }) => state !== 'down' && !isMember)) return NOTHING
  const hosts = (world.random() < 0.6 ? world.hosts : world.someHosts(1)).filter(({ isMember }) => isMember)
  const restart = downFor(hosts, (host) => host.kill())
  const oldNames = hosts.map(({ hostName }) => hostName)
  const isRotation = hosts.length > 1 && world.random() < 0.25
  world.addressChanges++
  for (const [index, host] of hosts.entries()) {
    host.hostName = isRotation
      ? oldNames[(index + 1) % hosts.length]!
      : `${host.name}-${world.addressChanges}`
    world.events.add(host.name, `has the address ${host.hostName}`)
  }
  world.counted('brokers change their addresses')
  return restart
}

/** Restarts a broker with a clock that is a month off. It is always the same broker, so it is in the minority. */
function startWithWrongClock(world: World): () => void {
  const host = world.hosts[world.habits.wrongClock]!
  const restart = downFor([host], () => host.kill())
  host.process.wallAheadMs = world.random() < 0.8 ? CLOCK_ERROR_MS : -CLOCK_ERROR_MS
  world.hasClockJumped = true
  world.events.add(host.name, `has a clock error of ${host.process.wallAheadMs} ms`)
  world.counted('a broker starts with a wrong clock')
  return restart
}

/** Steps the clock of one broker, or of all. A cluster ignores the clock of a minority. */
function jumpClock(world: World): () => void {
  const aheadMs = (world.random() * 2 - 1) * 3_600_000
  for (const { process } of world.random() < 0.5 ? world.hosts : world.someHosts(1))
    process.wallAheadMs = aheadMs
  world.hasClockJumped = true
  return NOTHING
}
