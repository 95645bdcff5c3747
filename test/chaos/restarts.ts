import { readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import type { Fault, Make, World } from './world.ts'

const DAY_MS = 86_400_000
const RACKS = ['a', 'a', 'b', 'b', 'c']

/** The rack of a broker. With five brokers, the three lowest ids cover only two of the three racks. */
export function rackOf(broker: number, brokerCount: number): string {
  return brokerCount === RACKS.length ? RACKS[broker - 1]! : `rack-${broker}`
}

/** Kills every broker in one rack. */
export const rackLost: Make = ({ cluster }, victim) => {
  const rack = rackOf(victim, cluster.ids.length)
  const victims = cluster.ids.filter((id) => rackOf(id, cluster.ids.length) === rack)
  return {
    name: `rack ${rack} is lost`,
    victims,
    allowsProgress: true,
    begin: async () => {
      await Promise.all(victims.map((id) => cluster.kill(id)))
    },
    end: async () => {
      await Promise.all(victims.map((id) => cluster.start(id)))
    },
  }
}

/** Restarts all brokers at peer addresses that none of them has seen. */
export const addressesChanged: Make = ({ cluster }) => ({
  name: 'all brokers return at new addresses',
  victims: cluster.ids,
  allowsProgress: true,
  begin: async () => {
    await cluster.killAll()
    cluster.changePeerPorts()
    await Promise.all(cluster.ids.map((id) => cluster.start(id)))
  },
  end: async () => {},
})

/** Restarts a broker with a clock that is further ahead than the retention period, and later with a correct one. */
export const clockAheadAtStart: Make = ({ cluster, clocks }, victim) => {
  const restartWith = async (aheadMs: number): Promise<void> => {
    await cluster.kill(victim)
    clocks?.shift(victim, aheadMs)
    await cluster.start(victim)
  }
  return {
    name: `${victim} starts with its clock 30 days ahead`,
    victims: [victim],
    isLasting: true,
    begin: () => restartWith(30 * DAY_MS),
    end: () => restartWith(0),
  }
}

const JOURNAL_FILES = /^raft\./

/** The kinds of files in a data directory, by their path in it. */
const FILE_KINDS: readonly RegExp[] = [
  /^chaos(-table)?-\d+\/\d+\.log$/,
  /^chaos(-table)?-\d+\/\d+\.log$/,
  /\/\d+\.index$/,
  /\/\d+\.timeindex$/,
  /\/\d+\.txnindex$/,
  /\/\d+\.snapshot$/,
  /\/leader-epoch-checkpoint$/,
  /^[a-z-]+-checkpoint$/,
  /^chaos(-table)?-\d+$/,
]

/**
 * Stops a broker, then deletes, truncates or corrupts one of its files. Only a damaged journal may keep the broker from
 * starting, and the documented remedy for that is a new disk.
 */
function damaged(what: string, kinds: readonly RegExp[], world: World, victim: number): Fault {
  const { cluster } = world
  let damagedPath = ''
  return {
    name: `${what} of ${victim} is damaged`,
    victims: [victim],
    begin: async () => {
      // Only one replica of a partition may be damaged at a time.
      await world.inSync()
      await cluster.stop(victim)
      damagedPath = await damageFile(world, cluster.dataDirectoryOf(victim), kinds)
    },
    end: async () => {
      await cluster.start(victim).catch(async (error: Error) => {
        if (!JOURNAL_FILES.test(damagedPath) || !error.message.includes('journal')) throw error
        world.log(`broker ${victim} rejected its journal; replacing its disk`)
        await cluster.wipe(victim)
        await cluster.start(victim)
      })
      await world.verifyReplicas()
    },
  }
}

/** Damages a segment, an index, a checkpoint or a partition directory. */
export const fileDamaged: Make = (world, victim) => damaged('a file', FILE_KINDS, world, victim)

/** Damages one of the Raft journal's files. */
export const journalDamaged: Make = (world, victim) => damaged('the journal', [JOURNAL_FILES], world, victim)

/** Returns the path of the damaged file, relative to `directory`. */
async function damageFile(
  { random, log }: World,
  directory: string,
  kinds: readonly RegExp[],
): Promise<string> {
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)]!
  const paths = (await readdir(directory, { recursive: true })).sort()
  const pathsByKind = kinds.map((kind) => paths.filter((path) => kind.test(path)))
  const path = join(directory, pick(pick(pathsByKind.filter((matches) => matches.length > 0))))
  const stats = await stat(path)
  const damage = stats.isFile() && stats.size > 0 ? pick(['deleted', 'truncated', 'corrupted']) : 'deleted'
  const position = Math.floor(random() * stats.size)
  if (damage === 'deleted') await rm(path, { recursive: true })
  else if (damage === 'truncated') await truncate(path, position)
  else {
    const bytes = await readFile(path)
    bytes[position]! ^= 1 << Math.floor(random() * 8)
    await writeFile(path, bytes)
  }
  log(`${damage} ${relative(directory, path)}${damage === 'deleted' ? '' : ` at byte ${position}`}`)
  return relative(directory, path)
}
