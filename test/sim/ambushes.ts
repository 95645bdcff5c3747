import { askForReplicas, handOver, reassign } from './admin-faults.ts'
import type { BrokerHost } from './broker-host.ts'
import type { World } from './world.ts'

const CUT_MS_MAX = 6_000
/** A change of voters is over in some milliseconds. */
const KNOWN_MS_MAX = 8
const TERMS_MAX = 5
/** Syncs that take so long outlast the patience of a leader that hands over. */
const SLOW_SYNC_MS = 3_000

/** An ambush is over when it has struck, another one is laid, or the world is mended. */
const NOTHING = (): void => {}

/**
 * Has elections, and cuts off whoever wins them: before the others have heard of the new term, or when that is all that they have heard.
 * Several in a row, so that terms come to lie behind each other in the logs without a record.
 */
export function ambushLeaders(world: World): () => void {
  const moment = world.random() < 0.5 ? 'is elected' : 'leads'
  let left = 1 + Math.floor(world.random() * TERMS_MAX)
  let victim: string | null = null
  world.ambush = {
    moment,
    strike: (host, partition) => {
      victim ??= partition
      if (partition !== victim) return
      if (--left === 0) world.ambush = null
      cutOff(world, host, `which ${moment}`)
    },
  }
  const [first] = world.someHosts(1)
  cutOff(world, first!, 'so that others are elected')
  return NOTHING
}

/** Cuts off a leader while its voters change, with a part of the change known to others. */
export function ambushReassignment(world: World): () => void {
  world.ambush = {
    moment: 'changes voters',
    strike: (host) => {
      world.ambush = null
      const afterMs = world.random() * KNOWN_MS_MAX
      world.admin.process.setTimer(afterMs, () => cutOff(world, host, 'while voters change'))
    },
  }
  reassign(world, world.admin)
  return NOTHING
}

/** Takes a move back as its leader changes the voters, before the metadata know of that. Where no disk is spoilt it may be to a single replica. */
export function callOffMove(world: World): () => void {
  const { admin, scenario } = world
  const target = world.someTarget()
  world.ambush = {
    moment: 'changes voters',
    strike: () => {
      world.ambush = null
      admin.process.setTimer(world.random() * KNOWN_MS_MAX, () => askForReplicas(world, admin, target, null))
    },
  }
  reassign(world, admin, target, scenario.disks === 'none' ? 1 : 2)
  return NOTHING
}

/** Hands over to a broker that takes too long to have everything. */
export function handOverInVain(world: World): () => void {
  const undo = world.slowDisks(world.hosts, SLOW_SYNC_MS)
  handOver(world, world.admin)
  return undo
}

/** From the other brokers, and half the time from all clients, which then add nothing to its log. */
function cutOff(world: World, host: BrokerHost, why: string): void {
  const others = world.random() < 0.5 ? world.hosts.map(({ name }) => name) : world.names
  world.events.add(host.name, `is cut off from the others, ${why}`)
  cutFor(world, pathsOf(host.name, others))
}

/** The ways from a host to others, and back. */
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

function cutFor(world: World, paths: readonly string[][]): void {
  for (const [from, to] of paths) world.network.cut(from!, to!)
  world.admin.process.setTimer(world.random() * CUT_MS_MAX, () => {
    for (const [from, to] of paths) world.network.heal(from!, to!)
  })
}
