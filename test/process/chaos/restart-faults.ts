import { readdir, readFile, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import type { Fault, FaultContext, FaultFactory } from './fault-types.ts'
import { replaceDisk } from './operational-faults.ts'

const DAY_MS = 86_400_000
const RACKS = ['a', 'a', 'b', 'b', 'c']

/** The rack of a broker. With five brokers, the three lowest ids cover only two of the three racks. */
export function rackOf(broker: number, brokerCount: number): string {
  return brokerCount === RACKS.length ? RACKS[broker - 1]! : `rack-${broker}`
}

/** Kills every broker in one rack. */
export const rackLost: FaultFactory = ({ cluster }, victim) => {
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
export const addressesChanged: FaultFactory = ({ cluster }) => ({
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

/**
 * Restarts a broker with a clock that is further ahead than the retention period, and later with a correct
 * one.
 */
export const clockAheadAtStart: FaultFactory = ({ cluster, clocks }, victim) => {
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
 * Stops a broker, then deletes, truncates or corrupts one of its files. Only a damaged journal may keep the
 * broker from starting, and the documented remedy for that is a new disk.
 */
function fileDamageFault(
  label: string,
  kinds: readonly RegExp[],
  context: FaultContext,
  victim: number,
): Fault {
  const { cluster } = context
  let damagedPath = ''
  return {
    name: `${label} of ${victim} is damaged`,
    victims: [victim],
    begin: async () => {
      // Only one replica of a partition may be damaged at a time.
      await context.inSync()
      await cluster.stop(victim)
      damagedPath = await damageFile(context, cluster.dataDirectoryOf(victim), kinds)
    },
    end: async () => {
      await cluster.start(victim).catch(async (error: Error) => {
        if (!JOURNAL_FILES.test(damagedPath) || !error.message.includes('journal')) throw error
        context.log(`broker ${victim} rejected its journal; replacing its disk`)
        await replaceDisk(context, victim)
      })
      await context.verifyReplicas()
    },
  }
}

/** Damages a segment, an index, a checkpoint or a partition directory. */
export const fileDamaged: FaultFactory = (context, victim) =>
  fileDamageFault('a file', FILE_KINDS, context, victim)

/** Damages one of the Raft journal's files. */
export const journalDamaged: FaultFactory = (context, victim) =>
  fileDamageFault('the journal', [JOURNAL_FILES], context, victim)

/** Returns the path of the damaged file, relative to `directory`. */
async function damageFile(
  { random, log }: FaultContext,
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
