import { BATCH_HEADER_BYTES, batchBytes } from '../../../src/protocol/record-batch.ts'
import { JOURNAL_NAME } from '../../../src/storage/files/file-names.ts'
import type { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import type { BrokerHost } from './broker-host.ts'
import type { ClusterSimulation } from './cluster-simulation.ts'

const ROOT = '/data'
/** Files that a broker must verify or rebuild, by the end of their name. Any broker may lose them. */
const DERIVED = ['.index', '.timeindex', '.txnindex', '.txnindex', '0.snapshot', '-checkpoint', '.json']
/** A journal of this size has synced frames after its first quarter, so damage there is not a torn write. */
const JOURNAL_BYTES_MIN = 2_000

/**
 * Positions in a batch that its CRC does not cover: the base offset, the length, the leader epoch and the
 * magic byte.
 */
const UNPROTECTED_BYTES = [0, 4, 6, 7, 7, 7, 7, 10, 11, 14, 15, 16]

type Damage = 'lost' | 'flipped' | 'truncated' | 'zeroed'
const DAMAGES: readonly Damage[] = ['lost', 'lost', 'flipped', 'flipped', 'truncated', 'zeroed']

/**
 * Stops a broker, and damages derived files of one kind before it restarts: indexes, snapshots or
 * checkpoints.
 */
export function damageDerivedFiles(simulation: ClusterSimulation): () => void {
  const [host] = simulation.randomHosts(1)
  return restartWith(simulation, host!, async (disk) => {
    const files = await filesIn(disk)
    const suffix = pick(
      simulation,
      DERIVED.filter((one) => files.some((path) => path.endsWith(one))),
    )
    if (suffix === undefined) return
    const candidates = files.filter((path) => path.endsWith(suffix))
    const damage = pick(simulation, DAMAGES)!
    const paths = simulation.random() < 0.5 ? candidates : [pick(simulation, candidates)!]
    for (const path of paths) await damageFile(simulation, host!, path, damage)
    simulation.countEvent(`a file is damaged: *${suffix.replace(/^0/, '')}`)
  })
}

/**
 * Stops the one broker whose disk may lose records in this run. Before it restarts, damages a closed segment,
 * or removes a partition's directory or its partition.metadata.
 */
export function damageRecords(simulation: ClusterSimulation): () => void {
  const host = simulation.hosts[simulation.profile.faultyDisk]!
  return restartWith(simulation, host, async (disk) => {
    const files = await filesIn(disk)
    const segments = files.filter((path) => path.endsWith('.log'))
    const closed = closedSegmentsOf(segments)
    const choice = simulation.random()
    const segment = pick(simulation, choice < 0.7 ? closed : segments)
    if (segment === undefined) return
    const directory = directoryOf(segment)
    if (choice < 0.35) {
      const base = segment.slice(0, -'log'.length)
      for (const path of files) if (path.startsWith(base)) await damageFile(simulation, host, path, 'lost')
      simulation.countEvent('a segment is lost with its indexes')
    } else if (choice < 0.7) {
      await damageFile(simulation, host, segment, pick(simulation, DAMAGES)!)
      simulation.countEvent('a file is damaged: *.log')
    } else if (choice < 0.9) {
      await disk.removeDirectory(directory)
      await disk.syncDirectory(ROOT)
      simulation.events.add(host.name, `lost ${directory}`)
      simulation.countEvent('a partition directory is lost')
    } else if (files.includes(`${directory}/partition.metadata`)) {
      await damageFile(simulation, host, `${directory}/partition.metadata`, pick(simulation, DAMAGES)!)
      simulation.countEvent('a file is damaged: partition.metadata')
    }
  })
}

/**
 * Like `damageRecords`, but flips a header bit that no CRC covers. A flip at a random position rarely hits
 * one.
 */
export function damageBatchHeader(simulation: ClusterSimulation): () => void {
  const host = simulation.hosts[simulation.profile.faultyDisk]!
  return restartWith(simulation, host, async (disk) => {
    const segments = (await filesIn(disk)).filter((file) => file.endsWith('.log'))
    const closed = closedSegmentsOf(segments)
    const path = pick(simulation, simulation.random() < 0.7 ? closed : segments)
    if (path === undefined) return
    const bytes = disk.peek(path)
    const starts: number[] = []
    for (let at = 0; at + BATCH_HEADER_BYTES <= bytes.length; at += batchBytes(bytes, at)) {
      if (batchBytes(bytes, at) < BATCH_HEADER_BYTES) break
      starts.push(at)
    }
    // Damage to the last batch of a log cannot be distinguished from a torn write.
    const start = pick(simulation, closed.includes(path) ? starts : starts.slice(0, -1))
    if (start === undefined) return
    const at = start + pick(simulation, UNPROTECTED_BYTES)!
    const mask = 1 << Math.floor(simulation.random() * 8)
    disk.poke(path, at, Buffer.from([bytes[at]! ^ mask]))
    simulation.events.add(
      host.name,
      `${path} is flipped at byte ${start}+${at - start}: ${bytes[at]} ^ ${mask}`,
    )
    simulation.countEvent('a batch header is damaged')
  })
}

function closedSegmentsOf(segments: readonly string[]): string[] {
  return segments.filter((path, index) => directoryOf(path) === directoryOf(segments[index + 1] ?? ''))
}

/** Removes the Raft journal of a broker that is down, or flips a bit in a frame that was synced long ago. */
export async function damageJournal(simulation: ClusterSimulation, host: BrokerHost): Promise<void> {
  const path = `${ROOT}/${JOURNAL_NAME}`
  if ((await host.disk.stat(path)) === null) return
  const usedBytes = host.disk.peek(path).findLastIndex((byte) => byte !== 0)
  const damage = usedBytes < JOURNAL_BYTES_MIN || simulation.random() < 0.5 ? 'lost' : 'flipped'
  await damageFile(simulation, host, path, damage, usedBytes / 4)
  simulation.countEvent(`a file is damaged: ${JOURNAL_NAME}`)
}

/**
 * Stops a broker or cuts its power, and returns a function that restarts it after applying `damage` to its
 * disk. Clean shutdowns are included because the next start then skips the log scan.
 */
function restartWith(
  simulation: ClusterSimulation,
  host: BrokerHost,
  damage: (disk: MemoryFileSystem) => Promise<void>,
): () => void {
  host.beforeStart = () => damage(host.disk)
  if (host.state === 'running' && simulation.random() < 0.6) host.stop()
  else host.cutPower()
  return () => {
    if (host.state === 'stopping') host.kill()
    if (host.state === 'down') host.start()
  }
}

async function damageFile(
  simulation: ClusterSimulation,
  { name, disk }: BrokerHost,
  path: string,
  damage: Damage,
  positionEnd = Number.POSITIVE_INFINITY,
): Promise<void> {
  const bytes = disk.peek(path)
  const position = Math.floor(simulation.random() * Math.min(bytes.length, positionEnd))
  if (damage === 'flipped' && bytes.length > 0) bytes[position]! ^= 1 << Math.floor(simulation.random() * 8)
  if (damage === 'zeroed') bytes.fill(0, position)
  simulation.events.add(name, damage === 'lost' ? `lost ${path}` : `${path} is ${damage} at byte ${position}`)
  await disk.unlink(path)
  await disk.syncDirectory(directoryOf(path))
  if (damage !== 'lost') disk.poke(path, 0, damage === 'truncated' ? bytes.subarray(0, position) : bytes)
}

/** The paths of all files in the data directory and in its partitions, sorted. */
async function filesIn(disk: MemoryFileSystem, directory = ROOT): Promise<readonly string[]> {
  const paths: string[] = []
  for (const name of await disk.list(directory).catch(() => [])) {
    const path = `${directory}/${name}`
    if (!(await disk.stat(path))?.isDirectory) paths.push(path)
    else if (!name.endsWith('-delete')) paths.push(...(await filesIn(disk, path)))
  }
  return paths
}

function directoryOf(path: string): string {
  return path.slice(0, path.lastIndexOf('/'))
}

function pick<T>(simulation: ClusterSimulation, choices: readonly T[]): T | undefined {
  return choices[Math.floor(simulation.random() * choices.length)]
}
